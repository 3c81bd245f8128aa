import { describe, expect, it } from 'vitest'
import { fn, graph, limit, type Priority, task } from '../../../../src/app/index.js'
import { expensive } from '../../../support/cases.js'
import { errorOf, scenario, upTo } from '../entities/fixtures.js'
import { Calls, limitedApp, limitsOf, one, perKey, resultsOf, type Work, withApp } from './fixtures.js'

describe('a limit on whole runs', () => {
  const serialApp = () => {
    const { calls, work } = limitedApp([])
    const job = graph('job', { limit: ({ label }: Work) => perKey.key(label[0]!) }, (w, input: Work) => {
      const first = w.run(work, input)
      return w.after(w.after(first).sleep('1s')).run(work, input)
    })
    return { calls, modules: [work, job] }
  }

  it('is held from the first step to the end of the run, by a key from the input', () =>
    withApp(serialApp(), async ({ calls, start }) => {
      const runs = [await start('a1', 10), await start('a2', 10), await start('b1', 100)]
      expect(await runs[1]!.describe()).toMatchObject({ status: 'running', waitingFor: 'per-key/a' })
      await resultsOf(runs)
      expect(calls.labels.slice(0, 2)).toEqual(['a1', 'b1'])
      expect(calls.labels.filter((label) => label !== 'b1')).toEqual(['a1', 'a1', 'a2', 'a2'])
    }))

  it('is released by a run that is terminated', () =>
    withApp(serialApp(), async ({ calls, start, sleep }) => {
      const [holder, waiter] = [await start('a1', 10), await start('a2', 10)]
      await sleep(500)
      await holder.terminate()
      await waiter.result()
      expect(calls.labels).toEqual(['a1', 'a2', 'a2'])
    }))

  it('paces the starts of runs', () => {
    const { calls, work } = limitedApp([])
    const pace = limit('pace', { rate: { count: 2, per: '1s' } })
    const job = graph('job', { limit: pace }, (w, input: Work) => w.run(work, input))
    return withApp({ calls, modules: [work, job] }, async ({ start }) => {
      await resultsOf(upTo(6).map(() => start('run', 10_000)))
      expect([calls.startsPer(900), calls.peak()]).toEqual([2, 6])
    })
  })

  it('is acquired again by a restart', () => {
    const calls = new Calls()
    const work = task('work', (_, input: Work, _again: unknown) => calls.record(input))
    const job = graph('job', { limit: one }, (w, input: Work) => w.run(work, input, w.restartInput('again')))
    return withApp({ calls, modules: [work, job] }, async ({ start }) => {
      const first = await start('first', 500)
      await first.result()
      const second = await start('second', 2_000)
      await first.restart('again', { value: 1 })
      await resultsOf([first, second])
      expect([calls.all.length, calls.peak()]).toEqual([3, 1])
    })
  })

  const step = fn('step', { limit: one }, () => {})
  const nested = graph('nested', { limit: one }, () => {})
  const between = graph('between', { onFailure: 'fail' }, (w) => w.child(nested, undefined))
  it.each([
    ['its own step', graph('job', { limit: one, onFailure: 'fail' }, (w) => w.run(step, undefined))],
    ["a child's step", graph('job', { limit: one, onFailure: 'fail' }, (w) => w.child(step, undefined))],
    ['a grandchild', graph('job', { limit: one, onFailure: 'fail' }, (w) => w.child(between, undefined))],
  ])('fails %s that needs it too, instead of waiting for ever', (_, job) =>
    scenario({ modules: [step, nested, between, job] }, async ({ app }) => {
      await expect(app.invoke(job)).rejects.toMatchObject({ code: 'FAILED', details: { code: 'LIMIT_DEADLOCK' } })
    }),
  )
})

expensive(describe).each([
  ['in the state', 128],
  ['in rows', 2],
])('waiters %s', (_, inlineWaitersMax) => {
  const app = () => ({ ...limitedApp(one), limits: { inlineWaitersMax } })

  it('are served by priority, then round-robin by fairness key, then in order, even after a crash', () =>
    withApp(app(), async ({ calls, hosts, start, sleep }) => {
      const runs = [await start('first', 5_000)]
      for (const label of ['a5', 'a3', 'A3', 'á3', 'b3', 'B3', 'c3', 'c1']) {
        const fairnessKey = label.normalize('NFD')[0]!.toLowerCase()
        runs.push(await start(label, 1, { fairnessKey, priority: Number(label[1]) as Priority }))
        await sleep(50)
      }
      await hosts[0]!.restart()
      await resultsOf(runs)
      expect(calls.labels.filter((label) => label !== 'first').join(' ')).toBe('c1 a3 b3 c3 A3 B3 á3 a5')
    }))

  expensive(it).each(['cancel', 'terminate'] as const)('leave the queue on %s', (end) =>
    withApp(app(), async ({ calls, cluster, start, sleep }) => {
      const holder = await start('holder', 10_000)
      const endAtOnce = async () => (await start('waiter', 1))[end]()
      const waiters = await Promise.all(upTo(6).map(() => start('waiter', 1)))
      await Promise.all([...upTo(6).map(endAtOnce), ...waiters.map((run) => run[end]())])
      await sleep(500)
      expect(await limitsOf(cluster.db)).toMatchObject([{ waiting: 0 }])
      await holder[end]()
      await sleep(11_000)
      expect([calls.labels, await limitsOf(cluster.db)]).toEqual([['holder'], []])
    }),
  )
})

describe('the numbers of a limit', () => {
  const pool = (concurrency: number) => limit('pool', { concurrency })

  it('change with a deploy, even for a limit that nobody calls', () => {
    const jobOf = (concurrency: number) => graph('job', { limit: pool(concurrency) }, (w) => w.sleep('1d'))
    return scenario({ modules: [jobOf(1)] }, async ({ app, cluster, hosts }) => {
      await Promise.all(upTo(5).map(() => app.start('job')))
      await cluster.clock.sleep(70_000)
      await hosts[0]!.close()
      await cluster.host({ name: 'test', modules: [jobOf(4)] })
      await cluster.clock.sleep(3_000)
      expect(await limitsOf(cluster.db)).toMatchObject([{ concurrency: 4, holders: { length: 4 }, waiting: 1 }])
    })
  })

  it('are those of the newest run if no host can see the limit', () => {
    const { calls, work } = limitedApp([])
    const job = graph('job', (w, input: Work) =>
      w.after(w.sleep(input.ms)).run(work.withLimit(pool(input.ms)), { label: '', ms: 9_000 }),
    )
    return withApp({ calls, modules: [work, job] }, async ({ cluster, start, sleep }) => {
      await start('older, but asks later', 900)
      await start('newer', 2)
      await sleep(2_000)
      expect(await limitsOf(cluster.db)).toMatchObject([{ concurrency: 2 }])
    })
  })

  it('must agree within a host', () =>
    scenario({}, async ({ cluster }) => {
      const modules = [pool(1), task('work', { limit: pool(2) }, () => {})]
      expect(await errorOf(cluster.host({ name: 'other', modules }))).toMatch(
        /two different definitions of the limit pool/,
      )
    }))
})

it.each<[string, () => unknown, RegExp]>([
  ['no numbers', () => limit('a', { perKey: true }), /expected concurrency, rate or both/],
  ['a concurrency of 0', () => limit('a', { concurrency: 0 }), /concurrency is 0/],
  ['a concurrency above 1,000', () => limit('a', { concurrency: 1_001 }), /at most 1000/],
  ['a rate without a period', () => limit('a', { rate: { count: 1 } as never }), /per is undefined/],
  ['a period of 0', () => limit('a', { rate: { count: 1, per: 0 } }), /rate.per is 0/],
  ['a slash in the name', () => limit('a/b', { concurrency: 1 }), /the name of the limit/],
  ['a key without perKey', () => one.key('a'), /define it with perKey: true/],
  ['an undefined key', () => perKey.key(undefined as never), /the key of the limit per-key is undefined/],
  [
    'options in place of a limit',
    () => task('a', { limit: { concurrency: 1 } as never }, () => {}),
    /result of limit\(\)/,
  ],
  ['five limits', () => task('a', { limit: upTo(5).map((at) => perKey.key(`${at}`)) }, () => {}), /at most 4/],
  ['withLimit without a limit', () => task('a', () => {}).withLimit(undefined as never), /result of limit\(\)/],
])('%s is rejected', (_, define, message) => expect(define).toThrow(message))
