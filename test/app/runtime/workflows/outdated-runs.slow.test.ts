import { describe, expect, it } from 'vitest'
import { limit, schedule, workflow } from '../../../../src/app/index.js'
import type { StoredCommit } from '../../../../src/app/model/entity/commit.js'
import { keys } from '../../../../src/app/model/entity/rows.js'
import { errorOf, take } from '../entities/fixtures.js'
import { type Scenario, withHost } from './fixtures.js'

const single = limit('single', { concurrency: 1 })
const nap = workflow('nap', { shards: 1, limit: single }, (ctx, ms: number) => ctx.sleep('nap', ms))
const DAY_MS = 86_400_000
const yearly = schedule('yearly', { cron: '0 0 1 7 *', input: DAY_MS }, nap)
const MODULES = [nap, single, yearly]

/** Replaces the host, and meanwhile gives all runs `marker` in place of their format. */
async function upgrade({ app, cluster: { db, clock }, hosts, addHost }: Scenario, marker: object): Promise<void> {
  await clock.sleep('1s')
  await hosts[0]!.close()
  for (const { id } of await take(9, app.listRuns({ workflow: nap }))) {
    const key = keys.commit({ shard: ['test', 'nap', 0], id }, 1)
    const { runFormat: _, ...commit } = (await db.get<StoredCommit>(key))!
    await db.put(key, { ...commit, ...marker }, { codec: 'msgpack' })
  }
  await addHost(MODULES)
}

describe('open runs of 0.3.0', () => {
  it('lose the permits that they hold or wait for', () =>
    withHost(MODULES, async (scenario) => {
      for (const id of ['holder', 'waiter', 'last']) await scenario.app.start(nap, DAY_MS, { id })
      await upgrade(scenario, { isOrigin: true })
      expect(await errorOf(scenario.app.invoke(nap, 1))).toBe('no error')
    }))

  it('do not block their schedule', () =>
    withHost(MODULES, async (scenario) => {
      await scenario.app.schedule(yearly).trigger()
      await upgrade(scenario, { isOrigin: true })
      await scenario.cluster.clock.sleep('5s')
      expect(await errorOf(scenario.app.schedule(yearly).trigger())).toBe('no error')
    }))
})

it('an open run of a later release keeps its permit, because another host may continue it', () =>
  withHost(MODULES, async (scenario) => {
    await scenario.app.start(nap, DAY_MS)
    await upgrade(scenario, { runFormat: 99 })
    expect(await errorOf(scenario.app.invoke(nap, 1))).toMatch(/waits for the limit single/)
  }))
