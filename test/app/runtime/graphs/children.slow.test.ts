import { describe, expect, it } from 'vitest'
import { checkApp, fn, graph, type Workflow } from '../../../../src/app/index.js'
import { keys } from '../../../../src/app/model/entity/rows.js'
import { isFullVolume } from '../../../support/volume.js'
import { errorOf, scenario, take, upTo } from '../entities/fixtures.js'
import { Account, balanceOf } from './fixtures.js'

const shards = 1
const range = fn('range', { shards }, (_, count: number) => upTo(count))
const nap = graph('nap', { shards, retention: '1s' }, (w, ms: number) => {
  w.sleep(ms)
  return ms
})
const naps = graph('naps', { shards }, (w, times: number[]) => w.map(nap, times, { concurrency: 2 }))
const pick = graph('pick', { shards, onFailure: 'fail' }, (w, id: string) => w.call(Account, id).add(-1))
const putBack = graph('put-back', { shards }, (w, id: string) => w.call(Account, id).add(1))
const picks = graph('picks', { shards }, (w, ids: string[]) => {
  const picked = w.map(pick, ids, { concurrency: 2 })
  w.compensate(picked).each(putBack)
  return picked
})

describe('a child run', () => {
  it('links to its parent, inherits its fairness key, and fails its step if someone cancels it', () => {
    const parent = graph('parent', { shards }, (w) => w.child(nap, 1_000))
    return scenario({ modules: [parent, nap] }, async ({ app }) => {
      const run = await app.start(parent, undefined, { id: 'p', fairnessKey: 'k' })
      const child = app.getRun(nap, (await run.describe()).steps[0]!.children!.open[0]!)
      await child.cancel()
      expect(await child.describe()).toMatchObject({ parent: { type: 'parent', id: 'p' }, fairnessKey: 'k' })
      expect(await errorOf(run.result())).toMatch(/^STUCK.*was cancelled/)
      await run.retry()
      expect(await run.result()).toBe(1_000)
      expect(await errorOf(app.start(nap, 1, { id: '$mine' }))).toMatch(/^RESERVED_ID/)
    })
  })

  it.each([
    ['cancel', 'cancelled'],
    ['terminate', 'terminated'],
  ] as const)("ends after its parent's %s()", (action, status) =>
    scenario({ modules: [naps, nap] }, async ({ app, cluster }) => {
      await (await app.start(naps, [9_000, 9_000, 9_000]))[action]()
      await cluster.clock.sleep(500)
      expect(await app.listRuns({ workflow: nap }).counts()).toMatchObject({ running: 0, [status]: 2 })
      expect(await app.listRuns({ workflow: naps }).counts()).toMatchObject({ [status]: 1 })
    }),
  )

  it('makes its parent stuck until it is hosted, and outlives its retention until it has reported', () => {
    const limits = { noWorkerMs: 200, timerIndexPeriodMs: 1_000 }
    return scenario({ modules: [naps], limits }, async ({ app, cluster, hosts }) => {
      const run = await app.start(naps, [2_000])
      await cluster.clock.sleep(1_000)
      expect((await run.describe()).status).toBe('stuck')
      await cluster.host({ name: 'test', modules: [nap], limits })
      while ((await run.describe()).status === 'stuck') await cluster.clock.sleep(100)
      hosts[0]!.crash()
      await cluster.clock.sleep(7_000)
      await hosts[0]!.restart()
      expect(await run.result()).toEqual([2_000])
    })
  })

  it.each([
    ['nap', /^naps\/p: it waits for nap\/\$.*never report/],
    ['naps', /^nap\/\$.*its parent naps\/p does not wait/],
  ])('is reported by check() if the rows of %s are lost', (type, problem) =>
    scenario({ modules: [naps, nap] }, async ({ app, cluster: { db, clock }, hosts }) => {
      await app.start(naps, [60_000], { id: 'p' })
      await clock.sleep(200)
      await hosts[0]!.close()
      const rows = await take(99, db.scan({ prefix: keys.shardRecord({ app: 'test', type, number: 0 }) }))
      await db.batch(rows.map(({ key }) => ({ delete: key })))
      expect((await checkApp(db, 'test')).problems).toEqual([expect.stringMatching(problem)])
      await db.batch(rows.map(({ key, value }) => ({ put: key, value })))
    }),
  )

  it('cannot recurse without end', () => {
    const again: Workflow<void> = graph('again', { shards, onFailure: 'fail' }, (w) => w.child(again, undefined))
    return scenario({ modules: [again] }, async ({ app }) => {
      await expect(app.invoke(again)).rejects.toMatchObject({ code: 'FAILED', details: { code: 'TOO_DEEP' } })
      expect(await app.listRuns({ workflow: again }).counts()).toMatchObject({ failed: 17 })
    })
  })
})

describe('a map', () => {
  it('returns its results in order, and fails on anything other than a list', () =>
    scenario({ modules: [naps, nap] }, async ({ app }) => {
      expect(await app.invoke(naps, [300, 100, 1])).toEqual([300, 100, 1])
      expect(await app.invoke(naps, [])).toEqual([])
      expect(await errorOf(app.invoke('naps', 7))).toMatch(/type number; expected an array/)
      expect(await errorOf(app.invoke(naps, upTo(10_001)))).toMatch(/10001 items/)
    }))

  it.each([
    ['retry', 0],
    ['cancel', 1],
  ] as const)('takes each completed item into account on %s()', (action, balance) =>
    scenario({ modules: [picks, pick, putBack, Account] }, async ({ app }) => {
      const ids = [...'abcdef']
      for (const id of ids.slice(1)) await app.entity(Account, id).add(1)
      const run = await app.start(picks, ids)
      expect(await errorOf(run.result())).toMatch(/^STUCK.*NO_FUNDS/)
      expect(await balanceOf(app, 'b')).toBe(0)
      expect(await balanceOf(app, 'f')).toBe(1)
      await app.entity(Account, 'a').add(1)
      await run[action]()
      expect(await errorOf(run.result())).toMatch(action === 'retry' ? 'no error' : /^CANCELLED/)
      expect(await Promise.all(ids.map((id) => balanceOf(app, id)))).toEqual(ids.map(() => balance))
    }),
  )

  it('paces large inputs, and fails if the results do not fit', () => {
    const twice = graph('twice', { shards }, (_, text: string) => text + text)
    const texts = upTo(4).map(() => 'x'.repeat(100_000))
    const flow = graph(
      'flow',
      { shards },
      (w, collect: boolean) => void (collect ? w.map(twice, texts) : w.map(twice, texts, { collect })),
    )
    return scenario({ modules: [flow, twice] }, async ({ app }) => {
      const run = await app.start(flow, false)
      await run.result()
      expect((await run.history()).filter(({ revision, child }) => revision === 1 && child)).toHaveLength(2)
      expect(await errorOf(app.invoke(flow, true))).toMatch(/^STUCK.*TOO_LARGE/)
    })
  })

  it('writes no more rows and bytes per item for a long list than for a short one', () => {
    const echo = graph('echo', { shards }, (_, n: number) => n)
    const flow = graph('flow', { shards }, (w, count: number) => w.map(echo, w.run(range, count)))
    return scenario({ modules: [flow, echo, range] }, async ({ app, cluster }) => {
      const costPerItem = async (count: number) => {
        const run = await app.start(flow, count)
        expect(await run.result({ timeout: '1m' })).toEqual(upTo(count))
        const prefix = keys.entity({ shard: { app: 'test', type: 'flow', number: 0 }, id: run.id })
        const rows = await take(Number.POSITIVE_INFINITY, cluster.db.scan<Uint8Array>({ prefix, raw: true }))
        return { rows: rows.length / count, bytes: rows.reduce((sum, { value }) => sum + value.length, 0) / count }
      }
      // Snapshots approach the size of the commits between them, but a much shorter run ends before it has paid for many.
      const short = await costPerItem(500)
      const long = await costPerItem(isFullVolume ? 10_000 : 1_500)
      expect(long.rows).toBeLessThan(1.1 * short.rows)
      expect(long.bytes).toBeLessThan(1.2 * short.bytes)
    })
  })
})
