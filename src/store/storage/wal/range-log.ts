import { assert } from '../../../common/base/assert.js'
import type { LogIndex, RangeId, Term, Version } from '../../../common/base/ids.js'
import type { Lineage } from '../../kv/types.js'
import type { HardState } from '../../raft/types.js'
import type { Checkpoint, RecoveredRange } from '../types.js'
import { lineageRefOf, unpackCheckpoint } from './bodies.js'
import { EntryLocationTable } from './entry-locations.js'
import { RECORD_HEADER_BYTES, type TocRow } from './layout.js'
import { checkpointRecord, hardStateOf, hardStateRecord, LOST_CHECKPOINT, type WalRecord } from './records.js'

/** Where a record is stored in the WAL. */
export interface RecordLocation {
  readonly segment: number
  /** Offset of the record's header in the segment. */
  readonly offset: number
}

/** Counts references from live entries to segments. A segment without references can be deleted. */
export interface SegmentRefs {
  retain(segment: number, bytes: number): void
  release(segment: number, bytes: number): void
}

const initialHardState: HardState = { term: 0 as Term, vote: null, commit: 0 as LogIndex }

/**
 * The in-memory index of one range's data in the WAL: its hard state, its checkpoint and the locations of its Raft
 * entries.
 *
 * A checkpoint is the WAL record of how far a replica's applied state is durable. Replay after a restart begins there.
 * Each new segment starts with a preamble that repeats the hard state and checkpoint, so that older segments can be
 * deleted.
 */
export class RangeLog {
  readonly #segmentRefs: SegmentRefs
  readonly #locations = new EntryLocationTable()
  #hardState: HardState | null = null
  /** The latest checkpoint in packed form, kept for the preamble of the next segment. */
  #checkpoint: Uint8Array | null = null
  #isCheckpointLost = false
  #truncated = { index: 0, term: 0 }
  #lastTimestamp = 0
  /**
   * A checkpoint said that the Raft log reached this index, and no later record has replaced or truncated those
   * entries. If the log ends earlier, entries were lost.
   */
  #expectedLast = 0
  /** The indexes of corrupt entries. Like `#originalSegments`, it is allocated only when needed. */
  #corruptIndexes: Set<number> | null = null
  /** The indexes of the entries that change the Raft configuration. */
  #configurations: number[] = []
  /**
   * For each repaired entry, the segment of its original, corrupt record. That segment must live as long as the entry:
   * a repair record only replaces the payload of an existing entry, so recovery needs the original record too.
   */
  #originalSegments: Map<number, number> | null = null

  constructor(segmentRefs: SegmentRefs) {
    this.#segmentRefs = segmentRefs
  }

  get truncated(): { readonly index: number; readonly term: number } {
    return this.#truncated
  }

  /** The index of the first entry. Meaningless if there are no entries. */
  get first(): number {
    return this.#locations.first
  }

  get last(): number {
    return this.#locations.size === 0 ? this.#truncated.index : this.#locations.last
  }

  get configurations(): readonly LogIndex[] {
    return this.#configurations as LogIndex[]
  }

  get corruptIndexes(): readonly LogIndex[] {
    return [...(this.#corruptIndexes ?? [])].sort((a, b) => a - b) as LogIndex[]
  }

  isCorrupt(index: number): boolean {
    return this.#corruptIndexes?.has(index) ?? false
  }

  /**
   * The oldest segment that holds an entry of this range, or null if it has none. That is the first entry's segment,
   * because segment numbers never decrease with the index.
   */
  get firstSegment(): number | null {
    if (this.#locations.size === 0) return null
    const { first } = this.#locations
    return this.#originalSegments?.get(first) ?? this.#locations.get(first).segment
  }

  /** The total size of the range's entry records. */
  get bytes(): number {
    let bytes = 0
    for (let index = this.#locations.first; index <= this.#locations.last; index += 1) {
      bytes += RECORD_HEADER_BYTES + this.#locations.get(index).length
    }
    return bytes
  }

  /** Returns null if the range has no entry at `index`. */
  location(index: number) {
    const locations = this.#locations
    return locations.size === 0 || index < locations.first || index > locations.last ? null : locations.get(index)
  }

  /** Term of an entry at or above the truncation point; null if it is unknown. */
  term(index: number): number | null {
    return index === this.#truncated.index ? this.#truncated.term : (this.location(index)?.term ?? null)
  }

  applyHardState(row: TocRow): void {
    this.#hardState = hardStateOf(row)
  }

  /**
   * Adds an entry, replacing all entries from its index onward. If the entry does not directly follow the last one, the
   * earlier entries are dropped too. Such a gap is not an error yet: old segments get deleted, and recovery may not
   * have reached the checkpoint that truncated their entries. `#hasMissingEntries` checks this at the end.
   */
  applyEntry(row: TocRow, location: RecordLocation, isCorrupt: boolean): void {
    this.#removeFrom(row.index)
    if (row.index > this.last + 1) this.#removeFrom(0)
    this.#locations.push(row.index, {
      segment: location.segment,
      offset: location.offset,
      length: row.length,
      term: row.term,
    })
    this.#segmentRefs.retain(location.segment, RECORD_HEADER_BYTES + row.length)
    if (isCorrupt) this.#corruptIndexes = (this.#corruptIndexes ?? new Set<number>()).add(row.index)
    if (row.kind === 'configuration') this.#configurations.push(row.index)
    this.#lastTimestamp = row.timestamp
    this.#expectedLast = Math.min(this.#expectedLast, row.index - 1)
  }

  /** Ignores the repair if the entry no longer exists. During recovery, its segment may already have been deleted. */
  applyRepair(row: TocRow, location: RecordLocation): void {
    const current = this.location(row.index)
    if (current === null || current.term !== row.term) return
    this.#originalSegments ??= new Map()
    if (!this.#originalSegments.has(row.index)) this.#originalSegments.set(row.index, current.segment)
    else this.#segmentRefs.release(current.segment, 0)
    // The entry's bytes were counted with its original record, so this reference adds none.
    this.#segmentRefs.retain(location.segment, 0)
    this.#locations.set(row.index, { ...location, length: row.length, term: row.term })
    this.#corruptIndexes?.delete(row.index)
  }

  /**
   * Stores a checkpoint, and drops the entries outside the log bounds that it records. `body` is null if it is corrupt.
   */
  applyCheckpoint(row: TocRow, body: Uint8Array | null): void {
    const truncated = { index: row.index, term: row.term }
    const isForward = truncated.index >= this.#truncated.index
    assert(isForward, 'truncation point must not decrease', row.range, this.#truncated, truncated)
    // A checkpoint's row uses the timestamp field for the last index of the Raft log (decision 0001).
    const last = row.timestamp
    this.#removeFrom(last + 1)
    while (this.#locations.size > 0 && this.#locations.first <= truncated.index) this.#popFirst()
    this.#configurations = this.#configurations.filter((index) => index > truncated.index)
    this.#truncated = truncated
    this.#expectedLast = last > this.last ? last : 0
    this.#isCheckpointLost = body === null || body.length === 0
    this.#checkpoint = this.#isCheckpointLost ? null : body
  }

  /** Releases all entries, after the replica was removed. */
  drop(): void {
    this.#removeFrom(0)
  }

  /** This range's records for the preamble of a new segment. */
  preamble(range: number): WalRecord[] {
    const records: WalRecord[] = []
    if (this.#hardState !== null) records.push(hardStateRecord(range, this.#hardState))
    const body = this.#isCheckpointLost ? LOST_CHECKPOINT : this.#checkpoint
    if (body === null) return records
    const last = Math.max(this.last, this.#expectedLast)
    records.push(checkpointRecord(range, { truncated: this.#truncated, last, body }))
    return records
  }

  /** The range whose lineage record this range's checkpoint refers to, or null. */
  get lineageRef(): RangeId | null {
    return this.#checkpoint === null ? null : lineageRefOf(this.#checkpoint)
  }

  /** Summarizes the range for startup. `ancestryOf` returns the lineage that a range had when it was created. */
  recovered(ancestryOf: (range: RangeId) => Lineage | null): RecoveredRange {
    const isEmpty = this.#locations.size === 0
    const checkpoint: Checkpoint | null =
      this.#checkpoint === null ? null : unpackCheckpoint(this.#checkpoint, ancestryOf)
    return {
      hardState: this.#hardState ?? initialHardState,
      checkpoint,
      lastIndex: this.last as LogIndex,
      lastTerm: (isEmpty ? this.#truncated.term : this.#locations.term(this.#locations.last)) as Term,
      // If the log has no entries, everything up to the applied index was truncated, and the range's clock is that of
      // the checkpoint.
      lastTimestamp: (isEmpty ? (checkpoint?.bookkeeping.clock ?? 0) : this.#lastTimestamp) as Version,
      configurations: [...this.configurations],
      corruptIndexes: this.corruptIndexes,
      hasLostData: this.#isCheckpointLost || this.#hasMissingEntries,
    }
  }

  /** Whether the entries fail to start right after the truncation point, or end before `#expectedLast`. */
  get #hasMissingEntries(): boolean {
    const { size, first } = this.#locations
    return (size > 0 && first !== this.#truncated.index + 1) || this.last < this.#expectedLast
  }

  #removeFrom(index: number): void {
    const locations = this.#locations
    while (locations.size > 0 && locations.last >= index) this.#release(locations.last, locations.popLast())
    while ((this.#configurations.at(-1) ?? -1) >= index) this.#configurations.pop()
  }

  #popFirst(): void {
    this.#release(this.#locations.first, this.#locations.popFirst())
  }

  #release(index: number, { segment, length }: { segment: number; length: number }): void {
    const bytes = RECORD_HEADER_BYTES + length
    const originalSegment = this.#originalSegments?.get(index)
    this.#originalSegments?.delete(index)
    this.#corruptIndexes?.delete(index)
    this.#segmentRefs.release(segment, originalSegment === undefined ? bytes : 0)
    if (originalSegment !== undefined) this.#segmentRefs.release(originalSegment, bytes)
  }
}
