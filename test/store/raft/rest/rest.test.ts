import { expect, it } from 'vitest'
import { testConfig } from '../node.js'
import { explore } from './explore.js'
import { type Member, World } from './world.js'

it.each([
  { size: 2, depth: 3, faults: 1 },
  { size: 3, depth: 3, faults: 1 },
  { size: 3, depth: 2, faults: 2 },
])(
  'rest costs $size replicas no leader, lease or term within $depth steps and $faults faults',
  { timeout: 120_000 },
  (bounds) => {
    expect(explore(bounds)).toBeGreaterThan(1_000)
  },
)

it.each([2, 3])('replica %i keeps a lease that it confirms after it has taken its leader for lost', (id) => {
  const world = new World(3)
  const [leader, ...followers] = world.members as [Member, Member, Member]
  // They are still bound, so neither campaigns at once.
  world.run(testConfig.electionTicksMin - 1, () => leader.up.isResting)
  for (const follower of followers) {
    world.cut(leader, follower)
    world.loseSession(follower, leader)
  }
  expect(world.run(testConfig.heartbeatTicks, () => followers.every(({ up }) => !up.isResting))).toBe(true)
  world.heal()
  for (const follower of followers) if (follower.id !== id) world.cut(leader, follower)
  leader.up.readIndex(1)
  world.turn(leader)
  world.deliverAll()
  expect([leader.up.role, leader.up.readRounds.confirmed]).toEqual(['leader', leader.up.readRounds.last])
  leader.process = 'stopped'
  expect(world.run(testConfig.electionTicksMin - 1, () => world.leader !== undefined)).toBe(false)
})

it.each([2, 3, 4, 5])('no term is raised if replica %i of five takes a working leader for lost', (id) => {
  const world = new World(5)
  world.run(2 * testConfig.electionTicksMax)
  const [leader, ...followers] = world.members as [Member, ...Member[]]
  for (const other of followers.filter((member) => member.id !== id)) {
    const [one, unseen] = [world.members[id - 1]!, followers.find((m) => m.id !== id && m !== other)!]
    for (const [from, to] of [
      [leader, one],
      [leader, other],
      [unseen, one],
    ] as const)
      world.cut(from, to)
    world.run(4 * testConfig.electionTicksMax)
    world.heal()
    world.run(4 * testConfig.electionTicksMax)
  }
  expect(world.living.map(({ up }) => up.term)).toEqual([1, 1, 1, 1, 1])
})
