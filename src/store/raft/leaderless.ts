import { NO_TERM, type ReplicaId, type Term } from '../../common/base/ids.js'
import type { RaftCore } from './core.js'
import type { PreVote } from './types.js'

/**
 * Whether it is certain that no other replica is the leader, so that no lease exists and an election may start
 * immediately. This speeds up recovery from a power cut, when all replicas have restarted and would otherwise wait out
 * leases that they may have confirmed.
 *
 * A voter only has to honour leases of terms before the one it votes in (thesis 6.4.1). A replica that requests a
 * pre-vote for term T does not lead any term below T, and never will, because it would have to campaign in that term.
 * This holds however late the request arrives, and across restarts, since the request is sent only once the sender's
 * term is durable. So once every other possible leader has requested a pre-vote for a term above the current one, no
 * lease exists, whatever a voter has forgotten.
 *
 * `electable` covers all possible leaders. A leader uses its lease only after committing an entry of its term, which
 * also commits the configuration that elected it. A replica without that configuration cannot be elected. A replica
 * with it counts that leader as electable until its removal is known to be committed, and by then the leader has
 * stepped down.
 */
export function isLeaderless({ configurations, term, leaderlessPeers, self }: RaftCore): boolean {
  return configurations.electable.every((id) => id === self || (leaderlessPeers.get(id)?.term ?? -1) >= term)
}

export function recordLeaderlessPeer(core: RaftCore, { from, term, lastTerm, lastIndex }: PreVote): void {
  const known = core.leaderlessPeers.get(from)?.term ?? NO_TERM
  if (term > known) core.leaderlessPeers.set(from, { term: (term - 1) as Term, lastTerm, lastIndex })
}

/**
 * Picks a single candidate when several replicas discover together that there is no leader: the one with the most
 * up-to-date log, since all others can vote for it. Ties are broken by range id, to spread leaderships over the nodes.
 */
export function isPreferredCandidate({ config, configurations, log, self, leaderlessPeers }: RaftCore): boolean {
  const { electable } = configurations
  const rank = (id: ReplicaId): number => (id + config.range) % electable.length
  return electable.every((id) => {
    const other = leaderlessPeers.get(id)
    if (id === self || other === undefined) return true
    if (other.lastTerm !== log.lastTerm) return other.lastTerm < log.lastTerm
    if (other.lastIndex !== log.lastIndex) return other.lastIndex < log.lastIndex
    return rank(self) === rank(id) ? self < id : rank(self) < rank(id)
  })
}
