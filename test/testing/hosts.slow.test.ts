import { describe, expect, it } from 'vitest'
import { entity } from '../../src/app/model/entity/definition.js'
import { type SimulatedHost, simulate } from '../../src/testing/index.js'

const Counter = entity(
  'counter',
  { shards: 4, initialState: () => ({ count: 0 }), events: { added: (state) => void state.count++ } },
  {
    commands: {
      add(turn) {
        turn.emit('added')
        return turn.state.count
      },
      fail() {
        throw new Error('on purpose')
      },
    },
  },
)
const options = { name: 'test', entities: [Counter] }

/** Each function starts a fault and returns a function that ends it. */
const faults: Record<string, (host: SimulatedHost) => Promise<() => unknown>> = {
  async crashed(host) {
    host.crash()
    return () => host.restart()
  },
  async paused(host) {
    host.pause()
    return () => host.resume()
  },
  async closed(host) {
    await host.close()
    return () => host.restart()
  },
  isolated: async (host) => host.partition(),
  'partitioned from nodes': async (host) => host.partition('nodes'),
  'partitioned from callers': async (host) => host.partition('callers'),
}

describe('a simulated host', () => {
  it.each(Object.keys(faults))('does not answer while it is %s, and answers again afterwards', async (name) => {
    const cluster = simulate({ seed: 1, nodes: 1 })
    await cluster.run(async () => {
      const host = await cluster.host(options)
      const counter = (await cluster.app({ name: 'test' })).entity(Counter, 'a')
      expect(await counter.add()).toBe(1)
      const end = await faults[name]!(host)
      const added = counter.add()
      expect(await Promise.race([added, cluster.clock.sleep(2_000)])).toBeUndefined()
      await end()
      expect(await added).toBe(2)
    })
    await cluster.verify()
  })

  it('keeps its log lines', async () => {
    const cluster = simulate({ seed: 1, nodes: 1 })
    const host = await cluster.run(() => cluster.host(options))
    await expect(cluster.run(() => host.entity(Counter, 'a').fail())).rejects.toThrow('on purpose')
    expect(host.logs).toEqual([expect.stringMatching(/^error: .*on purpose/)])
  })

  it('has its rows checked by verify', async () => {
    const cluster = simulate({ seed: 1, nodes: 1 })
    await cluster.run(async () => {
      const counter = (await cluster.host(options)).entity(Counter, 'a')
      for (let count = 0; count < 3; count++) await counter.add()
      for (let group = 0; group < 4; group++) await cluster.db.delete([['$app', 'test', 'counter', group], 'a', -2])
    })
    await expect(cluster.verify()).rejects.toThrow(/in the app test, .*counter\/a/)
  })

  it('gets random faults that are reproducible from the seed', async () => {
    const run = async () => {
      const cluster = simulate({ seed: 2, faults: 'random', faultDuration: 10_000, keepEvents: 100_000 })
      await cluster.run(async () => {
        await Promise.all([cluster.host(options), cluster.host(options)])
        const counter = (await cluster.app({ name: 'test', timeout: 30_000 })).entity(Counter, 'a')
        for (let count = 1; count <= 20; count++) {
          expect(await counter.add()).toBe(count)
          await cluster.clock.sleep(400)
        }
      })
      await cluster.verify()
      expect(cluster.lastEvents.some((line) => /host \d +[a-z ]+ for \d+$/.test(line))).toBe(true)
      return cluster.hash
    }
    expect(await run()).toBe(await run())
  })
})
