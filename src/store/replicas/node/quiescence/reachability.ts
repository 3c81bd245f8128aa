import type { IncarnationId, NodeId, ReplicaId } from '../../../../common/base/ids.js'
import type { Limits } from '../../../../common/base/limits.js'
import type { Liveness } from '../../../raft/types.js'
import type { NodeHeartbeatMessage } from '../../base/ports.js'

/** If a node reappears after this many election timeouts, it may have been on the other side of a partition. */
const PARTITION_TIMEOUTS = 10
/**
 * On an overloaded node ticks run slower than real time, which would delay failure detection. So once a peer has been
 * silent for twice the timeout in real time, half the usual number of silent ticks is enough (decision 0033).
 */
const SLOWDOWN = 2

interface Heartbeat {
  /** Identifies the sender's process. It changes with every restart. */
  readonly incarnation: IncarnationId
  readonly reachable: readonly NodeId[]
  readonly isReply: boolean
  readonly tick: number
}

interface ReachabilityDeps {
  readonly self: NodeId
  readonly limits: Pick<Limits, 'tickMs' | 'electionTicksMin'>
  tick(): number
  monotonicMs(): number
}

/**
 * The node-level failure detector. It tracks which peers this node receives heartbeats from, and which nodes those
 * peers receive them from. Two nodes are "in contact" while each receives the other's heartbeats.
 *
 * Silence is measured in local ticks, so a node that was itself stalled does not suspect its peers. Methods that update
 * the state return whether anything changed.
 */
export class Reachability {
  readonly #self: NodeId
  readonly #silentTicks: number
  readonly #silentMs: number
  readonly #tick: () => number
  readonly #nowMs: () => number
  /**
   * When each node's last frame arrived. Replying to that frame may have extended a leader lease on the node, so the
   * entry stays until such a lease must have ended. A missing entry therefore means that the lease is over.
   */
  readonly #lastFrameMs = new Map<NodeId, number>()
  readonly #heartbeats = new Map<NodeId, Heartbeat>()
  /** For each node, the tick of its last heartbeat that listed this node as reachable. */
  readonly #lastContact = new Map<NodeId | null, number>()
  /** For each node, the last tick at which this node heard from it, or a peer reported doing so. */
  readonly #lastSeenByAnyNode = new Map<NodeId, number>()
  /** The last tick at which a long-absent node reappeared, which suggests that a partition healed. */
  #rejoinedTick = 0
  /** Peers whose connection is down. Heartbeats that still arrive from them are ignored. */
  readonly #disconnected = new Set<NodeId>()

  constructor({ self, limits, tick, monotonicMs }: ReachabilityDeps) {
    this.#self = self
    this.#silentTicks = limits.electionTicksMin
    this.#silentMs = limits.electionTicksMin * limits.tickMs
    this.#tick = tick
    this.#nowMs = monotonicMs
  }

  get heartbeat(): NodeHeartbeatMessage {
    return { type: 'nodeHeartbeat', reachable: [...this.#heartbeats.keys()], isReply: false }
  }

  /** Whether the node currently asks for this node's heartbeats. */
  wantsReply(node: NodeId): boolean {
    return this.#heartbeats.get(node)?.isReply === false
  }

  /** Call this for every frame, before its messages are handled. */
  onFrame(node: NodeId): void {
    this.#lastFrameMs.set(node, this.#nowMs())
  }

  onHeartbeat(node: NodeId, incarnation: IncarnationId, { reachable, isReply }: NodeHeartbeatMessage): boolean {
    if (this.#disconnected.has(node)) return false
    const last = this.#heartbeats.get(node)
    const tick = this.#tick()
    this.#heartbeats.set(node, { incarnation, reachable, isReply, tick })
    if (reachable.includes(this.#self)) this.#lastContact.set(node, tick)
    this.#markSeen(node, tick)
    for (const other of reachable) this.#markSeen(other, tick)
    return (
      last?.incarnation !== incarnation ||
      last.reachable.length !== reachable.length ||
      // The order rarely changes, so comparing by position first avoids a search for each node.
      reachable.some((id, at) => id !== last.reachable[at] && !last.reachable.includes(id))
    )
  }

  #markSeen(node: NodeId, tick: number): void {
    if (tick - (this.#lastSeenByAnyNode.get(node) ?? 0) > PARTITION_TIMEOUTS * this.#silentTicks)
      this.#rejoinedTick = tick
    this.#lastSeenByAnyNode.set(node, tick)
  }

  /**
   * For how many ticks `node` is known to have been unreachable from all nodes. The count restarts when a suspected
   * partition heals, because `node` may have been reachable on the other side.
   */
  unreachableTicks(node: NodeId): number {
    return this.#tick() - Math.max(this.#lastSeenByAnyNode.get(node) ?? 0, this.#rejoinedTick)
  }

  /** The ticks since this node last heard from `node`, or a peer reported doing so. */
  unseenTicks(node: NodeId): number {
    return this.#tick() - (this.#lastSeenByAnyNode.get(node) ?? 0)
  }

  /** Whether some peer receives the node's heartbeats, and this node has not lost its connection to it. */
  isReportedReachable(node: NodeId): boolean {
    if (this.#disconnected.has(node)) return false
    for (const { reachable } of this.#heartbeats.values()) if (reachable.includes(node)) return true
    return false
  }

  connected(node: NodeId): void {
    this.#disconnected.delete(node)
  }

  disconnected(node: NodeId): boolean {
    this.#disconnected.add(node)
    return this.#heartbeats.delete(node)
  }

  /** Whether `dropSilent` must be called at that tick. */
  hasSilent(tick: number): boolean {
    for (const heartbeat of this.#heartbeats.values()) if (tick - heartbeat.tick >= this.#silentTicks) return true
    return false
  }

  /** Marks the peers whose heartbeats have stopped as unreachable. */
  dropSilent(): boolean {
    const { size } = this.#heartbeats
    for (const [node, heartbeat] of this.#heartbeats) {
      const ticksAreSlow = this.#nowMs() - this.#lastFrameMs.get(node)! >= SLOWDOWN * this.#silentMs
      if (this.#tick() - heartbeat.tick >= this.#silentTicks / (ticksAreSlow ? SLOWDOWN : 1))
        this.#heartbeats.delete(node)
    }
    return this.#heartbeats.size < size
  }

  /**
   * Marks the leases of unreachable nodes as expired once those nodes have sent nothing for an election timeout. Returns
   * whether that applied to one of `neighbours`.
   */
  expireLeases(neighbours: { has(node: NodeId): boolean }): boolean {
    if (this.#lastFrameMs.size === this.#heartbeats.size) return false
    const nowMs = this.#nowMs()
    let hasExpired = false
    for (const [node, atMs] of this.#lastFrameMs) {
      if (nowMs - atMs < this.#silentMs || this.#heartbeats.has(node)) continue
      this.#lastFrameMs.delete(node)
      hasExpired ||= neighbours.has(node)
    }
    return hasExpired
  }

  isLeaseOver(node: NodeId | null): boolean {
    return node !== null && !this.#lastFrameMs.has(node)
  }

  /** The node's last heartbeat, provided that it and this node can reach each other. */
  mutualHeartbeat(node: NodeId | null): Heartbeat | undefined {
    const heartbeat = node === null ? undefined : this.#heartbeats.get(node)
    return heartbeat?.reachable.includes(this.#self) ? heartbeat : undefined
  }

  silentTicks(node: NodeId | null): number {
    return this.#tick() - (this.#lastContact.get(node) ?? 0)
  }
}

/** Adapts `Reachability` for one range's Raft core, by translating replica ids to node ids. */
export class RangeLiveness implements Liveness {
  readonly #reachability: Reachability
  readonly #addressBook: { nodeOf(replica: ReplicaId): NodeId | null }

  constructor(reachability: Reachability, addressBook: { nodeOf(replica: ReplicaId): NodeId | null }) {
    this.#reachability = reachability
    this.#addressBook = addressBook
  }

  incarnationOf(replica: ReplicaId): IncarnationId | null {
    return this.#reachability.mutualHeartbeat(this.#addressBook.nodeOf(replica))?.incarnation ?? null
  }

  silentTicks(replica: ReplicaId): number {
    return this.#reachability.silentTicks(this.#addressBook.nodeOf(replica))
  }

  isLeaseOver(replica: ReplicaId): boolean {
    return this.#reachability.isLeaseOver(this.#addressBook.nodeOf(replica))
  }

  canReach(witness: ReplicaId, replica: ReplicaId): boolean {
    const node = this.#addressBook.nodeOf(replica)
    return (
      node !== null &&
      this.#reachability.mutualHeartbeat(this.#addressBook.nodeOf(witness))?.reachable.includes(node) === true
    )
  }
}
