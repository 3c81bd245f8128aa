import type { Key, Version } from '../base/ids.js'
import { checkCount, checkSpan } from './checks.js'
import * as proto from './generated/holdfast.js'
import type { Operation } from './operation.js'
import { bytesOfRows, type Row, readRow, writeRow } from './rows.js'
import type { ReadVersions, TransactionRead } from './transactions.js'
import { readWeak, type WeakRead, writeWeak } from './weak-read.js'
import { WireError } from './wire/reader.js'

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
  /** Return only the number of rows. The page may then be longer than `limit`. */
  readonly countOnly?: boolean | undefined
  /**
   * With `at`, leaves out the rows that had expired by this time, in milliseconds since the epoch. The present time would
   * not do, because a key may have been renewed after `at`.
   */
  readonly expiredByMs?: number | undefined
  /**
   * Selects a consistency level weaker than linearizable: a lease, follower or stale read. Undefined means
   * linearizable.
   */
  readonly weak?: WeakRead | undefined
  readonly transaction?: TransactionRead | undefined
}

export interface ScanReplyBody {
  readonly kind: 'page'
  readonly rows: readonly Row[]
  /**
   * The start of the next page (its end in a reverse scan), or null after the last page. A page without rows need not
   * be the last.
   */
  readonly next: Key | null
  /** Set if the request has `countOnly`. */
  readonly count?: number | undefined
  /** Rows whose TTL has ended by this time count as expired. Set only if the range has keys with a TTL. */
  readonly timeMs?: number | undefined
  /** Set if the request has `transaction`. */
  readonly versions?: ReadVersions | undefined
}

const SCAN = proto.Request_ScanTags
const PAGE = proto.Reply_ScanTags

export const scan: Operation<ScanBody, ScanReplyBody> = {
  tags: { request: proto.RequestTags.scan, reply: proto.ReplyTags.page },
  type: 'read',
  replyKind: 'page',
  keysOf: ({ start }) => [start],
  bytesOf: ({ start, end }) => start.length + (end?.length ?? 0),
  check({ start, end, limit, bytesMax }, { limits, formatKey }) {
    checkSpan({ start, end }, formatKey)
    checkCount('limit', limit, limits.scanRowsMax)
    checkCount('bytesMax', bytesMax, limits.scanBytesMax)
  },
  writeRequest(writer, body) {
    writer.latin1(SCAN.start, body.start)
    if (body.end !== null) writer.latin1(SCAN.end, body.end)
    writer.flag(SCAN.reverse, body.reverse)
    writer.uint(SCAN.limit, body.limit)
    writer.uint(SCAN.bytesMax, body.bytesMax)
    if (body.at !== null) writer.optionalFixed(SCAN.at, body.at)
    writer.flag(SCAN.keysOnly, body.keysOnly)
    writer.flag(SCAN.countOnly, body.countOnly === true)
    if (body.expiredByMs !== undefined) writer.optionalUint(SCAN.expiredByMs, body.expiredByMs)
    writeWeak(writer, SCAN.weak, body.weak)
    if (body.transaction !== undefined) writer.message(SCAN.transaction, proto.TransactionRead, body.transaction)
  },
  readRequest(reader) {
    const body = {
      kind: 'scan' as const,
      start: '' as Key,
      end: null as Key | null,
      reverse: false,
      limit: 0,
      bytesMax: 0,
      at: null as Version | null,
      keysOnly: false,
      countOnly: undefined as boolean | undefined,
      expiredByMs: undefined as number | undefined,
      weak: undefined as WeakRead | undefined,
      transaction: undefined as TransactionRead | undefined,
    }
    for (let tag = reader.next(); tag !== 0; tag = reader.next()) {
      if (tag === SCAN.start) body.start = reader.latin1() as Key
      else if (tag === SCAN.end) body.end = reader.latin1() as Key
      else if (tag === SCAN.reverse) body.reverse = reader.flag()
      else if (tag === SCAN.limit) body.limit = reader.uint()
      else if (tag === SCAN.bytesMax) body.bytesMax = reader.uint()
      else if (tag === SCAN.at) body.at = reader.fixed() as Version
      else if (tag === SCAN.keysOnly) body.keysOnly = reader.flag()
      else if (tag === SCAN.countOnly) body.countOnly = reader.flag()
      else if (tag === SCAN.expiredByMs) body.expiredByMs = reader.uint()
      else if (tag === SCAN.weak) body.weak = readWeak(reader)
      else if (tag === SCAN.transaction) body.transaction = reader.message(proto.TransactionRead)
      else reader.skip()
    }
    return body
  },
  bytesOfReply: ({ rows }) => bytesOfRows(rows),
  writeReply(writer, { rows, next, count, timeMs, versions }) {
    for (const row of rows) writeRow(writer, PAGE.rows, row)
    if (next !== null) writer.latin1(PAGE.next, next)
    if (count !== undefined) writer.optionalUint(PAGE.count, count)
    if (timeMs !== undefined) writer.optionalUint(PAGE.timeMs, timeMs)
    if (versions !== undefined) writer.message(PAGE.versions, proto.ReadVersions, versions)
  },
  readReply(reader) {
    const rows: Row[] = []
    let next: Key | null = null
    let count: number | undefined
    let timeMs: number | undefined
    let versions: ReadVersions | undefined
    for (let tag = reader.next(); tag !== 0; tag = reader.next()) {
      if (tag === PAGE.rows) {
        const row = readRow(reader)
        if (row === null) throw new WireError('a row of a page has no version')
        rows.push(row)
      } else if (tag === PAGE.next) next = reader.latin1() as Key
      else if (tag === PAGE.count) count = reader.uint()
      else if (tag === PAGE.timeMs) timeMs = reader.uint()
      else if (tag === PAGE.versions) versions = reader.message(proto.ReadVersions)
      else reader.skip()
    }
    return { kind: 'page', rows, next, count, timeMs, versions }
  },
}
