import { readWeak, type WeakRead } from '../../protocol/weak-read.js'
import { Reader } from '../../protocol/wire/reader.js'
import { bytes, varint, type Writer } from '../../protocol/wire/writer.js'
import {
  checkCount,
  checkKey,
  EMPTY,
  type Entry,
  type KeyAsked,
  type Namespace,
  namespaceOf,
  type UnaryCall,
  writeEntry,
} from './common.js'

export interface GetAsked extends KeyAsked {
  /** Default: linearizable. */
  readonly weak?: WeakRead | undefined
}

export interface GetManyAsked {
  readonly namespace: Namespace
  readonly keys: readonly Uint8Array[]
  /** Default: linearizable. */
  readonly weak?: WeakRead | undefined
}

/** Both calls have the same fields. */
const GET = { namespace: varint(1), keys: bytes(2), weak: bytes(3) }
const GET_RESULT = { entry: bytes(1) }
const GET_MANY_RESULT = { results: bytes(1) }

export const get: UnaryCall<GetAsked, Entry | null> = {
  decode(frame) {
    const { namespace, keys, weak } = decodeKeys(frame)
    return { namespace, key: keys.at(-1) ?? EMPTY, weak }
  },
  check: checkKey,
  write: writeGetResult,
}

/** One item per key, in order. */
export const getMany: UnaryCall<GetManyAsked, readonly (Entry | null)[]> = {
  decode: decodeKeys,
  check({ keys }) {
    checkCount('keys', keys.length)
    for (const key of keys) checkKey({ key })
  },
  write(writer, entries) {
    for (const entry of entries) {
      writer.open(GET_MANY_RESULT.results)
      writeGetResult(writer, entry)
      writer.close()
    }
  },
}

function decodeKeys(frame: Uint8Array): GetManyAsked {
  const reader = new Reader(frame)
  let namespace = 0
  let weak: WeakRead | undefined
  const keys: Uint8Array[] = []
  for (let tag = reader.next(); tag !== 0; tag = reader.next()) {
    if (tag === GET.namespace) namespace = reader.uint()
    else if (tag === GET.keys) keys.push(reader.copy())
    else if (tag === GET.weak) weak = readWeak(reader)
    else reader.skip()
  }
  return { namespace: namespaceOf(namespace), keys, weak }
}

function writeGetResult(writer: Writer, entry: Entry | null): void {
  if (entry !== null) writeEntry(writer, GET_RESULT.entry, entry)
}
