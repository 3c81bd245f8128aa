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
  world.run(testConfig.electionTicksMax)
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
  expect(leader.up.readRounds.confirmed).toBe(leader.up.readRounds.last)
  leader.process = 'stopped'
  expect(world.run(testConfig.electionTicksMin - 1, () => world.leader !== undefined)).toBe(false)
})
