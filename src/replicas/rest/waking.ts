import type { RangeId, Term } from '../../base/ids.js'
import type { Limits } from '../../base/limits.js'
import type { Replica } from '../replica.js'
import type { Contacts } from './contacts.js'

const ROLL_CALL_REPLICAS = 100
/** A walk over 10,000 would hold up the beat that the other followers of a lost leader wait for. */
const REVIEWS_PER_TURN = 1_000
/** The followers of a lost leader agree on who campaigns, so their elections need few messages. */
const ORDERLY_WEIGHT = 1 / 4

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
 */
export class Waking {
  readonly #parts: WakingParts
  /** The ranges that are yet to be looked at, the next one last. */
  #unreviewed: RangeId[] = []
  #open: { readonly replica: Replica; readonly term: Term; readonly tick: number; readonly weight: number }[] = []
  #uncalled: RangeId[] = []

  constructor(parts: WakingParts) {
    this.#parts = parts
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
  }

  turn(): void {
    if (this.#unreviewed.length === 0) return
    const { limits, replicas } = this.#parts
    const tick = this.#parts.tick()
    this.#open = this.#open.filter((woken) => !this.#maybeClose(woken.replica, woken.term, tick - woken.tick))
    let weights = this.#open.reduce((sum, { weight }) => sum + weight, 0)
    for (let reviews = 0; this.#unreviewed.length > 0 && !limits.exceeds('wakingMax', weights + 1); reviews++) {
      if (reviews === REVIEWS_PER_TURN) return this.#parts.wake()
      const replica = replicas.get(this.#unreviewed.pop()!)
      if (replica?.raft.isOrphaned) this.#lineUp(replica)
      if (!replica?.raft.mustWake) continue
      this.#wake(replica)
      const weight = replica.leads || replica.raft.leader === null ? 1 : ORDERLY_WEIGHT
      weights += weight
      this.#open.push({ replica, term: replica.raft.term, tick, weight })
    }
  }

  /** A range that gets no leader makes way for the others, and tries again after them. */
  #maybeClose(replica: Replica, term: Term, ticks: number): boolean {
    const { limits, replicas, touch } = this.#parts
    const { raft, range } = replica
    if (raft.isResting || (raft.term > term && raft.leader !== null)) return true
    if (ticks < (raft.role === 'leader' ? limits.heartbeatTicks : 2 * limits.electionTicksMax)) return false
    if (replicas.get(range) !== replica) return true
    replica.takeTicks()
    if (raft.maybePark()) this.#unreviewed.unshift(range)
    touch(replica)
    return true
  }

  /** A replica that was removed from its range while it was cut off is told so only if it speaks. So all do, by turns. */
  callRoll(contacts: Contacts): void {
    const { replicas } = this.#parts
    if (this.#uncalled.length === 0) this.#uncalled = [...replicas.keys()]
    for (const range of this.#uncalled.splice(-ROLL_CALL_REPLICAS)) {
      const replica = replicas.get(range)
      if (!replica?.raft.isResting || replica.raft.mustWake) continue
      // One that can't reach its leader would not come to rest again.
      if (replica.leads || contacts.with(replica.leaderNode) !== undefined) this.#wake(replica)
    }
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
