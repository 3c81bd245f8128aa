/** Work that has not begun does not keep other work from a permit that it could use now. */
import { describe, expect, it } from 'vitest'
import { fn, graph, type Limit, limit, type StartOptions, task, workflow } from '../../../../src/app/index.js'
import { genericLimiter } from '../../../../src/app/runtime/storage/inspect/limits.js'
import { type Fixture, scenario, suspend, upTo } from '../entities/fixtures.js'
import { Calls, limitsOf, type Work } from './fixtures.js'

const SHARDS = { shards: 2 }
const PROMPT_MS = 2_000

/** Each of these defines a workflow `name` whose work has these limits. */
const FORMS = {
  fn: (name: string, limit: Limit[], calls: Calls) => [
    fn(name, { limit, ...SHARDS }, (_, work: Work) => calls.record(work)),
  ],
  task(name: string, limit: Limit[], calls: Calls) {
    const step = task(`${name}-step`, { limit }, (_, work: Work) => calls.record(work))
    return [step, workflow(name, SHARDS, (ctx, work: Work) => ctx.run(step, work))]
  },
  'inline step': (name: string, limit: Limit[], calls: Calls) => [
    workflow(name, SHARDS, (ctx, work: Work) => ctx.step('work', { limit }, () => calls.record(work))),
  ],
  'whole run'(name: string, limit: Limit[], calls: Calls) {
    const step = task(`${name}-step`, (_, work: Work) => calls.record(work))
    return [step, graph(name, { limit, ...SHARDS }, (w, work: Work) => w.run(step, work))]
  },
}
type Form = keyof typeof FORMS

interface Queue extends Fixture {
  readonly calls: Calls
  /** Starts `count` runs whose work takes `ms`. */
  fill(type: string, work: { count: number; ms: number }, options?: (at: number) => StartOptions): Promise<unknown>
  /** Starts one short run, and returns how long it has waited. That is infinity if it has not begun after `withinMs`. */
  waitOf(type: string, options?: StartOptions, withinMs?: number): Promise<number>
}

/** Hosts a workflow for each entry of `limits`. */
function withQueue(form: Form, limits: Record<string, Limit[]>, body: (queue: Queue) => Promise<void>): Promise<void> {
  const calls = new Calls()
  const modules = Object.entries(limits).flatMap(([name, own]): object[] => FORMS[form](name, own, calls))
  return scenario({ modules }, (fixture) => {
    const { app, cluster } = fixture
    const { clock } = cluster
    calls.cluster = cluster
    let probes = 0
    return body({
      ...fixture,
      calls,
      fill: (type, { count, ms }, options) =>
        Promise.all(upTo(count).map((at) => app.start(type, { label: type, ms }, options?.(at)))),
      async waitOf(type, options, withinMs = 2 * PROMPT_MS) {
        const label = `${type} probe ${probes++}`
        const askedMs = clock.nowMs()
        const callOf = () => calls.all.find((call) => call.label === label)
        await app.start(type, { label, ms: 10 }, options)
        while (callOf() === undefined && clock.nowMs() < askedMs + withinMs) await clock.sleep(100)
        return (callOf()?.startMs ?? Number.POSITIVE_INFINITY) - askedMs
      },
    })
  })
}

const provider = limit('provider', { rate: { count: 5, per: '1s' } })
/** Sorts after `provider`, and so is acquired after it. */
const renderer = limit('renderer', { concurrency: 2 })

describe("a tenant's urgent job", () => {
  it.each([
    { form: 'task', name: 'per-tenant', backlog: 600 },
    { form: 'task', name: 'tenant', backlog: 600 },
    { form: 'fn', name: 'per-tenant', backlog: 150 },
    { form: 'inline step', name: 'per-tenant', backlog: 150 },
    { form: 'whole run', name: 'per-tenant', backlog: 150 },
  ] as const)('overtakes its bulk jobs, each time: a $form under $name behind $backlog', ({ form, name, backlog }) => {
    const perTenant = limit(name, { concurrency: 2, perKey: true })
    return withQueue(form, { ask: [provider, perTenant] }, async ({ fill, waitOf, calls, cluster }) => {
      await fill('ask', { count: backlog, ms: 100 }, (at) => ({ fairnessKey: `other-${at % 60}` }))
      await fill('ask', { count: 4, ms: 100 }, () => ({ fairnessKey: 'acme', priority: 5 }))
      await cluster.clock.sleep('1s')
      // That is more often than work gives way to waiters of its own priority.
      for (const _ of upTo(8)) {
        expect(await waitOf('ask', { fairnessKey: 'acme', priority: 1 })).toBeLessThan(PROMPT_MS)
        await cluster.clock.sleep('500ms')
      }
      expect(calls.startsPer(1_000)).toBe(5)
    })
  })
})

describe('a lookup that shares a rate with slow exports', () => {
  it.each([
    { form: 'fn', name: 'renderer', backlog: 30 },
    { form: 'fn', name: 'exporter', backlog: 30 },
    { form: 'task', name: 'renderer', backlog: 30 },
    { form: 'inline step', name: 'renderer', backlog: 30 },
    { form: 'whole run', name: 'renderer', backlog: 30 },
    { form: 'fn', name: 'renderer', backlog: 400 },
  ] as const)('does not wait for them: a $form under $name behind $backlog', ({ form, name, backlog }) => {
    const limits = { export: [provider, limit(name, { concurrency: 2 })], lookup: [provider] }
    return withQueue(form, limits, async ({ fill, waitOf, calls, cluster }) => {
      await fill('export', { count: backlog, ms: 10_000 })
      for (const _ of upTo(6)) {
        await cluster.clock.sleep('4s')
        expect(await waitOf('lookup')).toBeLessThan(PROMPT_MS)
      }
      expect({
        exports: calls.peak('export'),
        begun: calls.labels.filter((label) => label === 'export').length,
      }).toEqual({
        exports: 2,
        begun: 6,
      })
    })
  })

  it('is noticed behind the exports of more tenants than the front of the queue holds', () =>
    withQueue('fn', { export: [provider, renderer], lookup: [provider] }, async ({ fill, waitOf, cluster }) => {
      await fill('export', { count: 200, ms: 60_000 }, (at) => ({ fairnessKey: `tenant-${at}` }))
      await cluster.clock.sleep('2s')
      expect(await waitOf('lookup', { priority: 5 })).toBeLessThan(PROMPT_MS)
    }))

  it('does not wait for them after bursts, while a less urgent job waits for a renderer', () => {
    const limits = { export: [provider, renderer], lookup: [provider], preview: [renderer] }
    return withQueue('fn', limits, async ({ fill, calls, cluster }) => {
      await fill('export', { count: 30, ms: 10_000 })
      for (const burst of upTo(8)) {
        await fill('preview', { count: 1, ms: 100 }, () => ({ priority: 5 }))
        await fill('lookup', { count: 15, ms: 10 })
        await cluster.clock.sleep('4700ms')
        expect(calls.labels.filter((label) => label === 'lookup')).toHaveLength(15 * burst)
      }
    })
  })

  it('keeps its turn at the rate while the exports return to it one by one', () => {
    const slow = limit('provider', { rate: { count: 1, per: '1s' } })
    const one = limit('renderer', { concurrency: 1 })
    const limits = { export: [slow, one], lookup: [slow], preview: [one] }
    return withQueue('fn', limits, async ({ fill, waitOf, cluster }) => {
      await fill('preview', { count: 1, ms: 5_000 })
      await fill('export', { count: 40, ms: 10 })
      // The least urgent lookup makes every export give way.
      await waitOf('lookup', { priority: 5 })
      await cluster.clock.sleep('7s')
      expect(await waitOf('lookup', { fairnessKey: 'another' })).toBeLessThan(3_000)
    })
  })
})

describe('work that needs two limits', () => {
  const [a, b] = [limit('a', { concurrency: 1 }), limit('b', { concurrency: 1 })]

  it('does not starve while other work keeps both of them full', () =>
    withQueue('fn', { both: [a, b], a: [a], b: [b] }, async ({ fill, waitOf }) => {
      await fill('a', { count: 60, ms: 1_000 })
      await fill('b', { count: 60, ms: 1_370 })
      expect(await waitOf('both', {}, 20_000)).toBeLessThan(20_000)
    }))

  it('does not starve under a trickle of urgent work either', () =>
    withQueue('fn', { both: [a, b], a: [a], b: [b] }, async ({ fill, calls, cluster }) => {
      await fill('a', { count: 70, ms: 3_100 })
      await fill('b', { count: 30, ms: 7_300 })
      await fill('both', { count: 1, ms: 10 })
      for (let seconds = 0; seconds < 200 && !calls.labels.includes('both'); seconds++) {
        await fill('a', { count: 1, ms: 10 }, () => ({ priority: 1 }))
        await cluster.clock.sleep('1s')
      }
      expect(calls.labels).toContain('both')
    }))

  // By then all have given way as often as they do. The urgent job makes one give way again, and get `b` before `a`.
  it.each([11, 13, 15])('does not deadlock with its own kind, if an urgent job comes after %i s', (seconds) =>
    withQueue('fn', { both: [a, b], a: [a], b: [b] }, async ({ fill, calls, cluster }) => {
      await fill('a', { count: 20, ms: 1_000 })
      await fill('b', { count: 20, ms: 1_370 })
      await fill('both', { count: 4, ms: 100 })
      await cluster.clock.sleep(seconds * 1_000)
      await fill('a', { count: 1, ms: 10 }, () => ({ priority: 1 }))
      await cluster.clock.sleep('1m')
      expect(calls.all).toHaveLength(45)
    }),
  )

  it.each(['task', 'whole run'] as const)('says what it waits for, and what it holds meanwhile: a %s', (form) =>
    withQueue(form, { both: [a, b], a: [a], b: [b] }, async ({ app, cluster, fill, waitOf }) => {
      await fill('b', { count: 1, ms: 60_000 })
      const run = await app.start('both', { label: 'both', ms: 10 })
      const waitNow = async () => {
        await cluster.clock.sleep('1s')
        const description = await run.describe()
        const { waitingFor, heldLimits } = description.steps.find((step) => step.waitingFor) ?? description
        return { waitingFor, heldLimits }
      }
      expect(await waitNow()).toEqual({ waitingFor: 'b', heldLimits: ['a'] })
      await waitOf('a')
      expect(await waitNow()).toEqual({ waitingFor: 'b', heldLimits: undefined })
    }),
  )

  it.each(['cancel', 'terminate'] as const)('leaves no permit behind after it has given way and gets a %s', (stop) =>
    withQueue('fn', { both: [a, b], a: [a], b: [b] }, async ({ app, cluster, fill, waitOf }) => {
      await fill('b', { count: 1, ms: 5_000 })
      const run = await app.start('both', { label: 'both', ms: 10 })
      await cluster.clock.sleep('1s')
      await waitOf('a')
      await run[stop]()
      await cluster.clock.sleep('10s')
      expect(await limitsOf(cluster.db)).toEqual([])
    }),
  )
})

describe('a run that holds a, and whose step needs b, beside a job that has given way on a and returns from b', () => {
  const [a, b] = [limit('a', { concurrency: 1 }), limit('b', { concurrency: 1 })]
  const blocker = workflow('blocker', { limit: b, ...SHARDS }, (ctx) => ctx.waitForSignal('go'))
  const both = fn('both', { limit: [a, b], ...SHARDS }, () => {})
  const nested = workflow('nested', { limit: a, onFailure: 'fail', ...SHARDS }, async (ctx) => {
    await ctx.waitForSignal('go')
    await ctx.step('work', { limit: b }, () => {})
  })

  it.each([
    { limiter: 'a', first: 'nested', second: 'blocker' },
    { limiter: 'b', first: 'blocker', second: 'nested' },
  ])('is not taken for a deadlock while a request is on its way to $limiter', ({ limiter, first, second }) =>
    scenario({ modules: [blocker, both, nested] }, async ({ app, cluster, hosts }) => {
      for (const type of ['blocker', 'both', 'nested']) {
        await app.start(type, undefined, { id: 'run' })
        await cluster.clock.sleep('1s')
      }
      await app.getRun(first, 'run').signal('go')
      await cluster.clock.sleep('1s')
      await suspend(cluster, genericLimiter as never, limiter)
      await hosts[0]!.restart()
      await app.getRun(second, 'run').signal('go')
      // Only a run that is in memory is watched for deadlocks, and any call loads it.
      await app.getRun(nested, 'run').retry()
      await cluster.clock.sleep('20s')
      await app.resumeEntity(genericLimiter.type, limiter)
      await cluster.clock.sleep('10s')
      const { status, error } = await app.getRun(nested, 'run').describe()
      expect({ status, error }).toEqual({ status: 'completed', error: undefined })
    }),
  )
})
