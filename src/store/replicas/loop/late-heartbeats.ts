import type { Limits } from '../../../common/base/limits.js'
import type { Replica } from '../replica/replica.js'

/** Raft heartbeats are late after this many heartbeat intervals of real time. An election timeout has at least three. */
const LATE_INTERVALS = 2

interface LateHeartbeatsDeps {
  readonly limits: Pick<Limits, 'tickMs' | 'heartbeatTicks' | 'electionTicksMin'>
  /** Includes every leader that is not quiescent. */
  readonly recent: { values(): Iterable<Replica> }
  monotonicMs(): number
  markActive(replica: Replica): void
}

/**
 * Makes leaders send Raft heartbeats by elapsed time when this node's ticks fall behind (decision 0033). A saturated
 * node counts one tick per loop iteration, while its followers count theirs at full speed. They would depose it in
 * every range that has no other traffic for an election timeout.
 */
export class LateHeartbeats {
  readonly #deps: LateHeartbeatsDeps
  /** The number of the current heartbeat interval. All leaders send heartbeats at its first tick. */
  #interval = -1
  #sentMs = Number.POSITIVE_INFINITY
  #saturatedUntilMs = Number.NEGATIVE_INFINITY

  constructor(deps: LateHeartbeatsDeps) {
    this.#deps = deps
  }

  /** Call this in every loop iteration, after its messages and its tick. `active` are the replicas that they affected. */
  onIteration(tick: number, active: Iterable<Replica>): void {
    const { limits, recent, monotonicMs } = this.#deps
    const nowMs = monotonicMs()
    const interval = Math.floor(tick / limits.heartbeatTicks)
    const isLate = nowMs - this.#sentMs >= LATE_INTERVALS * limits.heartbeatTicks * limits.tickMs
    if (isLate || interval !== this.#interval) this.#sentMs = nowMs
    this.#interval = interval
    if (isLate) {
      this.#saturatedUntilMs = nowMs + limits.electionTicksMin * limits.tickMs
      for (const replica of recent.values()) if (!replica.raft.isQuiescent) this.#schedule(replica)
    }
    // A follower that wakes its leader has already started its election timer, and its message has waited here.
    if (nowMs < this.#saturatedUntilMs) {
      for (const replica of active) if (replica.raft.isQuiescent) this.#schedule(replica)
    }
  }

  #schedule(replica: Replica): void {
    if (!replica.isLeader) return
    replica.syncTicks()
    if (replica.raft.maybeScheduleHeartbeat()) this.#deps.markActive(replica)
  }
}
