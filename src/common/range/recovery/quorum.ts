import type { ReplicaId } from '../../base/ids.js'
import type { RaftLogPosition, ReplicaInventory } from '../../base/recovery.js'

/** Thesis 3.6.1. */
export function compareLogPositions(a: RaftLogPosition, b: RaftLogPosition): number {
  return a.term - b.term || a.index - b.index
}

/**
 * Whether the surviving replicas of a range can elect a leader by themselves. This goes by replica ids and by the
 * configurations in the logs, as Raft does: a node that came back with an empty disk counts for nothing, and a replica
 * that has missed a change of voters gets no vote from one that has not.
 */
export function canElect(survivors: readonly ReplicaInventory[]): boolean {
  return survivors.some((candidate) => {
    const grants = (id: ReplicaId) =>
      survivors.some(({ replica, last }) => replica === id && compareLogPositions(last, candidate.last) <= 0)
    const isMajority = (voters: readonly ReplicaId[]) => 2 * voters.filter(grants).length > voters.length
    return mayCampaign(candidate) && canObtainState(candidate, survivors) && candidate.voters.every(isMajority)
  })
}

function mayCampaign({ replica, descriptor, voters, isLogCorrupt }: ReplicaInventory): boolean {
  const wasVoter = descriptor.replicas.some((each) => each.replica === replica && each.role !== 'learner')
  return !isLogCorrupt && (wasVoter || voters.flat().includes(replica))
}

/** A candidate without a state must get one by repair, or pass its log on to a replica that has one. */
function canObtainState(candidate: ReplicaInventory, survivors: readonly ReplicaInventory[]): boolean {
  if (survivors.some(({ state, last }) => state === 'intact' && last.index >= candidate.truncated)) return true
  return survivors.filter(({ state }) => state === 'repairing').length > 1
}
