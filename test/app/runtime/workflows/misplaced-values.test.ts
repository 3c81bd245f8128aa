/** A run refuses what an entity does: NaN in the state that it passes on, and options where they would be dropped. */
import { describe, expect, it } from 'vitest'
import { entity, graph, task, type WorkflowContext, workflow } from '../../../../src/app/index.js'
import { errorOf } from '../entities/fixtures.js'
import { PRODUCTION, startIn, withHost } from './fixtures.js'

type Handler = (ctx: WorkflowContext<unknown>, input: unknown) => Promise<unknown>

const charge = task('charge', (_, cents: number, ..._ignored: object[]) => cents)
const fetchPage = task('fetch-page', (_, options: { timeout: number }) => options.timeout)
const Account = entity(
  'account',
  { shards: 1, initialState: () => ({}), events: {} },
  { commands: { add: (_, cents: number, ..._ignored: object[]) => cents } },
)
const continueWith =
  (next: unknown): Handler =>
  async (ctx, input) =>
    input === 'first' ? ctx.continueAsNew(next) : 1

function resultOf(format: number, flow: object, input: unknown = 'first'): Promise<string> {
  let result = ''
  return withHost(
    [flow, charge, fetchPage, Account],
    async (scenario) => {
      const run = await startIn(format, scenario, () => scenario.app.start('flow', input))
      result = await errorOf(run.result({ timeout: '2s' }))
    },
    PRODUCTION,
  ).then(() => result, String)
}

const MISTAKES: [string, Handler, RegExp][] = [
  ['NaN for the next round', continueWith({ total: Number.NaN }), /the input\.total is NaN/],
  ['an invalid date for the next round', continueWith([new Date('?')]), /the input\[0\] is an invalid date/],
  ['options after the arguments', (ctx) => ctx.run(charge, 1, { timeout: '5s' }), /argument 2 .* timeout/],
  ['a key after the arguments', (ctx) => ctx.run(charge, 1, { idempotencyKey: 'k' }), /argument 2 .* idempotencyKey/],
  ['a key in a call', (ctx) => ctx.call(Account, 'a').add(1, { idempotencyKey: 'k' }), /argument 2 .* exactly once/],
  [
    'options in a compensation',
    (ctx) => ctx.run(charge, 1).compensate((undo) => undo.run(charge, 1, { maxAttempts: 9 })),
    /argument 2 .* maxAttempts/,
  ],
]

describe.each(MISTAKES)('%s', (_, handler, refusal) => {
  it('stops a new run', async () => expect(await resultOf(10, workflow('flow', handler))).toMatch(refusal))
  it('does not stop a run of format 9', async () => {
    const late = workflow('flow', (ctx, input: unknown) => ctx.sleep('upgrade', '1s').then(() => handler(ctx, input)))
    expect(await resultOf(9, late)).toBe('no error')
  })
})

it.each([
  [10, /argument 2 .* timeout/],
  [9, /no error/],
])('options after the arguments in a graph of format %d give %s', async (format, expected) => {
  const flow = graph('flow', (w) => w.run(charge, 1, { timeout: '5s' }))
  expect(await resultOf(format, flow)).toMatch(expected)
})

it.each<[string, Handler, unknown?]>([
  ['a declared parameter that looks like options', (ctx) => ctx.run(fetchPage, { timeout: 5 })],
  ['further data', (ctx) => ctx.run(charge, 1, { timeout: 5, url: '/' }, {})],
  ['infinity for the next round', continueWith(Number.POSITIVE_INFINITY)],
  [
    'NaN that the round was given',
    async (ctx, input) => (Array.isArray(input) ? ctx.continueAsNew({ sample: input[0] }) : 1),
    [Number.NaN],
  ],
])('a function may pass %s', async (_, handler, input) => {
  expect(await resultOf(10, workflow('flow', handler), input)).toBe('no error')
})
