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

it('a successor that is about to campaign waits a full election timeout after a late message of the leader', () => {
  const harness = new QuiescenceHarness(3)
  const [leader, ...followers] = harness.members as [Member, Member, Member]
  harness.run(2 * testConfig.electionTicksMax)
  harness.write()
  harness.deliverAll()
  harness.write()
  const late = harness.messages.splice(0)
  harness.kill(leader)
  harness.interval()
  for (const follower of followers) {
    // The lease expires in real time, which shortens the election timeout of the successor.
    follower.nowMs += testConfig.electionTicksMin
    harness.iterate(follower)
    follower.raft.step(late.find(({ to }) => to === follower.id)!)
    for (let tick = 1; tick < testConfig.electionTicksMin; tick++) follower.raft.tick()
    expect(follower.raft.role).toBe('follower')
  }
})
