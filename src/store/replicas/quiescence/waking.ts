import type { RangeId, Term } from '../../../common/base/ids.js'
import type { Limits } from '../../../common/base/limits.js'
import type { Replica } from '../replica.js'
import type { Contacts } from './contacts.js'

const ROLL_CALL_REPLICAS = 100
/** A walk over 10,000 would hold up the node's callers. The first pass costs less per replica, and is urgent. */
const REVIEWS_PER_TURN = 1_000
const FIRST_REVIEWS_PER_TURN = 5_000
/** The followers of a lost leader agree on who campaigns, so their elections need few messages. */
const ORDERLY_WEIGHT = 1 / 4
/** Heartbeat intervals for which the elections of the first pass have the node to themselves. */
const PAUSE_INTERVALS = 2

interface Woken {
  readonly replica: Replica
  readonly term: Term
  readonly tick: number
  readonly weight: number
}

export interface WakingParts {
  readonly limits: Limits
  readonly replicas: ReadonlyMap<RangeId, Replica>
  tick(): number
  touch(replica: Replica): void
  /** Schedules another turn. */
  wake(): void
}

/**
 * Wakes the replicas that may rest no longer, at most `wakingMax` at a time. Ten thousand elections at once would never
 * end: their messages take longer than their timeouts. All nodes go by the ids of the ranges, so they hold the same
 * elections at the same time.
 *
 * A review has two passes. The first wakes only those that are to campaign. The second looks at all others; most of
 * those whose leader is lost follow a new one by then.
 */
export class Waking {
  readonly #parts: WakingParts
  readonly #contacts: Contacts
  /** The ranges that are yet to be looked at, the next one last. */
  #unreviewed: RangeId[] = []
  /** Those for the next pass, in their order. */
  #postponed: RangeId[] = []
  #isFirstPass = false
  /** The tick before which the second pass does not begin. */
  #pausedUntil: number | null = null
  #open: Woken[] = []
  #openWeight = 0
  #uncalled: RangeId[] = []

  constructor(parts: WakingParts, contacts: Contacts) {
    this.#parts = parts
    this.#contacts = contacts
  }

  /** The node has started: no replica knows a leader. */
  opened(): void {
    const { limits, replicas } = this.#parts
    if (replicas.size <= limits.wakingMax) return
    for (const { raft } of replicas.values()) raft.maybePark()
    this.review()
  }

  review(): void {
    this.#unreviewed = [...this.#parts.replicas.keys()].sort((a, b) => b - a)
    this.#postponed = []
    this.#isFirstPass = true
  }

  turn(): void {
    const { replicas } = this.#parts
    const tick = this.#parts.tick()
    for (let reviews = 0; this.#hasNext(tick) && this.#hasRoom(tick); reviews++) {
      if (reviews === (this.#isFirstPass ? FIRST_REVIEWS_PER_TURN : REVIEWS_PER_TURN)) return this.#parts.wake()
      const replica = replicas.get(this.#unreviewed.pop()!)
      if (replica === undefined || (this.#isFirstPass && this.#maybePostpone(replica, tick))) continue
      const { raft } = replica
      if (raft.isOrphaned) this.#lineUp(replica)
      if (!raft.mustWake) continue
      const isOrderly = !replica.leads && raft.leader !== null
      if (isOrderly && this.#isFirstPass) this.#pausedUntil = tick + this.#pauseTicks
      const weight = isOrderly ? ORDERLY_WEIGHT : 1
      this.#openWeight += weight
      this.#open.push({ replica, term: raft.term, tick, weight })
      this.#wake(replica)
    }
  }

  #hasRoom(tick: number): boolean {
    const { limits } = this.#parts
    if (this.#openWeight + 1 <= limits.wakingMax) return true
    this.#close((woken) => this.#isDone(woken) || this.#maybeGiveUp(woken.replica, tick - woken.tick))
    return !limits.exceeds('wakingMax', this.#openWeight + 1)
  }

  /** Call this regularly: a range that loses its next leader too must not be taken for one that never got any. */
  closeDone(): void {
    if (this.#open.length > 0) this.#close((woken) => this.#isDone(woken))
  }

  #close(closes: (woken: Woken) => boolean): void {
    this.#open = this.#open.filter((woken) => !closes(woken))
    this.#openWeight = this.#open.reduce((sum, { weight }) => sum + weight, 0)
  }

  #isDone({ replica, term }: Woken): boolean {
    const { raft, range } = replica
    return raft.isResting || (raft.term > term && raft.leader !== null) || this.#parts.replicas.get(range) !== replica
  }

  get #pauseTicks(): number {
    return PAUSE_INTERVALS * this.#parts.limits.heartbeatTicks
  }

  #maybePostpone(replica: Replica, tick: number): boolean {
    if (!replica.leads && this.#contacts.with(replica.leaderNode) === undefined) {
      if (!replica.raft.awaitsSuccessor) return false
      // Not renewed by further reviews, or a connection that keeps breaking would put the second pass off for ever.
      this.#pausedUntil ??= tick + this.#pauseTicks
    }
    this.#postponed.push(replica.range)
    return true
  }

  /** Begins the second pass when it is time. */
  #hasNext(tick: number): boolean {
    if (this.#unreviewed.length === 0 && this.#postponed.length > 0 && tick >= (this.#pausedUntil ?? 0)) {
      this.#unreviewed = this.#postponed.reverse()
      this.#postponed = []
      this.#isFirstPass = false
      this.#pausedUntil = null
    }
    return this.#unreviewed.length > 0
  }

  /** A range that gets no leader makes way for the others, and tries again after them. */
  #maybeGiveUp(replica: Replica, ticks: number): boolean {
    const { limits, touch } = this.#parts
    const { raft, range } = replica
    if (ticks < (raft.role === 'leader' ? limits.heartbeatTicks : 2 * limits.electionTicksMax)) return false
    replica.takeTicks()
    if (raft.maybePark()) this.#postponed.push(range)
    touch(replica)
    return true
  }

  /** A replica that was removed from its range while it was cut off is told so only if it speaks. So all do, by turns. */
  callRoll(): void {
    const { replicas } = this.#parts
    if (this.#uncalled.length === 0) this.#uncalled = [...replicas.keys()]
    for (const range of this.#uncalled.splice(-ROLL_CALL_REPLICAS)) {
      const replica = replicas.get(range)
      if (!replica?.raft.isResting || replica.raft.mustWake) continue
      // One that can't reach its leader would not come to rest again.
      if (replica.leads || this.#contacts.with(replica.leaderNode) !== undefined) this.#wake(replica)
    }
  }

  /** The leases of a lost node are over. Replicas that rest learn that when they wake. */
  lineUpOrphans(): void {
    for (const replica of this.#parts.replicas.values()) if (replica.raft.isOrphaned) this.#lineUp(replica)
  }

  #lineUp(replica: Replica): void {
    replica.takeTicks()
    replica.raft.lineUp()
    this.#parts.touch(replica)
  }

  #wake(replica: Replica): void {
    replica.takeTicks()
    replica.raft.wake()
    this.#parts.touch(replica)
  }
}
