/** The background check of open runs, on the user's own hosts. No test here wakes a run in order to have it checked. */
import { describe, expect, it } from 'vitest'
import { type RunCounts, type WorkflowContext, workflow } from '../../../../src/app/index.js'
import { recordBlockedJob } from '../../../../src/app/runtime/drivers/runs/blocked-jobs.js'
import { errorOf, take } from '../entities/fixtures.js'
import { descriptionWhen, ownerOf, PRODUCTION, type Scenario, withHost, workerOf } from './fixtures.js'

type Part = (ctx: WorkflowContext<number>, n: number) => unknown

function subscriptionOf(before: Part, { after = (() => 'done') as Part, version = 1 } = {}) {
  return workflow('subscription', { version, shards: 2 }, async (ctx, n: number) => {
    await before(ctx, n)
    await ctx.waitForSignal('go')
    return after(ctx, n)
  })
}

/** Only every tenth run takes the step. */
const rarely = (name: string) => subscriptionOf((ctx, n) => n % 10 === 0 && ctx.step(name, () => name))
const [original, renamed] = [rarely('discount'), rarely('rebate')]

async function startRuns({ app, cluster }: Scenario, count: number): Promise<void> {
  await Promise.all(Array.from({ length: count }, (_, n) => app.start('subscription', n, { id: `s${n}` })))
  await cluster.clock.sleep('2s')
}

function countsOf({ app }: Scenario): Promise<RunCounts> {
  return app.listRuns({ workflow: 'subscription' }).counts()
}

async function onceChecked(scenario: Scenario): Promise<RunCounts> {
  for (;;) {
    const counts = await countsOf(scenario)
    if (counts.unchecked === 0) return counts
    await scenario.cluster.clock.sleep(200)
  }
}

async function deploy(scenario: Scenario, ...modules: object[]): Promise<RunCounts> {
  await scenario.hosts[0]!.restart({ modules })
  return onceChecked(scenario)
}

function withRuns(count: number, code: object, body: (scenario: Scenario) => Promise<void>): Promise<void> {
  const run = async (scenario: Scenario) => {
    await startRuns(scenario, count)
    await body(scenario)
  }
  return withHost([code], run, PRODUCTION)
}

describe('a run that new code cannot replay', () => {
  it('is found and healed by a check that reads the open runs in many pages', () => {
    const body = async (scenario: Scenario) => {
      await startRuns(scenario, 40)
      expect(await deploy(scenario, renamed)).toMatchObject({ running: 36, diverged: 4 })
      expect(await deploy(scenario, original)).toMatchObject({ running: 40, diverged: 0 })
    }
    return withHost([original], body, { ...PRODUCTION, limits: { replayPageRuns: 1 } })
  })

  it('is counted, listed and stuck with the difference, and a rollback heals it', () =>
    withRuns(20, original, async (scenario) => {
      const { app } = scenario
      const diverged = () => take(99, app.listRuns({ workflow: original, diverged: true }))
      expect(await deploy(scenario, renamed)).toMatchObject({ running: 18, stuck: 2, diverged: 2 })
      expect((await diverged()).map(({ id }) => id).sort()).toEqual(['s0', 's10'])
      expect(await errorOf(app.getRun(original, 's0').result())).toMatch(/^STUCK.*step discount, but .* step rebate/)
      await app.getRun(original, 's0').signal('go')

      expect(await deploy(scenario, original)).toMatchObject({ stuck: 0, diverged: 0 })
      expect([await app.getRun(original, 's0').result(), await diverged()]).toEqual(['done', []])
    }))

  it('stays diverged after a retry that has not fixed it', () =>
    withRuns(1, original, async (scenario) => {
      const run = scenario.app.getRun(original, 's0')
      await deploy(scenario, renamed)
      await run.retry()
      await descriptionWhen(scenario.cluster, run, ({ status }) => status === 'stuck')
      expect(await countsOf(scenario)).toMatchObject({ diverged: 1 })
    }))

  it.each([undefined, 'discount'])('does not repeat its step in a restart from %s without force', (step) =>
    withRuns(1, original, async (scenario) => {
      await deploy(scenario, renamed)
      const error = await errorOf(scenario.app.getRun(original, 's0').restart(step))
      expect(error).toMatch(/^INVALID_STATE.*would repeat discount,.*roll the code back.*--force/)
    }),
  )

  it('loses its mark with a restart of all diverged runs', () =>
    withRuns(11, original, async (scenario) => {
      await deploy(scenario, renamed)
      expect(
        await scenario.app.listRuns({ workflow: original, diverged: true }).restart(undefined, { force: true }),
      ).toBe(2)
      await scenario.cluster.clock.sleep('1s')
      expect(await countsOf(scenario)).toMatchObject({ running: 11, diverged: 0 })
    }))

  it('makes its parent stuck until the rollback', () => {
    const parent = workflow('parent', { shards: 1 }, async (ctx) => ctx.child(original, 0))
    return withHost([parent, original], async (scenario) => {
      const run = await scenario.app.start(parent)
      await scenario.cluster.clock.sleep('1s')
      await deploy(scenario, parent, renamed)
      const { stuckOn } = await descriptionWhen(scenario.cluster, run, ({ status }) => status === 'stuck')
      expect(stuckOn?.error).toContain('has diverged')
      await deploy(scenario, parent, original)
      await descriptionWhen(scenario.cluster, run, ({ status }) => status === 'running')
    })
  })

  it('is not replayed again after its replay has blocked a host, until it is retried', () =>
    withRuns(1, original, async (scenario) => {
      const run = scenario.app.getRun(original, 's0')
      const name = `replay 0 of subscription/s0/${(await run.describe()).startedAt}.0.1`
      const blocked = { name, host: 'h', maxAttempts: 1, durationMs: 9_000, error: 'it has blocked its host' }
      await recordBlockedJob(scenario.cluster.db, 'test', blocked)
      await deploy(scenario, original)
      expect((await run.describe()).stuckOn?.error).toBe(blocked.error)
      await run.retry()
      await scenario.cluster.clock.sleep('1s')
      expect(await deploy(scenario, original)).toMatchObject({ running: 1, diverged: 0 })
    }))

  it('is found if its function runs on another host than its owner', () =>
    withHost([ownerOf(original)], async (scenario) => {
      const worker = await scenario.addHost([workerOf(original)])
      await startRuns(scenario, 2)
      await worker.restart({ modules: [workerOf(renamed)] })
      expect(await onceChecked(scenario)).toMatchObject({ diverged: 1 })
    }))
})

describe('a run that has thrown on bad code', () => {
  const buggy = subscriptionOf(() => {}, { after: () => Promise.reject(new TypeError('bug')) })
  const untilStuck = async ({ app, cluster }: Scenario) => {
    const run = app.getRun(buggy, 's0')
    await run.signal('go')
    return { run, description: await descriptionWhen(cluster, run, ({ status }) => status === 'stuck') }
  }

  it('gets one more attempt from each change of code, and goes on with good code', () =>
    withRuns(1, buggy, async (scenario) => {
      const { run, description } = await untilStuck(scenario)
      await deploy(scenario, buggy)
      await scenario.cluster.clock.sleep('1s')
      expect((await run.describe()).steps[0]).toMatchObject({
        status: 'stuck',
        failures: description.steps[0]!.failures + 1,
      })
      await deploy(
        scenario,
        subscriptionOf(() => {}),
      )
      expect(await run.result()).toBe('done')
    }))
})

describe('a deploy', () => {
  it('corrects a published value of a run that waits', () => {
    const withPrice = (cents: number) => subscriptionOf((ctx, n) => ctx.publish('price', () => cents + n))
    return withRuns(2, withPrice(10), async (scenario) => {
      await deploy(scenario, withPrice(1_000))
      expect(await scenario.app.getRun('subscription', 's1').query('price')).toBe(1_001)
    })
  })

  it('counts the runs on an old patch, until their round ends', () => {
    const after: Part = (ctx, n) => ctx.continueAsNew(n)
    const patched = subscriptionOf((ctx) => ctx.patched('tax@eu', ctx.runId) && ctx.step('tax', () => 1), { after })
    return withRuns(
      3,
      subscriptionOf(() => {}, { after }),
      async (scenario) => {
        const counts = await deploy(scenario, patched)
        expect(counts).toMatchObject({ diverged: 0, onOldPatch: 3, byOldPatch: { 'tax@eu': 3 } })
        expect(counts.requiredTasks).toEqual({ 'subscription()@1': 3 })
        await scenario.app.start(patched, 3)
        await scenario.app.getRun(patched, 's0').signal('go')
        await scenario.cluster.clock.sleep('1s')
        expect(await countsOf(scenario)).toMatchObject({ running: 4, onOldPatch: 2, byOldPatch: { 'tax@eu': 2 } })
      },
    )
  })

  it('keeps a bounded number of counters for patches', () =>
    withRuns(
      1,
      subscriptionOf(() => {}),
      async (scenario) => {
        const many = subscriptionOf((ctx) => Array.from({ length: 50 }, (_, n) => ctx.patched(`fix ${n}`, ctx.runId)))
        const { byOldPatch } = await deploy(scenario, many)
        expect([Object.keys(byOldPatch).length, byOldPatch['(others)']]).toEqual([33, 1])
      },
    ))

  it('counts the runs on an old version, and replays each with its own', () =>
    withRuns(3, original, async (scenario) => {
      const second = subscriptionOf((ctx) => ctx.sleep('nap', 1), { version: 2 })
      await deploy(scenario, original, second)
      await scenario.app.start(second, 3)
      expect(await countsOf(scenario)).toMatchObject({ running: 4, onOldVersion: 3, diverged: 0 })
    }))

  it('writes nothing to the runs that it does not affect, and runs no step', () => {
    let charges = 0
    const charging = subscriptionOf((ctx) => ctx.step('charge', () => ++charges))
    return withRuns(1, charging, async (scenario) => {
      const run = scenario.app.getRun(charging, 's0')
      const before = await run.history()
      await deploy(scenario, charging)
      await run.signal('go')
      const [signaled] = (await run.history()).slice(before.length)
      expect([charges, signaled!.revision]).toEqual([1, before.at(-1)!.revision + 1])
    })
  })

  it('that replaces hosts one by one is not judged by the old ones', () => {
    const patched = subscriptionOf((ctx) => ctx.patched('tax', ctx.runId) && ctx.step('tax', () => 1))
    return withRuns(10, patched, async (scenario) => {
      // The runs have passed the patch. Now an owner with the earlier code is among the hosts, but is not the newest.
      await scenario.hosts[0]!.restart({ modules: [ownerOf(patched)] })
      const old = await scenario.addHost([subscriptionOf(() => {})])
      await scenario.addHost([patched])
      await onceChecked(scenario)
      await scenario.cluster.clock.sleep('10s')
      expect(await countsOf(scenario)).toMatchObject({ running: 10, diverged: 0 })
      old.crash()
      await scenario.cluster.clock.sleep('30s')
      expect(await onceChecked(scenario)).toMatchObject({ running: 10, diverged: 0 })
    })
  })
})

describe('the check of many runs', () => {
  it('is paced, and the next owner resumes it after a crash', () => {
    const count = 200
    const replays: number[] = []
    const counting = (name: string) =>
      subscriptionOf((ctx, n) => {
        replays.push(n)
        return n % 10 === 0 && ctx.step(name, () => name)
      })
    return withHost(
      [ownerOf(original)],
      async (scenario) => {
        const { clock } = scenario.cluster
        const worker = await scenario.addHost([workerOf(original)])
        await startRuns(scenario, count)
        // Once the old worker has expired, the set of workers changes only once.
        worker.crash()
        await clock.sleep('30s')
        await worker.restart({ modules: [workerOf(counting('rebate'))] })
        while (replays.length === 0) await clock.sleep(5)
        const startedMs = clock.nowMs()
        while (replays.length < 150) await clock.sleep(5)
        expect(clock.nowMs() - startedMs).toBeGreaterThan(140)
        scenario.hosts[0]!.crash()
        await scenario.hosts[0]!.restart()
        expect(await onceChecked(scenario)).toMatchObject({ diverged: count / 10 })
        expect([new Set(replays).size, replays.length < count + 100]).toEqual([count, true])
      },
      PRODUCTION,
    )
  })
})
