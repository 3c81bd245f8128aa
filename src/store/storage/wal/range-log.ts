import { assert } from '../../../common/base/assert.js'
import type { LogIndex, RangeId, Term, Version } from '../../../common/base/ids.js'
import type { Lineage } from '../../kv/types.js'
import type { HardState } from '../../raft/types.js'
import type { Checkpoint, RecoveredRange } from '../types.js'
import { pastIn, unpackCheckpoint } from './bodies.js'
import { RECORD_HEADER_BYTES, type Row } from './layout.js'
import { PlaceTable } from './entry-locations.js'
import { checkpointRecord, FORGOTTEN_CHECKPOINT, hardStateOf, hardStateRecord, type LogRecord } from './records.js'

/** The position of a written record. */
export interface RecordPlace {
  readonly segment: number
  /** Offset of the record's header in the segment. */
  readonly offset: number
}

/** Is informed which segments have data that is still needed. */
export interface SegmentUse {
  use(segment: number, bytes: number): void
  release(segment: number, bytes: number): void
}

const initialHardState: HardState = { term: 0 as Term, vote: null, commit: 0 as LogIndex }

/** The log content of one range. */
export class RangeLog {
  readonly #use: SegmentUse
  readonly #places = new PlaceTable()
  #hardState: HardState | null = null
  /** The latest checkpoint as stored, for the head of the next segment. */
  #checkpoint: Uint8Array | null = null
  #forgot = false
  #truncated = { index: 0, term: 0 }
  #lastTimestamp = 0
  /** According to a checkpoint the log had entries up to here, and no record read since has replaced or truncated them. */
  #promised = 0
  /** This and `#repaired` are null until there is damage. */
  #damaged: Set<number> | null = null
  #configurations: number[] = []
  /**
   * For repaired entries, the original segment. It is kept as long as the entry: when the log is read at a start,
   * entries may be missing only at the beginning (see firstSegment).
   */
  #repaired: Map<number, number> | null = null

  constructor(use: SegmentUse) {
    this.#use = use
  }

  get truncated(): { readonly index: number; readonly term: number } {
    return this.#truncated
  }

  /** Index of the first entry; undefined if there are no entries. */
  get first(): number {
    return this.#places.first
  }

  get last(): number {
    return this.#places.size === 0 ? this.#truncated.index : this.#places.last
  }

  get configurations(): readonly LogIndex[] {
    return this.#configurations as LogIndex[]
  }

  get damaged(): readonly LogIndex[] {
    return [...(this.#damaged ?? [])].sort((a, b) => a - b) as LogIndex[]
  }

  isDamaged(index: number): boolean {
    return this.#damaged?.has(index) ?? false
  }

  /**
   * The oldest segment with an entry of the range, as segment numbers never decrease with the index. null: there are no
   * entries.
   */
  get firstSegment(): number | null {
    if (this.#places.size === 0) return null
    const { first } = this.#places
    return this.#repaired?.get(first) ?? this.#places.get(first).segment
  }

  /** Size of the range's entries in the log. */
  get bytes(): number {
    let bytes = 0
    for (let index = this.#places.first; index <= this.#places.last; index += 1) {
      bytes += RECORD_HEADER_BYTES + this.#places.get(index).length
    }
    return bytes
  }

  /** null: the range has no entry at `index`. */
  place(index: number) {
    const places = this.#places
    return places.size === 0 || index < places.first || index > places.last ? null : places.get(index)
  }

  /** Term of an entry at or above the truncation point; null if it is unknown. */
  term(index: number): number | null {
    return index === this.#truncated.index ? this.#truncated.term : (this.place(index)?.term ?? null)
  }

  takeHardState(row: Row): void {
    this.#hardState = hardStateOf(row)
  }

  /** A gap before the entry is accepted: when the log is read at a start, the truncation that explains it may still follow. */
  takeEntry(row: Row, place: RecordPlace, isDamaged: boolean): void {
    this.#cutFrom(row.index)
    if (row.index > this.last + 1) this.#cutFrom(0)
    this.#places.push(row.index, { segment: place.segment, offset: place.offset, length: row.length, term: row.term })
    this.#use.use(place.segment, RECORD_HEADER_BYTES + row.length)
    if (isDamaged) this.#damaged = (this.#damaged ?? new Set<number>()).add(row.index)
    if (row.kind === 'configuration') this.#configurations.push(row.index)
    this.#lastTimestamp = row.timestamp
    this.#promised = Math.min(this.#promised, row.index - 1)
  }

  /** The repaired entry may be gone meanwhile, together with the segment that showed this. */
  takeRepair(row: Row, place: RecordPlace): void {
    const damaged = this.place(row.index)
    if (damaged === null || damaged.term !== row.term) return
    this.#repaired ??= new Map()
    if (!this.#repaired.has(row.index)) this.#repaired.set(row.index, damaged.segment)
    else this.#use.release(damaged.segment, 0)
    this.#use.use(place.segment, 0)
    this.#places.set(row.index, { ...place, length: row.length, term: row.term })
    this.#damaged?.delete(row.index)
  }

  /** `body` null: it is damaged. */
  takeCheckpoint(row: Row, body: Uint8Array | null): void {
    const truncated = { index: row.index, term: row.term }
    const isForward = truncated.index >= this.#truncated.index
    assert(isForward, 'a truncation point went back', row.range, this.#truncated, truncated)
    const last = row.timestamp
    this.#cutFrom(last + 1)
    while (this.#places.size > 0 && this.#places.first <= truncated.index) this.#popFirst()
    this.#configurations = this.#configurations.filter((index) => index > truncated.index)
    this.#truncated = truncated
    this.#promised = last > this.last ? last : 0
    this.#forgot = body === null || body.length === 0
    this.#checkpoint = this.#forgot ? null : body
  }

  /** The replica was removed: nothing of it is needed any more. */
  drop(): void {
    this.#cutFrom(0)
  }

  /** Records for the head of a new segment. */
  head(range: number): LogRecord[] {
    const records: LogRecord[] = []
    if (this.#hardState !== null) records.push(hardStateRecord(range, this.#hardState))
    const body = this.#forgot ? FORGOTTEN_CHECKPOINT : this.#checkpoint
    if (body === null) return records
    const last = Math.max(this.last, this.#promised)
    records.push(checkpointRecord(range, { truncated: this.#truncated, last, body }))
    return records
  }

  /** The range whose birth record is part of this range's lineage, or null. */
  get past(): RangeId | null {
    return this.#checkpoint === null ? null : pastIn(this.#checkpoint)
  }

  /** `born`: returns the lineage that a range had when it was created. */
  recovered(born: (range: RangeId) => Lineage | null): RecoveredRange {
    const isEmpty = this.#places.size === 0
    const checkpoint: Checkpoint | null = this.#checkpoint === null ? null : unpackCheckpoint(this.#checkpoint, born)
    return {
      hardState: this.#hardState ?? initialHardState,
      checkpoint,
      lastIndex: this.last as LogIndex,
      lastTerm: (isEmpty ? this.#truncated.term : this.#places.term(this.#places.last)) as Term,
      // If the log has no entries, everything up to the applied index was truncated, and the range's clock is that of
      // the checkpoint.
      lastTimestamp: (isEmpty ? (checkpoint?.bookkeeping.clock ?? 0) : this.#lastTimestamp) as Version,
      configurations: [...this.configurations],
      corruptIndexes: this.damaged,
      hasLostData: this.#forgot || this.#isMissing,
    }
  }

  /** Needed entries are missing: the existing ones do not follow the truncation point, or end too early. */
  get #isMissing(): boolean {
    const { size, first } = this.#places
    return (size > 0 && first !== this.#truncated.index + 1) || this.last < this.#promised
  }

  #cutFrom(index: number): void {
    const places = this.#places
    while (places.size > 0 && places.last >= index) this.#release(places.last, places.popLast())
    while ((this.#configurations.at(-1) ?? -1) >= index) this.#configurations.pop()
  }

  #popFirst(): void {
    this.#release(this.#places.first, this.#places.popFirst())
  }

  #release(index: number, { segment, length }: { segment: number; length: number }): void {
    const bytes = RECORD_HEADER_BYTES + length
    const first = this.#repaired?.get(index)
    this.#repaired?.delete(index)
    this.#damaged?.delete(index)
    this.#use.release(segment, first === undefined ? bytes : 0)
    if (first !== undefined) this.#use.release(first, bytes)
  }
}
