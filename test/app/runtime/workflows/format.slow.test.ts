import { describe, expect, it } from 'vitest'
import { checkApp, graph, task, workflow } from '../../../../src/app/index.js'
import type { StoredCommit } from '../../../../src/app/model/entity/log/commit.js'
import { keys } from '../../../../src/app/model/entity/rows.js'
import { errorOf, take } from '../entities/fixtures.js'
import { type Scenario, withHost } from './fixtures.js'

const nap = workflow('nap', { shards: 1, retention: '30s' }, (ctx, ms: number) => ctx.sleep('nap', ms))
const keyOf = (id: string) => ({ shard: { app: 'test', type: 'nap', number: 0 }, id })

/** Stores a finished run and a sleeping one, whose first commits have `marker` in place of their format. */
async function storeRuns({ app, cluster: { db, clock }, hosts, addHost }: Scenario, marker: object): Promise<void> {
  await app.invoke(nap, 1, { id: 'done' })
  await app.start(nap, 20_000, { id: 'open' })
  await clock.sleep('1s')
  await hosts[0]!.close()
  for (const key of ['done', 'open'].map((id) => keys.commit(keyOf(id), 1))) {
    const { runFormat: _, ...commit } = (await db.get<StoredCommit>(key))!
    await db.put(key, { ...commit, ...marker }, { codec: 'msgpack' })
  }
  await addHost([nap])
}

describe.each([
  ['of a release before 0.7.0', { runFormat: 7 }, /SUSPENDED.*format 7, so it is from before Holdfast 0.7.0/],
  ['of a later release', { runFormat: 99 }, /format 99.*upgrade Holdfast|newer version than its host/],
])('a run in the format %s', (_, marker, refusal) => {
  it('is refused by every call, with advice', () =>
    withHost([nap], async (scenario) => {
      await storeRuns(scenario, marker)
      const run = scenario.app.getRun(nap, 'open')
      const methods = ['cancel', 'terminate', 'retry', 'restart', 'describe', 'history', 'journal'] as const
      const others = [
        run.result({ timeout: '10s' }),
        run.signal('go'),
        take(1, run.output()),
        scenario.app.start(nap, 1, { id: 'open' }),
      ]
      const errors = await Promise.all([...methods.map((method) => run[method]()), ...others].map(errorOf))
      for (const error of errors) expect(error).toMatch(refusal)
    }))

  it('stays listed and unchanged, while other runs of its shard finish and expire', () =>
    withHost([nap], async (scenario) => {
      const { app, cluster } = scenario
      const rows = () =>
        Promise.all(['done', 'open'].map((id) => take(99, cluster.db.scan({ prefix: keys.entity(keyOf(id)) }))))
      await storeRuns(scenario, marker)
      const before = await rows()
      await app.invoke(nap, 1)
      await cluster.clock.sleep('150s')
      expect(await take(9, app.listRuns({ workflow: nap }))).toMatchObject([{ id: 'open' }, { id: 'done' }])
      expect(await rows()).toEqual(before)
      expect((await checkApp(cluster.db, 'test')).warnings.join()).toMatch(/nap\/open is stored in format/)
    }))
})

describe('a function of the wrong kind', () => {
  const echo = task('echo', (_, value: unknown) => value)
  type Builder = Parameters<Parameters<typeof graph>[2]>[0]

  it('is refused by graph(), which names workflow()', () => {
    // @ts-expect-error JavaScript gets this error only at run time.
    expect(() => graph('wrong', async () => {})).toThrow(/is async.*workflow\(\)/)
  })

  it.each<[string, (w: Builder) => unknown]>([
    ['passes a step on', (w) => w.run(echo, w.run(echo, 1))],
    ['uses a method of graphs', (w) => w.after(w.run(echo, 1)).run(echo, 2)],
    ['returns nothing', (w) => void w.run(echo, 1)],
  ])('stops a workflow before any step, and names graph(), if it %s', (_, build) => {
    const wrong = workflow('wrong', { shards: 1 }, build as never)
    return withHost([wrong, echo], async ({ app }) => {
      expect(await errorOf(app.invoke(wrong))).toMatch(/^STUCK.*define it with graph\(\)/)
    })
  })
})
