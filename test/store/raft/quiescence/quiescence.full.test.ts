import { expect, it } from 'vitest'
import { testConfig } from '../node.js'
import { explore } from './explore.js'
import { type Member, QuiescenceHarness } from './harness.js'

it.each([
  { size: 2, depth: 3, faults: 1 },
  { size: 3, depth: 3, faults: 1 },
  { size: 3, depth: 2, faults: 2 },
])(
  'quiescence keeps a leader, safe leases and stable terms with $size replicas, $depth steps and $faults faults',
  (bounds) => {
    expect(explore(bounds)).toBeGreaterThan(1_000)
  },
)

it.each([2, 3])('replica %i honours a lease that it confirms after suspecting its leader', (id) => {
  const harness = new QuiescenceHarness(3)
  const [leader, ...followers] = harness.members as [Member, Member, Member]
  // Both followers are still within the lease, so neither campaigns immediately.
  harness.run(testConfig.electionTicksMin - 1, () => leader.raft.isQuiescent)
  for (const follower of followers) {
    harness.cut(leader, follower)
    harness.disconnect(follower, leader)
  }
  expect(harness.run(testConfig.heartbeatTicks, () => followers.every(({ raft }) => !raft.isQuiescent))).toBe(true)
  harness.heal()
  for (const follower of followers) if (follower.id !== id) harness.cut(leader, follower)
  leader.raft.readIndex(1)
  harness.iterate(leader)
  harness.deliverAll()
  expect([leader.raft.role, leader.raft.readRounds.confirmed]).toEqual(['leader', leader.raft.readRounds.last])
  leader.process = 'stopped'
  expect(harness.run(testConfig.electionTicksMin - 1, () => harness.leader !== undefined)).toBe(false)
})

it.each([2, 3, 4, 5])('the term is unchanged when replica %i of five wrongly suspects the leader', (id) => {
  const harness = new QuiescenceHarness(5)
  harness.run(2 * testConfig.electionTicksMax)
  const [leader, ...followers] = harness.members as [Member, ...Member[]]
  for (const other of followers.filter((member) => member.id !== id)) {
    const [one, unseen] = [harness.members[id - 1]!, followers.find((m) => m.id !== id && m !== other)!]
    for (const [from, to] of [
      [leader, one],
      [leader, other],
      [unseen, one],
    ] as const)
      harness.cut(from, to)
    harness.run(4 * testConfig.electionTicksMax)
    harness.heal()
    harness.run(4 * testConfig.electionTicksMax)
  }
  expect(harness.liveMembers.map(({ raft }) => raft.term)).toEqual([1, 1, 1, 1, 1])
})
