import { assert } from '../../../common/base/assert.js'
import type { LogIndex, RangeId } from '../../../common/base/ids.js'
import type { Entry } from '../../raft/types.js'
import { RECORD_HEADER_BYTES } from './layout.js'
import type { RangeLog } from './range-log.js'
import type { LogContents } from './contents.js'
import { entryRecord, type LogRecord } from './records.js'

/** Number of full segments allowed besides the needed data before entries are copied. */
const SEGMENTS_KEPT = 4
/** Besides those, the log may be this many times as large as the needed data. */
const GARBAGE_FACTOR = 4
/**
 * A batch copies about this much, or as much as it adds. The event loop reads each entry from another place of the log: with
 * an eighth of a segment at once, a node stood still long enough to lose its leads, minutes after another one had died.
 */
const STEP_BYTES = 64 * 1024

interface LogSize {
  readonly oldest: number
  readonly current: number
  readonly writtenBytes: number
}

interface CarryOptions {
  readonly contents: LogContents
  readonly segmentBytes: number
  /** Reads all of a range's entries from the first to the last. */
  readonly read: (range: RangeId, bounds: { from: LogIndex; to: LogIndex }) => readonly Entry[]
}

/**
 * Prevents ranges that are rarely written to from keeping the oldest segment for ever: copies their entries to the end
 * of the log, so that the segment can be deleted. All entries of a range are copied up to the last one, as a record
 * replaces everything from its index on.
 *
 * This starts when the log is four times as large as the needed data, plus four segments. A range is copied at most
 * once until everything older is deleted. So for each copied byte at least three are freed: at worst a third more is
 * written, and the size of the log is limited by what its ranges need. Ranges with a damaged entry wait for its repair.
 */
export class Carrier {
  readonly #options: CarryOptions
  /** Ranges that need the oldest segment, and the number of that segment. */
  #queue: RangeId[] = []
  #queuedFor = 0

  constructor(options: CarryOptions) {
    this.#options = options
  }

  /** Records to be written at the start of the next batch, before those that it adds. */
  take({ oldest, current, writtenBytes }: LogSize, added: readonly Pick<LogRecord, 'length'>[]): LogRecord[] {
    const { contents, segmentBytes } = this.#options
    const bytesMax = SEGMENTS_KEPT * segmentBytes + GARBAGE_FACTOR * contents.liveBytes
    if (writtenBytes <= bytesMax || oldest === current) return []
    if (this.#queuedFor !== oldest) {
      this.#queuedFor = oldest
      this.#queue = [...contents.ranges].filter(([, log]) => log.firstSegment === oldest).map(([range]) => range)
    }
    const records: LogRecord[] = []
    const addedBytes = added.reduce((sum, { length }) => sum + RECORD_HEADER_BYTES + length, 0)
    const stepBytes = Math.min(segmentBytes / 8, Math.max(STEP_BYTES, addedBytes))
    let bytes = 0
    while (this.#queue.length > 0 && bytes < stepBytes) {
      const range = this.#queue.pop()!
      const log = contents.range(range)
      if (log === undefined || log.firstSegment !== oldest || log.damaged.length > 0) continue
      bytes += log.bytes
      // One by one: there may be more records than a call can have arguments.
      for (const record of this.#tail(range, log)) records.push(record)
    }
    return records
  }

  #tail(range: RangeId, log: RangeLog): LogRecord[] {
    const from = log.first as LogIndex
    const to = log.last as LogIndex
    const entries = this.#options.read(range, { from, to })
    assert(entries.length === to - from + 1, 'a tail is carried whole', range, from, to)
    return entries.map((entry) => entryRecord('entry', range, entry))
  }
}
