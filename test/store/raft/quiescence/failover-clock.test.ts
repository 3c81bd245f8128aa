import { expect, it } from 'vitest'
import { testConfig } from '../node.js'
import { type Member, QuiescenceHarness } from './harness.js'

/**
 * Kills the leader after a write, and pauses a voter until the lease has expired in real time, so that it sees no ticks
 * or node heartbeats. Returns its replies to the other follower's pre-vote.
 */
function answersToPreVote({ hasRestarted }: { hasRestarted: boolean }) {
  const harness = new QuiescenceHarness(3)
  const [leader, candidate, voter] = harness.members as [Member, Member, Member]
  harness.run(2 * testConfig.electionTicksMax)
  if (hasRestarted) voter.reboot()
  harness.write()
  harness.deliverAll()
  expect([voter.raft.leader, voter.raft.isQuiescent]).toEqual([leader.id, false])
  harness.kill(leader)
  voter.process = 'stopped'
  while (candidate.raft.role === 'follower') harness.interval()
  voter.process = 'running'
  harness.iterate(voter)
  harness.deliver(harness.messages.findIndex(({ type, to }) => type === 'preVote' && to === voter.id))
  return harness.messages.filter(({ type }) => type === 'preVoteReply')
}

it('grants a pre-vote once the lease has expired, even if the candidate last reported the leader as reachable', () => {
  expect(answersToPreVote({ hasRestarted: false })).toMatchObject([{ granted: true }])
})

it("a restarted replica still withholds its vote after the current leader's lease expires", () => {
  expect(answersToPreVote({ hasRestarted: true })).toEqual([])
})
