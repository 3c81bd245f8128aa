import type { Span } from '../../../common/base/descriptor.js'
import type { StorageId, Version } from '../../../common/base/ids.js'
import type { Limits } from '../../../common/base/limits.js'
import { CorruptionError } from '../../../common/protocol/log/errors.js'
import type { ChangeLogRecord, StateRecord } from '../../kv/types.js'
import type { DbRow, RecordId, SnapshotPosition, StateDb, StateStore } from '../types.js'
import { singleKeyBounds } from './bounds.js'
import { afterVersion, changeLogKey, endOfStorage, recordKey, startOfKey } from './keys.js'
import { readChangeLogRecord, readRecord } from './read-record.js'

// Paged reads of raw MVCC records and change log records from LevelDB, for snapshots, repairs and watches. Unlike a
// scan, they return old versions and tombstones too.

interface Source {
  readonly db: Pick<StateDb, 'range'>
  readonly limits: Limits
}

interface PageRead<T> {
  readonly bounds: { readonly gte: Uint8Array; readonly lt: Uint8Array }
  readonly bytesMax: number
  /** Returns null to skip the row. Throws if the row is corrupt. */
  readonly decode: (row: DbRow) => T | null
}

type PageCallback<T> = (error: Error | null, records: readonly T[], more: boolean) => void

export interface SnapshotPage {
  readonly storage: StorageId
  readonly span: Span
  readonly after: SnapshotPosition | null
  readonly upTo: Version
  readonly bytesMax: number
}

/** Reads a page of all versions up to `upTo`, in database order: by key, then newest first. */
export function readRecords(source: Source, page: SnapshotPage, done: PageCallback<StateRecord>): void {
  const { storage, span, after, upTo, bytesMax } = page
  const gte = after === null ? startOfKey(storage, span.start) : afterVersion(storage, after)
  const lt = span.end === null ? endOfStorage(storage) : startOfKey(storage, span.end)
  const decode = (row: DbRow): StateRecord | null => {
    const record = readRecord(row)
    return record.version <= upTo ? record : null
  }
  readPage(source, { bounds: { gte, lt }, bytesMax, decode }, done)
}

/** Reads a page of the range's change log records with from < timestamp <= to. */
export function readChangeLog(
  source: Source,
  { range, from, to, bytesMax, mustExist }: Parameters<StateStore['readChangeLog']>[0],
  done: PageCallback<ChangeLogRecord>,
): void {
  const bounds = { gte: changeLogKey(range, from + 1), lt: changeLogKey(range, to + 1) }
  readPage(source, { bounds, bytesMax, decode: readChangeLogRecord }, (error, records, more) => {
    if (error !== null || records.length > 0 || !mustExist?.()) return done(error, records, more)
    done(new CorruptionError('a change log record is missing', changeLogKey(range, to)), [], false)
  })
}

/** How many records are read concurrently. This bounds memory, since each may have a value of the maximum size. */
const SEEK_CONCURRENCY = 16

/** Reads these records in this order, until they amount to about `bytesMax` bytes. */
export function readRecordsById(
  db: StateDb,
  { ids, bytesMax, isRetained }: { ids: readonly RecordId[]; bytesMax: number; isRetained?: () => boolean },
  done: (error: Error | null, records: readonly StateRecord[], rest: null) => void,
): void {
  const records: StateRecord[] = []
  let bytes = 0
  const next = (): void => {
    const batch = ids.slice(records.length, records.length + SEEK_CONCURRENCY)
    const seeks = batch.map(({ storage, key, version }) => singleKeyBounds(recordKey(storage, key, version)))
    db.seek(seeks, (error, found) => {
      if (error !== null) return done(error, [], null)
      for (const [index, { gte }] of seeks.entries()) {
        const row = found[index] ?? null
        // If the caller says that the records are no longer retained, garbage collection explains the missing one.
        if (row === null && isRetained?.() === false) return done(null, records, null)
        if (row === null)
          return done(new CorruptionError('a record that the change log refers to is missing', gte), [], null)
        const size = row.key.length + row.value.length
        if (records.length > 0 && bytes + size > bytesMax) return done(null, records, null)
        try {
          records.push(readRecord(row))
        } catch (decodeError) {
          return done(decodeError as Error, [], null)
        }
        bytes += size
      }
      if (records.length === ids.length) done(null, records, null)
      else next()
    })
  }
  next()
}

/** Reads chunks, each with its own iterator, until the page is full or the bounds are exhausted. */
function readPage<T>({ db, limits }: Source, { bounds, bytesMax, decode }: PageRead<T>, done: PageCallback<T>): void {
  const records: T[] = []
  let bytes = 0
  const next = (gte: Uint8Array): void => {
    const limit = limits.stateReadRowsMax
    const chunkBytes = Math.min(limits.stateReadBytesMax, bytesMax - bytes)
    db.range({ gte, lt: bounds.lt, reverse: false, limit, bytesMax: chunkBytes }, (error, found) => {
      if (error !== null) return done(error, [], false)
      let read = 0
      try {
        for (const row of found) {
          read += row.key.length + row.value.length
          const record = decode(row)
          if (record === null) continue
          records.push(record)
          bytes += row.key.length + row.value.length
        }
      } catch (decodeError) {
        return done(decodeError as Error, [], false)
      }
      const last = found.at(-1)
      // A chunk that reached neither of its limits is the last one within the bounds.
      if (last === undefined || (found.length < limit && read < chunkBytes)) return done(null, records, false)
      if (bytes >= bytesMax) return done(null, records, true)
      next(singleKeyBounds(last.key).lt)
    })
  }
  next(bounds.gte)
}
