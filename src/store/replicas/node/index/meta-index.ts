import type { Descriptor, NodeInfo, Span } from '../../../../common/base/descriptor.js'
import { type Key, META_RANGE, type NodeId, type RangeId } from '../../../../common/base/ids.js'
import { contains } from '../../../../common/base/span.js'
import { isAbsorbedBy, type KnownRange } from '../../../../common/range/absorbed.js'
import { RangeMap } from '../../../../common/range/range-map.js'
import {
  type ClusterSettings,
  counterKey,
  DESCRIPTOR_SPAN,
  decodeDescriptor,
  decodeId,
  decodeNode,
  decodeSettings,
  NODE_SPAN,
  SETTINGS_KEY,
} from '../../../kv/meta.js'
import type { StateRecord } from '../../../kv/types.js'

/**
 * An in-memory copy of the meta range, the system range that lists all range descriptors, nodes and cluster settings.
 * It is updated whenever this node's replica of that range applies an entry.
 */
export class MetaIndex {
  #ranges = new RangeMap<Descriptor>((descriptor) => descriptor)
  readonly #byId = new Map<RangeId, Descriptor>()
  readonly #nodes = new Map<NodeId, NodeInfo>()
  /** The stored descriptors by their row's key, including outdated ones that no newer row has overwritten. */
  readonly #rows = new Map<Key, Descriptor>()
  /** Whether any descriptor shows a merge. */
  hasMerges = false
  /** The cluster settings, or null if none are stored yet. */
  settings: ClusterSettings | null = null
  /** The counter of range ids, or the lowest id while that is unknown. */
  nextRangeId = META_RANGE
  /** Rises with every change. */
  revision = 0

  /** Applies a record of the meta range; call it in log order. Returns the node if the record describes one. */
  apply(record: Pick<StateRecord, 'key' | 'value'>): NodeInfo | null {
    if (record.value === null) {
      this.#rows.delete(record.key)
      return null
    }
    this.revision++
    if (record.key === SETTINGS_KEY) this.settings = decodeSettings(record.value)
    if (record.key === counterKey('range')) this.nextRangeId = decodeId(record.value) as RangeId
    if (contains(DESCRIPTOR_SPAN, record.key)) {
      const descriptor = decodeDescriptor(record.value)
      this.#rows.set(record.key, descriptor)
      this.#add(descriptor)
    } else if (contains(NODE_SPAN, record.key)) {
      const node = decodeNode(record.value)
      this.#nodes.set(node.node, node)
      return node
    }
    return null
  }

  #add(descriptor: Descriptor): void {
    this.#ranges.insert(descriptor)
    this.hasMerges ||= descriptor.lastMerge !== undefined
    // At startup, records arrive in key order. If only the left range of a split is indexed, the older descriptor from
    // before the split comes after it and must not replace it.
    if (!this.has(descriptor)) this.#byId.set(descriptor.range, descriptor)
  }

  /**
   * Adds the descriptors and nodes that this node has just published (written to the meta range).
   *
   * Usually `apply` has already added them. The exception is a record that was unreadable at startup, because the only
   * copy of the meta range is corrupt. Publishing it again writes nothing, so `apply` never sees it, and it would be
   * republished forever.
   */
  onPublished({
    ranges,
    nodes,
  }: {
    readonly ranges: readonly Descriptor[]
    readonly nodes: readonly NodeInfo[]
  }): void {
    for (const descriptor of ranges) if (!this.has(descriptor)) this.#add(descriptor)
    for (const node of nodes) if (!this.#nodes.has(node.node)) this.#nodes.set(node.node, node)
  }

  /** Rebuilds the index from all records of the meta range, in key order, for example after a snapshot. */
  replace(records: readonly Pick<StateRecord, 'key' | 'value'>[]): void {
    this.#ranges = new RangeMap<Descriptor>((descriptor) => descriptor)
    this.#byId.clear()
    this.#rows.clear()
    this.#nodes.clear()
    this.settings = null
    this.nextRangeId = META_RANGE
    for (const record of records) this.apply(record)
  }

  /** True if nothing was ever published. */
  get isEmpty(): boolean {
    return this.#byId.size === 0
  }

  /** Number of ranges. */
  get size(): number {
    return this.#ranges.size
  }

  get nodes(): readonly NodeInfo[] {
    return [...this.#nodes.values()]
  }

  /** All descriptors in key order. There is a gap while only one range of a split is indexed. */
  get all(): readonly Descriptor[] {
    return this.#ranges.overlapping({ start: '' as Key, end: null })
  }

  descriptorOf(range: RangeId): Descriptor | undefined {
    return this.#byId.get(range)
  }

  /** The range that contains the key, as far as the index knows. */
  ownerOf(key: Key): Descriptor | null {
    return this.#ranges.find(key)
  }

  /** The range that ends where this span starts. */
  leftOf({ start }: Span): Descriptor | null {
    return this.#ranges.endingAt(start)
  }

  /** Whether the range no longer exists, because it was merged into another. */
  isAbsorbed(range: KnownRange): boolean {
    const owner = this.hasMerges ? this.ownerOf(range.span.start) : null
    return owner !== null && isAbsorbedBy(range, owner)
  }

  /** Whether the index has a newer descriptor for every key of the range. */
  supersedes({ span, generation }: KnownRange): boolean {
    return (
      this.#ranges.gaps(span).length === 0 &&
      this.#ranges.overlapping(span).every((each) => each.generation > generation)
    )
  }

  /** Whether the index has a newer descriptor for any key of the range. */
  hasNewerPartOf({ span, generation }: KnownRange): boolean {
    return this.#ranges.overlapping(span).some((each) => each.generation > generation)
  }

  /** Forgets the ranges that were merged into others. It visits all ranges. */
  forgetAbsorbed(): void {
    for (const [range, descriptor] of this.#byId) if (this.isAbsorbed(descriptor)) this.#byId.delete(range)
  }

  /** The descriptors of the rows that nothing will overwrite, because a merge has removed the boundary under which they are stored. */
  obsoleteRows(): readonly Descriptor[] {
    return [...this.#rows.values()].filter(({ span, generation }) => {
      const owner = span.end === null ? null : this.ownerOf(span.end)
      return owner !== null && owner.span.start !== span.end && (owner.lastMerge?.generation ?? 0) > generation
    })
  }

  /** Whether the index has this descriptor or a newer one of the same range, or knows that the range is gone. */
  has(descriptor: Descriptor): boolean {
    if (this.isAbsorbed(descriptor)) return true
    const known = this.#byId.get(descriptor.range)
    if (known === undefined || known.generation < descriptor.generation) return false
    return known.generation > descriptor.generation || known.epoch >= descriptor.epoch
  }

  hasNode(info: NodeInfo): boolean {
    const known = this.#nodes.get(info.node)
    return (
      known !== undefined &&
      known.clientAddress === info.clientAddress &&
      known.peerAddress === info.peerAddress &&
      known.pid === info.pid
    )
  }

  /** Up to `limit` descriptors that cover [from, …), in key order. */
  from(from: Key, limit: number): readonly Descriptor[] {
    return this.#ranges.from(from, limit)
  }
}
