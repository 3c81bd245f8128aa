import type { RangeId, Term } from '../../../../common/base/ids.js'
import type { Limits } from '../../../../common/base/limits.js'
import type { Replica } from '../../replica/replica.js'
import type { Reachability } from './reachability.js'

const MEMBERSHIP_PROBE_BATCH = 100
/**
 * Replicas scanned per loop iteration, so that a scan does not delay clients. The first pass is cheaper per replica and
 * more urgent.
 */
const SECOND_PASS_BATCH = 1_000
const FIRST_PASS_BATCH = 5_000
/**
 * The fraction of a slot (see `unquiescingMax`) that an orderly election occupies. Other elections take a whole slot.
 * An election is orderly if the followers of a failed leader agree on the candidate beforehand, and so need few
 * messages.
 */
const ORDERLY_WEIGHT = 1 / 4
/** The delay before the second pass, in heartbeat intervals. It lets the first pass's elections finish undisturbed. */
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
  /** Schedules another loop iteration. */
  wake(): void
}

/**
 * Unquiesces the replicas that are affected by a change in node reachability, and limits concurrent elections to
 * `unquiescingMax`. Ten thousand simultaneous elections would never finish, because their messages would take longer
 * than their timeouts. All nodes proceed in range id order, so they work on the same elections at the same time.
 *
 * A scan has two passes. The first unquiesces only the replicas that should campaign. The second checks all others. By
 * then, most followers of a failed leader already have a new one.
 */
export class UnquiesceQueue {
  readonly #deps: UnquiesceQueueDeps
  readonly #reachability: Reachability
  /** The ranges that remain in this pass, in reverse order. */
  #unscanned: RangeId[] = []
  /** The ranges left for the next pass, in order. */
  #postponed: RangeId[] = []
  #isFirstPass = false
  /** The tick before which the second pass does not begin. */
  #pausedUntil: number | null = null
  #elections: Election[] = []
  #electionWeight = 0
  /** The ranges that `probeMembership` has yet to visit in its current rotation. */
  #unprobed: RangeId[] = []

  constructor(deps: UnquiesceQueueDeps, reachability: Reachability) {
    this.#deps = deps
    this.#reachability = reachability
  }

  /**
   * After startup no replica knows a leader. If there are too many to elect concurrently, this queues their elections.
   */
  onStartup(): void {
    const { limits, replicas } = this.#deps
    if (replicas.size <= limits.unquiescingMax) return
    for (const { raft } of replicas.values()) raft.maybePauseElection()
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
      if (raft.needsFailover) this.#scheduleFailover(replica)
      if (!raft.mustUnquiesce) continue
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

  /**
   * Frees the slots of finished elections. Call it regularly, or a range that loses its new leader too would look as if
   * its election had never finished.
   */
  releaseFinished(): void {
    if (this.#elections.length > 0) this.#release((election) => this.#isDone(election))
  }

  #release(shouldRelease: (election: Election) => boolean): void {
    this.#elections = this.#elections.filter((election) => !shouldRelease(election))
    this.#electionWeight = this.#elections.reduce((sum, { weight }) => sum + weight, 0)
  }

  #isDone({ replica, term }: Election): boolean {
    const { raft, range } = replica
    return raft.isQuiescent || (raft.term > term && raft.leader !== null) || this.#deps.replicas.get(range) !== replica
  }

  get #pauseTicks(): number {
    return PAUSE_INTERVALS * this.#deps.limits.heartbeatTicks
  }

  /**
   * Leaves the replica for the second pass and returns true, unless it should campaign. It should if it has no
   * reachable leader and is not waiting for another follower to take over.
   */
  #maybePostpone(replica: Replica, tick: number): boolean {
    if (!replica.isLeader && this.#reachability.mutualHeartbeat(replica.leaderNode) === undefined) {
      if (!replica.raft.awaitsSuccessor) return false
      // Later scans do not extend the pause. Otherwise a flapping connection would delay the second pass forever.
      this.#pausedUntil ??= tick + this.#pauseTicks
    }
    this.#postponed.push(replica.range)
    return true
  }

  /** Whether a range is waiting to be scanned. Starts the second pass when it is due. */
  #hasNext(tick: number): boolean {
    if (this.#unscanned.length === 0 && this.#postponed.length > 0 && tick >= (this.#pausedUntil ?? 0)) {
      this.#unscanned = this.#postponed.reverse()
      this.#postponed = []
      this.#isFirstPass = false
      this.#pausedUntil = null
    }
    return this.#unscanned.length > 0
  }

  /**
   * Returns true if an election has held its slot for too long. A range that is still leaderless goes to the back of
   * the queue.
   */
  #maybeTimeOut(replica: Replica, ticks: number): boolean {
    const { limits, markActive } = this.#deps
    const { raft, range } = replica
    if (ticks < (raft.role === 'leader' ? limits.heartbeatTicks : 2 * limits.electionTicksMax)) return false
    replica.syncTicks()
    if (raft.maybePauseElection()) this.#postponed.push(range)
    markActive(replica)
    return true
  }

  /**
   * Unquiesces a rotating batch of replicas. A replica that was removed from its range during a partition finds out
   * only when it sends a message.
   */
  probeMembership(): void {
    const { replicas } = this.#deps
    if (this.#unprobed.length === 0) this.#unprobed = [...replicas.keys()]
    for (const range of this.#unprobed.splice(-MEMBERSHIP_PROBE_BATCH)) {
      const replica = replicas.get(range)
      if (!replica?.raft.isQuiescent || replica.raft.mustUnquiesce) continue
      // Skip a follower that cannot reach its leader, because it could not quiesce again.
      if (replica.isLeader || this.#reachability.mutualHeartbeat(replica.leaderNode) !== undefined)
        this.#unquiesce(replica)
    }
  }

  /**
   * Schedules elections for the active followers of a failed node, once its leases have expired. Quiescent followers
   * notice the expiry when they unquiesce.
   */
  scheduleFailovers(): void {
    for (const replica of this.#deps.replicas.values()) if (replica.raft.needsFailover) this.#scheduleFailover(replica)
  }

  #scheduleFailover(replica: Replica): void {
    replica.syncTicks()
    replica.raft.scheduleFailover()
    this.#deps.markActive(replica)
  }

  #unquiesce(replica: Replica): void {
    replica.syncTicks()
    replica.raft.unquiesce()
    this.#deps.markActive(replica)
  }
}
