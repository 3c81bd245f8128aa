// While the holders of a limit wait for their retries, nothing fails. An operator must still learn that nothing gets done.
import { describe, expect, it } from 'vitest'
import { entity, graph, limit, NonRetryableError, task, workflow } from '../../../../src/app/index.js'
import type { RowKey } from '../../../../src/app/model/entity/rows.js'
import { problemTitle } from '../../../../src/app/runtime/diagnostics/problems.js'
import { readAppHealth } from '../../../../src/platform/deploy/health.js'
import { simulate } from '../../../../src/testing/index.js'

const SHORT = 3
const LONG = 6
const perEndpoint = limit('per-endpoint', { concurrency: 1, perKey: true, ordered: true })
const RETRIES = { maxAttempts: 100, backoff: { initial: '1h', max: '1h' } } as const

/** The name of an endpoint begins with what it does. */
function post(endpoint: string): void {
  if (endpoint.startsWith('down')) throw new Error('the endpoint answered 503')
  if (endpoint.startsWith('gone')) throw new NonRetryableError('the endpoint answered 410')
}

const options = { shards: 2, limit: (endpoint: string) => perEndpoint.key(endpoint) }
const deliver = workflow('deliver', options, async (ctx, endpoint: string) => {
  await ctx.step('post', RETRIES, () => post(endpoint))
  await ctx.sleep('pause', '1h')
})
const postTask = task('post', RETRIES, (_, endpoint: string) => post(endpoint))
const plan = graph('plan', options, (w, endpoint: string) => w.run(postTask, endpoint))
const Other = entity('other', { shards: 1, initialState: () => ({}), events: {} }, { commands: {} })

interface Scenario {
  readonly waiters: Readonly<Record<string, number>>
  readonly definition?: typeof deliver | typeof plan
  readonly only?: readonly string[]
  readonly mayRead?: (key: RowKey) => Promise<boolean>
}

/** Starts a holder and the waiters of each endpoint, and returns the problems of queues. */
function blockedQueuesOf({ waiters, definition = deliver, only, mayRead = async () => true }: Scenario) {
  const ignore = () => {}
  const cluster = simulate({ seed: 1, nodes: 1, logger: { debug: ignore, info: ignore, warn: ignore, error: ignore } })
  return cluster.run(async () => {
    const limits = { inlineWaitersMax: SHORT + 1 }
    const host = await cluster.host({ name: 'test', modules: [deliver, plan, postTask, Other], limits })
    for (const [endpoint, count] of Object.entries(waiters))
      for (let n = 0; n <= count; n++)
        await host.start(definition as typeof deliver, endpoint, { id: `${endpoint}-${n}` })
    await cluster.clock.sleep('10s')
    const query = { db: cluster.db, nowMs: cluster.clock.nowMs(), mayRead }
    const { problems } = await readAppHealth(query, 'test', only)
    return problems.filter(({ kind }) => kind === 'blockedQueue' || kind === 'unchecked')
  })
}

describe('a long queue of a limit', () => {
  it.each([
    [
      'a function that waits to retry',
      deliver,
      'down',
      'the last attempt of the step post failed: Error: the endpoint answered 503',
    ],
    [
      'a graph that waits to retry',
      plan,
      'down',
      'the last attempt of the step post failed: Error: the endpoint answered 503',
    ],
    ['a stuck function', deliver, 'gone', 'the endpoint answered 410'],
    ['a stuck graph', plan, 'gone', 'the endpoint answered 410'],
  ])('is a problem if it is held by %s', async (_, definition, endpoint, failure) => {
    const problems = await blockedQueuesOf({ definition, waiters: { [endpoint]: LONG } })
    const cause = expect.stringContaining(
      `${failure}; this run holds the limit per-endpoint/${endpoint}, which has ${LONG} waiters`,
    )
    expect(problems).toMatchObject([{ type: definition.type, id: `${endpoint}-0`, count: LONG, cause }])
  })

  it('is added up with the other blocked ones, and the longest is named', async () => {
    const many = Object.fromEntries(Array.from({ length: 20 }, (_, n) => [`down${n}`, LONG]))
    const problems = await blockedQueuesOf({ waiters: { ...many, down: LONG + 1, up: LONG + 2 } })
    expect(problems).toMatchObject([{ id: 'down-0', cause: expect.stringContaining('20 more queues are held up too') }])
    expect(problemTitle(problems[0]!)).toBe(`${21 * LONG + 1} waiters behind failing runs`)
  })

  it.each<[string, Scenario]>([
    ['its holder is healthy', { waiters: { up: LONG } }],
    ['only a short queue has a failing holder', { waiters: { up: LONG, down: SHORT } }],
    ['only other types are checked', { waiters: { down: LONG }, only: ['plan', 'other'] }],
    [
      'the user may not inspect its holder',
      { waiters: { down: LONG }, mayRead: async (key) => !`${key}`.includes('deliver') },
    ],
    [
      'the user may not inspect limits',
      { waiters: { down: LONG }, mayRead: async (key) => !`${key}`.includes('limiter') },
    ],
  ])('is not a problem if %s', async (_, scenario) => {
    expect(await blockedQueuesOf(scenario)).toEqual([])
  })
})
