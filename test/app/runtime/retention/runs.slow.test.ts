import { beforeAll, describe, expect, it, vi } from 'vitest'
import { type Run, workflow } from '../../../../src/app/index.js'
import type { RowKey } from '../../../../src/app/model/entity/rows.js'
import { deployKeys, type HomeRow } from '../../../../src/common/base/app-keys.js'
import { loadRows, SAVED_RELEASES } from '../../../support/saved-rows.js'
import { suspend, take } from '../entities/fixtures.js'
import { mailingOf, savedBacklogOf } from '../load/saved-backlog.js'
import { openRunsOf, planOf } from '../workflows/changes/open-runs.js'
import { withHost } from '../workflows/fixtures.js'
import { cleanUpAfter, OPTIONS, type Reads, rowsOf } from './measure.js'
import { HELPERS, invoke, RUN_KINDS } from './run-kinds.js'

const KINDS = Object.entries(RUN_KINDS).map(([title, kind], index) => ({ ...kind, title, name: `kind-${index}` }))

describe.each([
  { shard: 'an ordinary shard', isRestored: false },
  { shard: 'a shard that was just restored from a backup', isRestored: true },
])('in $shard, retention', ({ isRestored }) => {
  const before = new Map<string, string[]>()
  const reads = new Map<string, Reads>()
  const after = new Map<string, string[]>()

  beforeAll(() => {
    const modules = [...HELPERS, ...KINDS.map(({ define, name }) => define(name))]
    const names = ['leaf', ...KINDS.map(({ name }) => name)]
    return withHost(
      modules,
      async (scenario) => {
        const { app, cluster } = scenario
        const { db } = cluster
        await Promise.all(KINDS.map(({ drive = invoke, name }) => drive(app.getRun(name, 'r'), scenario, name)))
        await cluster.clock.sleep('2s')
        for (const name of names) before.set(name, await rowsOf(db, name))
        const home = await db.get<HomeRow>(deployKeys.home('test'))
        if (isRestored)
          await db.put(deployKeys.home('test'), { ...home, restoredAtMs: app.nowMs() }, { codec: 'msgpack' })
        // Four days outlast idempotency records, and the notes of a restored shard about its deletions.
        const readsOf = await cleanUpAfter(['2h', '4d'], scenario, modules)
        for (const name of names) reads.set(name, readsOf(name))
        for (const name of names) after.set(name, await rowsOf(db, name))
      },
      OPTIONS,
    )
  }, 120_000)

  it.each(KINDS)('leaves no row of $title', ({ name, row }) => {
    expect(before.get(name)).toContainEqual(expect.stringMatching(row))
    expect(after.get(name)).toEqual([])
  })

  it('leaves no row of a child', () => {
    expect(before.get('leaf')).toContainEqual(expect.stringMatching(/descendants/))
    expect(after.get('leaf')).toEqual([])
  })

  it.each(KINDS)('scans no more than it must to delete $title', ({ name, scans = 1 }) => {
    expect(reads.get(name)!.scans).toBe(scans)
  })
})

describe('retention', () => {
  it('keeps a suspended run until it is resumed, and then leaves no row', () => {
    const job = workflow('job', { shards: 1, retention: '1s' }, (ctx) => ctx.step('work', () => 'x'.repeat(2_000)))
    return withHost(
      [job],
      async ({ app, cluster, hosts }) => {
        await app.invoke(job, undefined, { id: 'r' })
        await suspend(cluster, job as never, 'r')
        await hosts[0]!.restart()
        await cluster.clock.sleep('10s')
        expect(await rowsOf(cluster.db, 'job')).toContain('job/0/r/-1')
        await app.resumeEntity('job', 'r')
        await cluster.clock.sleep('10s')
        expect(await rowsOf(cluster.db, 'job')).toEqual([])
      },
      OPTIONS,
    )
  })

  it.each([
    { state: 'is still in memory', delayMs: 0 },
    { state: 'has been evicted again', delayMs: 10_000 },
  ])('keeps a run that takes over an id while the old log is being read, and $state', ({ delayMs }) => {
    const job = workflow('job', { shards: 1, retention: '1s' }, (ctx) => ctx.waitForSignal('go'))
    return withHost(
      [job],
      async ({ app, cluster, hosts }) => {
        const run: Run = await app.start('job', undefined, { id: 'r' })
        await run.signal('go', 1)
        await run.result()
        await hosts[0]!.restart()
        const { db } = hosts[0]!
        const scan = db.scan.bind(db)
        let isReplaced = false
        vi.spyOn(db, 'scan').mockImplementation(async function* (options: { start?: RowKey }) {
          const rows = await take(99, scan(options))
          if (options.start?.[1] === 'r' && !isReplaced) {
            isReplaced = true
            await app.start('job', undefined, { id: 'r', reuseId: 'ifEnded' })
            await cluster.clock.sleep(delayMs)
          }
          yield* rows
        } as never)

        await cluster.clock.sleep('20s')

        expect(await run.describe()).toMatchObject({ status: 'running' })
      },
      OPTIONS,
    )
  })

  it.each(
    SAVED_RELEASES.flatMap((release): [string, string, object[]][] => [
      [openRunsOf(release), 'plan', [planOf({ isChanged: false })]],
      [savedBacklogOf(release), 'mailing', Object.values(mailingOf(async () => {}))],
    ]),
  )('leaves no row of the runs that an earlier release has stored in %s', (file, name, modules) =>
    withHost(
      [],
      async (scenario) => {
        const { cluster, addHost } = scenario
        const { db, clock } = cluster
        const app = await loadRows(cluster, file)
        const hosts = [await addHost(modules)]
        await clock.sleep('2s')
        for (const status of ['running', 'stuck'] as const)
          for await (const { id } of app.listRuns({ workflow: name, status })) await app.getRun(name, id).terminate()
        expect(await rowsOf(db, name)).toContainEqual(expect.stringMatching(/journal/))
        await cleanUpAfter(['31d'], { ...scenario, hosts }, modules)
        expect(await rowsOf(db, name)).toEqual([])
      },
      OPTIONS,
    ),
  )
})
