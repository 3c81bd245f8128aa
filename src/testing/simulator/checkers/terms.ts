import type { RangeId, ReplicaId, Term } from '../../../common/base/ids.js'
import type { PeerMessage } from '../../../store/replicas/ports.js'
import type { Violations } from './violations.js'

interface Known {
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
  readonly #replicas = new Map<RangeId, Map<ReplicaId, Known>>()

  constructor(violations: Violations) {
    this.#violations = violations
  }

  sent(messages: readonly PeerMessage[]): void {
    for (const message of messages) {
      switch (message.type) {
        case 'vote':
          this.#votes(message, message.from)
          break
        case 'voteReply':
          if (message.granted) this.#votes(message, message.to)
          break
        case 'append':
        case 'heartbeat':
          this.#inTerm(message)
          break
        default:
      }
    }
  }

  #votes(message: { range: RangeId; from: ReplicaId; term: Term }, vote: ReplicaId): void {
    const known = this.#inTerm(message)
    const { range, from, term } = message
    this.#violations.require(
      known.vote === null || known.vote === vote,
      () => `replica ${from} of range ${range} voted for ${known.vote} and for ${vote} in term ${term}`,
    )
    known.vote = vote
  }

  #inTerm({ range, from, term }: { range: RangeId; from: ReplicaId; term: Term }): Known {
    let replicas = this.#replicas.get(range)
    if (replicas === undefined) {
      replicas = new Map()
      this.#replicas.set(range, replicas)
    }
    let known = replicas.get(from)
    if (known === undefined) {
      known = { term, vote: null }
      replicas.set(from, known)
    }
    const before = known.term
    this.#violations.require(
      term >= before,
      () => `replica ${from} of range ${range} went back from term ${before} to ${term}`,
    )
    if (term > before) {
      known.term = term
      known.vote = null
    }
    return known
  }
}
