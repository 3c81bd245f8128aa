import { type Key, NO_VERSION, type Version } from '../../../common/base/ids.js'
import { contains, isBefore } from '../../../common/base/span.js'
import type { Bookkeeping, JournalRecord } from '../../kv/types.js'
import type { Checkpoint, RecordId, SnapshotPosition, StateChunk, StateSlice, StateStore } from '../../storage/types.js'
import type { Held } from '../ports.js'
import { holdsKeys, type JournalPiece, piecesOf } from './plan.js'

/** A position in a snapshot: a piece, and the last record or journal record that was read. */
export interface Cursor {
  readonly piece: number
  /** The last key and version read; null: all records were read. */
  readonly after: SnapshotPosition | null
  readonly afterJournal: Version | null
  /** Number of records read that the next journal record names. */
  readonly taken: number
}

export interface ReadChunk {
  readonly chunk: StateChunk
  readonly next: Cursor
  readonly last: boolean
}

type Done = (read: ReadChunk | null) => void

interface Progress {
  readonly chunk: StateChunk
  readonly more: boolean
  readonly within: Cursor
}

/** The share of a chunk for journal records if the records they name are sent too: most values are larger than their keys. */
const NAMES_SHARE = 1 / 8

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
  readonly #isContinued: boolean
  /** What the receiver had at the start. */
  readonly since: Held
  readonly start: Cursor

  constructor(
    state: Pick<StateStore, 'readSnapshot' | 'readChangeLog' | 'readRecordsById'>,
    what: { bookkeeping: Bookkeeping; storages: Checkpoint['storages']; held: Held; bytesMax(): number },
  ) {
    const { bookkeeping, storages, held } = what
    this.#state = state
    this.#storages = storages
    this.#pieces = piecesOf(bookkeeping, storages, held)
    this.#upTo = bookkeeping.clock
    this.#bytesMax = what.bytesMax
    // The journal from before the range's split may be that of a relative (see `pastHere`).
    this.#isContinued = holdsKeys(held) || held.upTo > (bookkeeping.lineage?.to ?? NO_VERSION)
    this.since = held
    this.start = { piece: 0, after: held.after, afterJournal: null, taken: 0 }
  }

  /** Null: part of it is damaged. Empty pieces are skipped. */
  read(cursor: Cursor, done: Done): void {
    const piece = this.#pieces[cursor.piece]
    if (piece === undefined) return done({ chunk: { records: [], changeLogs: [] }, next: cursor, last: true })
    if (piece.kind === 'records') this.#records(piece, cursor, done)
    else this.#journal(piece, cursor, done)
  }

  /** Whether the cursor is in the journal behind what the receiver has of an earlier state or snapshot. */
  isInChanges({ piece }: Cursor): boolean {
    return this.#isContinued && this.#pieces[piece]?.kind === 'changeLog'
  }

  /** What a receiver has once it has everything before the cursor. */
  heldAt({ piece: at, after, afterJournal }: Cursor): Held {
    const piece = this.#pieces[at]
    if (piece === undefined) return { upTo: this.#upTo, after: null }
    return { upTo: piece.kind === 'changeLog' ? (afterJournal ?? piece.from) : this.#upTo, after }
  }

  #records({ storage, span }: StateSlice & { kind: 'records' }, cursor: Cursor, done: Done): void {
    const { after } = cursor
    const isPast = after !== null && !isBefore(after.key, span.end)
    if (isPast) return this.#go({ chunk: { records: [], changeLogs: [] }, more: false, within: cursor }, done)
    const behind = after !== null && contains(span, after.key) ? after : null
    const page = { storage, span, after: behind, upTo: this.#upTo, bytesMax: this.#bytesMax() }
    this.#state.readSnapshot(page, (records, more) => {
      if (records === null) return done(null)
      const end = records.at(-1)
      const within = end === undefined ? cursor : { ...cursor, after: { key: end.key, version: end.version } }
      this.#go({ chunk: { records, changeLogs: [] }, more, within }, done)
    })
  }

  /**
   * Reads as many journal records as there is room for with the records that they name. A journal record is sent with
   * the last of its records.
   */
  #journal({ range, from, to }: JournalPiece, cursor: Cursor, done: Done): void {
    const bytesMax = Math.ceil(this.#bytesMax() * (holdsKeys(this.since) ? NAMES_SHARE : 1))
    const page = { range, from: cursor.afterJournal ?? from, to, bytesMax }
    this.#state.readChangeLog(page, (found, more) => {
      if (found === null) return done(null)
      const names = found.map((record) => this.#namedBy(record, cursor.after))
      const wanted = names.flat().slice(cursor.taken)
      const take = (records: StateChunk['records'] | null): void => {
        if (records === null) return done(null)
        let taken = cursor.taken + records.length
        let whole = 0
        while (whole < found.length && taken >= names[whole]!.length) taken -= names[whole++]!.length
        const changeLogs = found.slice(0, whole).map((record) => ({ range, record }))
        const afterJournal = changeLogs.at(-1)?.record.timestamp ?? cursor.afterJournal
        const within = { ...cursor, afterJournal, taken }
        this.#go({ chunk: { records, changeLogs }, more: more || whole < found.length, within }, done)
      }
      if (wanted.length === 0) take([])
      else this.#state.readRecordsById(wanted, { bytesMax: this.#bytesMax() }, take)
    })
  }

  /** Names only records of keys that the receiver has: the other keys are sent completely. */
  #namedBy({ changes }: JournalRecord, after: SnapshotPosition | null): readonly RecordId[] {
    return changes.flatMap(({ key, version }) => {
      const storage = after === null || key <= after.key ? this.#storageOf(key) : null
      return storage === null ? [] : [{ storage, key, version }]
    })
  }

  #storageOf(key: Key) {
    return this.#storages.find(({ span }) => contains(span, key))?.storage ?? null
  }

  #go({ chunk, more, within }: Progress, done: Done): void {
    const next = more ? within : { ...within, piece: within.piece + 1, afterJournal: null, taken: 0 }
    const last = next.piece >= this.#pieces.length
    if (chunk.records.length + chunk.changeLogs.length === 0 && !last) return this.read(next, done)
    done({ chunk, next, last })
  }
}
