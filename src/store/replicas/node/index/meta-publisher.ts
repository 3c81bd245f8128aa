import { type Descriptor, descriptorBytes, type NodeInfo } from '../../../../common/base/descriptor.js'
import type { NodeId, RangeId, Version } from '../../../../common/base/ids.js'
import { META_RANGE, NO_VERSION } from '../../../../common/base/ids.js'
import type { Limits } from '../../../../common/base/limits.js'
import { compareEnds } from '../../../../common/base/span.js'
import type { Command } from '../../../kv/types.js'
import type { BootstrapConfig } from '../../base/bootstrap-config.js'
import type { PeerMessage } from '../../base/ports.js'
import type { ProposalResult } from '../../base/replies.js'
import type { Replica } from '../../replica/replica.js'
import type { MetaIndex } from './meta-index.js'
import type { RangeIdAllocator } from './range-id-allocator.js'

const REPORT_EVERY_TICKS = 25
/** Upper bound for a command to the meta range, without its descriptors. */
const META_PROPOSAL_BYTES = 1024
/** Internal proposals never expire: the requester repeats them or gives up itself. */
const NO_EXPIRY = Number.POSITIVE_INFINITY

export interface MetaPublisherDeps {
  readonly limits: Limits
  readonly self: () => NodeInfo
  readonly index: MetaIndex
  readonly bootstrap: BootstrapConfig
  readonly replicas: ReadonlyMap<RangeId, Replica>
  /** The nodes to ask if this node has no replica of the meta range. */
  readonly others: () => readonly NodeId[]
  /** Whether a loss-of-quorum recovery has declared the node lost, so that peers reject it. */
  isFenced(node: NodeId): boolean
  send(to: NodeId, message: PeerMessage): void
  markActive(replica: Replica): void
}

export type JoinResult =
  { readonly kind: 'joined'; readonly node: NodeId } | { readonly kind: 'redirect'; readonly leader: NodeId | null }

/**
 * Keeps the meta range's index of range descriptors and node addresses up to date, and allocates range and node ids.
 *
 * The leader of each range *reports* its descriptor to the leader of the meta range, which *publishes* it with a Raft
 * command. The report is repeated until the sender sees the descriptor in its own copy of the index. That repetition
 * alone makes up for lost messages, crashes and leader changes.
 */
export class MetaPublisher {
  readonly #deps: MetaPublisherDeps
  #reportAtTick: number = REPORT_EVERY_TICKS
  #publishing = false
  readonly #pendingDescriptors = new Map<RangeId, Descriptor>()
  readonly #pendingNodes = new Map<NodeId, NodeInfo>()

  constructor(deps: MetaPublisherDeps) {
    this.#deps = deps
  }

  isDue(tick: number): boolean {
    return tick >= this.#reportAtTick
  }

  /** Something changed: sends a report with the next tick, which also batches further changes. */
  reportSoon(): void {
    this.#reportAtTick = 0
  }

  /**
   * Sends the meta range's leader whatever the local index lacks: descriptors of local ranges, and this node's addresses.
   */
  report(tick: number, replicas: Iterable<Replica>): void {
    this.#reportAtTick = tick + REPORT_EVERY_TICKS
    const { index, limits } = this.#deps
    const unknown = [...replicas].filter((replica) => this.#shouldReport(replica))
    const descriptors = limitToOneMessage(
      unknown.map(({ descriptor }) => descriptor),
      limits,
    )
    const self = this.#deps.self()
    const nodes = index.hasNode(self) ? [] : [self]
    if (descriptors.length + nodes.length === 0) return
    if (this.#meta?.isLeader) this.onReport(descriptors, nodes)
    else for (const to of this.#metaLeaders()) this.#deps.send(to, { type: 'report', descriptors, nodes })
  }

  /**
   * Once ranges merge, a replica without a leader reports too. A node keeps its replica of an absorbed range until the
   * index shows who has those keys now, and until then it cannot create the voters that those ranges may need for an
   * election. An applied descriptor is committed, and the index keeps the newer of two, so an outdated report is harmless.
   */
  #shouldReport({ isLeader, hasState, leaderNode, descriptor }: Replica): boolean {
    const { index } = this.#deps
    if (isLeader) return !index.has(descriptor)
    const hasMerges = index.hasMerges || descriptor.lastMerge !== undefined
    if (!hasMerges || !hasState || leaderNode !== null) return false
    return !index.has(descriptor) && !index.supersedes(descriptor)
  }

  get #meta(): Replica | undefined {
    return this.#deps.replicas.get(META_RANGE)
  }

  #metaLeaders(): readonly NodeId[] {
    if (this.#meta === undefined) return this.#deps.others()
    return this.#meta.leaderNode === null ? [] : [this.#meta.leaderNode]
  }

  /** A report arrived: publishes what the index lacks, one command at a time. */
  onReport(descriptors: readonly Descriptor[], nodes: readonly NodeInfo[]): void {
    for (const descriptor of descriptors) {
      if (!this.#deps.index.has(descriptor)) this.#pendingDescriptors.set(descriptor.range, descriptor)
    }
    for (const node of nodes) if (!this.#deps.index.hasNode(node)) this.#pendingNodes.set(node.node, node)
    this.#publish()
  }

  #publish(): void {
    if (this.#publishing || this.#pendingDescriptors.size + this.#pendingNodes.size === 0) return
    const { index, bootstrap } = this.#deps
    // The first command must name all initial ranges and nodes, because it also sets up the id counters.
    const isFirst = index.isEmpty && bootstrap.ranges.length > 0
    const { ranges: descriptors, nodes } = isFirst ? bootstrap : this.#takePending()
    if (descriptors.length + nodes.length === 0) return
    const bytes = META_PROPOSAL_BYTES * nodes.length + descriptors.reduce((sum, each) => sum + descriptorBytes(each), 0)
    this.#publishing = true
    this.#propose(
      (version) => ({ kind: 'publish', version, descriptors, nodes }),
      bytes,
      (result) => {
        this.#publishing = false
        if (result?.kind === 'done') index.onPublished({ ranges: descriptors, nodes })
        if (result !== null) return this.#publish()
        // Another node leads the meta range now, and will get the reports.
        this.#pendingDescriptors.clear()
        this.#pendingNodes.clear()
      },
    )
  }

  #takePending(): Pick<BootstrapConfig, 'ranges' | 'nodes'> {
    const { index, limits } = this.#deps
    const nodes = [...this.#pendingNodes.values()]
    this.#pendingNodes.clear()
    for (const descriptor of this.#pendingDescriptors.values()) {
      if (index.has(descriptor)) this.#pendingDescriptors.delete(descriptor.range)
    }
    const ranges = limitToOneMessage([...this.#pendingDescriptors.values()], limits)
    for (const { range } of ranges) this.#pendingDescriptors.delete(range)
    return { ranges, nodes }
  }

  #propose(make: (version: Version) => Command, bytes: number, settle: (result: ProposalResult | null) => void): void {
    const meta = this.#meta
    if (meta === undefined || !meta.isLeader) return settle(null)
    const taken = meta.proposals.offer({
      make,
      settle,
      bytes,
      seen: NO_VERSION,
      expiresAt: NO_EXPIRY,
      endsEntry: false,
    })
    if (taken) this.#deps.markActive(meta)
    else settle(null)
  }

  // ---- ids ----

  /** Allocates `count` range ids; `done(null)` if this node can't, as it does not lead the meta range. */
  allocateRanges(count: number, done: (first: number | null) => void): void {
    this.#propose(
      (version) => ({ kind: 'allocate', version, counter: 'range', count, token: null }),
      META_PROPOSAL_BYTES,
      (result) => done(result?.kind === 'allocated' ? result.first : null),
    )
  }

  /** Requests range ids for this node. */
  requestIds(ids: RangeIdAllocator, request: number, count: number): void {
    if (this.#meta?.isLeader) return this.allocateRanges(count, (first) => ids.onAllocated(request, first))
    for (const to of this.#metaLeaders()) this.#deps.send(to, { type: 'allocate', request, count })
  }

  // ---- joining ----

  /**
   * Assigns an id to a joining node. A retry with the same token gets the same id, unless a loss-of-quorum recovery has
   * excluded that id.
   */
  join(
    request: { token: string; clientAddress: string; peerAddress: string; pid: number },
    done: (result: JoinResult) => void,
  ): void {
    const redirect = () => done({ kind: 'redirect', leader: this.#meta?.leaderNode ?? null })
    if (!this.#meta?.isLeader) return redirect()
    const { token, clientAddress, peerAddress, pid } = request
    this.#propose(
      (version) => ({ kind: 'allocate', version, counter: 'node', count: 1, token }),
      META_PROPOSAL_BYTES,
      (result) => {
        if (result?.kind !== 'allocated') return redirect()
        const node = result.first as NodeId
        if (this.#deps.isFenced(node)) return this.join({ ...request, token: `instead of ${node}` }, done)
        this.onReport([], [{ node, clientAddress, peerAddress, pid }])
        done({ kind: 'joined', node })
      },
    )
  }
}

/**
 * Returns as many descriptors as fit into one message, and at least one. Their boundary keys can be long.
 *
 * If not all fit, those on the right go first, so that the child of a split is never indexed after its parent. Only the
 * child proves the split to the other replicas if the reporting node fails (see `MergeCleaner`).
 */
export function limitToOneMessage(descriptors: readonly Descriptor[], limits: Limits): readonly Descriptor[] {
  const fromRight = descriptors.toSorted((a, b) => compareEnds(b.span.start, a.span.start))
  let bytes = 0
  const end = fromRight.findIndex((descriptor, index) => {
    bytes += descriptorBytes(descriptor)
    return index > 0 && limits.exceeds('reportBytesMax', bytes)
  })
  return end < 0 ? descriptors : fromRight.slice(0, end)
}
