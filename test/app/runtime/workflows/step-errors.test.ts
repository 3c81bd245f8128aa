import { describe, expect, it } from 'vitest'
import {
  entity,
  fn,
  graph,
  NonRetryableError,
  RejectedError,
  StepFailedError,
  task,
  type WorkflowContext,
  workflow,
} from '../../../../src/app/index.js'
import { setMaskedTexts } from '../../../../src/app/model/entity/calls/masking.js'
import { describeFailure } from '../../../../src/app/model/workflow/errors/failure.js'
import { packError, unpackError } from '../../../../src/app/process/subprocess/protocol.js'
import { expensive } from '../../../support/cases.js'
import { descriptionWhen, hasStep, withHost } from './fixtures.js'

const ONCE = { maxAttempts: 1 }
const MARKER = Symbol.for('shop.error')

class PaymentError extends Error {
  readonly [MARKER] = true
}
class CardError extends PaymentError {
  override name = 'CardError'
  readonly card = { last4: '4242', expires: new Date(5), token: Buffer.from('hi') }
  label(): string {
    return `card ${this.card.last4}`
  }
}
class SoldOut extends NonRetryableError {}

const CLASSES = [Error, TypeError, AggregateError, DOMException, PaymentError, CardError, NonRetryableError, SoldOut]
const ERRORS: (() => Error)[] = [
  () => new CardError('declined'),
  () => new PaymentError('no name of its own'),
  () => new SoldOut('gone', { code: 'SOLD_OUT' }),
  () =>
    new TypeError('fetch failed', { cause: Object.assign(new Error('refused'), { code: 'ECONNREFUSED', port: 1 }) }),
  () => new Error('plain cause', { cause: { attempts: [1, 2] } }),
  () => new AggregateError([new CardError('first'), 'second'], 'all failed'),
  () => new DOMException('too slow', 'TimeoutError'),
  () => Object.assign(new Error('clashing fields'), { step: 3, status: 'closed' }),
]

/** Everything that a catch block can find out. */
function observe(error: unknown): unknown {
  if (!(error instanceof Error)) return error
  const { name, message, code, cause, errors, ...fields } = error as AggregateError & { code?: unknown }
  return {
    text: String(error),
    code,
    fields: Object.entries(fields),
    classes: CLASSES.filter((type) => error instanceof type).map((type) => type.name),
    label: error instanceof CardError && error.label(),
    isMarked: MARKER in error,
    cause: observe(cause),
    errors: errors?.map(observe),
  }
}

const fail = (index: number) => Promise.reject(ERRORS[index]!())
const failTask = task('fail', ONCE, (_, index: number) => fail(index))
const failFlow = workflow('failFlow', { onFailure: 'fail' }, (ctx, index: number) => ctx.run(failTask, index))
const failGraph = graph('failGraph', { onFailure: 'fail' }, (w, index: number) => w.run(failTask, index))

it("a thrown string fails the run as its step's error, and reaches the parent as a string", () => {
  const child = workflow('child', { onFailure: 'fail' }, (ctx) => ctx.step('load', ONCE, () => Promise.reject('gone')))
  const parent = workflow('parent', (ctx) => ctx.child(child, undefined).catch((error) => error))
  return withHost([child, parent], async ({ app }) => {
    expect(await app.invoke(parent)).toBe('gone')
  })
})

describe("a step's error", () => {
  expensive(it).each<[string, (ctx: WorkflowContext, index: number) => Promise<unknown>]>([
    ['an inline step', (ctx, index) => ctx.step('a', ONCE, () => fail(index))],
    ['a transaction', (ctx, index) => ctx.transaction('a', ONCE, () => fail(index))],
    ['a task', (ctx, index) => ctx.run(failTask, index)],
    [
      'a subprocess',
      (ctx, index) => ctx.step('a', ONCE, () => Promise.reject(unpackError(packError(ERRORS[index]!())))),
    ],
    ['a child', (ctx, index) => ctx.child(failFlow, index)],
    ['a map of graphs', (ctx, index) => ctx.map(failGraph, [index])],
  ])('from %s looks as in plain JavaScript, after a restart', async (_, ask) => {
    const flow = workflow('flow', async (ctx) => {
      const seen = await Promise.all(ERRORS.map((_, index) => ask(ctx, index).catch(observe)))
      await ctx.waitForSignal('go')
      return seen
    })
    await withHost([flow, failTask, failFlow, failGraph], async ({ app, cluster, hosts }) => {
      const run = await app.start(flow, undefined)
      await descriptionWhen(cluster, run, hasStep('go'))
      await hosts[0]!.restart()
      await run.signal('go')
      expect(await run.result()).toEqual(ERRORS.map((create) => observe(create())))
    })
  })

  it('keeps its fields when a hundred steps fail at once', async () => {
    const flow = workflow('flow', (ctx) =>
      Promise.all(Array.from({ length: 100 }, () => ctx.step('a', ONCE, () => fail(0)).catch(observe))),
    )
    await withHost([flow], async ({ app }) => {
      expect(await app.invoke(flow, undefined)).toEqual(Array(100).fill(observe(ERRORS[0]!())))
    })
  })

  it('from a command is its rejection, with the details', async () => {
    const take = () => {
      throw new RejectedError('NO_FUNDS', { balance: 3 })
    }
    const Purse = entity('purse', { initialState: () => ({}), events: {} }, { commands: { take } })
    const detailsOf = (error: unknown) =>
      error instanceof RejectedError && error instanceof StepFailedError && error.details
    const flow = workflow('flow', (ctx) => ctx.call(Purse, 'a').take().catch(detailsOf))
    await withHost([flow, Purse], async ({ app }) => expect(await app.invoke(flow, undefined)).toEqual({ balance: 3 }))
  })

  it('stops a function that reads a field which could not be stored', async () => {
    const charge = () => Promise.reject(Object.assign(new Error('no'), { response: new Response() }))
    const flow = workflow('flow', (ctx) => ctx.step('a', ONCE, charge).catch((error) => error.response?.status))
    await withHost([flow], ({ app }) => expect(app.invoke(flow, undefined)).rejects.toThrow(/STUCK.*field response/))
  })

  it('has no secret in its fields', ({ onTestFinished }) => {
    setMaskedTexts(['sk_live_1'])
    onTestFinished(() => setMaskedTexts([]))
    const error = Object.assign(new Error(), { headers: { key: 'Bearer sk_live_1' }, body: Buffer.from('sk_live_1') })
    expect(describeFailure(error)).toMatchObject({
      fields: { headers: { key: 'Bearer [secret]' } },
      omittedFields: ['body'],
    })
  })
})

describe('a charge that returns a Response', () => {
  let charges = 0
  const charge = (): unknown => {
    charges++
    return new Response()
  }
  const chargeTask = task('charge', charge)
  const chargeFn = fn('chargeFn', charge)
  const caught = (ask: (ctx: WorkflowContext) => Promise<unknown>) =>
    workflow('flow', { onFailure: 'fail' }, (ctx) => ask(ctx).catch(() => 'caught'))
  const caughtInGraph = graph('flow', { onFailure: 'fail' }, (w) => {
    const step = w.run(chargeTask)
    w.catch(step)
    return step
  })

  expensive(it).each([
    ['an inline step', caught((ctx) => ctx.step('charge', charge))],
    ['a task', caught((ctx) => ctx.run(chargeTask))],
    ['a child', caught((ctx) => ctx.child(chargeFn, undefined))],
    ['a graph', caughtInGraph],
  ])('in %s is neither caught nor repeated, and can be completed', async (_, flow) => {
    charges = 0
    await withHost([flow, chargeTask, chargeFn], async ({ app, cluster }) => {
      const run = await app.start(flow, undefined)
      await expect(run.result()).rejects.toThrow(/STUCK.*class Response.*has had its effect/)
      await Promise.allSettled([run.retry()])
      const { workflow: name, id, step } = (await run.describe()).stuckOn!
      await app.getRun(name, id).complete(step!, 'paid')
      const { result } = await descriptionWhen(cluster, run, ({ status }) => status === 'completed')
      expect({ result, charges }).toEqual({ result: 'paid', charges: 1 })
    })
  })
})
