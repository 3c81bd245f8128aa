import type { NodeId, RangeId, ReplicaId, Term } from '../../../common/base/ids.js'
import type { PeerMessage } from '../../../store/replicas/base/ports.js'
import type { Violations } from './violations.js'

/**
 * Election safety (thesis 3.2): at most one leader per range and term. Only leaders send appends and heartbeats, so the
 * sender of each is recorded as the leader of its term.
 */
export class LeaderChecker {
  readonly #violations: Violations
  readonly #onNewLeader: (leader: { node: NodeId; range: RangeId; term: Term }) => void
  readonly #leaders = new Map<RangeId, Map<Term, ReplicaId>>()
  #changes = 0

  constructor(
    violations: Violations,
    onNewLeader: (leader: { node: NodeId; range: RangeId; term: Term }) => void = () => {},
  ) {
    this.#violations = violations
    this.#onNewLeader = onNewLeader
  }

  /** Number of leader changes: terms with a leader, except the first one of each range. */
  get changes(): number {
    return this.#changes
  }

  onSent(node: NodeId, messages: readonly PeerMessage[]): void {
    for (const message of messages) {
      if (message.type !== 'append' && message.type !== 'heartbeat') continue
      this.#recordLeader(node, message)
    }
  }

  #recordLeader(node: NodeId, { range, term, from }: { range: RangeId; term: Term; from: ReplicaId }): void {
    const terms = this.#leaders.getOrInsertComputed(range, () => new Map())
    const known = terms.get(term)
    if (known === from) return
    this.#violations.require(
      known === undefined,
      () => `two leaders of range ${range} in term ${term}: replicas ${known} and ${from} (node ${node})`,
    )
    if (terms.size > 0) this.#changes++
    terms.set(term, from)
    this.#onNewLeader({ node, range, term })
  }
}
