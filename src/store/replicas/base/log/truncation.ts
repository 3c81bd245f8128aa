import type { LogIndex } from '../../../../common/base/ids.js'

/** Estimated log bytes per entry besides its payload. */
const ENTRY_OVERHEAD_BYTES = 64

/** Estimates the size of a range's Raft log above a given index, without reading the log. */
export class RaftLogSize {
  #total: number
  /** Samples that map a log index to the value that `#total` had when the log ended there, oldest first. */
  readonly #marks: { readonly index: LogIndex; readonly total: number }[]

  constructor(truncated: LogIndex, bytes: number) {
    this.#total = bytes
    this.#marks = [{ index: truncated, total: 0 }]
  }

  append(entries: readonly { readonly payload: Uint8Array }[]): void {
    for (const { payload } of entries) this.#total += payload.length + ENTRY_OVERHEAD_BYTES
  }

  /** Records a sample: the log currently ends at about `index`. */
  mark(index: LogIndex): void {
    if (index > this.#marks.at(-1)!.index) this.#marks.push({ index, total: this.#total })
  }

  /** The bytes appended since the last sample at or below `index`. For a truncated index, the size of the retained log. */
  bytesAbove(index: LogIndex): number {
    const sample = this.#marks.findLast((mark) => mark.index <= index) ?? this.#marks[0]!
    return this.#total - sample.total
  }

  truncated(index: LogIndex): void {
    while (this.#marks.length > 1 && this.#marks[1]!.index <= index) this.#marks.shift()
  }
}

/** What limits the truncation of a range's log. */
export interface TruncationBounds {
  /** The applied index in the checkpoint that is being written. Replay after a restart will need only later entries. */
  readonly applied: LogIndex
  /** Every replica has the log on disk up to here. */
  readonly allPersisted: LogIndex
  /** Receivers of snapshots need the entries above this index; null if there are none. */
  readonly pinned: LogIndex | null
  bytesAbove(index: LogIndex): number
}

/** Limits on the Raft log that a node retains for lagging replicas, in bytes over all ranges. */
export interface RetainedLogLimits {
  readonly followerBytesMax: number
  /** The higher limit that applies to entries which snapshot receivers need. It includes `followerBytesMax`. */
  readonly snapshotBytesMax: number
}

/**
 * Chooses the index up to which each range's Raft log is truncated. Normally that is the last index that all its
 * replicas have persisted.
 *
 * A dead replica must not fill the disk. So if the retained log exceeds `followerBytesMax`, the ranges that retain the most are
 * truncated up to their applied index, and their lagging replicas will need a snapshot. Entries that follow a snapshot
 * in progress are spared unless the total exceeds `snapshotBytesMax`. In that case the receiver will need a second,
 * incremental snapshot.
 */
export function truncationPoints(ranges: readonly TruncationBounds[], max: RetainedLogLimits): readonly LogIndex[] {
  const points = ranges.map(({ applied, allPersisted }) => Math.min(applied, allPersisted) as LogIndex)
  truncateLargest(ranges, points, {
    bytesMax: max.followerBytesMax,
    pointOf: ({ applied, pinned }) => Math.min(applied, pinned ?? applied),
  })
  truncateLargest(ranges, points, { bytesMax: max.snapshotBytesMax, pointOf: ({ applied }) => applied })
  return points
}

/** Raises `points` in place to `pointOf(range)`, largest retained log first, until at most `bytesMax` is retained. */
function truncateLargest(
  ranges: readonly TruncationBounds[],
  points: LogIndex[],
  { bytesMax, pointOf }: { bytesMax: number; pointOf(range: TruncationBounds): number },
): void {
  const kept = ranges.map((range, index) => range.bytesAbove(points[index]!))
  let total = kept.reduce((sum, bytes) => sum + bytes, 0)
  const largestFirst = ranges.map((_, index) => index).sort((a, b) => kept[b]! - kept[a]!)
  for (const index of largestFirst) {
    if (total <= bytesMax) break
    const range = ranges[index]!
    const point = pointOf(range) as LogIndex
    if (point <= points[index]!) continue
    points[index] = point
    total -= kept[index]! - range.bytesAbove(point)
  }
}
