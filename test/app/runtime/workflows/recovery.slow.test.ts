import { describe, expect, it } from 'vitest'
import { NonRetryableError, type StepOutcome, task, type WorkflowContext, workflow } from '../../../../src/app/index.js'
import type { SimulatedHost } from '../../../../src/testing/index.js'
import { errorOf, upTo } from '../entities/fixtures.js'
import { descriptionWhen, hasStep, ownerOf, PRODUCTION, type Scenario, Wallet, withHost, workerOf } from './fixtures.js'

interface Recovery extends Scenario {
  /** The steps whose bodies have started, as `step@worker`. */
  readonly started: string[]
  /** How often each worker has called the function. */
  readonly calls: Record<string, number>
  addOwner(): Promise<SimulatedHost>
  addWorker(name: string): Promise<SimulatedHost>
}

/** `work` is an inline step that takes the given time, and returns the name of its worker. */
type Handler = (
  ctx: WorkflowContext<void>,
  work: (step: string, ms: number) => ReturnType<WorkflowContext['step']>,
) => Promise<unknown>

/** Runs a function called `job`, whose runs are owned by other hosts than those that execute it. */
function withRoles(
  handler: Handler,
  body: (recovery: Recovery) => Promise<void>,
  options: Parameters<typeof withHost>[2] & { concurrencyPerHost?: number; modules?: object[] } = {},
): Promise<void> {
  const { concurrencyPerHost = 10, modules = [], ...hostOptions } = options
  const run = (scenario: Scenario) => {
    const { cluster, addHost } = scenario
    const started: string[] = []
    const calls: Record<string, number> = {}
    const define = (worker: string) =>
      workflow('job', { cleanupTimeout: '40s', shards: 1, concurrencyPerHost }, (ctx) => {
        calls[worker] = (calls[worker] ?? 0) + 1
        return handler(ctx, (step, ms) =>
          ctx.step(step, async () => {
            started.push(`${step}@${worker}`)
            await cluster.clock.sleep(ms)
            return worker
          }),
        )
      })
    const add = async (definition: object) => {
      const host = await addHost([definition])
      await cluster.clock.sleep(1_500)
      return host
    }
    const addOwner = () => add(ownerOf(define('owner')))
    return body({ ...scenario, started, calls, addOwner, addWorker: (name) => add(workerOf(define(name))) })
  }
  return withHost([Wallet, ...modules], run, { ...PRODUCTION, ...hostOptions })
}

const threeSteps: Handler = async (_, work) => [await work('a', 10), await work('b', 20_000), await work('c', 10)]

describe('a function whose worker', () => {
  it.each(['crash', 'pause', 'close'] as const)('suffers a %s repeats only the step that was running', (fault) =>
    withRoles(threeSteps, async ({ app, addOwner, addWorker, started }) => {
      await addOwner()
      const first = await addWorker('first')
      const run = await app.start('job')
      await addWorker('second')
      await first[fault]()
      expect(await run.result({ timeout: '2m' })).toEqual(['first', 'second', 'second'])
      expect(started).toEqual(['a@first', 'b@first', 'b@second', 'c@second'])
    }),
  )

  it('drains lets its running step finish, and moves on without repeating any', () =>
    withRoles(
      async (_, work) => [await work('a', 5_000), await work('b', 10)],
      async ({ app, addOwner, addWorker, started }) => {
        await addOwner()
        const first = await addWorker('first')
        const run = await app.start('job')
        await addWorker('second')
        await first.close()
        expect([await run.result(), started]).toEqual([
          ['first', 'second'],
          ['a@first', 'b@second'],
        ])
        expect((await run.history()).map(({ type }) => type)).not.toContain('reassigned')
      },
    ))

  it.each([
    ['while its successor runs the same step', 35_000, ['first', 'first', 'second']],
    ['after its successor has gone on', 55_000, ['first', 'second', 'second']],
  ])('returns from a pause %s takes no further turn there', (_, pauseMs, result) =>
    withRoles(
      async (ctx, work) => (await Promise.all([threeSteps(ctx, work), ctx.sleep('stay open', '70s')]))[0],
      async ({ app, cluster, addOwner, addWorker, started }) => {
        await addOwner()
        const first = await addWorker('first')
        const run = await app.start('job')
        await addWorker('second')
        first.pause()
        await cluster.clock.sleep(pauseMs)
        first.resume()
        expect(await run.result({ timeout: '2m' })).toEqual(result)
        expect(started.filter((step) => step.startsWith('c'))).toEqual(['c@second'])
        expect((await run.describe()).steps.find(({ name }) => name === 'b')).toMatchObject({ hasLateResult: true })
      },
    ),
  )

  it('has crashed tells the compensation of the running step that its outcome is unknown', () => {
    const outcomes: StepOutcome[] = []
    const refund = task('refund', (_, outcome: StepOutcome) => void outcomes.push(outcome))
    return withRoles(
      (_, work) => work('charge', 20_000).compensate((undo) => undo.run(refund)),
      async ({ app, cluster, addOwner, addWorker }) => {
        await addOwner()
        const worker = await addWorker('first')
        const run = await app.start('job')
        await cluster.clock.sleep(1_000)
        worker.crash()
        await run.cancel()
        expect(await errorOf(run.result({ timeout: '1m' }))).toMatch(/^CANCELLED/)
        expect(outcomes).toEqual([{ status: 'unknown' }])
      },
      { modules: [refund] },
    )
  })
})

describe('a function that throws while one of its inline steps runs', () => {
  const throwsMeanwhile: Handler = (ctx, work) =>
    Promise.all([work('long', 100_000), ctx.sleep('pause', 1).then(() => JSON.parse('a typo'))])

  it('logs that at once', () =>
    withRoles(throwsMeanwhile, async ({ app, cluster, addOwner, addWorker }) => {
      await addOwner()
      const worker = await addWorker('only')
      await app.start('job')
      await cluster.clock.sleep(1_000)
      expect(worker.logs.join()).toContain('waits for its running steps to end: SyntaxError')
    }))

  it('is stuck once the step has ended, and does not repeat it', () =>
    withRoles(
      throwsMeanwhile,
      async ({ app, cluster, addOwner, addWorker, started }) => {
        await addOwner()
        await addWorker('only')
        await descriptionWhen(cluster, await app.start('job'), ({ status }) => status === 'stuck')
        expect(started).toEqual(['long@only'])
      },
      { checkReplay: true },
    ))
})

describe('a function whose owner', () => {
  it.each(['crash', 'pause', 'close'] as const)('suffers a %s keeps running on its worker', (fault) =>
    withRoles(threeSteps, async ({ app, cluster, addOwner, addWorker, started, calls }) => {
      const owner = await addOwner()
      await addWorker('only')
      const run = await app.start('job')
      await cluster.clock.sleep(1_000)
      await owner[fault]()
      await addOwner()
      expect(await run.result({ timeout: '2m' })).toEqual(['only', 'only', 'only'])
      expect([started, calls]).toEqual([['a@only', 'b@only', 'c@only'], { only: 1 }])
    }),
  )

  it('is replaced gets an outcome that the old owner could not tell its worker about', () =>
    withRoles(
      (ctx, work) => Promise.all([work('long', 100_000), ctx.waitForSignal('go').then(() => work('next', 1))]),
      async ({ app, cluster, addOwner, addWorker, started }) => {
        const owner = await addOwner()
        await addWorker('only')
        const run = await app.start('job')
        await cluster.clock.sleep(1_000)
        owner.partition('hosts')
        await run.signal('go')
        owner.crash()
        await addOwner()
        await cluster.clock.sleep(20_000)
        expect(started).toEqual(['long@only', 'next@only'])
      },
    ))

  it('is replaced gets such an outcome even if its worker has too many jobs to list them all', () =>
    withRoles(
      (ctx, work) => Promise.all([work('long', 100_000), ctx.sleep('pause', 1_500).then(() => work('next', 1))]),
      async ({ app, cluster, addOwner, addWorker, started }) => {
        const owner = await addOwner()
        await addWorker('only')
        await Promise.all(upTo(4).map(() => app.start('job')))
        await cluster.clock.sleep(1_000)
        owner.crash()
        await cluster.clock.sleep(1_000)
        await addOwner()
        await cluster.clock.sleep(60_000)
        expect(started.filter((step) => step === 'next@only')).toHaveLength(4)
      },
      { limits: { messageBytesTarget: 100 } },
    ))

  it('cannot commit its start runs no step', () =>
    withRoles(threeSteps, async ({ app, cluster, addOwner, addWorker, started, calls }) => {
      const owner = await addOwner()
      await addWorker('only')
      await app.invoke('job', undefined, { timeout: '1m' })
      started.length = 0
      owner.partition('nodes')
      const starting = app.start('job')
      await cluster.clock.sleep(500)
      expect([started, calls]).toEqual([[], { only: 2 }])
      owner.crash()
      await addOwner()
      await (await starting).result({ timeout: '2m' })
      expect(started).toEqual(['a@only', 'b@only', 'c@only'])
    }))

  it('has lost a signal that it had already passed on does not act on that signal', () =>
    withRoles(
      async (ctx, work) => work(await ctx.waitForSignal<string>('go'), 1),
      async ({ app, cluster, addOwner, addWorker, started }) => {
        const owner = await addOwner()
        const worker = await addWorker('only')
        const run = await app.start('job')
        await descriptionWhen(cluster, run, hasStep('go'))
        owner.partition('nodes')
        void errorOf(owner.getRun('job', run.id).signal('go', 'lost'))
        await cluster.clock.sleep(500)
        worker.pause()
        owner.crash()
        await addOwner()
        await run.signal('go', 'kept')
        worker.resume()
        await run.result({ timeout: '1m' })
        expect(started).toEqual(['kept@only'])
      },
    ))
})

describe('a suspended function', () => {
  const naps: Handler = async (ctx) => {
    for (const _ of upTo(20)) await ctx.sleep('nap', 10)
    return 'rested'
  }

  it('is resumed from memory', () =>
    withRoles(naps, async ({ app, addOwner, addWorker, calls }) => {
      await addOwner()
      await addWorker('only')
      expect([await app.invoke('job'), calls]).toEqual(['rested', { only: 1 }])
    }))

  it('is replayed if the cache has no room for it', () =>
    withRoles(
      naps,
      async ({ app, addOwner, addWorker, calls }) => {
        await addOwner()
        await addWorker('only')
        expect([await app.invoke('job'), calls]).toEqual(['rested', { only: 21 }])
      },
      { limits: { executionBytesMax: 1 } },
    ))

  it('catches up with the turns that another worker has taken', () =>
    withRoles(
      async (ctx, work) => {
        const workers = []
        while (await ctx.waitForSignal('more')) workers.push(await work('step', 1))
        return workers
      },
      async ({ app, cluster, addOwner, addWorker, calls }) => {
        await addOwner()
        const first = await addWorker('first')
        const run = await app.start('job')
        const second = await addWorker('second')
        const heal = first.partition('hosts')
        await cluster.clock.sleep(5_000)
        await run.signal('more', true)
        await cluster.clock.sleep(1_000)
        heal()
        second.crash()
        await cluster.clock.sleep(5_000)
        // The check of open runs calls the function too, whenever the workers change.
        const earlierCalls = { ...calls }
        for (const more of [true, false]) await run.signal('more', more)
        expect([await run.result(), calls]).toEqual([['second', 'first'], earlierCalls])
      },
    ))

  /** Lets a second worker act while the first is cut off, and then leaves the run to the first and its cache. */
  async function withoutWorker({ cluster, addWorker }: Recovery, first: SimulatedHost, action: () => Promise<unknown>) {
    await cluster.clock.sleep(500)
    const heal = first.partition('hosts')
    const second = await addWorker('second')
    await cluster.clock.sleep(5_000)
    await action()
    await cluster.clock.sleep(1_000)
    heal()
    await cluster.clock.sleep(5_000)
    second.crash()
    await cluster.clock.sleep(5_000)
  }

  it('is not resumed from an earlier round', () =>
    withRoles(
      async (ctx) => {
        const word = await ctx.waitForSignal('word')
        return (await ctx.waitForSignal('again')) ? ctx.continueAsNew() : word
      },
      async (recovery) => {
        await recovery.addOwner()
        const first = await recovery.addWorker('first')
        const run = await recovery.app.start('job')
        await run.signal('word', 'old')
        await withoutWorker(recovery, first, () => Promise.all([run.signal('again', true), run.signal('word', 'new')]))
        await run.signal('again', false)
        expect(await run.result()).toBe('new')
      },
    ))

  it('is not resumed with a failure that another worker has withdrawn', () => {
    let attempts = 0
    return withRoles(
      async (ctx) => {
        const flaky = ctx.step('flaky', () => (++attempts > 1 ? 'up' : Promise.reject(new NonRetryableError('down'))))
        await ctx.waitForSignal('go')
        return flaky
      },
      async (recovery) => {
        await recovery.addOwner()
        const first = await recovery.addWorker('first')
        const run = await recovery.app.start('job')
        await withoutWorker(recovery, first, () => run.signal('go'))
        await run.retry()
        expect([await run.result(), first.logs.filter((line) => line.startsWith('error'))]).toEqual(['up', []])
      },
    )
  })

  it('is not resumed from a turn that was never committed', () =>
    withRoles(
      async (ctx, work) => {
        const worker = await work('step', 1_000)
        await ctx.waitForSignal('go')
        return worker
      },
      async (recovery) => {
        await recovery.addOwner()
        const first = await recovery.addWorker('first')
        const run = await recovery.app.start('job')
        await withoutWorker(recovery, first, () => descriptionWhen(recovery.cluster, run, hasStep('go')))
        await run.signal('go')
        expect(await run.result()).toBe('second')
      },
    ))

  it('takes no slot', () =>
    withRoles(
      (ctx) => ctx.sleep('nap', '5s'),
      async ({ app, addOwner, addWorker }) => {
        await addOwner()
        await addWorker('only')
        expect(await Promise.all(upTo(5).map(() => app.invoke('job')))).toHaveLength(5)
      },
      { concurrencyPerHost: 1 },
    ))
})

describe('a function that is always busy', () => {
  it('gives up its slot after ten seconds if another run waits for it', () =>
    withRoles(
      async (ctx, work) => {
        for (const _ of upTo(ctx.runId === 'busy' ? 60 : 1)) await work('step', 1_000)
      },
      async ({ app, addOwner, addWorker }) => {
        await addOwner()
        await addWorker('only')
        const busy = await app.start('job', undefined, { id: 'busy' })
        await app.invoke('job', undefined, { timeout: '15s' })
        expect((await busy.describe()).status).toBe('running')
      },
      { concurrencyPerHost: 1 },
    ))
})
