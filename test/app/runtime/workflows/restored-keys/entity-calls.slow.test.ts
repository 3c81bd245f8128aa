import { expect, it } from 'vitest'
import { entity, workflow } from '../../../../../src/app/index.js'
import { errorOf } from '../../entities/fixtures.js'
import { withHost } from '../fixtures.js'

const Counter = entity(
  'counter',
  { shards: 1, retention: '1h', initialState: () => ({ count: 0 }), events: { added: (state) => void state.count++ } },
  { commands: { add: (ctx) => ctx.emit('added') }, views: { count: (state) => state.count } },
)

const flow = workflow('flow', { shards: 1 }, (ctx) =>
  ctx.step('add', { maxAttempts: 1 }, async ({ app, idempotencyKey }) => {
    await app.entity(Counter, 'a').withOptions({ idempotencyKey }).add()
    throw new Error('connection reset')
  }),
)

it("an entity applies a call with a step's key once, even if the step is retried days later", () =>
  withHost([Counter, flow], async ({ app, cluster }) => {
    const run = await app.start(flow)
    await errorOf(run.result())
    await cluster.skip('3d')
    await run.retry()
    await errorOf(run.result())
    expect(await app.entity(Counter, 'a').query('count')).toBe(1)
  }))
