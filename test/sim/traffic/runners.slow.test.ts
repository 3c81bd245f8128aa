import { expect, it } from 'vitest'
import { fn } from '../../../src/app/index.js'
import { readRegistrations } from '../../../src/platform/deploy/runner-registry.js'
import { SETTINGS } from '../serverless/model.js'
import { idleTraffic, startRunners } from './fleets.js'

it('a runner without hosts writes one row and reads two per second', async () => {
  const { cluster } = await startRunners(20)
  expect((await idleTraffic(cluster)).total.rows / 20).toBeCloseTo(3, 1)
})

it.each([11, 1])('%i of 12 runners are removed within seven seconds of a crash', async (failed) => {
  const { cluster, machines, db } = await startRunners(12)
  for (const machine of machines.slice(0, failed)) machine.crash()
  await cluster.runFor(7_000)
  expect((await cluster.run(() => readRegistrations(db, null))).length).toBe(12 - failed)
})

it.each(['crash', 'close'] as const)('an app moves on after each %s of its runner, among 14', async (fault) => {
  const platform = await startRunners(14)
  await platform.cluster.run(async () => {
    const settings = { ...SETTINGS, idleTimeoutMs: 300_000 }
    await platform.deploy({ settings, load: () => [fn('greet', { shards: 1 }, () => 'hi')] })
    const caller = await platform.addCaller()
    for (let round = 0; round < 3; round++) {
      await platform.machines.find(({ children }) => children.size > 0)![fault]()
      expect(await caller.invoke('greet', null, { timeout: '10s' })).toBe('hi')
      await platform.sleep(3_000)
    }
  })
  expect(platform.cluster.violations).toEqual([])
})
