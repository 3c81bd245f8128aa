import type { NodeId } from '../../../../common/base/ids.js'
import type { StoreOutbox } from '../../base/outbox.js'
import type { PeerFrame } from '../../base/ports.js'
import { Reachability } from './reachability.js'
import { UnquiesceQueue, type UnquiesceQueueDeps } from './unquiesce-queue.js'

/** How often some quiescent replicas are woken to find out whether they still belong to their ranges. */
const MEMBERSHIP_PROBE_TICKS = 250

export interface NodeHeartbeatsDeps extends UnquiesceQueueDeps {
  readonly self: NodeId
  readonly outbox: Pick<StoreOutbox, 'message'>
  others(): readonly NodeId[]
  monotonicMs(): number
}

/**
 * Sends and receives node heartbeats, which replace the Raft heartbeats of quiescent ranges. When a peer becomes
 * reachable or unreachable, the affected replicas are unquiesced (decision 0033).
 */
export class NodeHeartbeats {
  readonly reachability: Reachability
  readonly unquiesceQueue: UnquiesceQueue
  readonly #deps: NodeHeartbeatsDeps
  #nextHeartbeatMs = 0
  #hasUnsentChange = false

  constructor(deps: NodeHeartbeatsDeps) {
    this.#deps = deps
    this.reachability = new Reachability(deps)
    this.unquiesceQueue = new UnquiesceQueue(deps, this.reachability)
  }

  /**
   * Handles the node heartbeats in a frame (a batch of messages from one peer) as soon as it arrives. Returns whether
   * the frame also has other messages, which need a loop iteration.
   */
  onFrame({ from, incarnation, messages }: PeerFrame): boolean {
    this.reachability.onFrame(from)
    let hasMore = false
    for (const message of messages) {
      if (message.type !== 'nodeHeartbeat') hasMore = true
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
    }
    if (this.reachability.dropSilent()) this.#onReachabilityChange()
    if (tick % MEMBERSHIP_PROBE_TICKS === 0) this.unquiesceQueue.probeMembership()
  }

  /** Call this before handling an iteration's frames, so that an expired lease does not block their vote requests. */
  expireLeases(): void {
    if (this.reachability.expireLeases()) this.unquiesceQueue.scheduleFailovers()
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
    for (const node of others()) outbox.message(node, heartbeat)
  }
}
