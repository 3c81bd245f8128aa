import { describe, expect, it } from 'vitest'
import { RejectedError, type Run, type WorkflowContext, workflow } from '../../../../src/app/index.js'
import { checkReplay } from '../../../../src/testing/index.js'
import { errorOf, upTo } from '../entities/fixtures.js'
import { PRODUCTION, withHost } from './fixtures.js'

function expectAtMost(max: number, seats: number): void {
  if (seats > max) throw new RejectedError('NO_SEATS')
}

/** Returns the distinct codes of the answers. */
async function flood(run: Run, { updates, seats }: { updates: number; seats: number }): Promise<string[]> {
  const codes = new Set<string>()
  for (const _ of upTo(updates)) codes.add((await errorOf(run.update('seats', seats))).split(/\W/)[0]!)
  return [...codes]
}

describe('a flood of updates', () => {
  const check = (seats: number) => expectAtMost(10, seats)

  /** The losers of a race use up a round in few commits. */
  async function useSteps(ctx: WorkflowContext, hundreds: number): Promise<void> {
    for (const _ of upTo(hundreds))
      await ctx.race(...upTo(100).map((at) => () => ctx.sleep('nap', at === 1 ? 1 : '1h')))
  }

  it.each<[string, (ctx: WorkflowContext) => unknown]>([
    ['a validator', (ctx) => ctx.onUpdate('seats', () => {}, { validator: check })],
    ['a handler', (ctx) => ctx.onUpdate('seats', check)],
  ])('that %s refuses leaves the run its steps and its other updates', (_, setHandler) => {
    const plan = workflow('plan', { shards: 1 }, async (ctx, hundreds: number) => {
      let isDue = false
      await useSteps(ctx, hundreds)
      setHandler(ctx)
      ctx.onUpdate('renew', () => (isDue = true))
      await ctx.condition(() => isDue)
      await useSteps(ctx, 1)
      return ctx.continueAsNew(0)
    })
    return withHost(
      [plan],
      async ({ app, cluster }) => {
        const run = await app.start('plan', 98)
        await cluster.clock.sleep('10s')
        expect(await flood(run, { updates: 200, seats: 11 })).toEqual(['NO_SEATS', 'TOO_MANY_SIGNALS'])
        await run.update('renew')
        await cluster.clock.sleep('2s')
        expect(await errorOf(run.update('seats', 5))).toBe('no error')
      },
      PRODUCTION,
    )
  })
})

describe('a deploy that would accept many refused updates', () => {
  const planOf = (seatsMax: (ctx: WorkflowContext) => number) =>
    workflow('plan', { shards: 1 }, async (ctx) => {
      let strikes = 0
      ctx.onUpdate('seats', (seats: number) => {
        if (seats > 1_000) strikes++
        expectAtMost(seatsMax(ctx), seats)
      })
      await ctx.waitForSignal('end')
      return strikes
    })
  const strict = planOf(() => 10)
  const generous = planOf(() => 50)

  it('keeps what the other refusals have counted', () =>
    withHost(
      [strict],
      async ({ app, hosts }) => {
        const run = await app.start('plan')
        await flood(run, { updates: 3, seats: 9_999 })
        await flood(run, { updates: 40, seats: 20 })
        await hosts[0]!.restart({ modules: [generous] })
        await run.signal('end')
        expect(await run.result()).toBe(3)
      },
      PRODUCTION,
    ))

  it('needs a patch if they are too many to skip', () =>
    withHost(
      [strict],
      async ({ app }) => {
        const run = await app.start('plan')
        await flood(run, { updates: 330, seats: 20 })
        const journal = await run.journal()
        const patched = planOf((ctx) => (ctx.patched('more seats', ctx.runId) ? 50 : 10))
        expect(await errorOf(checkReplay(generous, journal))).toMatch(/rejection of the update seats.*ctx.patched/)
        expect(await errorOf(checkReplay(patched, journal))).toBe('no error')
      },
      PRODUCTION,
    ))
})
