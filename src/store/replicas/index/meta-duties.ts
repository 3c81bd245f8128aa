import { type Descriptor, descriptorBytes, type NodeInfo } from '../../../common/base/descriptor.js'
import type { NodeId, RangeId, Version } from '../../../common/base/ids.js'
import { META_RANGE, NO_VERSION } from '../../../common/base/ids.js'
import type { Limits } from '../../../common/base/limits.js'
import type { Command } from '../../kv/types.js'
import type { Birth } from '../factory.js'
import type { PeerMessage } from '../ports.js'
import type { Replica } from '../replica.js'
import type { Settled } from '../replies.js'
import type { IdPool } from '../writes/id-pool.js'
import type { MetaIndex } from './meta-index.js'

const REPORT_EVERY_TICKS = 25
/** Upper bound for a command to the meta range, without its descriptors. */
const META_PROPOSAL_BYTES = 1024
/** Internal proposals never expire: the requester repeats them or gives up itself. */
const NO_EXPIRY = Number.POSITIVE_INFINITY

export interface MetaParts {
  readonly limits: Limits
  readonly self: () => NodeInfo
  readonly index: MetaIndex
  readonly birth: Birth
  readonly replicas: ReadonlyMap<RangeId, Replica>
  /** The nodes to ask if this node has no replica of the meta range. */
  readonly others: () => readonly NodeId[]
  isKeptOut(node: NodeId): boolean
  send(to: NodeId, message: PeerMessage): void
  touch(replica: Replica): void
}

export type JoinResult =
  | { readonly kind: 'joined'; readonly node: NodeId }
  | { readonly kind: 'redirect'; readonly leader: NodeId | null }

/**
 * Keeps the meta range's index up to date. The leader of a range reports its descriptor to the leader of the meta
 * range, and repeats that until the index has it. There is no other synchronisation, so a lost report, a crash or a new
 * leader needs no repair.
 */
export class MetaDuties {
  readonly #parts: MetaParts
  #reportAtTick: number = REPORT_EVERY_TICKS
  #publishing = false
  readonly #pendingDescriptors = new Map<RangeId, Descriptor>()
  readonly #pendingNodes = new Map<NodeId, NodeInfo>()

  constructor(parts: MetaParts) {
    this.#parts = parts
  }

  isDue(tick: number): boolean {
    return tick >= this.#reportAtTick
  }

  /** Something changed: sends a report with the next tick, which also batches further changes. */
  reportSoon(): void {
    this.#reportAtTick = 0
  }

  /** Reports to the meta range's leader the descriptors and the node that the index lacks, as far as this node knows. */
  report(tick: number, replicas: Iterable<Replica>): void {
    this.#reportAtTick = tick + REPORT_EVERY_TICKS
    const { index, limits } = this.#parts
    const unknown = [...replicas].filter(({ leads, descriptor }) => leads && !index.has(descriptor))
    const descriptors = fitting(
      unknown.map(({ descriptor }) => descriptor),
      limits,
    )
    const self = this.#parts.self()
    const nodes = index.hasNode(self) ? [] : [self]
    if (descriptors.length + nodes.length === 0) return
    if (this.#meta?.leads) this.reported(descriptors, nodes)
    else for (const to of this.#metaLeaders()) this.#parts.send(to, { type: 'report', descriptors, nodes })
  }

  get #meta(): Replica | undefined {
    return this.#parts.replicas.get(META_RANGE)
  }

  #metaLeaders(): readonly NodeId[] {
    if (this.#meta === undefined) return this.#parts.others()
    return this.#meta.leaderNode === null ? [] : [this.#meta.leaderNode]
  }

  /** A report arrived: publishes what the index lacks, one command at a time. */
  reported(descriptors: readonly Descriptor[], nodes: readonly NodeInfo[]): void {
    for (const descriptor of descriptors) {
      if (!this.#parts.index.has(descriptor)) this.#pendingDescriptors.set(descriptor.range, descriptor)
    }
    for (const node of nodes) if (!this.#parts.index.hasNode(node)) this.#pendingNodes.set(node.node, node)
    this.#publish()
  }

  #publish(): void {
    if (this.#publishing || this.#pendingDescriptors.size + this.#pendingNodes.size === 0) return
    const { index, birth } = this.#parts
    // The first command must name all initial ranges and nodes, because it also sets up the id counters.
    const isFirst = index.isEmpty && birth.ranges.length > 0
    const { ranges: descriptors, nodes } = isFirst ? birth : this.#takePending()
    if (descriptors.length + nodes.length === 0) return
    const bytes = META_PROPOSAL_BYTES * nodes.length + descriptors.reduce((sum, each) => sum + descriptorBytes(each), 0)
    this.#publishing = true
    this.#propose(
      (version) => ({ kind: 'publish', version, descriptors, nodes }),
      bytes,
      (settled) => {
        this.#publishing = false
        if (settled?.kind === 'done') index.published({ ranges: descriptors, nodes })
        if (settled !== null) return this.#publish()
        // Another node leads the meta range now, and will get the reports.
        this.#pendingDescriptors.clear()
        this.#pendingNodes.clear()
      },
    )
  }

  #takePending(): Pick<Birth, 'ranges' | 'nodes'> {
    const { index, limits } = this.#parts
    const nodes = [...this.#pendingNodes.values()]
    this.#pendingNodes.clear()
    for (const descriptor of this.#pendingDescriptors.values()) {
      if (index.has(descriptor)) this.#pendingDescriptors.delete(descriptor.range)
    }
    const ranges = fitting([...this.#pendingDescriptors.values()], limits)
    for (const { range } of ranges) this.#pendingDescriptors.delete(range)
    return { ranges, nodes }
  }

  #propose(make: (version: Version) => Command, bytes: number, settle: (settled: Settled | null) => void): void {
    const meta = this.#meta
    if (meta === undefined || !meta.leads) return settle(null)
    const taken = meta.proposals.offer({
      make,
      settle,
      bytes,
      seen: NO_VERSION,
      expiresAt: NO_EXPIRY,
      endsEntry: false,
    })
    if (taken) this.#parts.touch(meta)
    else settle(null)
  }

  // ---- ids ----

  /** Allocates `count` range ids; `done(null)` if this node can't, as it does not lead the meta range. */
  allocateRanges(count: number, done: (first: number | null) => void): void {
    this.#propose(
      (version) => ({ kind: 'allocate', version, counter: 'range', count, token: null }),
      META_PROPOSAL_BYTES,
      (settled) => done(settled?.kind === 'allocated' ? settled.first : null),
    )
  }

  /** Requests range ids for this node's pool. */
  requestIds(pool: IdPool, request: number, count: number): void {
    if (this.#meta?.leads) return this.allocateRanges(count, (first) => pool.allocated(request, first))
    for (const to of this.#metaLeaders()) this.#parts.send(to, { type: 'allocate', request, count })
  }

  // ---- joining ----

  /** Assigns an id to a new node. The same token gets the same id, until a recovery gives that up. */
  join(
    request: { token: string; clientAddress: string; peerAddress: string; pid: number },
    done: (result: JoinResult) => void,
  ): void {
    const redirect = () => done({ kind: 'redirect', leader: this.#meta?.leaderNode ?? null })
    if (!this.#meta?.leads) return redirect()
    const { token, clientAddress, peerAddress, pid } = request
    this.#propose(
      (version) => ({ kind: 'allocate', version, counter: 'node', count: 1, token }),
      META_PROPOSAL_BYTES,
      (settled) => {
        if (settled?.kind !== 'allocated') return redirect()
        const node = settled.first as NodeId
        if (this.#parts.isKeptOut(node)) return this.join({ ...request, token: `instead of ${node}` }, done)
        this.reported([], [{ node, clientAddress, peerAddress, pid }])
        done({ kind: 'joined', node })
      },
    )
  }
}

/** As many descriptors as fit into one message, at least one: the keys where ranges end may be long. */
function fitting(descriptors: readonly Descriptor[], limits: Limits): readonly Descriptor[] {
  let bytes = 0
  const end = descriptors.findIndex((descriptor, at) => {
    bytes += descriptorBytes(descriptor)
    return at > 0 && limits.exceeds('reportBytesMax', bytes)
  })
  return end < 0 ? descriptors : descriptors.slice(0, end)
}
