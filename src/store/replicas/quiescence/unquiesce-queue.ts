import type { RangeId, Term } from '../../../common/base/ids.js'
import type { Limits } from '../../../common/base/limits.js'
import type { Replica } from '../replica.js'
import type { Reachability } from './reachability.js'

const MEMBERSHIP_PROBE_BATCH = 100
/** A walk over 10,000 would hold up the node's callers. The first pass costs less per replica, and is urgent. */
const SECOND_PASS_BATCH = 1_000
const FIRST_PASS_BATCH = 5_000
/** The followers of a lost leader agree on who campaigns, so their elections need few messages. */
const ORDERLY_WEIGHT = 1 / 4
/** Heartbeat intervals for which the elections of the first pass have the node to themselves. */
const PAUSE_INTERVALS = 2

interface Election {
  readonly replica: Replica
  readonly term: Term
  readonly tick: number
  readonly weight: number
}

export interface UnquiesceQueueDeps {
  readonly limits: Limits
  readonly replicas: ReadonlyMap<RangeId, Replica>
  tick(): number
  markActive(replica: Replica): void
  /** Schedules another turn. */
  wake(): void
}

/**
 * Wakes the replicas that may rest no longer, at most `unquiescingMax` at a time. Ten thousand elections at once would never
 * end: their messages take longer than their timeouts. All nodes go by the ids of the ranges, so they hold the same
 * elections at the same time.
 *
 * A review has two passes. The first wakes only those that are to campaign. The second looks at all others; most of
 * those whose leader is lost follow a new one by then.
 */
export class UnquiesceQueue {
  readonly #deps: UnquiesceQueueDeps
  readonly #reachability: Reachability
  /** The ranges that are yet to be looked at, the next one last. */
  #unscanned: RangeId[] = []
  /** Those for the next pass, in their order. */
  #postponed: RangeId[] = []
  #isFirstPass = false
  /** The tick before which the second pass does not begin. */
  #pausedUntil: number | null = null
  #elections: Election[] = []
  #electionWeight = 0
  #unprobed: RangeId[] = []

  constructor(deps: UnquiesceQueueDeps, reachability: Reachability) {
    this.#deps = deps
    this.#reachability = reachability
  }

  /** The node has started: no replica knows a leader. */
  onStartup(): void {
    const { limits, replicas } = this.#deps
    if (replicas.size <= limits.unquiescingMax) return
    for (const { raft } of replicas.values()) raft.maybePark()
    this.startScan()
  }

  startScan(): void {
    this.#unscanned = [...this.#deps.replicas.keys()].sort((a, b) => b - a)
    this.#postponed = []
    this.#isFirstPass = true
  }

  onIteration(): void {
    const { replicas } = this.#deps
    const tick = this.#deps.tick()
    for (let scanned = 0; this.#hasNext(tick) && this.#hasCapacity(tick); scanned++) {
      if (scanned === (this.#isFirstPass ? FIRST_PASS_BATCH : SECOND_PASS_BATCH)) return this.#deps.wake()
      const replica = replicas.get(this.#unscanned.pop()!)
      if (replica === undefined || (this.#isFirstPass && this.#maybePostpone(replica, tick))) continue
      const { raft } = replica
      if (raft.isOrphaned) this.#scheduleFailover(replica)
      if (!raft.mustWake) continue
      const isOrderly = !replica.isLeader && raft.leader !== null
      if (isOrderly && this.#isFirstPass) this.#pausedUntil = tick + this.#pauseTicks
      const weight = isOrderly ? ORDERLY_WEIGHT : 1
      this.#electionWeight += weight
      this.#elections.push({ replica, term: raft.term, tick, weight })
      this.#unquiesce(replica)
    }
  }

  #hasCapacity(tick: number): boolean {
    const { limits } = this.#deps
    if (this.#electionWeight + 1 <= limits.unquiescingMax) return true
    this.#release((election) => this.#isDone(election) || this.#maybeTimeOut(election.replica, tick - election.tick))
    return !limits.exceeds('unquiescingMax', this.#electionWeight + 1)
  }

  /** Call this regularly: a range that loses its next leader too must not be taken for one that never got any. */
  releaseFinished(): void {
    if (this.#elections.length > 0) this.#release((election) => this.#isDone(election))
  }

  #release(shouldRelease: (election: Election) => boolean): void {
    this.#elections = this.#elections.filter((election) => !shouldRelease(election))
    this.#electionWeight = this.#elections.reduce((sum, { weight }) => sum + weight, 0)
  }

  #isDone({ replica, term }: Election): boolean {
    const { raft, range } = replica
    return raft.isResting || (raft.term > term && raft.leader !== null) || this.#deps.replicas.get(range) !== replica
  }

  get #pauseTicks(): number {
    return PAUSE_INTERVALS * this.#deps.limits.heartbeatTicks
  }

  #maybePostpone(replica: Replica, tick: number): boolean {
    if (!replica.isLeader && this.#reachability.mutualHeartbeat(replica.leaderNode) === undefined) {
      if (!replica.raft.awaitsSuccessor) return false
      // Not renewed by further reviews, or a connection that keeps breaking would put the second pass off for ever.
      this.#pausedUntil ??= tick + this.#pauseTicks
    }
    this.#postponed.push(replica.range)
    return true
  }

  /** Begins the second pass when it is time. */
  #hasNext(tick: number): boolean {
    if (this.#unscanned.length === 0 && this.#postponed.length > 0 && tick >= (this.#pausedUntil ?? 0)) {
      this.#unscanned = this.#postponed.reverse()
      this.#postponed = []
      this.#isFirstPass = false
      this.#pausedUntil = null
    }
    return this.#unscanned.length > 0
  }

  /** A range that gets no leader makes way for the others, and tries again after them. */
  #maybeTimeOut(replica: Replica, ticks: number): boolean {
    const { limits, markActive } = this.#deps
    const { raft, range } = replica
    if (ticks < (raft.role === 'leader' ? limits.heartbeatTicks : 2 * limits.electionTicksMax)) return false
    replica.syncTicks()
    if (raft.maybePark()) this.#postponed.push(range)
    markActive(replica)
    return true
  }

  /** A replica that was removed from its range while it was cut off is told so only if it speaks. So all do, by turns. */
  probeMembership(): void {
    const { replicas } = this.#deps
    if (this.#unprobed.length === 0) this.#unprobed = [...replicas.keys()]
    for (const range of this.#unprobed.splice(-MEMBERSHIP_PROBE_BATCH)) {
      const replica = replicas.get(range)
      if (!replica?.raft.isResting || replica.raft.mustWake) continue
      // One that can't reach its leader would not come to rest again.
      if (replica.isLeader || this.#reachability.mutualHeartbeat(replica.leaderNode) !== undefined) this.#unquiesce(replica)
    }
  }

  /** The leases of a lost node are over. Replicas that rest learn that when they wake. */
  scheduleFailovers(): void {
    for (const replica of this.#deps.replicas.values()) if (replica.raft.isOrphaned) this.#scheduleFailover(replica)
  }

  #scheduleFailover(replica: Replica): void {
    replica.syncTicks()
    replica.raft.lineUp()
    this.#deps.markActive(replica)
  }

  #unquiesce(replica: Replica): void {
    replica.syncTicks()
    replica.raft.wake()
    this.#deps.markActive(replica)
  }
}
