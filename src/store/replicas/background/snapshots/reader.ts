import { type Key, NO_VERSION, type Version } from '../../../../common/base/ids.js'
import { contains, isBefore } from '../../../../common/base/span.js'
import { maxVersion } from '../../../../common/base/version.js'
import type { ChangeLogRecord, RangeMetadata } from '../../../kv/types.js'
import type {
  Checkpoint,
  RecordId,
  SnapshotPosition,
  StateChunk,
  StateSlice,
  StateStore,
} from '../../../storage/types.js'
import type { SnapshotProgress } from '../../base/ports.js'
import { findMissingRecord, reportMissingRecord } from '../../base/state/change-log-links.js'
import { type ChangeLogSlice, includesKeys, snapshotSlices } from '../../base/state/slices.js'

/** A position in a snapshot: a slice, and the last record or change log record that was read. */
export interface SnapshotCursor {
  readonly slice: number
  /** The last key and version read, or null if all records were read. */
  readonly after: SnapshotPosition | null
  readonly afterChangeLog: Version | null
  /** No change log record is missing up to this version. Unlike `afterChangeLog`, it carries over to the next slice. */
  readonly verifiedUpTo: Version
  /** How many of the MVCC records that the next change log record refers to have been read already. */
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

/**
 * The fraction of a chunk used for change log records when their MVCC records are sent too. Most values are larger than
 * their keys.
 */
const CHANGE_LOG_SHARE = 1 / 8

/**
 * Reads a snapshot in bounded chunks, each with its own iterators. The result is consistent without a LevelDB snapshot:
 * records are immutable, newer ones are above the snapshot's clock, and nothing above its thresholds is garbage
 * collected. However, a deletion that started earlier may still take effect, so reading a chunk twice can give
 * different results. Read each chunk only once.
 *
 * The snapshot's clock is the version of its last entry. Its data is a list of slices (see `snapshotSlices`): first
 * intervals of the change log, which lists the keys that each entry wrote, and then the MVCC records of key spans.
 */
export class SnapshotReader {
  readonly #state: Pick<StateStore, 'readSnapshot' | 'readChangeLog' | 'readRecordsById'>
  readonly #storages: Checkpoint['storages']
  readonly #slices: readonly StateSlice[]
  readonly #upTo: Version
  readonly #lastLogged: Version
  readonly #isRetained: () => boolean
  readonly #bytesMax: () => number
  readonly #isIncremental: boolean
  /** What the receiver had when the transfer began. */
  readonly since: SnapshotProgress
  readonly start: SnapshotCursor

  constructor(
    state: Pick<StateStore, 'readSnapshot' | 'readChangeLog' | 'readRecordsById'>,
    source: {
      bookkeeping: RangeMetadata
      storages: Checkpoint['storages']
      progress: SnapshotProgress
      bytesMax(): number
      /** Whether the snapshot's data is still protected from deletion. */
      isRetained(): boolean
    },
  ) {
    const { bookkeeping, storages, progress } = source
    this.#state = state
    this.#storages = storages
    this.#slices = snapshotSlices(bookkeeping, storages, progress)
    this.#upTo = bookkeeping.clock
    this.#lastLogged = bookkeeping.lastLogged
    this.#isRetained = source.isRetained
    this.#bytesMax = source.bytesMax
    // The snapshot is incremental if the receiver has some of this range's keys or of its own change log. History from
    // before the range was split off does not count, because even a new replica may share that with a related range on
    // its node (see `localAncestorLogEnd`).
    this.#isIncremental = includesKeys(progress) || progress.upTo > (bookkeeping.lineage?.to ?? NO_VERSION)
    this.since = progress
    const verifiedUpTo = maxVersion(progress.upTo, bookkeeping.gcThreshold)
    this.start = { slice: 0, after: progress.after, afterChangeLog: null, verifiedUpTo, recordsRead: 0 }
  }

  /** Reads the chunk at `cursor`, skipping empty slices. `done` gets null if the data is corrupt. */
  read(cursor: SnapshotCursor, done: Done): void {
    const slice = this.#slices[cursor.slice]
    if (slice === undefined) return done({ chunk: { records: [], changeLogs: [] }, next: cursor, last: true })
    if (slice.kind === 'records') this.#readRecords(slice, cursor, done)
    else this.#readChangeLog(slice, cursor, done)
  }

  /**
   * Whether the cursor is in the catch-up phase of an incremental snapshot, which sends the changes since the
   * receiver's earlier state.
   */
  isInCatchUpPhase({ slice }: SnapshotCursor): boolean {
    return this.#isIncremental && this.#slices[slice]?.kind === 'changeLog'
  }

  /** The progress of a receiver that has everything before the cursor. */
  progressAt({ slice: at, after, afterChangeLog }: SnapshotCursor): SnapshotProgress {
    const slice = this.#slices[at]
    if (slice === undefined) return { upTo: this.#upTo, after: null }
    return { upTo: slice.kind === 'changeLog' ? (afterChangeLog ?? slice.from) : this.#upTo, after }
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
   * Reads as many change log records as fit into a chunk together with the MVCC records that they refer to. A change
   * log record is sent in the same chunk as the last of its MVCC records.
   */
  #readChangeLog({ range, from, to }: ChangeLogSlice, cursor: SnapshotCursor, done: Done): void {
    const bytesMax = Math.ceil(this.#bytesMax() * (includesKeys(this.since) ? CHANGE_LOG_SHARE : 1))
    const page = { range, from: cursor.afterChangeLog ?? from, to, bytesMax }
    this.#state.readChangeLog(page, (read, more) => {
      if (read === null) return done(null)
      // The record that fills a page can hold a whole prepared batch, which leaves no room in a message for the values
      // of the records before it.
      const found = more && read.length > 1 && read.at(-1)!.opened !== undefined ? read.slice(0, -1) : read
      const isLastLog = to === this.#upTo
      const lastLogged = isLastLog && !more ? this.#lastLogged : null
      const missing = findMissingRecord(found, { after: cursor.verifiedUpTo, lastLogged })
      if (missing !== undefined) return this.#reportMissing(missing, done)
      // Only the next slice reveals that an ancestor's last record is missing, so the progress must not get there first.
      const staysInSlice = more || (!isLastLog && found.length > 0)
      const recordIds = found.map((record) => this.#referencedRecords(record, cursor.after))
      const wanted = recordIds.flat().slice(cursor.recordsRead)
      const take = (records: StateChunk['records'] | null): void => {
        if (records === null) return done(null)
        let recordsRead = cursor.recordsRead + records.length
        let completeCount = 0
        while (completeCount < found.length && recordsRead >= recordIds[completeCount]!.length) {
          recordsRead -= recordIds[completeCount]!.length
          completeCount++
        }
        const changeLogs = found.slice(0, completeCount).map((record) => ({ range, record }))
        const afterChangeLog = changeLogs.at(-1)?.record.timestamp ?? cursor.afterChangeLog
        const verifiedUpTo = maxVersion(cursor.verifiedUpTo, afterChangeLog ?? NO_VERSION)
        const position = { ...cursor, afterChangeLog, verifiedUpTo, recordsRead }
        this.#finishStep(
          { chunk: { records, changeLogs }, more: staysInSlice || completeCount < found.length, position },
          done,
        )
      }
      if (wanted.length === 0) take([])
      else this.#state.readRecordsById(wanted, { bytesMax: this.#bytesMax() }, take)
    })
  }

  /** Fails the read. The receiver would inherit the gap, and in an incremental snapshot also miss the record's writes. */
  #reportMissing(timestamp: Version, done: Done): void {
    const slices = this.#slices.filter((slice) => slice.kind === 'changeLog')
    reportMissingRecord(this.#state, { slices, timestamp, isRetained: this.#isRetained }, () => done(null))
  }

  /**
   * The MVCC records to send with a change log record. Keys that the receiver does not have yet are left out, because
   * all their versions follow later.
   */
  #referencedRecords({ changes }: ChangeLogRecord, after: SnapshotPosition | null): readonly RecordId[] {
    return changes.flatMap(({ key, version }) => {
      const storage = after === null || key <= after.key ? this.#storageOf(key) : null
      return storage === null ? [] : [{ storage, key, version }]
    })
  }

  #storageOf(key: Key) {
    return this.#storages.find(({ span }) => contains(span, key))?.storage ?? null
  }

  #finishStep({ chunk, more, position }: ReadStep, done: Done): void {
    const next = more ? position : { ...position, slice: position.slice + 1, afterChangeLog: null, recordsRead: 0 }
    const last = next.slice >= this.#slices.length
    if (chunk.records.length + chunk.changeLogs.length === 0 && !last) return this.read(next, done)
    done({ chunk, next, last })
  }
}
