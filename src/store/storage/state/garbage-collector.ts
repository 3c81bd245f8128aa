import type { Span } from '../../../common/base/descriptor.js'
import type { Key, RangeId, StorageId, Version } from '../../../common/base/ids.js'
import type { Limits } from '../../../common/base/limits.js'
import type { GcResult, DbRow, ChangeLogSpan, StateDb, StateStore } from '../types.js'
import { type KeyBounds, changeLogBounds, onlyKey, recordBounds } from './bounds.js'
import { CollectPass, type CollectWork, isCut, type StoredRow } from './gc-pass.js'
import type { CollectionPace } from './gc-throttle.js'
import type { DbReader } from './db-reader.js'
import type { Deletions } from './deletions.js'
import type { Gaps } from './gaps.js'
import { CHANGE_LOGS_END, changeLogKey, rangeOfChangeLogKey, timestampOfChangeLogKey } from './keys.js'
import { readRecord } from './read-record.js'
import { UnsyncedDeletes } from './unsynced-deletes.js'

/** Pause between pieces while a storage id is deleted, so that other work goes on. */
const DROP_PAUSE_MS = 20

interface Piece {
  readonly storage: StorageId
  readonly span: Span
}

/** Deletes what nobody can read any more: old versions, old journal records, and storage ids that were replaced. */
export class Collector {
  readonly #db: StateDb
  readonly #limits: Limits
  readonly #reader: DbReader
  readonly #gaps: Gaps
  readonly #deletions: Deletions
  readonly #pace: CollectionPace
  readonly #onError: (error: Error, bounds: KeyBounds) => void
  readonly #afterWritten: (passed: () => void) => void
  readonly #unsynced: UnsyncedDeletes
  readonly #dropping: Piece[] = []
  #closed = false

  constructor(parts: {
    db: StateDb
    limits: Limits
    reader: DbReader
    gaps: Gaps
    deletions: Deletions
    pace: CollectionPace
    onError: (error: Error, bounds: KeyBounds) => void
    afterWritten: (passed: () => void) => void
  }) {
    this.#db = parts.db
    this.#limits = parts.limits
    this.#unsynced = new UnsyncedDeletes(parts.limits)
    this.#reader = parts.reader
    this.#gaps = parts.gaps
    this.#deletions = parts.deletions
    this.#pace = parts.pace
    this.#onError = parts.onError
    this.#afterWritten = parts.afterWritten
  }

  syncBegins(): () => void {
    return this.#unsynced.syncBegins()
  }

  close(): void {
    this.#closed = true
  }

  collect(work: CollectWork, done: (collected: GcResult) => void): void {
    const { storage, keys } = work
    const parts = {
      limits: this.#limits,
      // As of now: a pass itself keeps track of its own deletes.
      isUnsynced: this.#unsynced.picture(storage),
      isDamaged: (bounds: KeyBounds) => this.#gaps.hide(bounds),
    }
    const spans = keys?.map((key) => ({ start: key, end: `${key}\0` as Key })) ?? [work.span]
    const passes = spans.map((span) => new CollectPass({ ...work, span }, parts))
    const victims: Uint8Array[] = []
    let read = 0
    let deleted = 0
    const end = (next: Key | null) => done({ read, deleted, next, deferredKeys: passes.flatMap(({ left }) => left) })
    const next = (at: number): void => {
      const pass = passes[at]
      if (pass === undefined) return end(passes.at(-1)?.next ?? null)
      this.#readPaced(pass.bounds, storedRow, (found) => {
        if (found === null) return end(null)
        read += found.length
        const taken = pass.take(found)
        victims.push(...taken.victims)
        const goOn = (): void => next(taken.finished ? at + 1 : at)
        // Every delete holds up all reads, so single keys share one.
        const mayWait = at + 1 < passes.length && victims.length < this.#limits.stateReadRowsMax
        if (victims.length === 0 || mayWait) return goOn()
        deleted += victims.length
        // Added both before and after the delete: a sync that begins in between may cover it or not.
        const touched = { start: spans[0]!.start, end: pass.end }
        this.#unsynced.add(storage, touched)
        this.#deletions.remove(victims.splice(0), () => {
          this.#unsynced.add(storage, touched)
          goOn()
        })
      })
    }
    this.#afterWritten(() => next(0))
  }

  /** Reports each range that has journal records, with one read per range. */
  findJournals(found: (range: RangeId) => void, done: () => void): void {
    const next = (from: number): void =>
      this.#range({ gte: changeLogKey(from as RangeId, 0), lt: CHANGE_LOGS_END, limit: 1 }, (records) => {
        const [first] = records ?? []
        if (first === undefined) return done()
        const range = rangeOfChangeLogKey(first.key)
        found(range)
        next(range + 1)
      })
    next(0)
  }

  collectJournal(...[{ range, from, upTo, canDelete }, done]: Parameters<StateStore['gcChangeLog']>): void {
    const bounds = { gte: changeLogKey(range, from ?? 0), lt: changeLogKey(range, upTo + 1) }
    this.#afterWritten(() =>
      this.#readPaced(bounds, asItIs, (found) => {
        if (found === null || found.length === 0) return done(0, false)
        const more = isCut(found, this.#limits)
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
   * Deletes the records in this part of a journal, except `kept`. Write those first: a read of LevelDB ends only at a
   * record that exists, and without them it would step over the whole deleted journal of an earlier replica each time.
   */
  clearJournal({ range, from, to }: ChangeLogSpan, kept: ReadonlySet<Version>, done: () => void): void {
    const bounds = changeLogBounds({ range, from, to: kept.has(to) ? ((to - 1) as Version) : to })
    this.clear(bounds, (key) => kept.has(timestampOfChangeLogKey(key)), done)
  }

  /** Deletes the records within these bounds, except those to be kept. */
  clear(bounds: KeyBounds, isKept: (key: Uint8Array) => boolean, done: () => void): void {
    const next = ({ gte, lt }: KeyBounds): void =>
      this.#range({ gte, lt }, (found) => {
        const last = found?.at(-1)
        if (found === null || last === undefined) return done()
        const goOn = (): void => (isCut(found, this.#limits) ? next({ gte: onlyKey(last.key).lt, lt }) : done())
        const others = found.filter(({ key }) => !isKept(key))
        if (others.length === 0) goOn()
        else this.#deletions.remove(keysOf(others), goOn)
      })
    this.#afterWritten(() => next(bounds))
  }

  /** One piece at a time, however many ranges have left. */
  drop(piece: Piece): void {
    this.#dropping.push(piece)
    if (this.#dropping.length === 1) this.#dropFrom(null)
  }

  /**
   * Goes on behind the last deleted key: LevelDB would step over all deleted ones again for each read from the start
   * (null). Only such a read ends the piece, as there may have been late writes.
   */
  #dropFrom(from: Uint8Array | null): void {
    const [piece] = this.#dropping
    if (piece === undefined) return
    const { storage, span } = piece
    const { gte, lt } = recordBounds(piece)
    const take = (found: readonly DbRow[] | null): void => {
      if (found !== null && found.length > 0) {
        const next = isCut(found, this.#limits) ? onlyKey(found.at(-1)!.key).lt : null
        const later = (): void => this.#deletions.later(DROP_PAUSE_MS, () => this.#dropFrom(next))
        return this.#deletions.remove(keysOf(found), later)
      }
      if (from === null) this.#dropping.shift()
      // If only part of a storage id is dropped, the rest is still in use and may be what the damage concerns.
      if (from === null && found !== null && span.start === '' && span.end === null) this.#db.markRepaired({ storage })
      this.#dropFrom(null)
    }
    this.#afterWritten(() => this.#readPaced({ gte: from ?? gte, lt }, asItIs, take))
  }

  #range(bounds: KeyBounds & { readonly limit?: number }, done: (found: readonly DbRow[] | null) => void): void {
    this.#read(bounds, asItIs, done)
  }

  /** For work that nobody waits for. */
  #readPaced<T>(bounds: KeyBounds, of: (put: DbRow) => T, done: (found: readonly T[] | null) => void): void {
    this.#pace.next(() => {
      if (this.#closed) return
      this.#read(bounds, of, (found) => {
        this.#pace.read(found?.length ?? 0)
        done(found)
      })
    })
  }

  /**
   * null: the rows can't be read, and `onError` was called. If `of` throws because a row is damaged, a single flipped
   * bit is corrected.
   */
  #read<T>(
    { gte, lt, limit = this.#limits.stateReadRowsMax }: KeyBounds & { readonly limit?: number },
    of: (put: DbRow) => T,
    done: (found: readonly T[] | null) => void,
  ): void {
    this.#reader.read<readonly T[]>(
      { gte, lt },
      (answer) =>
        this.#db.range({ gte, lt, reverse: false, limit, bytesMax: this.#limits.stateReadBytesMax }, (error, rows) => {
          const { refused, found } = decoded(rows, of)
          answer(error ?? refused, found)
        }),
      (error, found) => {
        if (error !== null) this.#onError(error, { gte, lt })
        done(error === null ? found : null)
      },
    )
  }
}

function decoded<T>(rows: readonly DbRow[], of: (put: DbRow) => T): { refused: Error | null; found: readonly T[] } {
  try {
    return { refused: null, found: rows.map(of) }
  } catch (refused) {
    return { refused: refused as Error, found: [] }
  }
}

function asItIs(put: DbRow): DbRow {
  return put
}

function storedRow(put: DbRow): StoredRow {
  return { put, record: readRecord(put) }
}

function keysOf(found: readonly DbRow[]): Uint8Array[] {
  return found.map(({ key }) => key)
}
