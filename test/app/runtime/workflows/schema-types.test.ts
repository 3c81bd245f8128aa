import { describe, expect, expectTypeOf, it } from 'vitest'
import { z } from 'zod'
import { type App, expose, fn, graph, workflow } from '../../../../src/app/index.js'
import type { Client } from '../../../../src/browser/index.js'
import { withHost } from './fixtures.js'

const Order = z.object({ seats: z.string().transform(Number), plan: z.string().default('basic') })
const SENT = { seats: '2' }
const PARSED = { seats: 2, plan: 'basic' }

const schemas = { input: Order, signals: { end: Order }, updates: { change: { input: Order, output: Order } } }
const subscription = workflow('subscription', schemas, async (ctx, order) => {
  ctx.onUpdate('change', ({ seats }) => ({ seats: seats.toFixed() }))
  return [order, await ctx.waitForSignal('end')]
})
const echo = fn('echo', { input: Order }, (_, order) => order)
const relay = graph('relay', { input: Order }, (w, order) => w.child(echo, { seats: String(order.seats) }))
const parent = workflow('parent', (ctx) => ctx.child(echo, SENT))
const exposure = expose(subscription, {
  operations: ['start', 'result'],
  signals: ['end'],
  updates: ['change'],
  authorize: 'everybody',
})

describe('a schema with a default and a transform', () => {
  it('takes the unparsed input, signals and updates of a workflow', () =>
    withHost([subscription], async ({ app }) => {
      const run = await app.start(subscription, SENT)
      expect(await run.update('change', SENT)).toEqual(PARSED)
      await run.signal('end', SENT)
      expect(await run.result()).toEqual([PARSED, PARSED])
    }))

  it.each<[string, (app: App) => Promise<typeof PARSED>]>([
    ['function', (app) => app.invoke(echo, SENT)],
    ['graph', (app) => app.invoke(relay, SENT)],
    ['child', (app) => app.invoke(parent)],
  ])('takes the unparsed input of a %s', (_, invoke) =>
    withHost([echo, relay, parent], async ({ app }) => {
      expect(await invoke(app)).toEqual(PARSED)
    }),
  )

  it('leaves the input of the next round as the function has passed it', () => {
    const grow = workflow('grow', { input: Order }, async (ctx, order) =>
      order.seats < 2 ? ctx.continueAsNew(PARSED) : order,
    )
    return withHost([grow], async ({ app }) => {
      expect(await app.invoke(grow, { seats: '1' })).toEqual(PARSED)
    })
  })

  it('refuses a parsed value, as the compiler does', () =>
    withHost([subscription], async ({ app }) => {
      // @ts-expect-error The schema takes the seats as a string.
      await expect(app.start(subscription, PARSED)).rejects.toThrow('seats')
    }))
})

it.each(['signals', 'updates'])('refuses to expose an undeclared name in %s', (kind) => {
  expect(() => expose(subscription, { ...({ [kind]: ['other'] } as object), authorize: 'everybody' })).toThrow(
    `a name in ${kind} is "other"`,
  )
})

// The compiler checks this function. It never runs.
void [exposure, callFromPage]

async function callFromPage(client: Client<{ expose: [typeof exposure] }>) {
  const run = await client.start('subscription', SENT)
  expectTypeOf(await run.update('change', SENT)).toEqualTypeOf<typeof PARSED>()
  await run.signal('end', SENT)
  // @ts-expect-error The schema takes the seats as a string.
  await run.signal('end', PARSED)
}
