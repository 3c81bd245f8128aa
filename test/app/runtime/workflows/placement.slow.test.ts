import { describe, expect, it, vi } from 'vitest'
import { task, type WorkflowContext, workflow } from '../../../../src/app/index.js'
import { indexOfRow, type RowKey } from '../../../../src/app/model/entity/rows.js'
import type { SimulatedHost } from '../../../../src/testing/index.js'
import { upTo } from '../entities/fixtures.js'
import { ownerOf, PRODUCTION, type Scenario, Wallet, withHost, workerOf } from './fixtures.js'

const RUNS = 100
const increment = task('increment', (_, n: number) => n + 1)

function withHosts(count: number, modules: object[], body: (scenario: Scenario) => Promise<void>): Promise<void> {
  return withHost(
    modules,
    async (scenario) => {
      const hosts = [...scenario.hosts]
      while (hosts.length < count) hosts.push(await scenario.addHost(modules))
      await scenario.cluster.clock.sleep('3s')
      await body({ ...scenario, hosts })
    },
    PRODUCTION,
  )
}

function countJournalScans(hosts: readonly SimulatedHost[]): () => number {
  const spies = hosts.map(({ db }) => vi.spyOn(db, 'scan'))
  const starts = () => spies.flatMap(({ mock }) => mock.calls.map(([options]) => (options?.start ?? []) as RowKey))
  return () => starts().filter((key) => indexOfRow(key) === 'journal').length
}

describe('on two hosts, no journal is read for a function that waits three times for', () => {
  it.each<[string, (ctx: WorkflowContext, n: number) => Promise<unknown>]>([
    ['a task', (ctx, n) => ctx.run(increment, n)],
    ['an entity', (ctx) => ctx.call(Wallet, 'a').add(1)],
    ['a timer', (ctx) => ctx.sleep('nap', 100)],
  ])('%s', (_, wait) => {
    const job = workflow('job', { shards: 8 }, async (ctx) => {
      for (const n of upTo(3)) await wait(ctx, n)
    })
    return withHosts(2, [job, increment, Wallet], async ({ app, hosts }) => {
      const journalScans = countJournalScans(hosts)
      await Promise.all(upTo(RUNS).map(() => app.invoke(job)))
      expect(journalScans()).toBe(0)
    })
  })
})

describe('the functions of a single shard', () => {
  /** Returns a workflow whose step takes a second, and the largest number of those steps that have run at once. */
  function slowJob(concurrencyPerHost: number) {
    const steps = { running: 0, peak: 0, sleep: (): Promise<void> => Promise.resolve() }
    const job = workflow('job', { shards: 1, concurrencyPerHost }, (ctx) =>
      ctx.step('work', async () => {
        steps.running++
        steps.peak = Math.max(steps.peak, steps.running)
        await steps.sleep()
        steps.running--
      }),
    )
    return { job, steps }
  }

  it("use another host's slots once those of their owner are taken", () => {
    const { job, steps } = slowJob(5)
    return withHosts(2, [job], async ({ app, cluster }) => {
      steps.sleep = () => cluster.clock.sleep('1s')
      await Promise.all(upTo(30).map(() => app.invoke(job)))
      expect(steps.peak).toBe(10)
    })
  })

  it('are spread over the workers if their owner has no code for them', () => {
    const { job, steps } = slowJob(5)
    return withHosts(1, [ownerOf(job)], async ({ app, cluster, addHost }) => {
      steps.sleep = () => cluster.clock.sleep('1s')
      for (const _ of upTo(2)) await addHost([workerOf(job)])
      await cluster.clock.sleep('3s')
      await Promise.all(upTo(30).map(() => app.invoke(job)))
      expect(steps.peak).toBe(10)
    })
  })
})

it('a backlog that waits in the store is finished by both hosts', () => {
  const job = workflow('job', { shards: 1, concurrencyPerHost: 2 }, async (ctx, n: number) => {
    await ctx.step('work', () => sleep())
    return ctx.run(increment, n)
  })
  let sleep = async () => {}
  return withHost(
    [job, increment],
    async ({ app, cluster, addHost }) => {
      sleep = () => cluster.clock.sleep('1s')
      await addHost([job, increment])
      await cluster.clock.sleep('3s')
      const startMs = app.nowMs()
      expect(await Promise.all(upTo(RUNS).map((n) => app.invoke(job, n)))).toEqual(upTo(RUNS).map((n) => n + 1))
      // One host would need 50 seconds.
      expect(app.nowMs() - startMs).toBeLessThan(30_000)
    },
    { ...PRODUCTION, limits: { pendingTasksMax: 10 } },
  )
})

it('a function that kills its host becomes stuck, and the other runs of its shard finish', () => {
  let crashOwnHost = () => {}
  let sleep = async () => {}
  const job = workflow('job', { shards: 1 }, async (ctx, isFatal: boolean) => {
    await ctx.run(increment, 0)
    if (isFatal) crashOwnHost()
    await ctx.step('work', () => sleep())
  })
  return withHosts(3, [job, increment], async ({ app, cluster, hosts }) => {
    const crashed: SimulatedHost[] = []
    let crashes = 0
    let current: SimulatedHost | undefined
    const trackJobs = (host: SimulatedHost) => {
      const { scheduler } = host as unknown as { scheduler: { workOf(spec: { id: string }, ...rest: unknown[]): void } }
      const workOf = scheduler.workOf.bind(scheduler)
      scheduler.workOf = (spec, ...rest) => {
        if (spec.id === 'fatal' && rest[0] === 'turns') current = host
        workOf(spec, ...rest)
      }
    }
    hosts.forEach(trackJobs)
    sleep = () => cluster.clock.sleep('2s')
    crashOwnHost = () => {
      if (current === undefined || crashed.includes(current)) return
      crashes++
      crashed.push(current)
      current.crash()
    }
    const innocent = Promise.all(upTo(20).map(() => app.invoke(job, false)))
    const fatal = app.start(job, true, { id: 'fatal' })

    for (let second = 0; second < 60; second++) {
      await cluster.clock.sleep('1s')
      for (const host of crashed.splice(0)) {
        await host.restart()
        trackJobs(host)
      }
    }

    expect(await (await fatal).describe()).toMatchObject({ status: 'stuck' })
    expect(crashes).toBeLessThanOrEqual(10)
    expect(await innocent).toHaveLength(20)
  })
})
