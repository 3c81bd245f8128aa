import type { IncarnationId, NodeId, ReplicaId } from '../../../common/base/ids.js'
import type { Limits } from '../../../common/base/limits.js'
import type { Liveness } from '../../raft/types.js'
import type { NodeHeartbeatMessage } from '../ports.js'

/** A node that is heard of again after so many timeouts may have been on the other side of a partition. */
const PARTITION_TIMEOUTS = 10
/** A node whose ticks are this many times too slow makes do with so many times fewer (decision 0045). */
const SLOWDOWN = 2

interface Heartbeat {
  readonly incarnation: IncarnationId
  readonly hears: readonly NodeId[]
  readonly tick: number
}

interface ReachabilityDeps {
  readonly self: NodeId
  readonly limits: Pick<Limits, 'tickMs' | 'electionTicksMin'>
  tick(): number
  monotonicMs(): number
}

/**
 * Which nodes this one hears, and whom they hear. Two nodes are in contact while each hears the other. Silence is counted
 * in this node's ticks, so a node that stood still blames nobody. Methods return whether something has changed.
 */
export class Reachability {
  readonly #self: NodeId
  readonly #silentTicks: number
  readonly #silentMs: number
  readonly #tick: () => number
  readonly #nowMs: () => number
  /** When the last frame of each node arrived. A node is missing if no lease of it can depend on this one. */
  readonly #lastFrameMs = new Map<NodeId, number>()
  readonly #heartbeats = new Map<NodeId, Heartbeat>()
  readonly #lastContact = new Map<NodeId | null, number>()
  readonly #lastSeenByAnyNode = new Map<NodeId, number>()
  #rejoinedTick = 0
  /** Their last beats may still arrive. */
  readonly #disconnected = new Set<NodeId>()

  constructor({ self, limits, tick, monotonicMs }: ReachabilityDeps) {
    this.#self = self
    this.#silentTicks = limits.electionTicksMin
    this.#silentMs = limits.electionTicksMin * limits.tickMs
    this.#tick = tick
    this.#nowMs = monotonicMs
  }

  get heartbeat(): NodeHeartbeatMessage {
    return { type: 'beat', hears: [...this.#heartbeats.keys()] }
  }

  /** Call this for every frame, before its messages are handled. */
  onFrame(node: NodeId): void {
    this.#lastFrameMs.set(node, this.#nowMs())
  }

  onHeartbeat(node: NodeId, incarnation: IncarnationId, { hears }: NodeHeartbeatMessage): boolean {
    if (this.#disconnected.has(node)) return false
    const last = this.#heartbeats.get(node)
    const tick = this.#tick()
    this.#heartbeats.set(node, { incarnation, hears, tick })
    if (hears.includes(this.#self)) this.#lastContact.set(node, tick)
    this.#markSeen(node, tick)
    for (const other of hears) this.#markSeen(other, tick)
    return last?.incarnation !== incarnation || last.hears.length !== hears.length || hears.some((id) => !last.hears.includes(id))
  }

  #markSeen(node: NodeId, tick: number): void {
    if (tick - (this.#lastSeenByAnyNode.get(node) ?? 0) > PARTITION_TIMEOUTS * this.#silentTicks) this.#rejoinedTick = tick
    this.#lastSeenByAnyNode.set(node, tick)
  }

  /** For how long no node has heard that one, as far as this node can be sure: it does not know what went on beyond a partition. */
  unreachableTicks(node: NodeId): number {
    return this.#tick() - Math.max(this.#lastSeenByAnyNode.get(node) ?? 0, this.#rejoinedTick)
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

  dropSilent(): boolean {
    const { size } = this.#heartbeats
    for (const [node, heartbeat] of this.#heartbeats) {
      const ticksAreSlow = this.#nowMs() - this.#lastFrameMs.get(node)! >= SLOWDOWN * this.#silentMs
      if (this.#tick() - heartbeat.tick >= this.#silentTicks / (ticksAreSlow ? SLOWDOWN : 1)) this.#heartbeats.delete(node)
    }
    return this.#heartbeats.size < size
  }

  /** Ends the leases of lost nodes that have sent nothing for an election timeout. */
  expireLeases(): boolean {
    const { size } = this.#lastFrameMs
    if (size === this.#heartbeats.size) return false
    for (const [node, atMs] of this.#lastFrameMs) {
      if (!this.#heartbeats.has(node) && this.#nowMs() - atMs >= this.#silentMs) this.#lastFrameMs.delete(node)
    }
    return this.#lastFrameMs.size < size
  }

  isLeaseOver(node: NodeId | null): boolean {
    return node !== null && !this.#lastFrameMs.has(node)
  }

  /** The node's last beat, if it is in contact. */
  mutualHeartbeat(node: NodeId | null): Heartbeat | undefined {
    const heartbeat = node === null ? undefined : this.#heartbeats.get(node)
    return heartbeat?.hears.includes(this.#self) ? heartbeat : undefined
  }

  quietTicks(node: NodeId | null): number {
    return this.#tick() - (this.#lastContact.get(node) ?? 0)
  }
}

/** The contacts of a node, as one of its replicas sees them. */
export class RangeLiveness implements Liveness {
  readonly #reachability: Reachability
  readonly #addressBook: { nodeOf(replica: ReplicaId): NodeId | null }

  constructor(reachability: Reachability, addressBook: { nodeOf(replica: ReplicaId): NodeId | null }) {
    this.#reachability = reachability
    this.#addressBook = addressBook
  }

  bootOf(replica: ReplicaId): IncarnationId | null {
    return this.#reachability.mutualHeartbeat(this.#addressBook.nodeOf(replica))?.incarnation ?? null
  }

  quietTicks(replica: ReplicaId): number {
    return this.#reachability.quietTicks(this.#addressBook.nodeOf(replica))
  }

  isLeaseOver(replica: ReplicaId): boolean {
    return this.#reachability.isLeaseOver(this.#addressBook.nodeOf(replica))
  }

  hears(witness: ReplicaId, replica: ReplicaId): boolean {
    const node = this.#addressBook.nodeOf(replica)
    return node !== null && this.#reachability.mutualHeartbeat(this.#addressBook.nodeOf(witness))?.hears.includes(node) === true
  }
}
