import type { AppLimits } from '../../../model/entity/limits.js'
import type { EntityKey, RowWrite } from '../../../model/entity/rows.js'
import {
  comparePositions,
  decodeRow,
  encodeRow,
  joinSegments,
  lastPositionOf,
  type OutputContent,
  type OutputPosition,
  outputKey,
  type Segment,
} from '../../../model/workflow/rows/output-rows.js'

export interface OutputRow {
  readonly last: OutputPosition
  readonly bytes: Uint8Array
}

/**
 * The end of one run's output, in the memory of the run's owner. It gives new events their positions, and keeps the
 * newest rows for readers. Some of those may not be committed yet.
 *
 * Each append writes one row. That row often holds just a few words, so its key takes more space than its value. To
 * save that space, such *loose* rows are merged into one once there are enough of them.
 */
export class OutputTail {
  /** All events after this position are in memory. */
  cachedAfter: OutputPosition
  readonly #key: EntityKey
  readonly #limits: AppLimits
  /** The position of the next event. Null until `startRevision`. */
  #next: OutputPosition | null = null
  /**
   * The rows of the last merge, as they were before it. They are kept apart, so that a reader that is slightly behind
   * gets only the few that it has missed, and not the whole merged row.
   */
  #merged: OutputRow[] = []
  #loose: OutputRow[] = []

  constructor(key: EntityKey, cachedAfter: OutputPosition, limits: AppLimits) {
    this.#key = key
    this.cachedAfter = cachedAfter
    this.#limits = limits
  }

  get canAppend(): boolean {
    return this.#next !== null
  }

  /**
   * Numbers the next events under a commit that the run has just made. No earlier owner can have used that revision.
   */
  startRevision(revision: number): void {
    this.#next = [revision, 1]
  }

  /** Returns the writes that store the events. */
  append(contents: readonly OutputContent[]): RowWrite[] {
    if (contents.length === 0) return []
    const segments = contents.map((content) => this.#assignPosition(content))
    const row = { last: lastPositionOf(segments.at(-1)!), bytes: encodeRow(segments) }
    this.#loose.push(row)
    const looseBytes = this.#loose.reduce((sum, { bytes }) => sum + bytes.length, 0)
    // Merge at half the size limit of a batch of chunks, which keeps the merged row small.
    const isFull =
      this.#limits.exceeds('looseOutputRowsMax', this.#loose.length) ||
      this.#limits.exceeds('outputBatchBytesMax', 2 * looseBytes)
    const merge = isFull ? this.merge() : []
    return merge.length > 0 ? merge : [this.#writeOf(row.last, row.bytes)]
  }

  /** Returns the writes that merge the loose rows: the last row gets all their events, and the others are deleted. */
  merge(): RowWrite[] {
    const rows = this.#loose
    if (rows.length === 0) return []
    this.cachedAfter = this.#merged.at(-1)?.last ?? this.cachedAfter
    this.#merged = rows
    this.#loose = []
    if (rows.length === 1) return []
    const bytes = encodeRow(joinSegments(rows.flatMap((row) => decodeRow(row.bytes))))
    return rows.map((row) => this.#writeOf(row.last, row === rows.at(-1) ? bytes : null))
  }

  /** `after` must not be before `cachedAfter`. */
  rowsAfter(after: OutputPosition): OutputRow[] {
    return [...this.#merged, ...this.#loose].filter(({ last }) => comparePositions(last, after) > 0)
  }

  #assignPosition(content: OutputContent): Segment {
    const segment = { ...content, first: this.#next! }
    const [revision, offset] = lastPositionOf(segment)
    this.#next = [revision, offset + 1]
    return segment
  }

  /** With `dedupKey`, a merge replaces an earlier write to the same row that is still waiting for its batch. */
  #writeOf(last: OutputPosition, value: Uint8Array | null): RowWrite {
    return { key: outputKey(this.#key, last), value, dedupKey: `output ${last.join()} ${this.#key.id}` }
  }
}
