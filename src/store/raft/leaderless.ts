import { NO_TERM, type ReplicaId, type Term } from '../../common/base/ids.js'
import type { RaftCore } from './core.js'
import type { PreVote } from './types.js'

/**
 * Whether it is certain that no other replica is the leader, so that an election may start immediately.
 *
 * A restarted replica normally waits for an election timeout before it votes, because it may have confirmed a leader's
 * lease just before it stopped. After a power cut all replicas would wait, although no leader is left.
 *
 * The wait is skipped once every other possible leader has requested a pre-vote for a term above the current one. Say
 * this replica is in term 5, and both its peers have requested pre-votes for term 6. Skipping is safe because:
 *
 * 1. A vote in term 6 only has to honour leases of terms up to 5 (Raft thesis 6.4.1).
 * 2. Neither peer leads such a term, or it would not have asked. Nor will it ever, because its next campaign is for
 *   term 6 or later. A request is sent only once the sender's term is durable, so this holds across restarts and
 *   however late the request arrives.
 * 3. No replica outside `electable` (the voters of the latest committed configuration and of later ones) can hold a
 *   lease. A leader uses its lease only after committing an entry of its term, which also commits the configuration
 *   that elected it. If this replica's log lacks that configuration, this replica cannot win the election. Otherwise
 *   `electable` includes the leader until its removal is known to be committed, and by then it has stepped down.
 */
export function isLeaderless({ configurations, term, leaderlessPeers, self }: RaftCore): boolean {
  return configurations.electable.every((id) => id === self || (leaderlessPeers.get(id)?.term ?? -1) >= term)
}

/** Records that the sender of a pre-vote has no leader. Its own term is one below the term that it asks for. */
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
