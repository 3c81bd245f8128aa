import { describe, expect, it } from 'vitest'
import { type App, consumer, entity, fn, type RunOptions, task, workflow } from '../../../../src/app/index.js'
import { loadRows, SAVED_RELEASES } from '../../../support/saved-rows.js'
import { errorOf } from '../entities/fixtures.js'
import { type Scenario, withHost } from './fixtures.js'
import { agent, cart, later, Sender, savedStartsOf } from './saved-starts.js'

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
  it('takes its signal as withSignal, and refuses other forms instead of dropping them', () =>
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

describe.each(SAVED_RELEASES)('the starts that %s has stored', (release) => {
  function withStoredRows(body: (app: App) => Promise<void>): Promise<void> {
    return withHost([], async ({ cluster, addHost }) => {
      const app = await loadRows(cluster, savedStartsOf(release))
      await addHost([cart, later, agent, Sender])
      await body(app)
    })
  }

  it('replay with their options', () =>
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
