import { describe, expect, it } from 'vitest'
import { task, type WorkflowContext, workflow } from '../../../../src/app/index.js'
import { FORMAT_OF_0_9 } from '../../../../src/common/base/library.js'
import { errorOf, setAppFormat } from '../entities/fixtures.js'
import { withHost } from './fixtures.js'

type Part = (ctx: WorkflowContext) => Promise<unknown>

const echo = task('echo', (_, value: unknown) => value)
const fail = task('fail', { maxAttempts: 1 }, () => Promise.reject(new Error('no')))

describe('in a run that 0.8.0 has begun, a signal that comes after its wait has lost a race', () => {
  /** The signals come after 5 and 8 seconds, and so before the function waits again. */
  function run(first: Part, check: (outcome: { result: unknown; warnings: readonly string[] }) => void) {
    const waits = workflow('waits', async (ctx, round: unknown) => {
      if (round === 'next') return ctx.waitForSignal('go')
      return (await first(ctx)) ?? ctx.waitForSignal('go')
    })
    return withHost([waits, echo, fail], async ({ app, cluster }) => {
      await setAppFormat(cluster, FORMAT_OF_0_9 - 1)
      const started = await app.start(waits, null)
      await cluster.clock.sleep('5s')
      await started.signal('go', 'first')
      await cluster.clock.sleep('3s')
      await started.signal('go', 'second')
      const result = await started.result()
      const { warnings = [] } = await started.describe()
      check({ result, warnings })
    })
  }
  const thenSleep =
    (race: Part): Part =>
    async (ctx) => {
      await race(ctx)
      await ctx.sleep('work', '10s')
    }
  const losesTo = (winner: Part) => thenSleep((ctx) => Promise.race([ctx.waitForSignal('go'), winner(ctx)]))
  const loses = losesTo((ctx) => ctx.sleep('limit', '1s'))

  it.each<[string, Part]>([
    ['a timer', loses],
    ['a timer with callbacks', losesTo((ctx) => ctx.sleep('limit', '1s').then(String).catch(String))],
    ['a condition', losesTo((ctx) => ctx.condition(() => false, { timeout: '1s' }))],
    ['ctx.race', losesTo((ctx) => ctx.race(() => ctx.run(echo, 1)))],
    ['ctx.nonCancellable', losesTo((ctx) => ctx.nonCancellable(() => ctx.run(echo, 1)))],
    ['a task, in Promise.any', thenSleep((ctx) => Promise.any([ctx.run(echo, 1), ctx.waitForSignal('go')]))],
    ['a failure', thenSleep((ctx) => Promise.race([ctx.waitForSignal('go'), ctx.run(fail)]).catch(() => {}))],
    [
      'a step that had already ended',
      thenSleep(async (ctx) => {
        const step = ctx.run(echo, 1)
        await step
        await Promise.race([ctx.waitForSignal('go'), step])
      }),
    ],
    ['a timer, before continueAsNew', (ctx) => loses(ctx).then(() => ctx.continueAsNew('next'))],
  ])('is a warning if the winner was %s', (_, first) =>
    run(first, (outcome) =>
      expect(outcome).toEqual({
        result: 'second',
        warnings: [expect.stringContaining('signal go went to an earlier wait')],
      }),
    ),
  )

  it('reaches a function that awaits the loser after its next wait', () =>
    run(
      async (ctx) => {
        const loser = ctx.waitForSignal('go')
        await Promise.race([loser, ctx.sleep('limit', '1s')])
        await ctx.sleep('work', '10s')
        const next = await ctx.waitForSignal('go')
        return [await loser, next]
      },
      ({ result }) => expect(result).toEqual(['first', 'second']),
    ))

  it('is a warning at continueAsNew if nothing has awaited the wait', () =>
    run(
      async (ctx) => {
        void ctx.waitForSignal('go')
        await ctx.sleep('work', '10s')
        return ctx.continueAsNew('next')
      },
      (outcome) =>
        expect(outcome).toEqual({ result: 'second', warnings: [expect.stringContaining('nothing has awaited')] }),
    ))

  it('is not passed on to a successor', () => {
    const returns = workflow('returns', (ctx, input: string) => loses(ctx).then(() => input))
    return withHost([returns], async ({ app, cluster }) => {
      await setAppFormat(cluster, FORMAT_OF_0_9 - 1)
      await app.start(returns, 'first run', { id: 'a' })
      await cluster.clock.sleep('5s')
      await app.start(returns, 'successor', { id: 'a', reuseId: 'ifEnded', withSignal: { name: 'go', data: 1 } })
      await cluster.clock.sleep('30s')
      expect(await app.getRun(returns, 'a').result()).toBe('first run')
    })
  })

  const losesAnd =
    (use: (wait: Promise<unknown>, ctx: WorkflowContext) => unknown, when: 'before' | 'after'): Part =>
    async (ctx) => {
      const wait = ctx.waitForSignal('go')
      await Promise.race([wait, ctx.sleep('limit', '1s')])
      if (when === 'before') await use(wait, ctx)
      await ctx.sleep('work', '10s')
      if (when === 'after') await use(wait, ctx)
    }

  it.each<[string, Part]>([
    ['is awaited again before the signal', losesAnd((wait) => wait, 'before')],
    ['is awaited again after the signal', losesAnd((wait) => wait, 'after')],
    ['wins another race', losesAnd((wait, ctx) => Promise.race([wait, ctx.sleep('again', '1h')]), 'before')],
    ['has a callback', losesAnd((wait) => void wait.then(() => {}), 'before')],
    ['was part of Promise.all', thenSleep((ctx) => Promise.all([ctx.waitForSignal('go'), ctx.sleep('limit', '1s')]))],
  ])('is no warning if the wait %s', (_, first) =>
    run(first, (outcome) => expect(outcome).toEqual({ result: 'second', warnings: [] })),
  )

  it('is reported in the log if the function returns without waiting again', () => {
    const returns = workflow('returns', (ctx) => loses(ctx))
    return withHost([returns], async ({ app, cluster, hosts }) => {
      await setAppFormat(cluster, FORMAT_OF_0_9 - 1)
      const started = await app.start(returns)
      await cluster.clock.sleep('5s')
      await started.signal('go')
      await started.result()
      expect(hosts[0]!.logs).toContainEqual(expect.stringContaining('has returned, but the signal go went to'))
    })
  })

  it('goes to the next wait if the loser has timed out', () =>
    run(
      thenSleep((ctx) => Promise.race([ctx.waitForSignal('go', { timeout: '2s' }), ctx.sleep('limit', '1s')])),
      ({ result }) => expect(result).toBe('first'),
    ))
})

describe('a function that returns before its branch has ended', () => {
  const branch: Part = async (ctx) => {
    await ctx.run(echo, 1)
    await ctx.run(echo, 2)
    await ctx.run(echo, 3)
  }

  function run(body: Part, check: (outcome: Promise<unknown>, warnings: () => string[]) => Promise<void>) {
    const returns = workflow('returns', (ctx, _: unknown) => body(ctx))
    return withHost([returns, echo], async ({ app, hosts }) => {
      const warnings = () => hosts[0]!.logs.filter((line) => line.includes('a branch of it'))
      await check(app.invoke(returns, null), warnings)
    })
  }

  it.each<[string, Part]>([
    // oxlint-disable-next-line typescript/no-misused-promises -- This is the mistake under test.
    ['with a result', async (ctx) => [1, 2].forEach(async () => void (await branch(ctx)))],
    ['with an array of promises that it has not awaited', async (ctx) => [1, 2].map(() => branch(ctx)).length],
    [
      'with continueAsNew',
      async (ctx) => {
        void branch(ctx)
        return ctx.continueAsNew(null)
      },
    ],
  ])('is stuck if it starts the branch and returns at once, %s', (_, body) =>
    run(body, async (outcome) => expect(await errorOf(outcome)).toMatch(/^STUCK.*awaits the step echo.*Promise.all/)),
  )

  it('completes with a warning if the branch may have lost a race', () =>
    run(
      (ctx) => Promise.race([branch(ctx), ctx.run(echo, 'winner')]),
      async (outcome, warnings) => {
        expect(await outcome).toBe('winner')
        expect(warnings()).toEqual([expect.stringMatching(/awaits the step echo#\d, and will not continue/)])
      },
    ))

  const sleepsFirst: Part = async (ctx) => {
    await ctx.sleep('pause', '1h')
    await branch(ctx)
  }

  it.each<[string, Part]>([
    ['has just started to sleep', async (ctx) => void sleepsFirst(ctx)],
    [
      'is still sleeping',
      async (ctx) => {
        void sleepsFirst(ctx)
        await ctx.run(echo, 1)
      },
    ],
    ['continues in a callback', async (ctx) => void ctx.run(echo, 1).then(() => branch(ctx))],
    ['waits for several steps', async (ctx) => void Promise.all([ctx.run(echo, 1)]).then(() => branch(ctx))],
  ])('completes with a warning if the branch %s', (_, body) =>
    run(body, async (outcome, warnings) => {
      await outcome
      expect(warnings()).toEqual([expect.stringContaining('and will not continue')])
    }),
  )

  it.each<[string, Part]>([
    ['a timer has lost a race', (ctx) => Promise.race([ctx.run(echo, 1), ctx.sleep('limit', '1h').then(() => 0)])],
    ['nothing awaits the step', async (ctx) => void ctx.run(echo, 1)],
    ['the step itself has lost a race', (ctx) => Promise.race([ctx.run(echo, 1), ctx.run(echo, 2)])],
    [
      'the branch only listens for a signal',
      async (ctx) => void (async () => void (await ctx.waitForSignal('stop')))(),
    ],
  ])('completes without a warning if %s', (_, body) =>
    run(body, async (outcome, warnings) => {
      await outcome
      expect(warnings()).toEqual([])
    }),
  )
})
