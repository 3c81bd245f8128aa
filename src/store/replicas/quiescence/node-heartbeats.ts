import type { NodeId } from '../../../common/base/ids.js'
import type { StoreOutbox } from '../outbox.js'
import type { PeerFrame } from '../ports.js'
import { Reachability } from './reachability.js'
import { UnquiesceQueue, type UnquiesceQueueDeps } from './unquiesce-queue.js'

const MEMBERSHIP_PROBE_TICKS = 250

export interface NodeHeartbeatsDeps extends UnquiesceQueueDeps {
  readonly self: NodeId
  readonly outbox: Pick<StoreOutbox, 'message'>
  others(): readonly NodeId[]
  monotonicMs(): number
}

/** Sends this node's beats, and wakes the resting replicas that have lost or gained a node (decision 0033). */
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

  /** Takes the beats of a frame at once; a merged one has several. Returns whether there is more, which needs a turn. */
  onFrame({ from, incarnation, messages }: PeerFrame): boolean {
    this.reachability.onFrame(from)
    let hasMore = false
    for (const message of messages) {
      if (message.type !== 'beat') hasMore = true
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
    return tick % limits.heartbeatTicks === 0 || monotonicMs() >= this.#nextHeartbeatMs || this.reachability.hasSilent(tick)
  }

  tick(tick: number): void {
    if (tick % this.#deps.limits.heartbeatTicks === 0) {
      // In one frame with the heartbeats of the ranges that are awake.
      this.#nextHeartbeatMs = 0
      this.unquiesceQueue.releaseFinished()
    }
    if (this.reachability.dropSilent()) this.#onReachabilityChange()
    if (tick % MEMBERSHIP_PROBE_TICKS === 0) this.unquiesceQueue.probeMembership()
  }

  /** Call this before the frames of a turn, which may ask for votes. */
  expireLeases(): void {
    if (this.reachability.expireLeases()) this.unquiesceQueue.scheduleFailovers()
  }

  /** Call this in every turn: long turns slow the ticks down, but the other nodes expect beats in their own time. */
  onIteration(): void {
    const { limits, monotonicMs, others, outbox, wake } = this.#deps
    // The other followers of a lost leader wait for the beat that tells of it, so that goes before the review.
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
