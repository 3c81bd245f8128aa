import type { Key, Version } from '../base/ids.js'
import { checkKey, invalid, tooLarge } from './checks.js'
import * as proto from './generated/holdfast.js'
import type { Operation } from './operation.js'
import { bytesOfRows, type Row, readRow, writeRow } from './rows.js'
import type { ReadVersions, TransactionRead } from './transactions.js'
import { readWeak, type WeakRead, writeWeak } from './weak-read.js'

/** Requests the values of keys that all lie in one range. */
export interface GetBody {
  readonly kind: 'get'
  readonly keys: readonly Key[]
  /**
   * Selects a consistency level weaker than linearizable: a lease, follower or stale read. Undefined means
   * linearizable.
   */
  readonly weak?: WeakRead | undefined
  /** The version to read at, by default the current one. Only a follower read waits for the range to reach it. */
  readonly at?: Version | undefined
  readonly transaction?: TransactionRead | undefined
}

export interface GetReplyBody {
  readonly kind: 'rows'
  /**
   * One row per requested key, or null if the key does not exist. If the values exceed the size limit of a reply, only
   * the rows of the first keys are returned (at least one).
   */
  readonly rows: readonly (Row | null)[]
  /** Set if the request has `transaction`. */
  readonly versions?: ReadVersions | undefined
}

const GET = proto.Request_GetTags
const ROWS = proto.Reply_GetTags

export const get: Operation<GetBody, GetReplyBody> = {
  tags: { request: proto.RequestTags.get, reply: proto.ReplyTags.rows },
  type: 'read',
  replyKind: 'rows',
  keysOf: ({ keys }) => keys,
  bytesOf({ keys }) {
    let sum = 0
    for (const key of keys) sum += key.length
    return sum
  },
  check({ keys }, { limits }) {
    if (keys.length === 0) invalid('a get names no keys, expected 1 or more')
    if (keys.length > limits.batchOperationsMax) {
      tooLarge(`a get has ${keys.length} keys, expected at most ${limits.batchOperationsMax}`)
    }
    for (const key of keys) checkKey(key)
  },
  writeRequest(writer, { keys, weak, at, transaction }) {
    for (const key of keys) writer.latin1(GET.keys, key)
    writeWeak(writer, GET.weak, weak)
    if (at !== undefined) writer.optionalFixed(GET.at, at)
    if (transaction !== undefined) writer.message(GET.transaction, proto.TransactionRead, transaction)
  },
  readRequest(reader) {
    const keys: Key[] = []
    let weak: WeakRead | undefined
    let at: Version | undefined
    let transaction: TransactionRead | undefined
    for (let tag = reader.next(); tag !== 0; tag = reader.next()) {
      if (tag === GET.keys) keys.push(reader.latin1() as Key)
      else if (tag === GET.weak) weak = readWeak(reader)
      else if (tag === GET.at) at = reader.fixed() as Version
      else if (tag === GET.transaction) transaction = reader.message(proto.TransactionRead)
      else reader.skip()
    }
    return { kind: 'get', keys, weak, at, transaction }
  },
  bytesOfReply: ({ rows }) => bytesOfRows(rows),
  writeReply(writer, { rows, versions }) {
    for (const row of rows) writeRow(writer, ROWS.rows, row)
    if (versions !== undefined) writer.message(ROWS.versions, proto.ReadVersions, versions)
  },
  readReply(reader) {
    const rows: (Row | null)[] = []
    let versions: ReadVersions | undefined
    for (let tag = reader.next(); tag !== 0; tag = reader.next()) {
      if (tag === ROWS.rows) rows.push(readRow(reader))
      else if (tag === ROWS.versions) versions = reader.message(proto.ReadVersions)
      else reader.skip()
    }
    return { kind: 'rows', rows, versions }
  },
}
