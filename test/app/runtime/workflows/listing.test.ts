// A listing of runs is merged from several reads, between which a run can change.
import { expect, it } from 'vitest'
import { workflow } from '../../../../src/app/index.js'
import { countRuns, RUN_STATUSES, searchRuns } from '../../../../src/app/runtime/storage/inspect/runs.js'
import type { Holdfast } from '../../../../src/client/index.js'
import { scenario, take } from '../entities/fixtures.js'

const labels = { user: 'ann' }
const STORED = { app: 'test', type: 'job', shards: 1 }

async function idsOf(db: Holdfast, filter: Parameters<typeof searchRuns>[3]): Promise<string[]> {
  const runs = await take(10, searchRuns(db, STORED, RUN_STATUSES, filter))
  return runs.map(({ id }) => id)
}

it.each<[string, (db: Holdfast) => Promise<unknown>, object]>([
  ['all runs', (db) => idsOf(db, {}), ['new', 'old']],
  ['the runs with a label', (db) => idsOf(db, { labels }), ['new', 'old']],
  ['the first two runs', (db) => idsOf(db, { limit: 2 }), ['new', 'old']],
  ['the counts for a label', (db) => countRuns(db, STORED, labels), { running: 0, completed: 2 }],
])('a run that ends during the search appears once among %s', (_, search, expected) => {
  let finishStep = () => {}
  const job = workflow('job', { shards: 1 }, async (ctx) => {
    if (ctx.runId === 'old') return
    await ctx.step('work', () => new Promise<void>((resolve) => (finishStep = resolve)))
  })
  return scenario({ modules: [job] }, async ({ app, cluster: { db, clock } }) => {
    await (await app.start(job, undefined, { id: 'old', labels })).result()
    const run = await app.start(job, undefined, { id: 'new', labels })
    await clock.sleep(100)
    const scan = db.scan.bind(db)
    // Only the scans of an index of runs go backwards. They come after the read of the shard's record.
    async function* scanAfterEnd(options: { reverse?: boolean }) {
      if (options.reverse) {
        finishStep()
        await run.result()
      }
      yield* scan(options)
    }
    Object.assign(db, { scan: scanAfterEnd })
    expect(await search(db)).toMatchObject(expected)
    Object.assign(db, { scan })
  })
})
