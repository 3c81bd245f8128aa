import { expect, it } from 'vitest'
import { testConfig } from '../node.js'
import { type Member, World } from './world.js'

/** The leader is killed after a write. Then its lease ends by the voter's clock, and no tick or beat has come. */
function answersToPreVote({ hasRestarted }: { hasRestarted: boolean }) {
  const world = new World(3)
  const [leader, candidate, voter] = world.members as [Member, Member, Member]
  world.run(2 * testConfig.electionTicksMax)
  if (hasRestarted) voter.reboot()
  world.write()
  world.deliverAll()
  expect([voter.up.leader, voter.up.isResting]).toEqual([leader.id, false])
  world.kill(leader)
  voter.process = 'stopped'
  while (candidate.up.role === 'follower') world.interval()
  voter.process = 'running'
  world.turn(voter)
  world.deliver(world.messages.findIndex(({ type, to }) => type === 'preVote' && to === voter.id))
  return world.messages.filter(({ type }) => type === 'preVoteReply')
}

it('a pre-vote is granted once the lease is over, though the last beat of the candidate still named the leader', () => {
  expect(answersToPreVote({ hasRestarted: false })).toMatchObject([{ granted: true }])
})

it('the end of a lease does not free a replica of what it may have promised before its start', () => {
  expect(answersToPreVote({ hasRestarted: true })).toEqual([])
})
