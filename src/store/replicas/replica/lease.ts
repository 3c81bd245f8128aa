import type { Term } from '../../../common/base/ids.js'
import type { Limits } from '../../../common/base/limits.js'

/**
 * The duration of a leader lease, counted from the sending of a heartbeat round that a majority acknowledged. It is 80%
 * of the shortest election timeout, which tolerates clock rates that differ by 20%.
 */
export function leaseMsOf({ electionTicksMin, tickMs }: Pick<Limits, 'electionTicksMin' | 'tickMs'>): number {
  return electionTicksMin * tickMs * 0.8
}

interface Round {
  readonly round: number
  readonly monotonicMs: number
  readonly wallMs: number
}

export interface LeaseClocks {
  monotonicMs(): number
  wallMs(): number
}

/**
 * A leader's lease (thesis 6.4.1), for reads with `leaderLease`. A replica that answered a round of heartbeats votes
 * for nobody for an election timeout after its answer, and a restarted voter waits that long before its first vote. So
 * until slightly less than an election timeout after the round was *sent*, no other leader can be elected, and nobody
 * else can acknowledge a write.
 *
 * Both clocks must agree that the lease is valid: the monotonic clock stops while a machine is suspended, and the wall
 * clock may jump. A leader that starts a transfer gives up its lease for the rest of its term, as its successor need
 * not wait for any timeout.
 */
export class Lease {
  readonly #clocks: LeaseClocks
  readonly #leaseMs: number
  #term: Term | null = null
  #isRevoked = false
  /** Rounds that were sent and may still be confirmed, oldest first. */
  #unconfirmed: Round[] = []
  #lastConfirmed: Round | null = null

  constructor(clocks: LeaseClocks, leaseMs: number) {
    this.#clocks = clocks
    this.#leaseMs = leaseMs
  }

  /**
   * Records the leader's latest sent and confirmed heartbeat rounds, which are numbered per term. Pass null if the
   * replica is not the leader.
   */
  observe(leading: { term: Term; lastRound: number; confirmedRound: number; mayLease: boolean } | null): void {
    const term = leading?.term ?? null
    if (term !== this.#term) this.#reset(term)
    if (leading === null) return
    if (!leading.mayLease) this.#isRevoked = true
    if (leading.lastRound > (this.#unconfirmed.at(-1)?.round ?? this.#lastConfirmed?.round ?? 0)) {
      const { lastRound: round } = leading
      this.#unconfirmed.push({ round, monotonicMs: this.#clocks.monotonicMs(), wallMs: this.#clocks.wallMs() })
    }
    while (this.#unconfirmed.length > 0 && this.#unconfirmed[0]!.round <= leading.confirmedRound)
      this.#lastConfirmed = this.#unconfirmed.shift()!
  }

  /** Whether the lease is valid right now. Call it after the read has arrived, and never cache the result. */
  isHeld(): boolean {
    if (this.#lastConfirmed === null || this.#isRevoked) return false
    return (
      this.#isWithin(this.#clocks.monotonicMs() - this.#lastConfirmed.monotonicMs) &&
      this.#isWithin(this.#clocks.wallMs() - this.#lastConfirmed.wallMs)
    )
  }

  #isWithin(elapsedMs: number): boolean {
    return elapsedMs >= 0 && elapsedMs < this.#leaseMs
  }

  #reset(term: Term | null): void {
    this.#term = term
    this.#isRevoked = false
    this.#unconfirmed = []
    this.#lastConfirmed = null
  }
}
