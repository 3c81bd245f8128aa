import { expect, it, onTestFinished, vi } from 'vitest'
import { createApp, fn } from '../../../src/app/index.js'
import { outsideTransaction } from '../../../src/client/index.js'
import { startLocalCluster } from '../../../src/testing/index.js'

// This needs real timers, because those of the simulator do not inherit an async context.
it('a task can store its progress from inside the callback of a transaction', async () => {
  const cluster = await startLocalCluster({ nodes: 1 })
  onTestFinished(() => cluster.stop())
  const load = fn('load', { shards: 1, maxAttempts: 1 }, (ctx) =>
    ctx.db.transaction(async (tx) => {
      ctx.progress('halfway')
      const isStored = async () =>
        expect(JSON.stringify(await ctx.app.getRun('load', ctx.runId).describe())).toContain('halfway')
      await outsideTransaction(() => vi.waitFor(isStored, { timeout: 10_000 }))
      tx.put('loaded', true)
    }),
  )
  await using app = await createApp(cluster.db, { name: 'test', workflows: [load], timeout: '1m', watchdogTimeout: 0 })
  await app.invoke(load)
  expect(await cluster.db.get('loaded')).toBe(true)
})
