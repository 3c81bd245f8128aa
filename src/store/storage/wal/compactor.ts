import { assert } from '../../../common/base/assert.js'
import type { LogIndex, RangeId } from '../../../common/base/ids.js'
import type { Entry } from '../../raft/types.js'
import type { WalContents } from './contents.js'
import { RECORD_HEADER_BYTES } from './layout.js'
import type { RangeLog } from './range-log.js'
import { entryRecord, type WalRecord } from './records.js'

/** Compaction starts when the WAL exceeds this many segments plus GARBAGE_FACTOR times its live data. */
const SLACK_SEGMENTS = 4
const GARBAGE_FACTOR = 4
/**
 * Each batch copies about this many bytes, or as many as it appends if that is more. Steps must be small because the
 * entries are read synchronously from scattered offsets: copying an eighth of a segment every time stalled the event
 * loop long enough to lose leaderships.
 */
const STEP_BYTES = 64 * 1024

interface WalSize {
  /** The sequence numbers of the oldest segment and of the one being written. */
  readonly oldest: number
  readonly current: number
  readonly writtenBytes: number
}

interface CompactorOptions {
  readonly contents: WalContents
  readonly segmentBytes: number
  /** Reads a range's entries between two indexes, both inclusive. */
  readonly read: (range: RangeId, bounds: { from: LogIndex; to: LogIndex }) => readonly Entry[]
}

/**
 * Stops rarely written ranges from pinning the oldest WAL segment forever, by copying their live entries to the end of
 * the WAL. All of a range's entries are copied, not just the old ones: writing entry N discards the entries after N, as
 * when Raft overwrites a log. A range with a corrupt entry is skipped until the entry is repaired.
 *
 * Compaction starts when the WAL is four times the size of its live data, plus four segments. At that point at least
 * three quarters of the WAL are garbage. Working through all its segments copies each range once, so every copied byte
 * frees at least three. Compaction therefore adds at most a third to the bytes written.
 */
export class WalCompactor {
  readonly #options: CompactorOptions
  /** The ranges that still have entries in segment `#queuedSegment`. */
  #queue: RangeId[] = []
  #queuedSegment = 0

  constructor(options: CompactorOptions) {
    this.#options = options
  }

  /** Returns the copied entries to put at the start of the next batch, ahead of the `added` records. */
  nextRecords({ oldest, current, writtenBytes }: WalSize, added: readonly Pick<WalRecord, 'length'>[]): WalRecord[] {
    const { contents, segmentBytes } = this.#options
    const bytesMax = SLACK_SEGMENTS * segmentBytes + GARBAGE_FACTOR * contents.liveBytes
    if (writtenBytes <= bytesMax || oldest === current) return []
    if (this.#queuedSegment !== oldest) {
      this.#queuedSegment = oldest
      this.#queue = [...contents.ranges].filter(([, log]) => log.firstSegment === oldest).map(([range]) => range)
    }
    const records: WalRecord[] = []
    const addedBytes = added.reduce((sum, { length }) => sum + RECORD_HEADER_BYTES + length, 0)
    const stepBytes = Math.min(segmentBytes / 8, Math.max(STEP_BYTES, addedBytes))
    let bytes = 0
    while (this.#queue.length > 0 && bytes < stepBytes) {
      const range = this.#queue.pop()!
      const log = contents.range(range)
      if (log === undefined || log.firstSegment !== oldest || log.corruptIndexes.length > 0) continue
      bytes += log.bytes
      // Spreading into `push` could exceed the argument limit.
      for (const record of this.#copyEntries(range, log)) records.push(record)
    }
    return records
  }

  #copyEntries(range: RangeId, log: RangeLog): WalRecord[] {
    const from = log.first as LogIndex
    const to = log.last as LogIndex
    const entries = this.#options.read(range, { from, to })
    assert(entries.length === to - from + 1, 'compaction must copy all entries of a range', range, from, to)
    return entries.map((entry) => entryRecord('entry', range, entry))
  }
}
