import type { LogIndex, RangeId, ReplicaId, StorageId, Term } from '../../../common/base/ids.js'
import type { Ancestor, Lineage } from '../../kv/types.js'
import type { KnownMerges, NodeRecord, RecoveredRange, VacatedSpan } from '../types.js'
import { lineageRefOf, unpackMerges, unpackVacated } from './bodies.js'
import type { EntryLocation } from './entry-locations.js'
import type { TocRow } from './layout.js'
import { RangeLog, type RecordLocation, type SegmentRefs } from './range-log.js'
import {
  isDrop,
  lineageLinkOf,
  lineageRecord,
  mergesRecord,
  nodeOf,
  nodeRecord,
  tombstoneRecord,
  type WalRecord,
} from './records.js'

/**
 * The in-memory index of everything that is live in the WAL: each range's Raft log and checkpoint, the tombstones of
 * removed replicas, the ranges' lineages (which range was split from which), and node-wide metadata. Recovery builds
 * the index, and each synced batch updates it.
 */
export class WalContents {
  readonly #ranges = new Map<RangeId, RangeLog>()
  /** For each range whose replica was removed, the lowest replica id allowed from now on. */
  readonly #tombstones = new Map<RangeId, ReplicaId>()
  /** The spans that removed replicas used to cover (see `VacatedSpan`). */
  readonly #vacated = new Map<RangeId, VacatedSpan>()
  /**
   * For each range created by a split, its parent and the version of the split. Kept for all ancestors of existing
   * ranges.
   */
  #lineageLinks = new Map<RangeId, Ancestor>()
  #node: NodeRecord = { nextStorage: 1 as StorageId, directoryToken: '', incarnationCounter: 0, stateMarker: 0 }
  #merges: KnownMerges = { spans: [], highestForgotten: 0 as RangeId }
  #hasLostToken = false
  /** Per segment, the number of entries that are neither replaced nor truncated. */
  readonly #liveEntries = new Map<number, number>()
  #liveBytes = 0
  readonly #segmentRefs: SegmentRefs = {
    retain: (segment, bytes) => {
      this.#liveEntries.set(segment, this.liveEntries(segment) + 1)
      this.#liveBytes += bytes
    },
    release: (segment, bytes) => {
      const remaining = this.liveEntries(segment) - 1
      if (remaining === 0) this.#liveEntries.delete(segment)
      else this.#liveEntries.set(segment, remaining)
      this.#liveBytes -= bytes
    },
  }

  get node(): NodeRecord {
    return this.#node
  }

  /**
   * Whether every record that holds the token is corrupt. The token is the random id that ties the WAL to its data
   * directory.
   */
  get hasLostToken(): boolean {
    return this.#hasLostToken
  }

  get tombstones(): ReadonlyMap<RangeId, ReplicaId> {
    return this.#tombstones
  }

  get vacated(): ReadonlyMap<RangeId, VacatedSpan> {
    return this.#vacated
  }

  get merges(): KnownMerges {
    return this.#merges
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

  /**
   * Applies one record. Call it in WAL order, with a null `body` if the body is corrupt. Bodies are copied if they are
   * retained.
   */
  apply(row: TocRow, body: Uint8Array | null, location: RecordLocation): void {
    const range = row.range as RangeId
    switch (row.type) {
      case 'entry':
        return this.#rangeOf(range).applyEntry(row, location, body === null)
      case 'repair':
        if (body !== null) this.#ranges.get(range)?.applyRepair(row, location)
        return
      case 'hardState':
        return this.#rangeOf(range).applyHardState(row)
      case 'checkpoint':
        return this.#rangeOf(range).applyCheckpoint(row, body === null ? null : new Uint8Array(body))
      case 'tombstone':
        if (isDrop(row)) this.#dropLog(range)
        this.#tombstones.set(range, row.index as ReplicaId)
        if (body?.length && !this.#vacated.has(range)) this.#vacated.set(range, unpackVacated(body))
        return
      case 'merges':
        return this.#applyMerges(range, body)
      case 'lineage':
        this.#lineageLinks.set(range, lineageLinkOf(row))
        return
      case 'node':
        this.#hasLostToken = body === null && this.#node.directoryToken === ''
        this.#node = nodeOf(row, body, this.#node)
    }
  }

  #applyMerges(highestForgotten: RangeId, body: Uint8Array | null): void {
    const { spans, forgotten } = body === null ? { spans: this.#merges.spans, forgotten: [] } : unpackMerges(body)
    this.#merges = { spans, highestForgotten }
    for (const range of forgotten) {
      this.#dropLog(range)
      this.#tombstones.delete(range)
      this.#vacated.delete(range)
    }
  }

  #dropLog(range: RangeId): void {
    this.#ranges.get(range)?.drop()
    this.#ranges.delete(range)
  }

  /**
   * Returns the records that start a new segment: a copy of everything live except entries, so that older segments can
   * be deleted. `following` holds the other records of the same batch.
   */
  preamble(following: readonly WalRecord[]): WalRecord[] {
    const records = [nodeRecord(this.#node)]
    const { spans, highestForgotten } = this.#merges
    if (spans.length > 0 || highestForgotten > 0) records.push(mergesRecord(highestForgotten, { spans, forgotten: [] }))
    for (const [range, minReplicaId] of this.#tombstones)
      records.push(tombstoneRecord(range, minReplicaId, 'preamble', this.#vacated.get(range)))
    this.#lineageLinks = this.#referencedLinks(following)
    for (const [range, link] of this.#lineageLinks) records.push(lineageRecord(range, link))
    for (const [range, log] of this.#ranges) records.push(...log.preamble(range))
    return records
  }

  hasLineageRecord(range: RangeId): boolean {
    return this.#lineageLinks.has(range)
  }

  /** Returns the lineage records that some checkpoint still refers to, directly or indirectly. */
  #referencedLinks(following: readonly WalRecord[]): Map<RangeId, Ancestor> {
    const links = new Map(this.#lineageLinks)
    const lineageRefs = [...this.#ranges.values()].map(({ lineageRef }) => lineageRef)
    for (const record of following) {
      if (record.type === 'lineage') links.set(record.range as RangeId, lineageLinkOf(record))
      if (record.type === 'checkpoint' && record.length > 0) lineageRefs.push(lineageRefOf(record.body))
    }
    const needed = new Map<RangeId, Ancestor>()
    for (let range of lineageRefs) {
      while (range !== null && !needed.has(range)) {
        const link = links.get(range)
        if (link === undefined) break
        needed.set(range, link)
        range = link.range
      }
    }
    return needed
  }

  /** Returns null if the range has no entry at `index`. */
  location(range: RangeId, index: number): EntryLocation | null {
    return this.#ranges.get(range)?.location(index) ?? null
  }

  /** Term of an entry at or above the truncation point; null if it is unknown. */
  term(range: RangeId, index: number): Term | null {
    return (this.#ranges.get(range)?.term(index) ?? (index === 0 ? 0 : null)) as Term | null
  }

  configurations(range: RangeId): readonly LogIndex[] {
    return this.#ranges.get(range)?.configurations ?? []
  }

  corruptIndexes(range: RangeId): readonly LogIndex[] {
    return this.#ranges.get(range)?.corruptIndexes ?? []
  }

  recovered(): ReadonlyMap<RangeId, RecoveredRange> {
    const recovered = new Map<RangeId, RecoveredRange>()
    const cache = new Map<RangeId, Lineage>()
    for (const [range, log] of this.#ranges)
      recovered.set(
        range,
        log.recovered((child) => this.#ancestryOf(child, cache)),
      )
    return recovered
  }

  /**
   * Returns the lineage that a range had when it was created. `cache` lets ranges share the links of common ancestors.
   */
  #ancestryOf(range: RangeId, cache: Map<RangeId, Lineage>): Lineage | null {
    const links: (readonly [RangeId, Ancestor])[] = []
    let ancestor = range
    for (
      let link = this.#lineageLinks.get(ancestor);
      link !== undefined && !cache.has(ancestor);
      link = this.#lineageLinks.get(ancestor)
    ) {
      links.push([ancestor, link])
      ancestor = link.range
    }
    let lineage = cache.get(ancestor) ?? null
    for (const [child, link] of links.reverse()) {
      lineage = { ...link, before: lineage }
      cache.set(child, lineage)
    }
    return lineage
  }

  #rangeOf(range: RangeId): RangeLog {
    let found = this.#ranges.get(range)
    if (found === undefined) {
      found = new RangeLog(this.#segmentRefs)
      this.#ranges.set(range, found)
    }
    return found
  }
}
