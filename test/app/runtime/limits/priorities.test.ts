import { describe, expect, it } from 'vitest'
import { type App, entity, fn, graph, schedule } from '../../../../src/app/index.js'
import { errorOf, scenario } from '../entities/fixtures.js'
import { limitedApp, resultsOf, withApp } from './fixtures.js'

describe('a priority', () => {
  it('decides which queued task gets a worker first', () =>
    withApp(limitedApp([], { concurrencyPerHost: 1 }), async ({ calls, start }) => {
      const runs = [await start('first', 2_000)]
      for (const priority of [5, undefined, 1, 4] as const) runs.push(await start(`${priority}`, 1, { priority }))
      await resultsOf(runs)
      expect(calls.labels).toEqual(['first', '1', 'undefined', '4', '5'])
    }))

  const child = fn('child', () => {})
  const parent = graph('parent', (w) => w.child(child, undefined))
  const Starter = entity(
    'starter',
    { initialState: () => ({}), events: {} },
    { commands: { go: (ctx) => ctx.send(parent, 'p').start(undefined, { priority: 2 }) } },
  )
  const yearly = schedule('yearly', { cron: '@yearly', priority: 2 }, parent)
  it.each<[string, (app: App) => Promise<unknown>]>([
    ['app.start', (app) => app.start(parent, undefined, { priority: 2 })],
    ['an entity', (app) => app.entity(Starter, 'a').go()],
    ['a schedule', (app) => app.schedule(yearly).trigger()],
  ])('from %s is inherited by children', (_, start) =>
    scenario({ modules: [child, parent, Starter, yearly] }, async ({ app, cluster }) => {
      await start(app)
      await cluster.clock.sleep(1_000)
      const priorities = []
      for await (const { id } of app.listRuns({ workflow: child }))
        priorities.push((await app.getRun(child, id).describe()).priority)
      expect(priorities).toEqual([2])
    }),
  )

  it.each([0, 6, 1.5, '1'])('of %j is rejected', (priority) =>
    scenario({ modules: [child] }, async ({ app }) => {
      expect(await errorOf(app.start(child, undefined, { priority } as never))).toMatch(
        /^INVALID_ARGUMENT: priority is/,
      )
    }),
  )
})
