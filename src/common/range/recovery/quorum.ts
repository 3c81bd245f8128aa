import type { ReplicaId } from '../../base/ids.js'
import type { RaftLogPosition, ReplicaInventory } from '../../base/recovery.js'

/** Orders log positions by how up to date they are (Raft thesis 3.6.1). */
export function compareLogPositions(a: RaftLogPosition, b: RaftLogPosition): number {
  return a.term - b.term || a.index - b.index
}

/**
 * Whether the surviving replicas of a range can elect a leader without help, by Raft's own rules: a candidate needs a
 * majority of each voter set in its log, and gets no vote from a replica with a newer log. Voters are matched by
 * replica id, so a node that returned with an empty disk does not count.
 */
export function canElect(survivors: readonly ReplicaInventory[]): boolean {
  return survivors.some((candidate) => {
    const grants = (id: ReplicaId) =>
      survivors.some(({ replica, last }) => replica === id && compareLogPositions(last, candidate.last) <= 0)
    const isMajority = (voters: readonly ReplicaId[]) => 2 * voters.filter(grants).length > voters.length
    return mayCampaign(candidate) && canObtainState(candidate, survivors) && candidate.voters.every(isMajority)
  })
}

/** A candidate needs an intact log, and must be a voter in its applied configuration or the latest one in its log. */
function mayCampaign({ replica, descriptor, voters, isLogCorrupt }: ReplicaInventory): boolean {
  const wasVoter = descriptor.replicas.some((each) => each.replica === replica && each.role !== 'learner')
  return !isLogCorrupt && (wasVoter || voters.flat().includes(replica))
}

/**
 * Whether electing the candidate would yield a usable state: either its log can catch up an intact replica, or several
 * corrupt replicas can repair each other.
 */
function canObtainState(candidate: ReplicaInventory, survivors: readonly ReplicaInventory[]): boolean {
  if (survivors.some(({ state, last }) => state === 'intact' && last.index >= candidate.truncated)) return true
  return survivors.filter(({ state }) => state === 'repairing').length > 1
}
