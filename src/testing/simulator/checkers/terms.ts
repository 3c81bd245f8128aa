import type { RangeId, ReplicaId, Term } from '../../../common/base/ids.js'
import type { PeerMessage } from '../../../store/replicas/base/ports.js'
import type { Violations } from './violations.js'

interface VoteState {
  term: Term
  /** The replica that this one voted for in that term, possibly itself. */
  vote: ReplicaId | null
}

/**
 * Checks the votes of a replica (thesis 3.4, 3.8), also across restarts: its term never decreases, and it votes once
 * per term. Based on the messages that are sent: a vote that is on disk but was never sent has no effect.
 */
export class TermChecker {
  readonly #violations: Violations
  readonly #replicas = new Map<RangeId, Map<ReplicaId, VoteState>>()

  constructor(violations: Violations) {
    this.#violations = violations
  }

  onSent(messages: readonly PeerMessage[]): void {
    for (const message of messages) {
      switch (message.type) {
        case 'vote':
          this.#checkVote(message, message.from)
          break
        case 'voteReply':
          if (message.granted) this.#checkVote(message, message.to)
          break
        case 'append':
        case 'heartbeat':
          this.#checkTerm(message)
          break
        default:
      }
    }
  }

  #checkVote(message: { range: RangeId; from: ReplicaId; term: Term }, vote: ReplicaId): void {
    const state = this.#checkTerm(message)
    const { range, from, term } = message
    this.#violations.require(
      state.vote === null || state.vote === vote,
      () => `replica ${from} of range ${range} voted for ${state.vote} and for ${vote} in term ${term}`,
    )
    state.vote = vote
  }

  #checkTerm({ range, from, term }: { range: RangeId; from: ReplicaId; term: Term }): VoteState {
    const state = this.#replicas.getOrInsertComputed(range, () => new Map()).getOrInsert(from, { term, vote: null })
    const before = state.term
    this.#violations.require(
      term >= before,
      () => `replica ${from} of range ${range} went back from term ${before} to ${term}`,
    )
    if (term > before) {
      state.term = term
      state.vote = null
    }
    return state
  }
}
