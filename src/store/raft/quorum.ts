import { assert } from '../../common/base/assert.js'
import type { ReplicaId } from '../../common/base/ids.js'
import type { Configuration } from './types.js'

// Majority calculations for Raft. During a membership change the configuration is joint: `voters` is the incoming voter
// set, `outgoing` is the old one, and every decision needs a majority of both (Raft thesis 4.3).

export type VoteResult = 'won' | 'lost' | 'pending'

export function isVoter(configuration: Configuration, replica: ReplicaId): boolean {
  return configuration.voters.includes(replica) || configuration.outgoing.includes(replica)
}

/** The incoming and outgoing voters, without duplicates. */
export function allVoters({ voters, outgoing }: Configuration): readonly ReplicaId[] {
  return outgoing.length === 0 ? voters : [...new Set([...voters, ...outgoing])]
}

/** The incoming and outgoing voters, and the learners. */
export function allReplicas(configuration: Configuration): ReadonlySet<ReplicaId> {
  return new Set([...configuration.voters, ...configuration.outgoing, ...configuration.learners])
}

/**
 * The highest value that a majority of the voters has reached. For example, match indexes of 5, 7 and 9 give 7. Values
 * can also be acknowledged heartbeat rounds, or the ticks at which the voters last replied.
 */
export function majorityValue(configuration: Configuration, reached: (replica: ReplicaId) => number): number {
  const value = majorityOf(configuration.voters, reached)
  return configuration.outgoing.length === 0 ? value : Math.min(value, majorityOf(configuration.outgoing, reached))
}

function majorityOf(voters: readonly ReplicaId[], reached: (replica: ReplicaId) => number): number {
  assert(voters.length > 0, 'voter set is empty')
  const [first, second, third] = voters as readonly [ReplicaId, ReplicaId, ReplicaId]
  if (voters.length === 3) {
    // A fast path for the median of three, which is computed several times per write.
    const one = reached(first)
    const other = reached(second)
    return Math.max(Math.min(one, other), Math.min(Math.max(one, other), reached(third)))
  }
  const ascending = voters.map(reached).sort((a, b) => a - b)
  return ascending[Math.floor((ascending.length - 1) / 2)]!
}

/** Tallies an election, ignoring non-voters. It is lost as soon as a majority of either voter set is impossible. */
export function voteResult(configuration: Configuration, votes: ReadonlyMap<ReplicaId, boolean>): VoteResult {
  const result = resultOf(configuration.voters, votes)
  if (configuration.outgoing.length === 0 || result === 'lost') return result
  const outgoing = resultOf(configuration.outgoing, votes)
  return outgoing === 'won' ? result : outgoing
}

function resultOf(voters: readonly ReplicaId[], votes: ReadonlyMap<ReplicaId, boolean>): VoteResult {
  assert(voters.length > 0, 'voter set is empty')
  const majority = Math.floor(voters.length / 2) + 1
  let granted = 0
  let rejected = 0
  for (const voter of voters) {
    const vote = votes.get(voter)
    if (vote === true) granted += 1
    if (vote === false) rejected += 1
  }
  if (granted >= majority) return 'won'
  return voters.length - rejected < majority ? 'lost' : 'pending'
}
