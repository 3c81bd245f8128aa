import { describe, expect, it } from 'vitest'
import { type Limits, limit, StepFailedError, workflow } from '../../../../src/app/index.js'
import { upTo } from '../entities/fixtures.js'
import { Calls, limitedApp, limitsOf, one, perKey, resultsOf, type Work, withApp } from './fixtures.js'

/** Defines a workflow function whose only step is an inline one with these limits. */
function inlineApp(limit: Limits, options: { concurrencyPerHost?: number } = {}) {
  const calls = new Calls()
  const job = workflow('job', options, (ctx, input: Work) => ctx.step('work', { limit }, () => calls.record(input)))
  return { calls, modules: [job] }
}

describe('a limit on an inline step', () => {
  it('holds a shared rate and a concurrency per tenant on all hosts together', () => {
    const limits = [limit('pace', { rate: { count: 5, per: '1s' } }), limit('tenant', { concurrency: 2, perKey: true })]
    return withApp({ ...inlineApp(limits), hosts: 2 }, async ({ calls, start }) => {
      await resultsOf([...'abcd'].flatMap((key) => upTo(4).map(() => start(key, 3_000, { fairnessKey: key }))))
      expect([calls.startsPer(1_000), calls.peak('a'), calls.peak()]).toEqual([5, 2, 8])
    })
  })

  it('is shared with tasks, and by the parallel steps of one function', () => {
    const { calls, work } = limitedApp(limit('pool', { concurrency: 2 }))
    const job = workflow('job', async (ctx, input: Work) => {
      const options = { limit: limit('pool', { concurrency: 2 }) }
      const inline = upTo(4).map((at) => ctx.step(`work ${at}`, options, () => calls.record(input)))
      await Promise.all([...inline, ctx.run(work, input), ctx.run(work, input)])
    })
    return withApp({ calls, modules: [work, job] }, async ({ start }) => {
      await resultsOf([start('', 100)])
      expect([calls.all.length, calls.peak()]).toEqual([6, 2])
    })
  })

  it("leaves the function's slot to other runs while the step waits", () =>
    withApp(inlineApp(perKey, { concurrencyPerHost: 2 }), async ({ calls, start, sleep }) => {
      await start('holder', 5_000, { fairnessKey: 'a' })
      const waiter = await start('waiter', 1, { fairnessKey: 'a' })
      await sleep(100)
      expect((await waiter.describe()).steps[1]).toMatchObject({ status: 'waiting', waitingFor: 'per-key/a' })
      await resultsOf([start('other', 1, { fairnessKey: 'b' }), waiter])
      expect(calls.labels).toEqual(['holder', 'other', 'waiter'])
    }))

  it('counts a body that runs again after a crash toward the rate', () =>
    withApp(inlineApp(limit('pace', { rate: { count: 1, per: '20s' } })), async ({ calls, hosts, start, sleep }) => {
      const run = await start('lost', 2_000)
      await sleep(500)
      await hosts[0]!.restart()
      await resultsOf([run])
      expect([calls.all.length, calls.startsPer(20_000)]).toEqual([2, 1])
    }))

  it('is held by a cancelled run until its body has ended', () =>
    withApp(inlineApp(one), async ({ calls, start, sleep }) => {
      const [first, second] = [await start('first', 2_000), await start('second', 1)]
      await sleep(100)
      await first.cancel()
      await second.result()
      expect(calls.peak()).toBe(1)
    }))

  it('is not held by a function that is stuck, and is acquired again after the repair', () => {
    const calls = new Calls()
    const scarce = limit('scarce', { concurrency: 1, rate: { count: 3, per: '1d' } })
    let isBroken = false
    const job = workflow('job', async (ctx, input: Work) => {
      if (isBroken && input.label === 'broken') throw new Error('a bad deploy')
      await ctx.step('work', { limit: scarce }, () => calls.record(input))
    })
    return withApp({ calls, modules: [job] }, async ({ start, sleep }) => {
      await start('holder', 1_000)
      const broken = await start('broken', 1)
      await sleep(100)
      isBroken = true
      await resultsOf([start('other', 1)])
      expect((await broken.describe()).status).toBe('stuck')
      isBroken = false
      await broken.retry()
      await resultsOf([broken])
      expect(calls.labels).toEqual(['holder', 'other', 'broken'])
    })
  })

  it('fails a step whose own run holds it with an error that the function can catch', () => {
    const job = workflow('job', { limit: one }, (ctx) =>
      ctx.step('work', { limit: one }, () => 'ran').catch((error) => error instanceof StepFailedError && error.code),
    )
    return withApp({ calls: new Calls(), modules: [job] }, async ({ app }) => {
      expect(await app.invoke(job)).toBe('LIMIT_DEADLOCK')
    })
  })
})

describe('a limit on the runs of a function', () => {
  it('is held across continueAsNew, and released at the end', () => {
    const calls = new Calls()
    const job = workflow('job', { limit: one }, async (ctx, { label, ms }: Work) => {
      await ctx.step('work', { limit: perKey }, () => calls.record({ label, ms }))
      return ms > 1 ? ctx.continueAsNew({ label, ms: ms - 1 }) : undefined
    })
    return withApp({ calls, modules: [job] }, async ({ cluster, start, sleep }) => {
      await resultsOf([await start('a', 4), await start('b', 2)])
      await sleep(500)
      expect([calls.labels.join(''), await limitsOf(cluster.db)]).toEqual(['aaaabb', []])
    })
  })

  it('keeps the signals of a run that is waiting for it', () => {
    const job = workflow('job', { limit: one }, (ctx) => ctx.waitForSignal<string>('go'))
    return withApp({ calls: new Calls(), modules: [job] }, async ({ app }) => {
      const [first, second] = [await app.start(job), await app.start(job)]
      await second.signal('go', 'second')
      expect(await second.describe()).toMatchObject({ waitingFor: 'one', steps: [{ status: 'pending' }] })
      await first.signal('go', 'first')
      expect(await resultsOf([first, second])).toEqual(['first', 'second'])
    })
  })
})
