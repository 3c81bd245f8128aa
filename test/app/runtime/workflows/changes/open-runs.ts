/** The code of the runs in open-runs-*.json, which earlier releases have stored. */

import { z } from 'zod'
import { type App, RejectedError, workflow } from '../../../../../src/app/index.js'
import { LIBRARY_VERSION } from '../../../../../src/common/base/library.js'
import { saveRows } from '../../../../support/saved-rows.js'

export const openRunsOf = (release: string) => `test/app/runtime/workflows/changes/open-runs-${release}.json`

const cents = z.number().transform((dollars) => 100 * dollars)
const schemas = {
  input: z.object({ rate: z.string().transform(Number), rounds: z.number() }),
  signals: { tip: cents, count: z.string().transform(Number), pause: z.void(), tick: z.void(), end: z.void() },
  updates: { seats: { input: z.number() } },
}

/** The changed code accepts more seats, has lost a bug, and has gained a handler and a default. */
export function planOf({ isChanged }: { isChanged: boolean }) {
  const input = isChanged ? schemas.input.extend({ extra: z.number().default(3) }) : schemas.input
  return workflow('plan', { shards: 1, ...schemas, input }, async (ctx, order) => {
    if (order.rounds > 0) return ctx.continueAsNew({ ...order, rounds: order.rounds - 1 })
    const state = { seats: 1, refusals: 0, tips: 0, count: 0, fees: 0, isPaused: false }
    if (isChanged) ctx.onSignal('pause', () => (state.isPaused = true))
    const remove = ctx.onSignal('tip', (tip) => (state.tips += tip))
    ctx.onUpdate('seats', (seats) => {
      if (seats < 0) state.refusals++
      if (seats < 0 || seats > (isChanged ? 50 : 10)) throw new RejectedError('INVALID')
      if (seats === 7 && !isChanged) throw new TypeError('a bug')
      state.seats = seats
    })
    await ctx.race(
      () => new Promise(() => ctx.onSignal('count', (count) => (state.count += count))),
      () => ctx.waitForSignal('tick'),
    )
    remove()
    // The listeners before it have used up the first names.
    state.tips += await ctx.waitForSignal('tip')
    ctx.onSignal('tip', (tip) => (state.tips += tip))
    if (ctx.patched('fee', ctx.runId)) state.fees = await ctx.step('fee', () => 5)
    await ctx.waitForSignal('end')
    return { ...order, ...state }
  })
}

export async function leaveOpen(app: App): Promise<void> {
  for (const rounds of [0, 1]) {
    const run = await app.start('plan', { rate: '2', rounds }, { id: `round-${rounds}` })
    await run.signal('tip', 1)
    await run.signal('count', '4')
    for (const seats of [5, 20, -1, 7]) await run.update('seats', seats).catch(() => {})
    await run.signal('tick')
    await run.signal('tip', 2)
    await run.signal('tip', 3)
    await run.signal('pause')
  }
}

/** What the results of `finishRuns` have in common under both codes. */
export const STATE = { rate: 2, rounds: 0, seats: 5, refusals: 1, tips: 1_000, count: 4, fees: 5 }

export async function finishRuns(app: App): Promise<unknown[]> {
  const results: unknown[] = []
  for (const id of ['round-0', 'round-1']) {
    const run = app.getRun('plan', id)
    await run.signal('tip', 4)
    await run.signal('end')
    results.push(await run.result())
  }
  return results
}

export function writeFixture(): Promise<void> {
  return saveRows(openRunsOf(LIBRARY_VERSION), async (cluster, app) => {
    const host = await cluster.host({ name: 'test', modules: [planOf({ isChanged: false })] })
    await leaveOpen(app)
    await cluster.clock.sleep('1s')
    await host.close()
  })
}
