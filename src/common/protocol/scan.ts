import type { Key, Version } from '../base/ids.js'
import { checkCount, checkSpan } from './checks.js'
import type { Operation } from './operation.js'
import { bytesOfRows, type Row, readRow, writeRow } from './rows.js'
import { readWeak, type WeakRead, writeWeak } from './weak-read.js'
import { WireError } from './wire/reader.js'
import { bytes, fixed64, varint } from './wire/writer.js'

/** Requests one page of a span at one version, from one range: the caller splits its span at the ranges' bounds. */
export interface ScanBody {
  readonly kind: 'scan'
  readonly start: Key
  readonly end: Key | null
  readonly reverse: boolean
  readonly limit: number
  readonly bytesMax: number
  /**
   * The version to read at. If it is null, the leader picks the current version and returns it for use with the next
   * page.
   */
  readonly at: Version | null
  /** Return rows without values. */
  readonly keysOnly: boolean
  /** The consistency of the read. It is linearizable if this is undefined. */
  readonly weak?: WeakRead | undefined
}

export interface ScanReplyBody {
  readonly kind: 'page'
  readonly rows: readonly Row[]
  /**
   * The start of the next page (its end in a reverse scan), or null after the last page. A page without rows need not
   * be the last.
   */
  readonly next: Key | null
}

const SCAN = {
  start: bytes(1),
  end: bytes(2),
  reverse: varint(3),
  limit: varint(4),
  bytesMax: varint(5),
  at: fixed64(6),
  keysOnly: varint(7),
  weak: bytes(8),
}
const PAGE = { rows: bytes(1), next: bytes(2) }

export const scan: Operation<ScanBody, ScanReplyBody> = {
  tags: { request: bytes(7), reply: bytes(4) },
  type: 'read',
  replyKind: 'page',
  keysOf: ({ start }) => [start],
  bytesOf: ({ start, end }) => start.length + (end?.length ?? 0),
  check({ start, end, limit, bytesMax }, { limits, show }) {
    checkSpan({ start, end }, show)
    checkCount('limit', limit, limits.scanRowsMax)
    checkCount('bytesMax', bytesMax, limits.scanBytesMax)
  },
  writeRequest(writer, asked) {
    writer.latin1(SCAN.start, asked.start)
    if (asked.end !== null) writer.latin1(SCAN.end, asked.end)
    writer.flag(SCAN.reverse, asked.reverse)
    writer.uint(SCAN.limit, asked.limit)
    writer.uint(SCAN.bytesMax, asked.bytesMax)
    if (asked.at !== null) writer.optionalFixed(SCAN.at, asked.at)
    writer.flag(SCAN.keysOnly, asked.keysOnly)
    writeWeak(writer, SCAN.weak, asked.weak)
  },
  readRequest(reader) {
    const asked = {
      kind: 'scan' as const,
      start: '' as Key,
      end: null as Key | null,
      reverse: false,
      limit: 0,
      bytesMax: 0,
      at: null as Version | null,
      keysOnly: false,
      weak: undefined as WeakRead | undefined,
    }
    for (let tag = reader.next(); tag !== 0; tag = reader.next()) {
      if (tag === SCAN.start) asked.start = reader.latin1() as Key
      else if (tag === SCAN.end) asked.end = reader.latin1() as Key
      else if (tag === SCAN.reverse) asked.reverse = reader.flag()
      else if (tag === SCAN.limit) asked.limit = reader.uint()
      else if (tag === SCAN.bytesMax) asked.bytesMax = reader.uint()
      else if (tag === SCAN.at) asked.at = reader.fixed() as Version
      else if (tag === SCAN.keysOnly) asked.keysOnly = reader.flag()
      else if (tag === SCAN.weak) asked.weak = readWeak(reader)
      else reader.skip()
    }
    return asked
  },
  bytesOfReply: ({ rows }) => bytesOfRows(rows),
  writeReply(writer, { rows, next }) {
    for (const row of rows) writeRow(writer, PAGE.rows, row)
    if (next !== null) writer.latin1(PAGE.next, next)
  },
  readReply(reader) {
    const rows: Row[] = []
    let next: Key | null = null
    for (let tag = reader.next(); tag !== 0; tag = reader.next()) {
      if (tag === PAGE.rows) {
        const row = readRow(reader)
        if (row === null) throw new WireError('a row of a page has no version')
        rows.push(row)
      } else if (tag === PAGE.next) next = reader.latin1() as Key
      else reader.skip()
    }
    return { kind: 'page', rows, next }
  },
}
