import { describe, expect, it } from 'vitest'
import { workflow } from '../../src/app/index.js'
import { type SimulatedCluster, simulate } from '../../src/testing/index.js'

const DAY_MS = 86_400_000

/** Counts the months until it gets the signal. */
const subscription = workflow('subscription', async (ctx, month: number) => {
  const reason = await ctx.waitForSignal<string>('cancel', { timeout: '30d' })
  return reason === undefined ? ctx.continueAsNew(month + 1) : month
})

const nap = workflow('nap', async (ctx, ms: number) => {
  const startMs = ctx.nowMs
  await ctx.sleep('nap', ms)
  return ctx.nowMs - startMs
})

async function withCluster(nodes: number, body: (cluster: SimulatedCluster) => Promise<void>): Promise<void> {
  const cluster = simulate({ seed: 1, nodes })
  await cluster.run(() => body(cluster))
  await cluster.verify()
}

async function openApp(cluster: SimulatedCluster) {
  await cluster.host({ name: 'test', workflows: [subscription, nap] })
  return cluster.app({ name: 'test' })
}

describe('cluster.skip', () => {
  it('takes a loop through its months, within the default timeout', () =>
    withCluster(3, async (cluster) => {
      const app = await openApp(cluster)
      const run = await app.start(subscription, 1)
      await cluster.skip('31d')
      await cluster.skip('31d')
      await run.signal('cancel', 'too expensive')
      expect(await run.result()).toBe(3)
    }))

  it('fires the timers that are due, the last of them on time, and no others', () =>
    withCluster(1, async (cluster) => {
      const app = await openApp(cluster)
      const durations = [10_000, 140_000, DAY_MS / 2, DAY_MS - 5_000, DAY_MS + 5_000]
      const runs = await Promise.all(durations.map((ms) => app.start(nap, ms)))
      await cluster.skip('1d')
      const statuses = await Promise.all(runs.map(async (run) => (await run.describe()).status))
      expect(statuses).toEqual(['completed', 'completed', 'completed', 'completed', 'running'])
      expect(await runs[3]!.result()).toBeLessThan(DAY_MS - 4_000)
    }))

  it.each([5_000, 100_000, DAY_MS])('advances the clock by exactly %i ms', (ms) =>
    withCluster(1, async (cluster) => {
      const startMs = cluster.clock.nowMs()
      await cluster.skip(ms)
      expect(cluster.clock.nowMs() - startMs).toBe(ms)
    }),
  )

  it('lasts through restarts of the nodes', () =>
    withCluster(3, async (cluster) => {
      await cluster.db.put('session', 'ann', { ttl: '36h' })
      await cluster.skip('1d')
      expect(await cluster.db.get('session')).toBe('ann')
      for (const node of cluster.nodes) cluster.crash(node)
      cluster.heal()
      await cluster.skip('1d')
      expect(await cluster.db.get('session')).toBeUndefined()
    }))

  it('is rejected outside run, where it would never end', async () => {
    await expect(simulate({ seed: 1 }).skip('1d')).rejects.toThrow('call it inside cluster.run')
  })
})
