import { expect, it } from 'vitest'
import { type App, entity, graph, schedule, workflow } from '../../../../src/app/index.js'
import { withHost } from './fixtures.js'

const greet = workflow('greet', { shards: 1 }, async (ctx, greeting: string) => {
  const name = await ctx.waitForSignal<string>('name', { timeout: '1s' })
  return ctx.step('join', () => `${greeting}, ${name ?? 'nobody'}`)
})
const parent = graph('parent', { shards: 1 }, (w) => w.child(greet, 'Hello'))
const yearly = schedule('yearly', { cron: '0 0 29 2 *', input: 'Hello' }, greet)
const Door = entity(
  'door',
  { shards: 1, initialState: () => ({}), events: {} },
  {
    commands: {
      ring(ctx): void {
        ctx.send(greet, ctx.id).start('Hello')
        ctx.send(greet, ctx.id).signal('name', 'Ann')
      },
    },
  },
)

it.each<[string, (app: App) => Promise<unknown>, string]>([
  ['by its name', (app) => app.start('greet', 'Hello'), 'Hello, nobody'],
  ['by a schedule', (app) => app.schedule(yearly).trigger(), 'Hello, nobody'],
  ['by a graph', (app) => app.start(parent), 'Hello, nobody'],
  ['and signaled by an entity', (app) => app.entity(Door, 'front').ring(), 'Hello, Ann'],
])('a function can be started %s', (_, start, expected) =>
  withHost([greet, parent, yearly, Door], async ({ app, cluster }) => {
    await start(app)
    await cluster.clock.sleep(5_000)
    const results: unknown[] = []
    for await (const { id } of app.listRuns({ workflow: greet })) results.push(await app.getRun(greet, id).result())
    expect(results).toEqual([expected])
    expect(await app.schedule(yearly).status()).toMatchObject({ running: [], failed: 0 })
  }),
)

it.each<[string, (app: App) => Promise<unknown>]>([
  ['a child', (app) => app.invoke(parent, undefined, { owner: 'ann' })],
  [
    'a run that reuses an id',
    async (app) => {
      await app.invoke(greet, 'Hello', { id: 'a', owner: 'ann' })
      await app.invoke(greet, 'Hi', { id: 'a', reuseId: 'ifEnded', owner: 'ann' })
    },
  ],
])('%s has the owner', (_, run) =>
  withHost([greet, parent], async ({ app }) => {
    await run(app)
    const owners: unknown[] = []
    for await (const { id } of app.listRuns({ workflow: greet }))
      owners.push(await app.entity('greet', id).query('owner'))
    expect(owners).toEqual(['ann'])
  }),
)
