import type { Span } from '../../../common/base/descriptor.js'
import type { Key, RangeId, StorageId, Version } from '../../../common/base/ids.js'
import type { Limits } from '../../../common/base/limits.js'
import type { ChangeLogSpan, DbRow, GcResult, StateDb, StateStore } from '../types.js'
import { changeLogBounds, type KeyBounds, recordBounds, singleKeyBounds } from './bounds.js'
import type { DbReader } from './db-reader.js'
import type { DeleteScheduler } from './delete-scheduler.js'
import type { GapIndex } from './gaps.js'
import { GcPass, type GcWork, isChunkFull, type StoredRow } from './gc-pass.js'
import type { GcThrottle } from './gc-throttle.js'
import { CHANGE_LOGS_END, changeLogKey, rangeOfChangeLogKey, timestampOfChangeLogKey } from './keys.js'
import { readRecord } from './read-record.js'
import { UnsyncedDeletes } from './unsynced-deletes.js'

/** The pause between chunks while a storage id is being deleted, which lets other work proceed. */
const DROP_PAUSE_MS = 20

interface StorageSpan {
  readonly storage: StorageId
  readonly span: Span
}

/**
 * Deletes data that can no longer be read: old MVCC versions, old change log records and unused storage ids.
 *
 * A storage id is the node-local LevelDB key prefix under which one copy of a range's records is stored. This class
 * does the reads and deletes. The caller decides which thresholds are safe (see `GcScheduler`).
 */
export class GarbageCollector {
  readonly #db: StateDb
  readonly #limits: Limits
  readonly #reader: DbReader
  readonly #gaps: GapIndex
  readonly #deletions: DeleteScheduler
  readonly #throttle: GcThrottle
  readonly #onError: (error: Error, bounds: KeyBounds) => void
  readonly #afterFlush: (callback: () => void) => void
  readonly #unsynced: UnsyncedDeletes
  readonly #dropQueue: StorageSpan[] = []
  #closed = false

  constructor(deps: {
    db: StateDb
    limits: Limits
    reader: DbReader
    gaps: GapIndex
    deletions: DeleteScheduler
    throttle: GcThrottle
    onError: (error: Error, bounds: KeyBounds) => void
    afterFlush: (callback: () => void) => void
  }) {
    this.#db = deps.db
    this.#limits = deps.limits
    this.#unsynced = new UnsyncedDeletes(deps.limits)
    this.#reader = deps.reader
    this.#gaps = deps.gaps
    this.#deletions = deps.deletions
    this.#throttle = deps.throttle
    this.#onError = deps.onError
    this.#afterFlush = deps.afterFlush
  }

  /** Call this when a sync of LevelDB starts, and the returned function when it completes (see `UnsyncedDeletes`). */
  beginSync(): () => void {
    return this.#unsynced.beginSync()
  }

  close(): void {
    this.#closed = true
  }

  /** Deletes old MVCC versions. Runs one `GcPass` over the span or, if `work.keys` is given, one for each key. */
  collect(work: GcWork, done: (result: GcResult) => void): void {
    const { storage, keys } = work
    const deps = {
      limits: this.#limits,
      // This covers only the deletes made before now. Each `GcPass` keeps track of its own deletes.
      isUnsynced: this.#unsynced.snapshot(storage),
      overlapsGap: (bounds: KeyBounds) => this.#gaps.overlaps(bounds),
    }
    const spans = keys?.map((key) => ({ start: key, end: `${key}\0` as Key })) ?? [work.span]
    const passes = spans.map((span) => new GcPass({ ...work, span }, deps))
    const garbage: Uint8Array[] = []
    let read = 0
    let deleted = 0
    const end = (next: Key | null) =>
      done({ read, deleted, next, deferredKeys: passes.flatMap(({ deferredKeys }) => deferredKeys) })
    const next = (index: number): void => {
      const pass = passes[index]
      if (pass === undefined) return end(passes.at(-1)?.next ?? null)
      this.#readThrottled(pass.bounds, storedRow, (found) => {
        if (found === null) return end(null)
        read += found.length
        const step = pass.process(found)
        garbage.push(...step.garbage)
        const proceed = (): void => next(step.finished ? index + 1 : index)
        // Every delete blocks all reads, so passes over single keys share one delete.
        const mayWait = index + 1 < passes.length && garbage.length < this.#limits.stateReadRowsMax
        if (garbage.length === 0 || mayWait) return proceed()
        deleted += garbage.length
        // Mark the span as having unsynced deletes, both before and after the delete. A sync that starts in between
        // will clear the first mark, although it may not make this delete durable.
        const touched = { start: spans[0]!.start, end: pass.end }
        this.#unsynced.add(storage, touched)
        this.#deletions.remove(garbage.splice(0), () => {
          this.#unsynced.add(storage, touched)
          proceed()
        })
      })
    }
    this.#afterFlush(() => next(0))
  }

  /** Reports each range that has change log records, using one read per range. */
  discoverChangeLogs(onRange: (range: RangeId) => void, done: () => void): void {
    const next = (from: number): void =>
      this.#range({ gte: changeLogKey(from as RangeId, 0), lt: CHANGE_LOGS_END, limit: 1 }, (records) => {
        const [first] = records ?? []
        if (first === undefined) return done()
        const range = rangeOfChangeLogKey(first.key)
        onRange(range)
        next(range + 1)
      })
    next(0)
  }

  /** Deletes one chunk of a range's change log, up to timestamp `upTo`. Implements `StateStore.gcChangeLog`. */
  collectChangeLog(...[{ range, from, upTo, canDelete }, done]: Parameters<StateStore['gcChangeLog']>): void {
    const bounds = { gte: changeLogKey(range, from ?? 0), lt: changeLogKey(range, upTo + 1) }
    this.#afterFlush(() =>
      this.#readThrottled(bounds, rawRow, (found) => {
        if (found === null || found.length === 0) return done(0, false)
        const more = isChunkFull(found, this.#limits)
        const last = timestampOfChangeLogKey(found.at(-1)!.key)
        this.#deletions.remove(
          keysOf(found),
          (deleted) => (deleted ? done(found.length, more, last) : done(0, true)),
          canDelete,
        )
      }),
    )
  }

  /**
   * Deletes the records in a change log interval, except those with a timestamp in `kept`.
   *
   * The caller should write the kept records first. A LevelDB iterator skips deleted rows until it finds a live one,
   * even beyond its bounds. Without live rows to stop at, each read here could step over the entire deleted change log
   * of an earlier replica.
   */
  clearChangeLog({ range, from, to }: ChangeLogSpan, kept: ReadonlySet<Version>, done: () => void): void {
    const bounds = changeLogBounds({ range, from, to: kept.has(to) ? ((to - 1) as Version) : to })
    this.clear(bounds, (key) => kept.has(timestampOfChangeLogKey(key)), done)
  }

  /** Deletes the rows within the bounds for which `shouldKeep` returns false. */
  clear(bounds: KeyBounds, shouldKeep: (key: Uint8Array) => boolean, done: () => void): void {
    const next = ({ gte, lt }: KeyBounds): void =>
      this.#range({ gte, lt }, (found) => {
        const last = found?.at(-1)
        if (found === null || last === undefined) return done()
        const proceed = (): void =>
          isChunkFull(found, this.#limits) ? next({ gte: singleKeyBounds(last.key).lt, lt }) : done()
        const others = found.filter(({ key }) => !shouldKeep(key))
        if (others.length === 0) proceed()
        else this.#deletions.remove(keysOf(others), proceed)
      })
    this.#afterFlush(() => next(bounds))
  }

  /** Queues a span for deletion. Spans are deleted one at a time, however many replicas were removed. */
  drop(target: StorageSpan): void {
    this.#dropQueue.push(target)
    if (this.#dropQueue.length === 1) this.#dropFrom(null)
  }

  /**
   * Deletes the next chunk of the first queued span. It resumes at `from`, because a read from the start (null) must
   * step over everything deleted so far. The span is finished only when a read from the start finds nothing, since late
   * writes may have arrived.
   */
  #dropFrom(from: Uint8Array | null): void {
    const [target] = this.#dropQueue
    if (target === undefined) return
    const { storage, span } = target
    const { gte, lt } = recordBounds(target)
    const onChunk = (found: readonly DbRow[] | null): void => {
      if (found !== null && found.length > 0) {
        const next = isChunkFull(found, this.#limits) ? singleKeyBounds(found.at(-1)!.key).lt : null
        const later = (): void => this.#deletions.schedule(DROP_PAUSE_MS, () => this.#dropFrom(next))
        return this.#deletions.remove(keysOf(found), later)
      }
      if (from === null) this.#dropQueue.shift()
      // Clear recorded corruption only if the whole storage id was dropped. Otherwise it may concern the part still in
      // use.
      if (from === null && found !== null && span.start === '' && span.end === null) this.#db.markRepaired({ storage })
      this.#dropFrom(null)
    }
    this.#afterFlush(() => this.#readThrottled({ gte: from ?? gte, lt }, rawRow, onChunk))
  }

  #range(bounds: KeyBounds & { readonly limit?: number }, done: (found: readonly DbRow[] | null) => void): void {
    this.#read(bounds, rawRow, done)
  }

  /** Reads a chunk for background work, once the throttle allows it. */
  #readThrottled<T>(bounds: KeyBounds, decode: (row: DbRow) => T, done: (found: readonly T[] | null) => void): void {
    this.#throttle.whenReady(() => {
      if (this.#closed) return
      this.#read(bounds, decode, (found) => {
        this.#throttle.onRead(found?.length ?? 0)
        done(found)
      })
    })
  }

  /**
   * Reads and decodes a chunk. If `decode` throws on a corrupt row, DbReader tries to repair the table and retries. If
   * the read still fails, this calls `onError` and yields null.
   */
  #read<T>(
    { gte, lt, limit = this.#limits.stateReadRowsMax }: KeyBounds & { readonly limit?: number },
    decode: (row: DbRow) => T,
    done: (found: readonly T[] | null) => void,
  ): void {
    this.#reader.read<readonly T[]>(
      { gte, lt },
      (respond) =>
        this.#db.range({ gte, lt, reverse: false, limit, bytesMax: this.#limits.stateReadBytesMax }, (error, rows) => {
          const { decodeError, found } = tryDecode(rows, decode)
          respond(error ?? decodeError, found)
        }),
      (error, found) => {
        if (error !== null) this.#onError(error, { gte, lt })
        done(error === null ? found : null)
      },
    )
  }
}

function tryDecode<T>(
  rows: readonly DbRow[],
  decode: (row: DbRow) => T,
): { decodeError: Error | null; found: readonly T[] } {
  try {
    return { decodeError: null, found: rows.map(decode) }
  } catch (decodeError) {
    return { decodeError: decodeError as Error, found: [] }
  }
}

function rawRow(row: DbRow): DbRow {
  return row
}

function storedRow(row: DbRow): StoredRow {
  return { row, record: readRecord(row) }
}

function keysOf(found: readonly DbRow[]): Uint8Array[] {
  return found.map(({ key }) => key)
}
