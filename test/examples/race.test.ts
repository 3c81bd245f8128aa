import { expect, it } from 'vitest'
import { Race } from '../../docs/snippets/realtime/race.js'
import { testEntity } from '../../src/testing/index.js'

it('a racer at full speed completes a lap in twenty ticks', () => {
  const race = testEntity(Race)
  race.call.join()
  race.connect('ann')
  race.live.setInput('ann', { speed: 5 })
  race.live.tick(21)
  expect(race.live.query('positions').get('ann')).toBe(5)
  expect(race.events).toEqual([['lapped', 'ann']])
})

it('a racer who has left frees a place in a full race', () => {
  const race = testEntity(Race)
  race.call.join()
  for (const name of 'abcdefghi') {
    race.connect(name)
    race.live.setInput(name, { speed: 1 })
  }
  race.live.tick()
  race.disconnect('a')
  race.advance('5s')
  race.live.tick()
  expect([...race.live.query('positions').keys()]).toEqual([...'bcdefghi'])
})
