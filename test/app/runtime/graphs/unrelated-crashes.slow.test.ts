import { describe, expect, it } from 'vitest'
import { consumer, graph, task } from '../../../../src/app/index.js'
import type { SimulatedCluster, SimulatedHost } from '../../../../src/testing/index.js'
import { List, scenario, upTo } from '../entities/fixtures.js'

async function restart(cluster: SimulatedCluster, host: SimulatedHost): Promise<void> {
  host.crash()
  await cluster.clock.sleep(100)
  await host.restart()
}

describe('a consumer that is 1,600 commits behind', () => {
  /** Crashes the host in each call of the handler for which `crashesOn` is true. */
  function catchUp(crashesOn: (call: number, items: unknown[]) => boolean) {
    const result = { calls: 0, crashes: 0, deadLetters: 0 }
    const catchingUp = scenario({}, async ({ app, cluster }) => {
      await Promise.all(upTo(1_600).map((item) => app.entity(List, `${item % 400}`).add(item)))
      let host: SimulatedHost | undefined
      const notes = consumer('notes', { source: List, partitions: 1 }, async (batch) => {
        await cluster.clock.sleep(50)
        result.calls++
        const items = batch.map(({ events }) => events[0]![1])
        if (!crashesOn(result.calls, items)) return
        result.crashes++
        await restart(cluster, host!)
      })
      host = await cluster.host({ name: 'test', consumers: [notes] })
      while ((await app.consumer(notes).status()).lag > 0) await cluster.clock.sleep(500)
      result.deadLetters = (await app.consumer(notes).status()).deadLetters.length
    })
    return catchingUp.then(() => result)
  }

  it.each([
    [[1], 25],
    [[1, 3], 60],
  ])('soon returns to full batches after unrelated crashes in the calls %j', async (crashing, callsMax) => {
    const { calls, deadLetters } = await catchUp((call) => crashing.includes(call))
    expect(calls).toBeLessThan(callsMax)
    expect(deadLetters).toBe(0)
  })

  it('still finds the commit that crashes its host', async () => {
    const { crashes, deadLetters } = await catchUp((_, items) => items.includes(777))
    expect(crashes).toBeLessThanOrEqual(6)
    expect(deadLetters).toBe(1)
  })
})

it('runs long tasks side by side again after two unrelated crashes', () =>
  scenario({}, async ({ app, cluster }) => {
    const slow = task('slow', { concurrencyPerHost: 100 }, () => cluster.clock.sleep(5_000))
    const flow = graph('flow', { shards: 1 }, (w) => void upTo(60).map(() => w.run(slow)))
    const host = await cluster.host({ name: 'test', modules: [flow, slow] })
    const run = await app.start(flow)
    for (const _ of upTo(2)) await cluster.clock.sleep(3_000).then(() => restart(cluster, host))
    await run.result({ timeout: '45s' })
    expect((await run.history()).filter(({ type }) => type === 'suspected')).toHaveLength(1)
  }))
