import { readFileSync } from 'node:fs'
import { describe, expect, it } from 'vitest'
import { type App, consumer, entity, fn, type RunOptions, task, workflow } from '../../../../src/app/index.js'
import type { RowKey } from '../../../../src/app/model/entity/rows.js'
import { errorOf } from '../entities/fixtures.js'
import { type Scenario, withHost } from './fixtures.js'

const cartOf = (name: string) =>
  workflow(name, { shards: 1 }, async (ctx, label: string) => [label, await ctx.waitForSignal('add')])
const cart = cartOf('cart')
const PEN = { name: 'add', data: 'pen' }

interface Start {
  readonly id: string
  readonly options: RunOptions
}

const Till = entity(
  'till',
  { shards: 1, initialState: () => ({}), events: { sold(_, _start: Start) {} } },
  {
    commands: {
      start: (ctx, { id, options }: Start) => ctx.send(cart, id).start('new', options),
      sell: (ctx, start: Start) => ctx.emit('sold', start),
    },
  },
)
const relay = workflow('relay', { shards: 1 }, async (ctx, { id, options }: Start) => {
  await ctx.send(cart, id).start('new', options)
})
const sales = consumer('sales', { source: Till, maxAttempts: 1 }, (batch, ctx) => {
  for (const [, { id, options }] of batch.flatMap(({ events }) => events)) ctx.send(cart, id).start('new', options)
})

async function startByConsumer({ app, cluster }: Scenario, start: Start): Promise<void> {
  await app.entity(Till, start.id).sell(start)
  for (;;) {
    const { lag, deadLetters } = await app.consumer(sales).status()
    const deadLetter = deadLetters.find(({ id }) => id === start.id)
    if (deadLetter !== undefined) throw new Error(deadLetter.error)
    if (lag === 0) return
    await cluster.clock.sleep('100ms')
  }
}

const SENDERS: readonly [string, (scenario: Scenario, start: Start) => Promise<unknown>][] = [
  ['an entity', ({ app }, start) => app.entity(Till, 'a').start(start)],
  ['a workflow', ({ app }, start) => app.invoke(relay, start)],
  ['a consumer', startByConsumer],
  [
    'the SDK',
    ({ app }, { id, options }) => app.start(cart, 'new', typeof options === 'object' ? { ...options, id } : options),
  ],
]

describe.each(SENDERS)('a start by %s', (_, start) => {
  it('takes its signal as withSignal, and refuses the forms of 0.6.0 instead of dropping them', () =>
    withHost([cart, Till, relay, sales], async (scenario) => {
      const attempt = (id: string, options: unknown) => start(scenario, { id, options: options as RunOptions })
      await attempt('correct', { withSignal: PEN, fairnessKey: 'acme' })
      const run = scenario.app.getRun(cart, 'correct')
      expect(await run.result()).toEqual(['new', 'pen'])
      expect((await run.describe()).fairnessKey).toBe('acme')
      expect(await errorOf(attempt('signal', { signal: PEN }))).toMatch(/no option "signal"; expected .*withSignal/)
      expect(await errorOf(attempt('string', 'acme'))).toMatch(/is "acme"; expected an object with named options/)
    }))
})

describe('the starts that 0.6.0 has stored', () => {
  const later = cartOf('later')
  const agent = workflow('agent', { shards: 1 }, async (ctx) => {
    await ctx.send(cart, 'c').start('sent', { reuseId: 'ifEnded', withSignal: PEN, priority: 2 })
    return ctx.waitForSignal('end')
  })

  /**
   * The file has the rows that c5d8e734 left: a run of `agent` that waits for its signal, and a till whose outbox holds
   * two starts of `later`, one with the option `signal` and one with a string for its fairness key.
   */
  function withStoredRows(body: (app: App) => Promise<void>): Promise<void> {
    const text = readFileSync('test/app/runtime/workflows/start-options-0.6.0.json', 'utf8')
    const rows: [RowKey, base64: string][] = JSON.parse(text)
    return withHost([], async ({ cluster, addHost }) => {
      // The rows are from the first seconds of another simulation.
      await cluster.clock.sleep('5s')
      for (const [key, value] of rows)
        await cluster.db.put(key, Buffer.from(value, 'base64'), { codec: 'msgpack', raw: true })
      await addHost([cart, later, agent, Till])
      await body(await cluster.app({ name: 'test' }))
    })
  }

  it('replay under code that says withSignal', () =>
    withStoredRows(async (app) => {
      const run = app.getRun(agent, 'a')
      await run.signal('end', 'done')
      expect(await run.result()).toBe('done')
    }))

  it('keep their signal and their fairness key in an outbox', () =>
    withStoredRows(async (app) => {
      expect(await app.getRun(later, 'signalled').result()).toEqual(['a', 'ink'])
      const keyed = app.getRun(later, 'keyed')
      await keyed.signal('add', 'cup')
      expect((await keyed.describe()).fairnessKey).toBe('acme')
    }))
})

it.each([
  ['task', () => task('a', { concurrency: 1 } as never, () => {})],
  ['fn', () => fn('a', { concurrency: 1 } as never, () => {})],
  ['workflow', () => workflow('a', { concurrency: 1 } as never, async () => {})],
])('a %s refuses concurrency, which reads like a bound across all hosts', (_, define) => {
  expect(define).toThrow(/no option "concurrency"; expected .*concurrencyPerHost/)
})
