import { NO_TERM, type ReplicaId, type Term } from '../../common/base/ids.js'
import type { RaftCore } from './core.js'
import type { PreVote } from './types.js'

/**
 * Whether it is certain that no other replica leads, so that no lease can exist and an election may start at once. That
 * is the case after a power cut, when all replicas have restarted and none knows whose lease it had confirmed.
 *
 * A voter is bound only by the lease of an earlier term than the one it votes in (thesis 6.4.1). A replica that asks
 * for a pre-vote in term T leads no term below T and never will: a term is led only by the candidate that started it.
 * This holds however late the request arrives, and across restarts, since the request is sent only once the sender's
 * term is on disk. So once all other possible leaders have said this for every term up to the current one, no such
 * lease exists, whatever a voter has forgotten.
 *
 * Why `electable` covers all possible leaders: a leader serves under its lease only once an entry of its term is
 * committed, and with it the configuration that elected it. A replica without that configuration cannot be elected. One
 * that has it counts that leader among its voters until the leader's removal is known to be committed, and by then the
 * leader has stepped down.
 */
export function isLeaderless({ configurations, term, leaderlessPeers, self }: RaftCore): boolean {
  return configurations.electable.every((id) => id === self || (leaderlessPeers.get(id)?.term ?? -1) >= term)
}

export function recordLeaderlessPeer(core: RaftCore, { from, term, lastTerm, lastIndex }: PreVote): void {
  const known = core.leaderlessPeers.get(from)?.term ?? NO_TERM
  if (term > known) core.leaderlessPeers.set(from, { term: (term - 1) as Term, lastTerm, lastIndex })
}

/**
 * When several replicas find out at once that there is no leader, only one should campaign: the one with the latest
 * log, as all others can vote for it. Between equal logs the choice depends on the range, so that one node does not
 * lead all ranges.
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
