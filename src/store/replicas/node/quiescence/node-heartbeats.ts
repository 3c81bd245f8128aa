import type { NodeId } from '../../../../common/base/ids.js'
import type { StoreOutbox } from '../../base/outbox.js'
import type { PeerFrame } from '../../base/ports.js'
import type { Replica } from '../../replica/replica.js'
import { Neighbours } from './neighbours.js'
import { Reachability } from './reachability.js'
import { UnquiesceQueue, type UnquiesceQueueDeps } from './unquiesce-queue.js'

/** How often some quiescent replicas are woken to find out whether they still belong to their ranges. */
const MEMBERSHIP_PROBE_TICKS = 250
/** How often the neighbours with which this node no longer shares a range are dropped. */
const NEIGHBOUR_REBUILD_TICKS = 250

export interface NodeHeartbeatsDeps extends UnquiesceQueueDeps {
  readonly self: NodeId
  readonly outbox: Pick<StoreOutbox, 'message'>
  others(): readonly NodeId[]
  /** Includes every replica that was active during the last second. */
  recentReplicas(): Iterable<Replica>
  monotonicMs(): number
}

/**
 * Sends and receives node heartbeats, which replace the Raft heartbeats of quiescent ranges. When a peer becomes
 * reachable or unreachable, the affected replicas are unquiesced (decision 0033).
 *
 * Heartbeats go to this node's `Neighbours`, and as replies to the peers that count it among theirs. So two nodes are in
 * contact as soon as either needs that, even if the other has an older configuration or runs an older release.
 */
export class NodeHeartbeats {
  readonly reachability: Reachability
  readonly unquiesceQueue: UnquiesceQueue
  readonly #deps: NodeHeartbeatsDeps
  readonly #neighbours: Neighbours
  #nextHeartbeatMs = 0
  #hasUnsentChange = false

  constructor(deps: NodeHeartbeatsDeps) {
    this.#deps = deps
    this.reachability = new Reachability(deps)
    this.unquiesceQueue = new UnquiesceQueue(deps, this.reachability)
    this.#neighbours = new Neighbours(deps.others)
  }

  /** Call this once the node's replicas have been opened. */
  onStartup(): void {
    this.#neighbours.rebuild(this.#deps.replicas.values())
    this.unquiesceQueue.onStartup()
  }

  /** Whether a message to any node is likely to arrive. Beyond the neighbours, this relies on what peers report. */
  isInContact(node: NodeId): boolean {
    if (this.reachability.mutualHeartbeat(node) !== undefined) return true
    return !this.#neighbours.has(node) && this.reachability.isReportedReachable(node)
  }

  /** For how many ticks any node has been silent. Beyond the neighbours, this relies on what peers report. */
  silentTicks(node: NodeId): number {
    return this.#neighbours.has(node) ? this.reachability.silentTicks(node) : this.reachability.unseenTicks(node)
  }

  /**
   * Handles the node heartbeats in a frame (a batch of messages from one peer) as soon as it arrives. Returns whether
   * the frame also has messages that need a loop iteration, as all others but term checks do.
   */
  onFrame({ from, incarnation, messages }: PeerFrame): boolean {
    this.reachability.onFrame(from)
    let hasMore = false
    for (const message of messages) {
      if (message.type !== 'nodeHeartbeat') hasMore ||= message.type !== 'termCheck'
      else if (this.reachability.onHeartbeat(from, incarnation, message)) this.#onReachabilityChange()
    }
    return hasMore
  }

  disconnected(node: NodeId): void {
    if (this.reachability.disconnected(node)) this.#onReachabilityChange()
  }

  #onReachabilityChange(): void {
    this.unquiesceQueue.startScan()
    this.#hasUnsentChange = true
    this.#nextHeartbeatMs = 0
    this.#deps.wake()
  }

  isDue(tick: number): boolean {
    const { limits, monotonicMs } = this.#deps
    return (
      tick % limits.heartbeatTicks === 0 || monotonicMs() >= this.#nextHeartbeatMs || this.reachability.hasSilent(tick)
    )
  }

  tick(tick: number): void {
    if (tick % this.#deps.limits.heartbeatTicks === 0) {
      // Send now, to share a frame with the Raft heartbeats of active ranges.
      this.#nextHeartbeatMs = 0
      this.unquiesceQueue.releaseFinished()
      this.#neighbours.extend(this.#deps.recentReplicas)
    }
    if (tick % NEIGHBOUR_REBUILD_TICKS === 0) this.#neighbours.rebuild(this.#deps.replicas.values())
    if (this.reachability.dropSilent()) this.#onReachabilityChange()
    if (tick % MEMBERSHIP_PROBE_TICKS === 0) this.unquiesceQueue.probeMembership()
  }

  /** Call this before handling an iteration's frames, so that an expired lease does not block their vote requests. */
  expireLeases(): void {
    // Other peers fall silent after each message, and lead none of this node's replicas.
    if (this.reachability.expireLeases(this.#neighbours)) this.unquiesceQueue.scheduleFailovers()
  }

  /**
   * Sends a heartbeat if one is due. Call it in every loop iteration. Normally `tick` makes a heartbeat due. But ticks
   * fall behind on an overloaded node, so one is also sent after 1.5 heartbeat intervals of real time.
   */
  onIteration(): void {
    const { limits, monotonicMs, others, outbox, wake } = this.#deps
    // The other followers of a failed leader wait for the heartbeat that reports the failure. Send it first, and scan
    // the replicas in the next iteration.
    if (this.#hasUnsentChange) wake()
    else this.unquiesceQueue.onIteration()
    this.#hasUnsentChange = false
    const nowMs = monotonicMs()
    if (nowMs < this.#nextHeartbeatMs) return
    this.#nextHeartbeatMs = nowMs + 1.5 * limits.heartbeatTicks * limits.tickMs
    const { heartbeat } = this.reachability
    for (const node of others()) {
      if (this.#neighbours.has(node)) outbox.message(node, heartbeat)
      else if (this.reachability.wantsReply(node)) outbox.message(node, { ...heartbeat, isReply: true })
    }
  }
}
