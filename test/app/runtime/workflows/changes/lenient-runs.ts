/** The code of the runs in lenient-runs-0.8.0.json. Each does something that later runs may not, or that has changed. */

import { randomBytes, randomUUID } from 'node:crypto'
import { z } from 'zod'
import { type App, NonRetryableError, task, type WorkflowContext, workflow } from '../../../../../src/app/index.js'
import { saveRows } from '../../../../support/saved-rows.js'

export const LENIENT_RUNS = 'test/app/runtime/workflows/changes/lenient-runs-0.8.0.json'

const echo = task('echo', (_, value: number) => value)
const decline = task('decline', () => {
  throw new NonRetryableError('declined')
})
const untilAborted = (signal: AbortSignal) => new Promise((resolve) => signal.addEventListener('abort', resolve))

type Pattern = (ctx: WorkflowContext, cents: number, time: number) => PromiseLike<unknown>

/** Each pattern, and what it gives on 0.8.0. */
const PATTERNS: Record<string, [Pattern, unknown]> = {
  'natural-values': [
    (ctx) => {
      const values = [randomUUID(), Date.now(), randomBytes(4)]
      return ctx.step('charge', () => values.length)
    },
    3,
  ],
  'timed-out-attempt': [
    (ctx) => ctx.step('import', { timeout: '1s' }, ({ signal }) => untilAborted(signal).then(() => 'partial')),
    'partial',
  ],
  'missing-await': [
    async (ctx) => {
      void ctx.run(decline)
      await ctx.sleep('pause', '1s')
      return 'charged'
    },
    'charged',
  ],
  'lost-race': [
    async (ctx, _, time) => {
      await Promise.race([ctx.waitForSignal(`paid-${time}`), ctx.sleep('limit', '1s')])
      return ctx.step('cancel', () => 'unpaid')
    },
    'unpaid',
  ],
  'negative-timeout': [
    (ctx) => ctx.sleep('pause', '1s').then(() => ctx.waitForSignal('approve', { timeout: -40_000 })),
    true,
  ],
  'misplaced-options': [(ctx) => ctx.run(echo, ...([1, { timeout: '1s' }] as unknown as [number])), 1],
  'transformed-input': [(ctx, cents) => ctx.step('bill', () => cents), 900],
}

const input = z.object({ cents: z.number().transform((dollars) => 100 * dollars), earlier: z.array(z.unknown()) })

/** A run has its pattern once before it is saved, once more in that round, and once in the next, to which it passes NaN. */
const lenient = workflow('lenient', { shards: 1, input }, async (ctx, { cents, earlier }) => {
  const [pattern] = PATTERNS[ctx.runId]!
  const first = await pattern(ctx, cents, earlier.length)
  if (earlier.length > 0) return [...earlier, first]
  await ctx.waitForSignal('go')
  return ctx.continueAsNew({ cents, earlier: [first, await pattern(ctx, cents, 1), Number.NaN] })
})

export const LENIENT_MODULES = [lenient, echo, decline]

export const LENIENT_RESULTS = Object.entries(PATTERNS).map(([id, [, value]]) => [
  id,
  [value, value, Number.NaN, value],
])

export function finishLenientRuns(app: App): Promise<unknown[]> {
  return Array.fromAsync(Object.keys(PATTERNS), async (id) => {
    const run = app.getRun('lenient', id)
    await run.signal('go')
    return [id, await run.result({ timeout: '1m' })]
  })
}

/** Only for 0.8.0. */
export function writeFixture(): Promise<void> {
  return saveRows(LENIENT_RUNS, async (cluster, app) => {
    const host = await cluster.host({ name: 'test', modules: LENIENT_MODULES, checkReplay: false })
    for (const id of Object.keys(PATTERNS)) await app.start('lenient', { cents: 9, earlier: [] }, { id })
    for (let count = 0; count < 3; count++) await app.getRun('lenient', 'negative-timeout').signal('approve')
    await cluster.clock.sleep('5s')
    await host.close()
  })
}
