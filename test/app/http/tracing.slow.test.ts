import { context, propagation, SpanStatusCode, trace } from '@opentelemetry/api'
import { InMemorySpanExporter, type ReadableSpan, SimpleSpanProcessor } from '@opentelemetry/sdk-trace-base'
import { NodeTracerProvider } from '@opentelemetry/sdk-trace-node'
import { afterAll, beforeAll, beforeEach, expect, it, onTestFinished } from 'vitest'
import { type CreateAppOptions, entity, expose, graph, RetryAfter, task, workflow } from '../../../src/app/index.js'
import { keys } from '../../../src/app/model/entity/rows.js'
import { type LocalCluster, startLocalCluster } from '../../../src/testing/index.js'
import { Cart, openApp, post } from './fixtures.js'

const pack = task('pack', async (ctx) => {
  if (ctx.attempt === 1) throw new RetryAfter(1)
  await ctx.app.entity(Cart, 'a').whoAmI()
})
const ship = graph('ship', { shards: 1 }, (w, _: unknown) => w.run(pack))
const checkout = graph('checkout', { shards: 1 }, (w) => w.child(ship, w.waitForSignal('paid')))
const Order = entity(
  'order',
  { initialState: () => ({}), events: {}, shards: 1 },
  { commands: { place: (ctx): void => ctx.send(checkout, ctx.id).start() } },
)

const exporter = new InMemorySpanExporter()
let cluster: LocalCluster
beforeAll(async () => {
  new NodeTracerProvider({ spanProcessors: [new SimpleSpanProcessor(exporter)] }).register()
  cluster = await startLocalCluster({ nodes: 1 })
})
beforeEach(() => exporter.reset())
afterAll(async () => {
  for (const api of [trace, context, propagation]) api.disable()
  await cluster.stop()
})

async function open(options: Partial<CreateAppOptions>) {
  const app = await openApp(cluster, { tracing: true, replaceHost: false, ...options })
  onTestFinished(() => app.close())
  return app
}

const spansNamed = (name: string) => exporter.getFinishedSpans().filter((span) => span.name === name)

function ancestryOf(span: ReadableSpan | undefined): string[] {
  if (span === undefined) return []
  const parent = exporter
    .getFinishedSpans()
    .find((each) => each.spanContext().spanId === span.parentSpanContext?.spanId)
  return [...ancestryOf(parent), span.name]
}

function inSpan(name: string, action: () => Promise<unknown>): Promise<unknown> {
  return trace.getTracer('test').startActiveSpan(name, (span) => action().finally(() => span.end()))
}

it('one trace covers request, command, message, child run and task, across hosts and a restart', async () => {
  await open({ modules: [Order, Cart, pack] })
  const firstOwner = await open({ modules: [checkout, ship] })
  const web = await open({
    http: '127.0.0.1:0',
    expose: [expose(Order, { commands: ['place'], authorize: 'everybody' })],
  })
  const traceId = 'ab'.repeat(16)
  await fetch(`${web.url}/order/1/place`, post([], { traceparent: `00-${traceId}-${'cd'.repeat(8)}-01` }))
  await expect.poll(() => spansNamed('message checkout.start'), { timeout: 60_000 }).toHaveLength(1)
  await firstOwner.close()
  await open({ modules: [checkout, ship] })
  await web.getRun(checkout, '1').signal('paid', true)
  await web.getRun(checkout, '1').result()

  const [last] = spansNamed('command cart.whoAmI')
  expect(last!.spanContext().traceId).toBe(traceId)
  expect(ancestryOf(last)).toEqual([
    'POST /order/:id/place',
    'command order.place',
    'message checkout.start',
    'message ship.startChild',
    'task pack@1',
    'command cart.whoAmI',
  ])
  expect(spansNamed('message checkout.start')).toHaveLength(1)
  expect(spansNamed('task pack@1').map(({ status }) => status.code)).toEqual([
    SpanStatusCode.ERROR,
    SpanStatusCode.UNSET,
  ])
})

it('a workflow function has one span per attempt of a step, however often it is replayed', async () => {
  const order = workflow('order', { shards: 1 }, async (ctx) => {
    for (let item = 0; item < 2; item++) await ctx.step('price', () => inSpan('own', async () => 1))
    await ctx.waitForSignal('paid')
    await ctx.run(pack)
    await ctx.call(Cart, 'b').credit()
  })
  const options = { name: 'functions', modules: [order, pack, Cart] }
  const first = await open(options)
  const run = await first.start(order, undefined, { id: 'a' })
  await expect.poll(async () => (await run.describe()).steps.at(-1)!.name, { timeout: 60_000 }).toBe('paid')
  await first.close()
  const continued = (await open(options)).getRun(order, 'a')
  await continued.signal('paid', true)
  await continued.result()

  const paths = () => exporter.getFinishedSpans().map((span) => ancestryOf(span).join(' > '))
  await expect
    .poll(() => paths().sort())
    .toEqual([
      'command order.signal',
      'command order.start',
      'command order.start > message cart.credit',
      'command order.start > step price',
      'command order.start > step price',
      'command order.start > step price > own',
      'command order.start > step price > own',
      'command order.start > task pack@1',
      'command order.start > task pack@1',
      'command order.start > task pack@1 > command cart.whoAmI',
    ])
  expect(spansNamed('step price').map(({ attributes }) => attributes['holdfast.step'])).toEqual(['price', 'price#2'])
})

it('keeps the traces of calls in one batch apart', async () => {
  const cart = (await open({ name: 'batch', modules: [Cart] })).entity(Cart, 'a')
  await Promise.all([inSpan('ann', () => cart.whoAmI()), inSpan('bob', () => cart.whoAmI()), cart.whoAmI()])
  expect(spansNamed('command cart.whoAmI').map((span) => ancestryOf(span).slice(0, -1))).toEqual([['ann'], ['bob'], []])
})

it.each([false, true])('records spans and stores their context only with tracing: %s', async (tracing) => {
  const name = `tracing-${tracing}`
  const app = await open({ name, tracing, modules: [checkout] })
  await inSpan('caller', () => app.start(checkout, undefined, { id: 'a' }))
  const commit = await cluster.db.get(keys.commit({ shard: { app: name, type: 'checkout', number: 0 }, id: 'a' }, 1))
  expect(JSON.stringify(commit).includes('traceparent')).toBe(tracing)
  expect(exporter.getFinishedSpans()).toHaveLength(tracing ? 2 : 1)
})
