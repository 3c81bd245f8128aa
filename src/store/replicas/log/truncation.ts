import type { LogIndex } from '../../../common/base/ids.js'

/** Estimated log bytes per entry besides its payload. */
const ENTRY_OVERHEAD_BYTES = 64

/** Estimates how many bytes of log a range has above an index, without reading the log. */
export class RaftLogSize {
  #total: number
  /** Indexes with the total size at the time when they were appended. */
  readonly #marks: { readonly index: LogIndex; readonly total: number }[]

  constructor(truncated: LogIndex, bytes: number) {
    this.#total = bytes
    this.#marks = [{ index: truncated, total: 0 }]
  }

  append(entries: readonly { readonly payload: Uint8Array }[]): void {
    for (const { payload } of entries) this.#total += payload.length + ENTRY_OVERHEAD_BYTES
  }

  /** The log ends at about `index` now. */
  mark(index: LogIndex): void {
    if (index > this.#marks.at(-1)!.index) this.#marks.push({ index, total: this.#total })
  }

  /** Bytes above the highest recorded index that is not above `index`. */
  bytesAbove(index: LogIndex): number {
    return this.#total - (this.#marks.findLast((mark) => mark.index <= index)?.total ?? 0)
  }

  truncated(index: LogIndex): void {
    while (this.#marks.length > 1 && this.#marks[1]!.index <= index) this.#marks.shift()
  }
}

/** What limits the truncation of a range's log. */
export interface Truncatable {
  /** Entries up to here are applied, and durable in the state store once the checkpoint being written is. */
  readonly applied: LogIndex
  /** Every replica has the log on disk up to here. */
  readonly allPersisted: LogIndex
  /** Receivers of snapshots need the entries above this index; null if there are none. */
  readonly pinned: LogIndex | null
  bytesAbove(index: LogIndex): number
}

/** How much log may be kept, in bytes over all ranges. */
export interface RetainedLogLimits {
  readonly forSlow: number
  /** The limit for the log kept after snapshots, including `forSlow`. */
  readonly forSnapshots: number
}

/**
 * Decides up to where each range's log is truncated: normally, up to what all its replicas have. If the log kept on
 * this node for slow or dead replicas exceeds `forSlow`, the ranges that keep most are truncated up to what is applied
 * here, and their slow replicas will need a snapshot. So a dead replica can't fill the disk. Replicas that are
 * receiving a snapshot need the log after it: that is truncated only above `forSnapshots`, and then they need another
 * snapshot with what was written meanwhile.
 */
export function truncationPoints(ranges: readonly Truncatable[], max: RetainedLogLimits): readonly LogIndex[] {
  const points = ranges.map(({ applied, allPersisted }) => Math.min(applied, allPersisted) as LogIndex)
  truncateLargest(ranges, points, { bytesMax: max.forSlow, pointOf: ({ applied, pinned }) => Math.min(applied, pinned ?? applied) })
  truncateLargest(ranges, points, { bytesMax: max.forSnapshots, pointOf: ({ applied }) => applied })
  return points
}

function truncateLargest(
  ranges: readonly Truncatable[],
  points: LogIndex[],
  { bytesMax, pointOf }: { bytesMax: number; pointOf(range: Truncatable): number },
): void {
  const kept = ranges.map((range, at) => range.bytesAbove(points[at]!))
  let total = kept.reduce((sum, bytes) => sum + bytes, 0)
  const largestFirst = ranges.map((_, at) => at).sort((a, b) => kept[b]! - kept[a]!)
  for (const at of largestFirst) {
    if (total <= bytesMax) break
    const range = ranges[at]!
    const point = pointOf(range) as LogIndex
    if (point <= points[at]!) continue
    points[at] = point
    total -= kept[at]! - range.bytesAbove(point)
  }
}
