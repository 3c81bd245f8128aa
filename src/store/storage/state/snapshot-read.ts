import type { Span } from '../../../common/base/descriptor.js'
import type { RangeId, StorageId, Version } from '../../../common/base/ids.js'
import type { Limits } from '../../../common/base/limits.js'
import type { JournalRecord, StateRecord } from '../../kv/types.js'
import { CorruptionError } from '../../../common/protocol/log/errors.js'
import type { DbRow, RecordId, SnapshotPosition, StateDb } from '../types.js'
import { onlyKey } from './bounds.js'
import { behind, endOfStorage, changeLogKey, recordKey, startOfKey } from './keys.js'
import { readChangeLogRecord, readRecord } from './read-record.js'

interface Source {
  readonly db: Pick<StateDb, 'range'>
  readonly limits: Limits
}

interface Walk<T> {
  readonly bounds: { readonly gte: Uint8Array; readonly lt: Uint8Array }
  readonly bytesMax: number
  /** null: the row is not wanted. Throws if it is damaged. */
  readonly decode: (found: DbRow) => T | null
}

type Done<T> = (error: Error | null, records: readonly T[], more: boolean) => void

export interface SnapshotPage {
  readonly storage: StorageId
  readonly span: Span
  readonly after: SnapshotPosition | null
  readonly upTo: Version
  readonly bytesMax: number
}

/** All versions up to `upTo`, in the order of the database: by key, newest first. */
export function readRecords(source: Source, page: SnapshotPage, done: Done<StateRecord>): void {
  const { storage, span, after, upTo, bytesMax } = page
  const gte = after === null ? startOfKey(storage, span.start) : behind(storage, after)
  const lt = span.end === null ? endOfStorage(storage) : startOfKey(storage, span.end)
  const decode = (found: DbRow): StateRecord | null => {
    const record = readRecord(found)
    return record.version <= upTo ? record : null
  }
  walk(source, { bounds: { gte, lt }, bytesMax, decode }, done)
}

export function readJournals(
  source: Source,
  { range, from, to, bytesMax }: { range: RangeId; from: Version; to: Version; bytesMax: number },
  done: Done<JournalRecord>,
): void {
  const bounds = { gte: changeLogKey(range, from + 1), lt: changeLogKey(range, to + 1) }
  walk(source, { bounds, bytesMax, decode: readChangeLogRecord }, done)
}

/** Number of records read at once: each may have a value of the largest size. */
const NAMED_AT_ONCE = 16

/** Reads these records in this order, until they amount to about `bytesMax` bytes. */
export function readNamed(
  db: StateDb,
  { names, bytesMax, isKept }: { names: readonly RecordId[]; bytesMax: number; isKept?: () => boolean },
  done: (error: Error | null, records: readonly StateRecord[], rest: null) => void,
): void {
  const records: StateRecord[] = []
  let bytes = 0
  const next = (): void => {
    const asked = names.slice(records.length, records.length + NAMED_AT_ONCE)
    const seeks = asked.map(({ storage, key, version }) => onlyKey(recordKey(storage, key, version)))
    db.seek(seeks, (error, found) => {
      if (error !== null) return done(error, [], null)
      for (const [at, { gte }] of seeks.entries()) {
        const put = found[at] ?? null
        if (put === null && isKept?.() === false) return done(null, records, null)
        if (put === null) return done(new CorruptionError('the journal names it, and it is not there', gte), [], null)
        const size = put.key.length + put.value.length
        if (records.length > 0 && bytes + size > bytesMax) return done(null, records, null)
        try {
          records.push(readRecord(put))
        } catch (refused) {
          return done(refused as Error, [], null)
        }
        bytes += size
      }
      if (records.length === names.length) done(null, records, null)
      else next()
    })
  }
  next()
}

/** Reads until the page is full, in several steps with an iterator each. */
function walk<T>({ db, limits }: Source, { bounds, bytesMax, decode }: Walk<T>, done: Done<T>): void {
  const records: T[] = []
  let bytes = 0
  const next = (gte: Uint8Array): void => {
    const limit = limits.stateReadRowsMax
    const pieceBytes = Math.min(limits.stateReadBytesMax, bytesMax - bytes)
    db.range({ gte, lt: bounds.lt, reverse: false, limit, bytesMax: pieceBytes }, (error, found) => {
      if (error !== null) return done(error, [], false)
      let read = 0
      try {
        for (const put of found) {
          read += put.key.length + put.value.length
          const record = decode(put)
          if (record === null) continue
          records.push(record)
          bytes += put.key.length + put.value.length
        }
      } catch (damage) {
        return done(damage as Error, [], false)
      }
      const last = found.at(-1)
      if (last === undefined || (found.length < limit && read < pieceBytes)) return done(null, records, false)
      if (bytes >= bytesMax) return done(null, records, true)
      next(successor(last.key))
    })
  }
  next(bounds.gte)
}

function successor(key: Uint8Array): Uint8Array {
  const next = new Uint8Array(key.length + 1)
  next.set(key)
  return next
}
