import { describe, expect, it } from 'vitest'
import { checkApp, fn, graph, limit, task } from '../../../../src/app/index.js'
import { keys } from '../../../../src/app/model/entity/rows.js'
import { LIMITER } from '../../../../src/app/model/limit/protocol.js'
import { shardsOf } from '../../../../src/app/runtime/storage/inspect/lists.js'
import { errorOf, upTo } from '../entities/fixtures.js'
import { Calls, limitedApp, limitsOf, one, perKey, resultsOf, type Work, withApp } from './fixtures.js'

describe('a limit on a task', () => {
  it('bounds the attempts that run at once on all hosts together', () =>
    withApp({ ...limitedApp(limit('pool', { concurrency: 3 })), hosts: 3 }, async ({ calls, start }) => {
      await resultsOf(upTo(30).map((at) => start(`${at}`, 200)))
      expect([calls.peak(), calls.all.length]).toEqual([3, 30])
    }))

  it.each([
    ['short', 1],
    ['longer than the period', 5_000],
  ])('lets attempts that are %s start at its rate, and no faster', (_, ms) =>
    withApp({ ...limitedApp(limit('pace', { rate: { count: 5, per: '1s' } })), hosts: 2 }, async ({ calls, start }) => {
      await resultsOf(upTo(51).map((at) => start(`${at}`, ms)))
      expect(calls.startsPer(1_000)).toBe(5)
      expect(calls.all.at(-1)!.startMs - calls.all[0]!.startMs).toBeLessThan(10_600)
    }),
  )

  it('applies both its rate and its concurrency', () =>
    withApp(limitedApp(limit('both', { concurrency: 4, rate: { count: 2, per: '1s' } })), async ({ calls, start }) => {
      await resultsOf(upTo(12).map((at) => start(`${at}`, 5_000)))
      expect([calls.peak(), calls.startsPer(1_000)]).toEqual([4, 2])
    }))

  it('keeps its rate when attempts have queued up for a busy worker', () =>
    withApp(
      limitedApp(limit('pace', { rate: { count: 2, per: '1s' } }), { concurrencyPerHost: 1 }),
      async ({ calls, start }) => {
        await resultsOf([await start('slow', 8_000), ...upTo(10).map((at) => start(`${at}`, 1))])
        expect(calls.startsPer(1_000)).toBe(2)
      },
    ))

  it('counts an attempt that is restarted after a crash toward the rate', () =>
    withApp(limitedApp(limit('pace', { rate: { count: 1, per: '20s' } })), async ({ calls, hosts, start, sleep }) => {
      const run = await start('lost', 2_000)
      await sleep(500)
      await hosts[0]!.restart()
      await resultsOf([run])
      expect([calls.all.length, calls.startsPer(20_000)]).toEqual([2, 1])
    }))

  it('uses no attempt and no timeout while the step waits, and shows what it waits for', () =>
    withApp(limitedApp(perKey, { maxAttempts: 1, timeout: '2s' }), async ({ cluster, start, sleep }) => {
      const runs = []
      for (const at of upTo(4)) runs.push(await start(`${at}`, 1_500, { id: `r${at}`, fairnessKey: 'ann' }))
      await sleep(100)
      expect((await runs[3]!.describe()).steps[0]).toMatchObject({ status: 'waiting', waitingFor: 'per-key/ann' })
      expect(await limitsOf(cluster.db)).toMatchObject([
        { name: 'per-key', key: 'ann', holders: [{ run: 'job/r1' }], waiting: 3, next: { 0: { run: 'job/r2' } } },
      ])
      expect(await resultsOf(runs)).toEqual(['1', '2', '3', '4'])
      const history = await runs[3]!.history()
      expect(history.map(({ type }) => type)).toEqual(['started', 'permitRequested', 'admitted', 'completed'])
    }))

  it('is released between attempts', () => {
    const calls = new Calls()
    const work = task('work', { limit: one, backoff: { initial: '10s' } }, async (ctx, input: Work) => {
      await calls.record(input)
      if (input.label === 'flaky' && ctx.attempt === 1) throw new Error('on purpose')
    })
    const job = graph('job', (w, input: Work) => w.run(work, input))
    return withApp({ calls, modules: [work, job] }, async ({ start }) => {
      await resultsOf([await start('flaky', 100), await start('other', 100)])
      expect(calls.labels).toEqual(['flaky', 'other', 'flaky'])
    })
  })

  it('is held by a cancelled attempt until its handler has ended', () =>
    withApp(limitedApp(one), async ({ calls, start, sleep }) => {
      const [first, second] = [await start('first', 2_000), await start('second', 1)]
      await sleep(100)
      await first.cancel()
      await second.result()
      expect(calls.peak()).toBe(1)
    }))

  it('applies to the children of a map, and to compensations', () => {
    const calls = new Calls()
    const item = fn('item', { limit: one }, (_, input: Work) => calls.record(input))
    const undo = task('undo', { limit: one }, () => calls.record({ label: 'undo', ms: 100 }))
    const job = graph('job', { runTimeout: '10s' }, (w, input: Work) => {
      w.compensate(w.map(item, [input, input, input])).run(undo)
      return w.waitForSignal('never')
    })
    return withApp({ calls, modules: [item, undo, job] }, async ({ start }) => {
      const runs = await Promise.all(upTo(3).map(() => start('item', 100)))
      await Promise.all(runs.map((run) => errorOf(run.result({ timeout: '1m' }))))
      expect([calls.peak(), calls.labels.join(' ')]).toEqual([1, `${'item '.repeat(9)}undo undo undo`])
    })
  })

  it('serves a graph with more limited steps than one commit can ask for', () => {
    const { calls, work } = limitedApp(limit('pool', { concurrency: 200 }))
    const job = graph('job', (w, input: Work) => void upTo(300).map(() => w.run(work, input)))
    return withApp({ calls, modules: [work, job] }, async ({ start }) => {
      await resultsOf([start('step', 10)])
      expect(calls.all.length).toBe(300)
    })
  })

  it('is released by a task that has no worker, which spends none of the rate', () => {
    const scarce = limit('scarce', { concurrency: 1, rate: { count: 2, per: '1d' } })
    const { calls, modules } = limitedApp(scarce)
    const missing = task('missing', { limit: scarce }, () => 'found')
    const broken = graph('broken', (w) => w.run(missing))
    return withApp({ calls, modules: [...modules, broken] }, async ({ app, cluster, start }) => {
      const stuck = await app.start(broken)
      expect(await resultsOf([start('other', 1)])).toEqual(['other'])
      await cluster.host({ name: 'test', modules: [missing] })
      expect(await resultsOf([stuck])).toEqual(['found'])
      expect(await limitsOf(cluster.db)).toHaveLength(1)
    })
  })
})

describe('several limits on one step', () => {
  it("do not let one tenant's backlog hold the shared limit", () =>
    withApp(limitedApp([limit('all', { concurrency: 2 }), perKey]), async ({ calls, cluster, start, sleep }) => {
      const backlog = await Promise.all(upTo(20).map(() => start('large', 1_000, { fairnessKey: 'large' })))
      await sleep(100)
      const startMs = cluster.clock.nowMs()
      await resultsOf([start('small', 1, { fairnessKey: 'small' })])
      expect(cluster.clock.nowMs() - startMs).toBeLessThan(200)
      await resultsOf(backlog)
      expect(calls.peak('large')).toBe(1)
    }))

  it('do not deadlock steps that name them in opposite orders', () => {
    const { calls, work } = limitedApp([])
    const job = graph('job', (w, input: Work) => {
      const accounts = [...input.label].map((account) => perKey.key(account))
      return w.run(work.withLimit(accounts), input)
    })
    return withApp({ calls, modules: [work, job] }, async ({ start }) => {
      await resultsOf(upTo(12).map((at) => start(at % 2 ? 'ab' : 'ba', 10)))
      expect([calls.all.length, calls.peak()]).toEqual([12, 1])
    })
  })
})

it('an idle key leaves no rows', () =>
  withApp(
    {
      ...limitedApp(limit('idle', { concurrency: 1, rate: { count: 9, per: '1s' }, perKey: true })),
      limits: { inlineWaitersMax: 1 },
    },
    async ({ cluster, start, sleep }) => {
      await resultsOf(upTo(20).map((at) => start('', 20, { fairnessKey: `${at % 4}`.padEnd(256, 'ü') })))
      expect((await checkApp(cluster.db, 'test')).problems).toEqual([])
      await sleep(4 * 60_000)
      const rows = []
      for (const shard of shardsOf({ app: 'test', ...LIMITER }))
        for await (const { key } of cluster.db.scan({ prefix: keys.shardRecord(shard) }))
          if ((key as unknown[]).length > 1) rows.push(key)
      expect(rows).toEqual([])
    },
  ))
