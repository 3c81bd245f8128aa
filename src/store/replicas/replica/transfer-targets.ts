import type { ReplicaId } from '../../../common/base/ids.js'
import type { Replica } from './replica.js'

/** The voters that could take over from this leader, the one with the most up-to-date log first. */
export function transferTargetsOf(replica: Replica): readonly ReplicaId[] {
  const { progress, configuration } = replica.raft.status()
  return progress
    .filter((each) => configuration.voters.includes(each.replica) && !each.hasLostEntries)
    .sort((a, b) => b.match - a.match)
    .map((each) => each.replica)
}
