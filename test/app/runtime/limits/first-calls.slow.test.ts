/** A run counts toward the rate of its workflow when its function is first called, however long it has waited for that. */
import { describe, expect, it } from 'vitest'
import { fn, type Limit, limit, workflow } from '../../../../src/app/index.js'
import { setAppFormat, upTo } from '../entities/fixtures.js'
import { ownerOf, PRODUCTION, type Scenario, withHost, workerOf } from '../workflows/fixtures.js'

const RUNS = 40
const rate = { count: 2, per: '1s' } as const
const provider = limit('provider', { rate })

class Calls {
  /** By run, the time of the first call of its function. */
  readonly timesMs = new Map<number, number>()
  readonly flow
  hangsUntilMs = 0
  scenario!: Scenario

  constructor(limits: Limit<boolean>[]) {
    this.flow = workflow('flow', { shards: 1, limit: limits, concurrencyPerHost: 4 }, async (ctx, n: number) => {
      const { clock } = this.scenario.cluster
      this.timesMs.getOrInsert(n, clock.nowMs())
      await ctx.step('call', () => clock.sleep(Math.max(1, this.hangsUntilMs - clock.nowMs())))
    })
  }

  run(body: (scenario: Scenario) => Promise<void>, others: object[] = [], format = 10): Promise<void> {
    const start = async (scenario: Scenario) => {
      this.scenario = scenario
      await setAppFormat(scenario.cluster, format)
      await body(scenario)
    }
    return withHost([ownerOf(this.flow), ...others], start, PRODUCTION)
  }

  async startAll(): Promise<void> {
    for (const n of upTo(RUNS)) await this.scenario.app.start(this.flow, n, { id: `${n}` })
  }

  addWorker(): Promise<unknown> {
    return this.scenario.addHost([workerOf(this.flow)])
  }

  /** Waits for all runs, and returns the most first calls within one second. */
  async busiestSecond(): Promise<number> {
    for (const n of upTo(RUNS)) await this.scenario.app.getRun(this.flow, `${n}`).result({ timeout: '5m' })
    const times = [...this.timesMs.values()]
    return Math.max(...times.map((from) => times.filter((at) => at >= from && at < from + 1_000).length))
  }
}

const DELAYS: [string, (calls: Calls, scenario: Scenario) => Promise<unknown>][] = [
  [
    'a short time without a worker',
    async (calls, { cluster }) => {
      await calls.startAll()
      await cluster.clock.sleep('5s')
      await calls.addWorker()
    },
  ],
  [
    'a minute without a worker',
    async (calls, { cluster }) => {
      await calls.startAll()
      await cluster.clock.sleep('1m')
      await calls.addWorker()
    },
  ],
  [
    'a provider has hung in all slots',
    async (calls, { cluster }) => {
      await calls.addWorker()
      calls.hangsUntilMs = cluster.clock.nowMs() + 30_000
      await calls.startAll()
    },
  ],
]

describe.each([
  ['a rate', [provider]],
  ['a rate with a concurrency', [limit('both', { rate, concurrency: 30 })]],
  ['a rate and another limit', [provider, limit('pool', { concurrency: 30 })]],
])('functions with %s', (_, limits) => {
  it.each(DELAYS)('are called at that rate after %s', (_, delay) => {
    const calls = new Calls(limits)
    return calls.run(async (scenario) => {
      await delay(calls, scenario)
      expect(await calls.busiestSecond()).toBe(rate.count)
    })
  })
})

it('runs without a worker are stuck, do not keep other work from their rate, and can be cancelled', () => {
  const calls = new Calls([provider])
  const other = fn('other', { limit: provider }, () => 'done')
  const body = async ({ app, cluster }: Scenario) => {
    await calls.startAll()
    await cluster.clock.sleep('1m')
    expect(await app.invoke(other, undefined, { timeout: '5s' })).toBe('done')
    const runs = app.listRuns({ workflow: calls.flow })
    expect(await runs.counts()).toMatchObject({ stuck: RUNS })
    await runs.cancel()
    await cluster.clock.sleep('5s')
    expect(await runs.counts()).toMatchObject({ cancelled: RUNS })
  }
  return calls.run(body, [other])
})

it('an ordered queue with a rate keeps its order through a time without a worker', () => {
  const calls = new Calls([limit('queue', { concurrency: 1, ordered: true }), provider])
  return calls.run(async ({ cluster }) => {
    await calls.startAll()
    await cluster.clock.sleep('1m')
    await calls.addWorker()
    expect(await calls.busiestSecond()).toBe(rate.count)
    expect([...calls.timesMs.keys()]).toEqual(upTo(RUNS))
  })
})

it('runs that 0.8.0 began count when they are admitted, and all complete', () => {
  const calls = new Calls([provider])
  const body = async ({ cluster }: Scenario) => {
    await calls.startAll()
    await setAppFormat(cluster, 10)
    await cluster.clock.sleep('1m')
    await calls.addWorker()
    expect(await calls.busiestSecond()).toBeGreaterThan(rate.count)
  }
  return calls.run(body, [], 9)
})
