import { describe, expect, it } from 'vitest'
import {
  type App,
  consumer,
  entity,
  graph,
  type Labels,
  NonRetryableError,
  type RunFilter,
  schedule,
  workflow,
} from '../../../../src/app/index.js'
import { RUN_STATUSES, searchRuns, selectOpenRuns } from '../../../../src/app/runtime/storage/inspect/runs.js'
import type { Holdfast } from '../../../../src/client/index.js'
import { errorOf, scenario, take, upTo } from '../entities/fixtures.js'

const labels = { tenant: 'acme', plan: 'pro' }
const ONE_SHARD = { shards: 1 }

const job = workflow('job', { shards: 1, retention: '1m' }, async (ctx, how: string): Promise<unknown> => {
  if (how === 'continue') return ctx.continueAsNew('wait')
  if (how === 'fail') return ctx.step('fail', () => Promise.reject(new NonRetryableError('no')))
  if (how === 'work') return ctx.step('work', { timeout: '1h' }, () => new Promise(() => {}))
  return ctx.waitForSignal('go')
})
const parent = workflow('parent', ONE_SHARD, async (ctx, how: string) => {
  if (how === 'child') await ctx.child(job, 'wait')
  if (how === 'more') await ctx.child(job, 'wait', { labels: { plan: 'pro' } })
  if (how === 'map') await ctx.map(job, ['wait'])
  if (how === 'send') await ctx.send(job, 'a').start('wait', { labels })
})
const grandparent = graph('grandparent', ONE_SHARD, (w) => w.child(parent, 'child', { labels: { plan: 'pro' } }))
const Desk = entity(
  'desk',
  { shards: 1, initialState: () => ({}), events: { rang() {} } },
  { commands: { start: (ctx) => ctx.send(job, 'a').start('wait', { labels }), ring: (ctx) => ctx.emit('rang') } },
)
const bell = consumer('bell', { source: Desk, partitions: 1 }, (_, ctx) => {
  ctx.send(job, 'a').start('wait', { labels })
})
const yearly = schedule('yearly', { cron: '0 0 1 7 *', input: 'wait', labels }, job)

async function idsOf(app: App, filter: Partial<RunFilter>): Promise<string[]> {
  const runs = await take(1_000, app.listRuns({ workflow: job, ...filter }))
  return runs.map(({ id }) => id)
}

it.each<[string, (app: App) => Promise<unknown>]>([
  ['app.start', (app) => app.start(job, 'wait', { labels })],
  ['app.start, and still busy', (app) => app.start(job, 'work', { labels })],
  ['a start with a large input', (app) => app.start(job, 'x'.repeat(600_000), { labels })],
  ['app.invoke with a signal', (app) => app.invoke('job', 'wait', { id: 'a', labels, withSignal: { name: 'go' } })],
  ['continueAsNew', (app) => app.start(job, 'continue', { labels })],
  ['a parent', (app) => app.start(parent, 'child', { labels })],
  ['a parent that replaces a label', (app) => app.start(parent, 'more', { labels: { ...labels, plan: 'free' } })],
  ['a map', (app) => app.start(parent, 'map', { labels })],
  ['the child of a graph', (app) => app.start(grandparent, undefined, { labels: { tenant: 'acme' } })],
  ["a workflow's send", (app) => app.start(parent, 'send')],
  ['an entity', (app) => app.entity(Desk, 'a').start()],
  ['a consumer', (app) => app.entity(Desk, 'a').ring()],
  ['a schedule', (app) => app.schedule(yearly).trigger()],
  [
    'a restart',
    async (app) => {
      const run = await app.start(job, 'wait', { labels })
      await run.terminate()
      await run.restart(undefined, { force: true })
    },
  ],
  [
    'the reuse of an id',
    async (app) => {
      await app.invoke(job, 'wait', { id: 'a', labels: { tenant: 'acme' }, withSignal: { name: 'go' } })
      await app.start(job, 'wait', { id: 'a', labels, reuseId: 'ifEnded' })
    },
  ],
])('finds a run by its labels if it began with %s', (_, begin) =>
  scenario({ modules: [job, parent, grandparent, Desk, bell, yearly] }, async ({ app, cluster }) => {
    await app.start(job, 'work', { labels: { ...labels, tenant: 'acme2' } })
    await begin(app)
    await cluster.clock.sleep(2_000)
    const ids = await idsOf(app, { labels })
    expect(ids).toHaveLength(1)
    expect((await app.getRun(job, ids[0]!).describe()).labels).toEqual(labels)
  }),
)

it.each(['retry', 'cancel', 'terminate'] as const)('applies %s only to the runs with the labels', (verb) =>
  scenario({ modules: [job] }, async ({ app }) => {
    for (const each of [labels, labels, { tenant: 'acme' }, undefined])
      await errorOf(app.invoke(job, 'fail', { labels: each }))
    const runs = app.listRuns({ workflow: job, labels })
    expect(await runs.counts()).toMatchObject({ running: 0, stuck: 2 })
    expect(await runs[verb]()).toBe(2)
  }),
)

it('deletes the index entries with their run', () =>
  scenario({ modules: [job] }, async ({ app, cluster }) => {
    await app.invoke(job, 'wait', { id: 'a', labels, withSignal: { name: 'go' } })
    const stored = async () =>
      JSON.stringify((await take(100, cluster.db.scan({ prefix: [['$app', 'test', 'job', 0]] }))).map(({ key }) => key))
    expect(await stored()).toContain('acme')
    await cluster.clock.sleep(200_000)
    expect(await stored()).not.toContain('acme')
  }))

describe('among many runs', () => {
  const waits = graph('waits', ONE_SHARD, (w) => w.waitForSignal('go'))
  const stored = { app: 'test', type: 'waits', shards: 1 }

  /** Returns the number of rows that `read` has scanned. */
  async function rowsReadBy(db: Holdfast, read: (db: Holdfast) => Promise<unknown[]>): Promise<number> {
    let rows = 0
    async function* scan(options: object) {
      for await (const row of db.scan(options)) {
        rows++
        yield row
      }
    }
    expect(await read({ scan, getMany: db.getMany.bind(db) } as unknown as Holdfast)).toHaveLength(5)
    return rows
  }

  it.each([50, 500])('reads the same rows for 5 matches beside %i other runs', (others) =>
    scenario({ modules: [waits] }, async ({ app, cluster }) => {
      await Promise.all(upTo(5).map(() => app.start(waits, undefined, { labels })))
      await Promise.all(upTo(others).map((n) => app.start(waits, undefined, { labels: { ...labels, tenant: `${n}` } })))
      const rows = []
      for (const filter of [{ labels: { tenant: 'acme' } }, { labels }]) {
        rows.push(await rowsReadBy(cluster.db, (db) => take(100, searchRuns(db, stored, RUN_STATUSES, filter))))
        rows.push(await rowsReadBy(cluster.db, (db) => selectOpenRuns(db, stored, filter)))
      }
      // The label that all runs have costs one page of 16 rows.
      expect(rows).toEqual([5, 5, 21, 21])
    }),
  )

  it('finds what a plain filter finds, across pages of two indexes', () =>
    scenario({ modules: [waits] }, async ({ app }) => {
      const start = (n: number) => app.start(waits, undefined, { id: `${n}`, labels: { a: `${n % 2}`, b: `${n % 3}` } })
      await Promise.all(upTo(300).map(start))
      const expected = (await idsOf(app, { workflow: waits })).filter((id) => Number(id) % 6 === 0)
      const filter = { workflow: waits, labels: { a: '0', b: '0' } }
      expect(await idsOf(app, filter)).toEqual(expected)
      expect(await app.listRuns(filter).terminate()).toBe(50)
    }))
})

it.each<[unknown, string]>([
  [{ tenant: undefined }, 'the label tenant'],
  [{ tenant: '' }, 'the label tenant'],
  [{ 'a=b': 'c' }, 'a=b'],
  [Promise.resolve(labels), 'labels'],
  [{ tenant: 'x'.repeat(2_000) }, '1024 bytes'],
  [Object.fromEntries(upTo(9).map((n) => [`n${n}`, 'x'])), 'at most 8'],
])('refuses invalid labels in a start and in a filter (%#)', (invalid, message) =>
  scenario({ modules: [job] }, async ({ app }) => {
    const options = { labels: invalid as Labels }
    await expect(app.start(job, 'wait', options)).rejects.toThrow(message)
    await expect(idsOf(app, options)).rejects.toThrow(message)
    expect(await idsOf(app, {})).toEqual([])
  }),
)

it('fails the step of a child that would have too many labels', () =>
  scenario({ modules: [job, parent] }, async ({ app }) => {
    const eight = Object.fromEntries(upTo(8).map((n) => [`n${n}`, 'x']))
    await expect(app.invoke(parent, 'more', { labels: eight })).rejects.toThrow('including inherited ones')
  }))
