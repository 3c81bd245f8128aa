/** The `input` schema of an `fn` parses what a step passes to it, once, as it does what a caller sends. */
import { describe, expect, it } from 'vitest'
import { z } from 'zod'
import {
  fn,
  graph,
  limit,
  NonRetryableError,
  StepFailedError,
  task,
  type WorkflowContext,
  workflow,
} from '../../../../src/app/index.js'
import { errorOf } from '../entities/fixtures.js'
import { withHost } from './fixtures.js'

const shards = 1
const Euros = z
  .number()
  .max(5_000)
  .transform((euros) => 100 * euros)

function bankOf() {
  const paid: number[] = []
  const refund = fn('refund', { shards, input: Euros }, (_, cents) => void paid.push(cents))
  return { paid, refund }
}

type Refund = ReturnType<typeof bankOf>['refund']
const bankLimit = limit('bank', { concurrency: 1 })

const CALLS: Record<string, (ctx: WorkflowContext<number>, refund: Refund, euros: number) => Promise<unknown>> = {
  'ctx.run': (ctx, refund, euros) => ctx.run(refund, euros),
  'ctx.run with a limit': (ctx, refund, euros) => ctx.run(refund.withLimit(bankLimit), euros),
  'ctx.child': (ctx, refund, euros) => ctx.child(refund, euros),
  async 'a compensation'(ctx, refund, euros) {
    await ctx.step('charge', () => {}).compensate((undo) => undo.run(refund as never, euros))
    throw new NonRetryableError('undo it')
  },
}

describe.each(Object.entries(CALLS))('an fn that is called by %s', (_, call) => {
  it('gets its input parsed once, and none that its schema rejects', () => {
    const { paid, refund } = bankOf()
    const order = workflow('order', { shards }, (ctx, euros: number) => call(ctx, refund, euros))
    return withHost([order, refund], async ({ app, cluster }) => {
      await app.start(order, 3)
      const excessive = await app.start(order, 900_000)
      await cluster.clock.sleep('10s')
      expect(paid).toEqual([300])
      expect((await excessive.describe()).steps.map(({ error }) => error).join()).toMatch(/the input is invalid/)
    })
  })
})

it('a function can catch the rejection of an input, which is not retried', () => {
  let parses = 0
  const input = z.number().refine(() => ++parses < 0)
  const refund = fn('refund', { shards, input, maxAttempts: 5 }, () => {})
  const order = workflow('order', { shards }, (ctx) =>
    ctx.run(refund, 1).catch((error) => error instanceof StepFailedError && error.code),
  )
  return withHost([order, refund], async ({ app }) => {
    // The function's host tries first, and then the task's worker.
    expect([await app.invoke(order), parses]).toEqual(['INVALID_ARGUMENT', 2])
  })
})

it('every attempt gets the same parsed input, and no replay parses it again', () => {
  let serial = 0
  const seen: number[] = []
  const input = z.object({ serial: z.number().default(() => ++serial) })
  const flaky = fn('flaky', { shards, input, maxAttempts: 2 }, (ctx, parsed) => {
    seen.push(parsed.serial)
    if (ctx.attempt === 1) throw new Error('try again')
  })
  const order = workflow('order', { shards }, (ctx) => ctx.run(flaky, {}))
  return withHost([order, flaky], async ({ app }) => {
    await app.invoke(order)
    expect([seen, serial]).toEqual([[1, 1], 1])
  })
})

it('a large input is parsed too', () => {
  const measure = fn(
    'measure',
    {
      shards,
      input: z
        .string()
        .max(400_000)
        .transform((text) => [text]),
    },
    (_, texts) => texts.length,
  )
  const order = workflow('order', { shards }, (ctx, length: number) => ctx.run(measure, 'x'.repeat(length)))
  return withHost([order, measure], async ({ app }) => {
    expect(await app.invoke(order, 300_000)).toBe(1)
    expect(await errorOf(app.invoke(order, 500_000))).toMatch(/the input is invalid/)
  })
})

describe('a graph refuses an fn with an input schema', () => {
  const { refund } = bankOf()
  const free = fn('free', { shards }, () => {})

  it.each([
    ['as a task', graph('order', (w) => w.run(refund as never))],
    ['after another step', graph('order', (w) => w.after(w.sleep('1s')).run(refund as never))],
    ['with a limit', graph('order', (w) => w.run(refund.withLimit(bankLimit) as never))],
    ['as a compensation', graph('order', (w) => w.compensate(w.run(free, undefined)).run(refund as never))],
  ])('%s', (_, order) =>
    withHost([order], async ({ app }) => {
      expect(await errorOf(app.start(order))).toMatch(/cannot run refund@1 as a task.*input schema; use w\.child/)
    }),
  )
})

describe.each([
  ['fn', fn('refund', { shards }, (_, _euros: number) => {})],
  ['task', task('refund', (_, _euros: number) => {})],
])("a stub that is declared with %s() has no schema, so the worker's parses the input", (_, stub) => {
  const options = { shards, onFailure: 'fail' } as const

  it.each([
    ['a workflow function', workflow('order', options, (ctx, euros: number) => ctx.run(stub, euros))],
    ['a graph', graph('order', options, (w, euros: number) => w.run(stub, euros))],
  ])('in %s', (_, order) => {
    const { paid, refund } = bankOf()
    return withHost([order, refund], async ({ app }) => {
      await app.invoke('order', 3)
      expect(await errorOf(app.invoke('order', 900_000))).toMatch(/5000/)
      expect(paid).toEqual([300])
    })
  })
})
