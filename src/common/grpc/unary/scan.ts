import { HoldfastError } from '../../base/errors.js'
import { limits } from '../../base/limits.js'
import { readWeak, type WeakRead } from '../../protocol/weak-read.js'
import { Reader } from '../../protocol/wire/reader.js'
import { bytes, varint } from '../../protocol/wire/writer.js'
import {
  checkSize,
  EMPTY,
  type Entry,
  type Namespace,
  namespaceOf,
  type UnaryCall,
  USER_KEY_BYTES_MAX,
  writeEntry,
} from './common.js'

export interface ScanAsked {
  readonly namespace: Namespace
  /** Empty: from the namespace's first key. */
  readonly start: Uint8Array
  /** null: to the namespace's end. */
  readonly end: Uint8Array | null
  readonly reverse: boolean
  /** 1 to limits.scanRowsMax. Default: the maximum. */
  readonly limit: number
  readonly keysOnly: boolean
  /** Default: linearizable. */
  readonly weak?: WeakRead | undefined
}

export interface ScanResult {
  readonly entries: readonly Entry[]
  /** Start of the next page (in reverse scans its end); null: this was the last page. */
  readonly next: Uint8Array | null
}

const SCAN = {
  namespace: varint(1),
  start: bytes(2),
  end: bytes(3),
  reverse: varint(4),
  limit: varint(5),
  keysOnly: varint(6),
  weak: bytes(7),
}
const RESULT = { entries: bytes(1), next: bytes(2) }

export const scan: UnaryCall<ScanAsked, ScanResult> = {
  decode(frame) {
    const reader = new Reader(frame)
    let namespace = 0
    let start = EMPTY
    let end: Uint8Array | null = null
    let reverse = false
    let limit = 0
    let keysOnly = false
    let weak: WeakRead | undefined
    for (let tag = reader.next(); tag !== 0; tag = reader.next()) {
      if (tag === SCAN.namespace) namespace = reader.uint()
      else if (tag === SCAN.start) start = reader.copy()
      else if (tag === SCAN.end) end = reader.copy()
      else if (tag === SCAN.reverse) reverse = reader.flag()
      else if (tag === SCAN.limit) limit = reader.uint()
      else if (tag === SCAN.keysOnly) keysOnly = reader.flag()
      else if (tag === SCAN.weak) weak = readWeak(reader)
      else reader.skip()
    }
    limit ||= limits.scanRowsMax
    return { namespace: namespaceOf(namespace), start, end, reverse, limit, keysOnly, weak }
  },
  check({ start, end, limit }) {
    // The bound of a following page may be the longest key plus one byte.
    checkSize('start', start.length, USER_KEY_BYTES_MAX + 1)
    if (end !== null) {
      checkSize('end', end.length, USER_KEY_BYTES_MAX + 1)
      if (Buffer.compare(start, end) > 0) {
        const message = `the span is reversed: start ${inHex(start)} lies behind end ${inHex(end)}`
        throw new HoldfastError('INVALID_ARGUMENT', message)
      }
    }
    if (limit > limits.scanRowsMax) {
      throw new HoldfastError('INVALID_ARGUMENT', `limit is ${limit}, expected at most ${limits.scanRowsMax}`)
    }
  },
  write(writer, { entries, next }) {
    for (const entry of entries) writeEntry(writer, RESULT.entries, entry)
    if (next !== null) writer.bytes(RESULT.next, next)
  },
}

function inHex(key: Uint8Array): string {
  return `0x${Buffer.from(key.subarray(0, 32)).toString('hex')}`
}
