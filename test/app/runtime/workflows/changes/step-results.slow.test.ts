import { expect, it } from 'vitest'
import { NonRetryableError, task, type WorkflowContext, workflow } from '../../../../../src/app/index.js'
import { checkReplay } from '../../../../../src/testing/index.js'
import { errorOf } from '../../entities/fixtures.js'
import { descriptionWhen, hasStep, Wallet, withHost } from '../fixtures.js'

type Ask = (ctx: WorkflowContext, item: string) => Promise<unknown>

const price = task('price', (_, item: string) => item.length)
const quote = workflow('quote', { shards: 1 }, async (ctx) => ctx.runId.length)
/** The subject ends in half an emoji, as a shortened text may. */
const withSubject: Ask = (ctx, item) => ctx.step('price', { subject: `${item}😀`.slice(0, -1) }, () => item.length)
const withoutSubject: Ask = (ctx, item) => ctx.step('price', () => item.length)

function orderOf(ask: Ask, items = ['pen', 'paper']) {
  return workflow('order', { shards: 1 }, async (ctx) => {
    for (const item of items) await ask(ctx, item)
  })
}

async function replayError(before: ReturnType<typeof orderOf>, after: typeof before): Promise<string> {
  let error = ''
  await withHost([before, price, quote, Wallet], async ({ app }) => {
    const run = await app.start(before)
    await run.result()
    error = await errorOf(checkReplay(after, await run.journal()))
  })
  return error
}

it.each<[string, Ask, RegExp]>([
  ['inline steps with subjects', withSubject, /inline step price with another subject/],
  ['children with ids', (ctx, id) => ctx.child(quote, undefined, { id }), /child run quote with another id/],
  ['tasks', (ctx, item) => ctx.run(price, item), /other arguments/],
  ['commands', (ctx, item) => ctx.call(Wallet, item).add(1), /other arguments/],
  ['questions', (ctx, question) => ctx.waitForSignal('price', { question, timeout: 1 }), /other arguments/],
])('a run diverges if %s of one name change places', async (_, ask, expected) => {
  expect(await replayError(orderOf(ask), orderOf(ask, ['paper', 'pen']))).toMatch(expected)
})

it.each([
  ['gains', withoutSubject, withSubject],
  ['loses', withSubject, withoutSubject],
])('a run goes on if a step %s its subject', async (_, before, after) => {
  expect(await replayError(orderOf(before), orderOf(after))).toBe('no error')
})

it('a run diverges if the code expects the results that a map has dropped', async () => {
  const dropping = orderOf((ctx) => ctx.map(quote, [undefined], { collect: false }))
  const collecting = orderOf((ctx) => ctx.map(quote, [undefined]))
  expect(await replayError(dropping, collecting)).toMatch(/map quote ran with collect: false/)
})

it('a run goes on after an operator has completed its map without a value', () => {
  const broken = workflow('broken', { shards: 1 }, () => Promise.reject(new NonRetryableError('no')))
  const order = orderOf((ctx) => ctx.map(broken, [undefined]), ['pen'])
  return withHost([order, broken], async ({ app, cluster }) => {
    const run = await app.start(order)
    await descriptionWhen(cluster, run, hasStep('broken', 'stuck'))
    await run.complete('broken', undefined)
    expect(await errorOf(run.result())).toBe('no error')
  })
})
