import { expect, it } from 'vitest'
import { testConfig } from '../node.js'
import { type Member, QuiescenceHarness } from './harness.js'

/** The leader is killed after a write. Then its lease ends by the voter's clock, and no tick or beat has come. */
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

it('a pre-vote is granted once the lease is over, though the last beat of the candidate still named the leader', () => {
  expect(answersToPreVote({ hasRestarted: false })).toMatchObject([{ granted: true }])
})

it('the end of a lease does not free a replica of what it may have promised before its start', () => {
  expect(answersToPreVote({ hasRestarted: true })).toEqual([])
})
