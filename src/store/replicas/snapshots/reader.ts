import { type Key, NO_VERSION, type Version } from '../../../common/base/ids.js'
import { contains, isBefore } from '../../../common/base/span.js'
import type { Bookkeeping, JournalRecord } from '../../kv/types.js'
import type { Checkpoint, RecordId, SnapshotPosition, StateChunk, StateSlice, StateStore } from '../../storage/types.js'
import type { SnapshotProgress } from '../ports.js'
import { includesKeys, type ChangeLogPiece, snapshotPieces } from './plan.js'

/** A position in a snapshot: a piece, and the last record or journal record that was read. */
export interface SnapshotCursor {
  readonly piece: number
  /** The last key and version read; null: all records were read. */
  readonly after: SnapshotPosition | null
  readonly afterChangeLog: Version | null
  /** Number of records read that the next journal record names. */
  readonly recordsRead: number
}

export interface ReadChunk {
  readonly chunk: StateChunk
  readonly next: SnapshotCursor
  readonly last: boolean
}

type Done = (read: ReadChunk | null) => void

interface ReadStep {
  readonly chunk: StateChunk
  readonly more: boolean
  readonly position: SnapshotCursor
}

/** The share of a chunk for journal records if the records they name are sent too: most values are larger than their keys. */
const CHANGE_LOG_SHARE = 1 / 8

/**
 * Reads a snapshot in chunks of limited size, each with its own iterators. That is consistent without a LevelDB
 * snapshot: records are written once, newer ones are above the bookkeeping's clock, and nothing above its floors is
 * collected. But a deletion that had started before may still take effect, so reading a chunk again may give a
 * different result: each chunk is read only once.
 */
export class SnapshotReader {
  readonly #state: Pick<StateStore, 'readSnapshot' | 'readChangeLog' | 'readRecordsById'>
  readonly #storages: Checkpoint['storages']
  readonly #pieces: readonly StateSlice[]
  readonly #upTo: Version
  readonly #bytesMax: () => number
  readonly #isIncremental: boolean
  /** What the receiver had at the start. */
  readonly since: SnapshotProgress
  readonly start: SnapshotCursor

  constructor(
    state: Pick<StateStore, 'readSnapshot' | 'readChangeLog' | 'readRecordsById'>,
    what: { bookkeeping: Bookkeeping; storages: Checkpoint['storages']; progress: SnapshotProgress; bytesMax(): number },
  ) {
    const { bookkeeping, storages, progress } = what
    this.#state = state
    this.#storages = storages
    this.#pieces = snapshotPieces(bookkeeping, storages, progress)
    this.#upTo = bookkeeping.clock
    this.#bytesMax = what.bytesMax
    // The journal from before the range's split may be that of a relative (see `localAncestorLogEnd`).
    this.#isIncremental = includesKeys(progress) || progress.upTo > (bookkeeping.lineage?.to ?? NO_VERSION)
    this.since = progress
    this.start = { piece: 0, after: progress.after, afterChangeLog: null, recordsRead: 0 }
  }

  /** Null: part of it is damaged. Empty pieces are skipped. */
  read(cursor: SnapshotCursor, done: Done): void {
    const piece = this.#pieces[cursor.piece]
    if (piece === undefined) return done({ chunk: { records: [], changeLogs: [] }, next: cursor, last: true })
    if (piece.kind === 'records') this.#readRecords(piece, cursor, done)
    else this.#readChangeLog(piece, cursor, done)
  }

  /** Whether the cursor is in the journal behind what the receiver has of an earlier state or snapshot. */
  isInChanges({ piece }: SnapshotCursor): boolean {
    return this.#isIncremental && this.#pieces[piece]?.kind === 'changeLog'
  }

  /** What a receiver has once it has everything before the cursor. */
  progressAt({ piece: at, after, afterChangeLog }: SnapshotCursor): SnapshotProgress {
    const piece = this.#pieces[at]
    if (piece === undefined) return { upTo: this.#upTo, after: null }
    return { upTo: piece.kind === 'changeLog' ? (afterChangeLog ?? piece.from) : this.#upTo, after }
  }

  #readRecords({ storage, span }: StateSlice & { kind: 'records' }, cursor: SnapshotCursor, done: Done): void {
    const { after } = cursor
    const isPast = after !== null && !isBefore(after.key, span.end)
    if (isPast) return this.#finishStep({ chunk: { records: [], changeLogs: [] }, more: false, position: cursor }, done)
    const resumeAfter = after !== null && contains(span, after.key) ? after : null
    const page = { storage, span, after: resumeAfter, upTo: this.#upTo, bytesMax: this.#bytesMax() }
    this.#state.readSnapshot(page, (records, more) => {
      if (records === null) return done(null)
      const end = records.at(-1)
      const position = end === undefined ? cursor : { ...cursor, after: { key: end.key, version: end.version } }
      this.#finishStep({ chunk: { records, changeLogs: [] }, more, position }, done)
    })
  }

  /**
   * Reads as many journal records as there is room for with the records that they name. A journal record is sent with
   * the last of its records.
   */
  #readChangeLog({ range, from, to }: ChangeLogPiece, cursor: SnapshotCursor, done: Done): void {
    const bytesMax = Math.ceil(this.#bytesMax() * (includesKeys(this.since) ? CHANGE_LOG_SHARE : 1))
    const page = { range, from: cursor.afterChangeLog ?? from, to, bytesMax }
    this.#state.readChangeLog(page, (found, more) => {
      if (found === null) return done(null)
      const names = found.map((record) => this.#referencedRecords(record, cursor.after))
      const wanted = names.flat().slice(cursor.recordsRead)
      const take = (records: StateChunk['records'] | null): void => {
        if (records === null) return done(null)
        let recordsRead = cursor.recordsRead + records.length
        let completeCount = 0
        while (completeCount < found.length && recordsRead >= names[completeCount]!.length) recordsRead -= names[completeCount++]!.length
        const changeLogs = found.slice(0, completeCount).map((record) => ({ range, record }))
        const afterChangeLog = changeLogs.at(-1)?.record.timestamp ?? cursor.afterChangeLog
        const position = { ...cursor, afterChangeLog, recordsRead }
        this.#finishStep({ chunk: { records, changeLogs }, more: more || completeCount < found.length, position }, done)
      }
      if (wanted.length === 0) take([])
      else this.#state.readRecordsById(wanted, { bytesMax: this.#bytesMax() }, take)
    })
  }

  /** Names only records of keys that the receiver has: the other keys are sent completely. */
  #referencedRecords({ changes }: JournalRecord, after: SnapshotPosition | null): readonly RecordId[] {
    return changes.flatMap(({ key, version }) => {
      const storage = after === null || key <= after.key ? this.#storageOf(key) : null
      return storage === null ? [] : [{ storage, key, version }]
    })
  }

  #storageOf(key: Key) {
    return this.#storages.find(({ span }) => contains(span, key))?.storage ?? null
  }

  #finishStep({ chunk, more, position }: ReadStep, done: Done): void {
    const next = more ? position : { ...position, piece: position.piece + 1, afterChangeLog: null, recordsRead: 0 }
    const last = next.piece >= this.#pieces.length
    if (chunk.records.length + chunk.changeLogs.length === 0 && !last) return this.read(next, done)
    done({ chunk, next, last })
  }
}
