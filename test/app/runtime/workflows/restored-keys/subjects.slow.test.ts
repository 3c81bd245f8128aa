import { describe, expect, it } from 'vitest'
import { type TaskContext, type WorkflowContext, workflow } from '../../../../../src/app/index.js'
import { errorOf } from '../../entities/fixtures.js'
import { PRODUCTION, withHost } from '../fixtures.js'

type Body = (ctx: WorkflowContext<unknown>, input: unknown) => Promise<unknown>

const ADVICE = "ctx.step('charge', { subject: orderId }"
const KEY = /^[0-9a-f]{32}$/
const readKey = (step: TaskContext) => step.idempotencyKey
const reserve: Body = (ctx) => ctx.step('reserve', () => 7)
const flowOf = (body: Body) => workflow('flow', { shards: 1 }, body)

function afterResult(body: Body): Body {
  return (ctx, input) => reserve(ctx, input).then(() => body(ctx, input))
}

const UNSTABLE: Record<string, Body> = {
  'after a result': afterResult((ctx) => ctx.step('charge', readKey)),
  'from a copy of the context': afterResult((ctx) => ctx.step('charge', (step) => readKey({ ...step }))),
  'with its errors caught': afterResult((ctx) =>
    ctx.step('charge', { maxAttempts: 1 }, readKey).catch(() => 'declined'),
  ),
  twice: afterResult((ctx) => ctx.step('charge', readKey).then(() => ctx.step('charge', readKey))),
  'in a later round': async (ctx, input) => (input ? ctx.step('charge', readKey) : ctx.continueAsNew('again')),
}
const STABLE: Record<string, Body> = {
  'comes first': (ctx) => ctx.step('charge', readKey),
  'has a subject': afterResult((ctx) => ctx.step('charge', { subject: 'order-1' }, readKey)),
  'has the number 0 as its subject': afterResult((ctx) => ctx.step('charge', { subject: 0 }, readKey)),
  'does not read its key': afterResult((ctx) => ctx.step('charge', ({ runId }) => runId)),
}

describe.each(Object.entries(UNSTABLE))('a step without a subject that reads its key %s', (_, body) => {
  it('makes its run stuck in development', () =>
    withHost([flowOf(body)], async ({ app }) => {
      const run = await app.start('flow')
      expect(await errorOf(run.result())).toContain(ADVICE)
      expect((await run.describe()).status).toBe('stuck')
    }))

  it('gets the key in production, and its run one warning', () =>
    withHost(
      [flowOf(body)],
      async ({ app }) => {
        const run = await app.start('flow')
        expect(await run.result()).toMatch(KEY)
        expect((await run.describe()).warnings).toEqual([expect.stringContaining(ADVICE)])
      },
      PRODUCTION,
    ))
})

it.each(Object.entries(STABLE))('a step that %s is accepted', (_, body) =>
  withHost([flowOf(body)], async ({ app }) => {
    expect(await errorOf(app.invoke('flow'))).toBe('no error')
  }),
)

it('a number is the same subject as its text, so changing one to the other needs no patch', () => {
  const flowWith = (subject: string | number) =>
    flowOf((ctx) => ctx.step('charge', { subject }, readKey).then(() => ctx.waitForSignal('end')))
  return withHost([flowWith('42')], async ({ app, hosts, cluster }) => {
    const run = await app.start('flow')
    await cluster.clock.sleep('1s')
    await hosts[0]!.restart({ modules: [flowWith(42)] })
    await run.signal('end', 'done')
    expect(await run.result()).toBe('done')
  })
})

it('NaN is not a subject, because every failed calculation would share it', () =>
  withHost([flowOf((ctx) => ctx.step('charge', { subject: Number.NaN }, readKey))], async ({ app }) => {
    expect(await errorOf(app.invoke('flow'))).toMatch(/subject is NaN/)
  }))

it('the stuck run can be retried once its step has a subject', () => {
  let options = {}
  return withHost([flowOf(afterResult((ctx) => ctx.step('charge', options, readKey)))], async ({ app }) => {
    const run = await app.start('flow')
    await errorOf(run.result())
    options = { subject: 'order-1' }
    await run.retry()
    expect(await run.result()).toMatch(KEY)
  })
})
