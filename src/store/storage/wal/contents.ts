import type { LogIndex, RangeId, ReplicaId, StorageId, Term } from '../../../common/base/ids.js'
import type { Lineage, LineagePiece } from '../../kv/types.js'
import type { NodeRecord, RecoveredRange, VacatedSpan } from '../types.js'
import { pastIn, unpackVacated } from './bodies.js'
import type { Row } from './layout.js'
import type { Place } from './entry-locations.js'
import { RangeLog, type RecordPlace, type SegmentUse } from './range-log.js'
import { birthOf, birthRecord, isDrop, type LogRecord, nodeOf, nodeRecord, tombstoneRecord } from './records.js'

/** The content of the log by range. Filled when the log is read at a start, and then with each durable batch. */
export class LogContents {
  readonly #ranges = new Map<RangeId, RangeLog>()
  readonly #tombstones = new Map<RangeId, ReplicaId>()
  readonly #vacated = new Map<RangeId, VacatedSpan>()
  /**
   * For ranges created by a split, the range that they were split from, and the version of the split. Kept for all
   * ancestors of existing ranges.
   */
  #births = new Map<RangeId, LineagePiece>()
  #node: NodeRecord = { nextStorage: 1 as StorageId, directoryToken: '', incarnationCounter: 0, stateMarker: 0 }
  #hasLostDisk = false
  /** Per segment, the number of entries that are neither replaced nor truncated. */
  readonly #liveEntries = new Map<number, number>()
  #liveBytes = 0
  readonly #use: SegmentUse = {
    use: (segment, bytes) => {
      this.#liveEntries.set(segment, this.liveEntries(segment) + 1)
      this.#liveBytes += bytes
    },
    release: (segment, bytes) => {
      const left = this.liveEntries(segment) - 1
      if (left === 0) this.#liveEntries.delete(segment)
      else this.#liveEntries.set(segment, left)
      this.#liveBytes -= bytes
    },
  }

  get node(): NodeRecord {
    return this.#node
  }

  /** All records that name the directory of this log are damaged. */
  get hasLostDisk(): boolean {
    return this.#hasLostDisk
  }

  get tombstones(): ReadonlyMap<RangeId, ReplicaId> {
    return this.#tombstones
  }

  get vacated(): ReadonlyMap<RangeId, VacatedSpan> {
    return this.#vacated
  }

  /** Size of all entries that are neither replaced nor truncated. */
  get liveBytes(): number {
    return this.#liveBytes
  }

  liveEntries(segment: number): number {
    return this.#liveEntries.get(segment) ?? 0
  }

  range(range: RangeId): RangeLog | undefined {
    return this.#ranges.get(range)
  }

  get ranges(): Iterable<readonly [RangeId, RangeLog]> {
    return this.#ranges
  }

  /** Applies one record; call this in the order written. `body` null: it is damaged. Bodies that are kept are copied. */
  apply(row: Row, body: Uint8Array | null, place: RecordPlace): void {
    const range = row.range as RangeId
    switch (row.type) {
      case 'entry':
        return this.#rangeOf(range).takeEntry(row, place, body === null)
      case 'repair':
        if (body !== null) this.#ranges.get(range)?.takeRepair(row, place)
        return
      case 'hardState':
        return this.#rangeOf(range).takeHardState(row)
      case 'checkpoint':
        return this.#rangeOf(range).takeCheckpoint(row, body === null ? null : new Uint8Array(body))
      case 'tombstone':
        if (isDrop(row)) {
          this.#ranges.get(range)?.drop()
          this.#ranges.delete(range)
        }
        this.#tombstones.set(range, row.index as ReplicaId)
        // Spans only shrink, so the first one covers the later ones.
        if (body?.length && !this.#vacated.has(range)) this.#vacated.set(range, unpackVacated(body))
        return
      case 'birth':
        this.#births.set(range, birthOf(row))
        return
      case 'node':
        this.#hasLostDisk = body === null && this.#node.directoryToken === ''
        this.#node = nodeOf(row, body, this.#node)
    }
  }

  /**
   * The first records of every new segment, which allow older ones to be deleted. `behind`: the records that follow in
   * the same batch.
   */
  head(behind: readonly LogRecord[]): LogRecord[] {
    const records = [nodeRecord(this.#node)]
    for (const [range, lowest] of this.#tombstones)
      records.push(tombstoneRecord(range, lowest, 'remember', this.#vacated.get(range)))
    this.#births = this.#neededBirths(behind)
    for (const [range, birth] of this.#births) records.push(birthRecord(range, birth))
    for (const [range, log] of this.#ranges) records.push(...log.head(range))
    return records
  }

  isBirthKnown(range: RangeId): boolean {
    return this.#births.has(range)
  }

  /** The birth records needed for the lineage of any checkpoint, each once. */
  #neededBirths(behind: readonly LogRecord[]): Map<RangeId, LineagePiece> {
    const births = new Map(this.#births)
    const pasts = [...this.#ranges.values()].map(({ past }) => past)
    for (const record of behind) {
      if (record.type === 'birth') births.set(record.range as RangeId, birthOf(record))
      if (record.type === 'checkpoint' && record.length > 0) pasts.push(pastIn(record.body))
    }
    const needed = new Map<RangeId, LineagePiece>()
    for (let range of pasts) {
      while (range !== null && !needed.has(range)) {
        const birth = births.get(range)
        if (birth === undefined) break
        needed.set(range, birth)
        range = birth.range
      }
    }
    return needed
  }

  /** null: the range has no entry at `index`. */
  place(range: RangeId, index: number): Place | null {
    return this.#ranges.get(range)?.place(index) ?? null
  }

  /** Term of an entry at or above the truncation point; null if it is unknown. */
  term(range: RangeId, index: number): Term | null {
    return (this.#ranges.get(range)?.term(index) ?? (index === 0 ? 0 : null)) as Term | null
  }

  configurations(range: RangeId): readonly LogIndex[] {
    return this.#ranges.get(range)?.configurations ?? []
  }

  damaged(range: RangeId): readonly LogIndex[] {
    return this.#ranges.get(range)?.damaged ?? []
  }

  recovered(): ReadonlyMap<RangeId, RecoveredRange> {
    const recovered = new Map<RangeId, RecoveredRange>()
    const known = new Map<RangeId, Lineage>()
    for (const [range, log] of this.#ranges)
      recovered.set(
        range,
        log.recovered((of) => this.#born(of, known)),
      )
    return recovered
  }

  /** The lineage that a range had when it was created. Ranges share common parts, which are in `known`. */
  #born(range: RangeId, known: Map<RangeId, Lineage>): Lineage | null {
    const births: (readonly [RangeId, LineagePiece])[] = []
    let at = range
    for (let birth = this.#births.get(at); birth !== undefined && !known.has(at); birth = this.#births.get(at)) {
      births.push([at, birth])
      at = birth.range
    }
    let lineage = known.get(at) ?? null
    for (const [of, birth] of births.reverse()) {
      lineage = { ...birth, before: lineage }
      known.set(of, lineage)
    }
    return lineage
  }

  #rangeOf(range: RangeId): RangeLog {
    let found = this.#ranges.get(range)
    if (found === undefined) {
      found = new RangeLog(this.#use)
      this.#ranges.set(range, found)
    }
    return found
  }
}
