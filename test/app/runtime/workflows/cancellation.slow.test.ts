import { describe, expect, it } from 'vitest'
import { CancelledError, NonRetryableError } from '../../../../src/app/index.js'
import { errorOf } from '../entities/fixtures.js'
import { stepsOf, untilEnded } from './fixtures.js'
import { blocks, forever, note, type Program, withProgram } from './program-fixtures.js'

const KINDS: [string, Program][] = [
  ['a task', (ctx) => ctx.run(blocks)],
  ['a timer', (ctx) => ctx.sleep('long', '30d')],
  ['a wait', (ctx) => ctx.waitForSignal('never')],
  ['a condition', (ctx) => ctx.condition(() => false)],
  ['an inline step', (ctx) => ctx.step('inline', (step) => blocks.handler(step))],
  [
    'a step between attempts',
    (ctx) => ctx.step('flaky', { backoff: { initial: '1h' } }, () => Promise.reject(new Error('down'))),
  ],
  ['a transaction', (ctx, { pause }) => ctx.transaction('slow', (tx) => pause(4_000).then(() => tx.put('key', 1)))],
  ['a child', (ctx) => ctx.child(forever, undefined)],
  ['a map', (ctx) => ctx.map(forever, [undefined, undefined])],
]

/** Holds something while `work` runs, and notes why it is released. */
function holding(work: Program): Program {
  return async (ctx, world) => {
    let reason = 'done'
    await ctx.run(note, 'hold').compensate((undo) => undo.run(note, 'undo'))
    try {
      await work(ctx, world)
    } catch (error) {
      if (error instanceof CancelledError) reason = error.reason
      throw error
    } finally {
      await ctx.nonCancellable(() => ctx.run(note, `release after ${reason}`))
    }
  }
}
const sleeps = holding((ctx) => ctx.sleep('long', '30d'))

describe('a run that stops runs its finally blocks, and then its compensations,', () => {
  it.each(KINDS)('if it is cancelled during %s', (_, work) =>
    withProgram(holding(work), async ({ run, effects }) => {
      await run.cancel()
      expect(await errorOf(run.result())).toMatch(/^CANCELLED.*was cancelled$/)
      expect(effects).toEqual(['hold', 'release after cancel', 'undo'])
    }),
  )

  it('if it times out after a crash', () =>
    withProgram(
      sleeps,
      async ({ run, effects, hosts }) => {
        await hosts[0]!.restart()
        expect(await errorOf(run.result())).toMatch(/^FAILED.*exceeded its timeout$/)
        expect(effects).toEqual(['hold', 'release after timeout', 'undo'])
      },
      { runTimeout: '3s' },
    ))

  it('if another branch fails', () =>
    withProgram(
      (ctx, world) =>
        Promise.all([
          sleeps(ctx, world),
          ctx.sleep('short', '2s').then(() => Promise.reject(new NonRetryableError('no'))),
        ]),
      async ({ run, effects }) => {
        expect(await errorOf(run.result())).toMatch(/^FAILED.*no$/)
        expect(effects).toEqual(['hold', 'release after failure', 'undo'])
      },
    ))
})

describe('a cancelled function', () => {
  it('cannot go on by catching, and its refused steps are named everywhere', () =>
    withProgram(
      async (ctx) => {
        await ctx.sleep('long', '1d').catch(() => {})
        for (const user of ['ann', 'bob']) await ctx.run(note, user).catch(() => {})
      },
      async ({ run, effects, hosts }) => {
        await run.cancel()
        const texts = [await errorOf(run.result()), (await run.describe()).warnings?.join(), hosts[0]!.logs.join()]
        for (const text of texts) expect(text).toMatch(/step note#2 did not run.*ctx.nonCancellable/)
        expect([effects, (await run.describe()).status]).toEqual([[], 'cancelled'])
      },
    ))

  it('receives the value of a step that succeeds anyway', () =>
    withProgram(
      async (ctx, { pause }) => {
        const lease = await ctx.step('acquire', () => pause(3_000).then(() => 'lease 7'))
        await ctx.nonCancellable(() => ctx.run(note, `release ${lease}`))
      },
      async ({ run, effects }) => {
        await run.cancel()
        expect(await errorOf(run.result())).toMatch(/^CANCELLED/)
        expect(effects).toEqual(['release lease 7'])
      },
    ))

  const catchesForEver: Program = async (ctx) => {
    for (;;) await ctx.sleep('again', '1d').catch(() => {})
  }
  const diverges: Program = (ctx, { effects }) => ctx.sleep(effects.includes('deploy') ? 'new' : 'old', '1d')

  it.each<[string, Program, RegExp]>([
    ['has diverged', diverges, /may not have finished.*diverged/],
    ['cleans up for too long', (ctx) => ctx.nonCancellable(() => ctx.waitForSignal('never')), /cleanupTimeout/],
    ['catches for ever', catchesForEver, /over 1000 steps or rounds after its cancellation/],
    ['throws in its cleanup', (ctx) => ctx.sleep('long', '1d').catch(() => JSON.parse('{')), /the function threw/],
  ])('is compensated, with a warning, if it %s', (_, work, warning) =>
    withProgram(
      holding(work),
      async ({ run, effects }) => {
        effects.push('deploy')
        await run.cancel()
        expect(await errorOf(run.result({ timeout: '2m' }))).toMatch(warning)
        expect(effects.at(-1)).toBe('undo')
      },
      { cleanupTimeout: '1m' },
    ),
  )
})

describe('ctx.race', () => {
  it.each(KINDS)('cancels %s in a helper, whose cleanup and compensation outlive the return', (_, work) =>
    withProgram(
      (ctx, world) =>
        ctx.race(
          () => holding(work)(ctx, world),
          () => ctx.sleep('limit', '2s').then(() => 'late'),
        ),
      async ({ run, effects, pause }) => {
        expect(await run.result()).toBe('late')
        await pause(3_000)
        const { status, warnings } = await run.describe()
        expect([status, warnings, effects]).toEqual(['completed', undefined, ['hold', 'release after race', 'undo']])
      },
    ),
  )

  it('leaves a signal that comes between two races to the second', () =>
    withProgram(
      async (ctx, { pause }) => {
        for (let month = 0; ; month++) {
          if (
            await ctx.race(
              () => ctx.waitForSignal('stop').then(() => true),
              () => ctx.sleep('month', 500),
            )
          )
            return month
          await ctx.step('bill', () => pause(2_000))
        }
      },
      async ({ run }) => {
        await run.signal('stop')
        expect(await run.result()).toBe(1)
      },
    ))

  it('shows a loser that has succeeded anyway, and does not let it continue', () =>
    withProgram(
      (ctx, { pause }) =>
        ctx.race(
          () => ctx.step('charge', () => pause(2_000)).then(() => ctx.run(note, 'ship')),
          () => ctx.sleep('limit', 100),
        ),
      async ({ run, pause, effects }) => {
        await pause(2_000)
        expect((await run.describe()).warnings?.join()).toMatch(
          /charge lost a race, but had its effect.*note did not run/,
        )
        expect(effects).toEqual([])
      },
    ))

  it('cancels nested races, but not a step that was started outside', () =>
    withProgram(
      async (ctx) => {
        const outside = ctx.sleep('outside', '2s')
        await ctx.race(
          () =>
            ctx.race(
              () => outside,
              () => ctx.sleep('inner', '1d'),
            ),
          () => ctx.sleep('limit', 100),
        )
        await outside
      },
      async ({ run }) => {
        expect(await stepsOf(run)).toEqual(expect.arrayContaining(['outside pending', 'inner cancelled']))
        await run.result()
      },
    ))

  it('refuses promises, whose steps it could not cancel', () =>
    withProgram(
      (ctx) => ctx.race(ctx.sleep('a', 1) as never),
      async ({ run }) => expect(await errorOf(run.result())).toMatch(/^STUCK.*must be a function/),
    ))

  it('keeps its waits if a restart takes back the turn that decided it', () =>
    withProgram(
      async (ctx) => {
        const startedMs = ctx.nowMs
        const onlyIfEarly = async () => {
          await ctx.sleep('short', 100)
          await ctx.condition(() => ctx.nowMs < startedMs + 500)
          return 'early'
        }
        await ctx.run(note, String(await ctx.race(onlyIfEarly, () => ctx.waitForSignal('go'))))
      },
      async ({ run, effects, pause }) => {
        await run.restart('note')
        await run.signal('go', 'signalled')
        await pause(1_000)
        expect(effects).toEqual(['early', 'signalled'])
      },
    ))

  it('is decided in the same way after a restart from a later step', () =>
    withProgram(
      async (ctx) => {
        await ctx.race(
          () => ctx.run(blocks),
          () => ctx.waitForSignal('never'),
          () => ctx.sleep('limit', 100),
        )
        await ctx.run(note, 'ship')
      },
      async ({ run, effects, pause }) => {
        await run.restart('note')
        await pause(1_000)
        const { status, warnings } = await run.describe()
        expect([status, warnings, effects]).toEqual(['completed', undefined, ['ship', 'ship']])
      },
    ))
})

describe('a return does not cut off cleanup at a condition', () => {
  const release: Program = (ctx) => ctx.nonCancellable(() => ctx.run(note, 'release'))

  it.each([true, false])('that is %s in the finally block of a loser', (holds) =>
    withProgram(
      (ctx, world) => {
        const cleanUp = () => ctx.condition(() => holds, { timeout: 100 }).then(() => release(ctx, world))
        return ctx.race(
          () => ctx.sleep('long', '30d').finally(() => ctx.nonCancellable(cleanUp)),
          () => ctx.sleep('short', 100),
        )
      },
      async ({ effects }) => expect(effects).toEqual(['release']),
    ),
  )

  it('that loses a race in its first turn', () =>
    withProgram(
      (ctx, world) =>
        ctx.race(
          () => ctx.condition(() => false).finally(() => release(ctx, world)),
          () => ctx.condition(() => true),
        ),
      async ({ effects }) => expect(effects).toEqual(['release']),
    ))

  it('in another branch of a run that is cancelled', () =>
    withProgram(
      (ctx, world) => {
        const cleanUp = () => ctx.condition(() => true).then(() => release(ctx, world))
        return Promise.all([ctx.sleep('first', '30d'), ctx.sleep('second', '30d').finally(cleanUp)]).catch(
          () => 'caught',
        )
      },
      async ({ run, effects }) => {
        await run.cancel()
        await untilEnded(run)
        expect(effects).toEqual(['release'])
      },
    ))
})

describe('a return is final', () => {
  const shipsDespite =
    (work: Program): Program =>
    async (ctx, world) => {
      await ctx.run(note, 'charge').compensate((undo) => undo.run(note, 'refund'))
      await Promise.race([work(ctx, world), ctx.sleep('limit', 100)])
      return 'shipped'
    }

  it.each(KINDS)('while %s is open, whatever a timeout or a cancel says', (_, work) =>
    withProgram(
      shipsDespite(work),
      async ({ run, effects, pause }) => {
        expect(await errorOf(run.cancel())).toMatch(/^FINISHED/)
        await pause(3_000)
        expect([await run.result(), effects]).toEqual(['shipped', ['charge']])
      },
      { runTimeout: '2s' },
    ),
  )

  it('so a restart from the cleanup after it is rejected', () =>
    withProgram(
      (ctx) =>
        ctx.race(
          () => ctx.run(blocks).finally(() => ctx.nonCancellable(() => ctx.run(note, 'release'))),
          () => ctx.sleep('limit', 100).then(() => 'late'),
        ),
      async ({ run }) => {
        expect(await errorOf(run.restart('note'))).toMatch(/^INVALID_STATE.*after the function had returned/)
        expect(await run.result()).toBe('late')
      },
    ))

  it('and completes the run, which is kept until its open child has ended', () =>
    withProgram(
      shipsDespite((ctx) => ctx.child(forever, undefined)),
      async ({ run, app, cluster }) => {
        await cluster.skip('5m')
        const { status, steps } = await run.describe()
        const child = app.getRun(forever, steps.flatMap(({ children }) => children?.open ?? [])[0]!)
        await child.signal('end', 'done')
        expect([status, await child.result()]).toEqual(['completed', 'done'])
        await cluster.clock.sleep('2m')
        expect(await errorOf(run.describe())).toMatch(/^NOT_FOUND/)
      },
      { retention: '10s' },
    ))
})
