import type { ReplicaDescriptor } from '../../../common/base/descriptor.js'
import type { Configuration } from '../../raft/types.js'

/**
 * Converts a range descriptor's replicas into a Raft configuration. During a joint change, `voters` is the new set of
 * voters. `outgoing` is the whole old set, including the voters that stay, and is otherwise empty.
 */
export function configurationOf(replicas: readonly ReplicaDescriptor[]): Configuration {
  const idsOf = (...roles: readonly ReplicaDescriptor['role'][]) =>
    replicas.filter(({ role }) => roles.includes(role)).map(({ replica }) => replica)
  const isJoint = replicas.some(({ role }) => role === 'incoming' || role === 'outgoing')
  return {
    voters: idsOf('voter', 'incoming'),
    outgoing: isJoint ? idsOf('voter', 'outgoing') : [],
    learners: idsOf('learner'),
  }
}

/** Whether both have the same voters, outgoing voters and learners, in any order. */
export function isSameConfiguration(a: Configuration, b: Configuration): boolean {
  const same = (x: readonly number[], y: readonly number[]) => x.length === y.length && x.every((id) => y.includes(id))
  return same(a.voters, b.voters) && same(a.outgoing, b.outgoing) && same(a.learners, b.learners)
}

/** Whether the replica is its range's only voter, so that no other replica can restore data that it loses. */
export function isSoleVoter({ id, raft }: { id: number; raft: { configuration: Configuration } }): boolean {
  const { voters, outgoing } = raft.configuration
  return voters.length > 0 && [...voters, ...outgoing].every((voter) => voter === id)
}
