import { describe, expect, it } from 'vitest'
import { fn, NonRetryableError, RetryAfter } from '../../../../src/app/index.js'
import { errorOf, scenario } from '../entities/fixtures.js'

const invert = fn('invert', { shards: 1 }, (_, n: number) => {
  if (n === 0) throw new RangeError('division by zero')
  return 1 / n
})

describe('a function', () => {
  it('returns its result, or fails after one attempt', () =>
    scenario({ modules: [invert] }, async ({ app }) => {
      expect(await app.invoke(invert, 4)).toBe(0.25)
      await expect(app.invoke('invert', 0, { timeout: 900 })).rejects.toMatchObject({
        message: 'FAILED: division by zero',
        details: { step: 'invert', name: 'RangeError' },
      })
      expect(await errorOf(app.invoke(invert, 1, { timeout: '25d' }))).toMatch(/^INVALID_ARGUMENT/)
      expect(await app.listRuns({ workflow: invert }).counts()).toMatchObject({ running: 0, completed: 1, failed: 1 })
    }))

  it("can use its host's client, app and logger", () => {
    const outer = fn('outer', { shards: 1 }, async ({ db, app, log }) => {
      await db.put('half', await app.invoke(invert, 2))
      log.info('stored')
      return db.get('half')
    })
    return scenario({ modules: [invert, outer] }, async ({ app }) => {
      expect(await app.invoke(outer)).toBe(0.5)
    })
  })
})

describe('the attempts of a task', () => {
  it('follow its backoff with jitter, or RetryAfter', () => {
    const times: number[] = []
    const flaky = fn('flaky', { shards: 1, maxAttempts: 5, backoff: { initial: 500, factor: 3, max: '2s' } }, (ctx) => {
      times.push(ctx.app.nowMs())
      throw ctx.attempt === 4 ? new RetryAfter('3s') : new Error('down')
    })
    return scenario({ modules: [flaky] }, async ({ app }) => {
      expect(await errorOf(app.invoke(flaky))).toMatch(/^FAILED/)
      const shares = [500, 1_500, 2_000, 3_000].map((ms, at) => (times[at + 1]! - times[at]!) / ms)
      expect(shares.filter((share) => share >= 0.8 && share < 1.1)).toHaveLength(4)
      expect(Math.min(...shares)).toBeLessThan(1)
    })
  })

  it.each([
    ['another error', new Error('down'), 8],
    ['NonRetryableError', new NonRetryableError('declined'), 7],
  ])('are not used up by RetryAfter, and then end as usual with %s', (_, error, expected) => {
    let attempts = 0
    const limited = fn('limited', { shards: 1, maxAttempts: 2, backoff: { initial: 100, factor: 10 } }, (ctx) => {
      attempts = ctx.attempt
      throw ctx.attempt <= 6 ? new RetryAfter(10) : error
    })
    return scenario({ modules: [limited] }, async ({ app }) => {
      // The timeout is too short for a backoff that has grown with each RetryAfter.
      expect(await errorOf(app.invoke(limited, undefined, { timeout: '10s' }))).toMatch(error.message)
      expect(attempts).toBe(expected)
    })
  })

  it('show why and until when they wait after RetryAfter', () => {
    const limited = fn('limited', { shards: 1 }, () => Promise.reject(new RetryAfter('1h', 'rate limited')))
    return scenario({ modules: [limited] }, async ({ app, cluster }) => {
      const run = await app.start(limited)
      await cluster.clock.sleep(2_000)
      const [step] = (await run.describe()).steps
      expect(step).toMatchObject({ status: 'retrying', error: 'RetryAfter: rate limited', dueAt: expect.any(Number) })
    })
  })

  it('count RetryAfter from the 101st on, and start afresh when the stuck run is retried', () => {
    let calls = 0
    const limited = fn('limited', { shards: 1, maxAttempts: 2, onFailure: 'wait' }, () => {
      calls += 1
      throw new RetryAfter(1)
    })
    return scenario({ modules: [limited] }, async ({ app, cluster }) => {
      const run = await app.start(limited)
      await cluster.clock.sleep(15_000)
      expect([calls, (await run.describe()).steps[0]!.status]).toEqual([102, 'stuck'])
      await run.retry()
      await cluster.clock.sleep(15_000)
      expect(calls).toBe(204)
    })
  })

  it('fail without heartbeats, and continue from the last progress', () =>
    scenario({}, async ({ app, cluster }) => {
      const copy = fn('copy', { shards: 1, maxAttempts: 2, heartbeatTimeout: '2s' }, async (ctx) => {
        if (ctx.lastProgress !== undefined) return ctx.lastProgress
        expect(() => ctx.progress('x'.repeat(2_000))).toThrow(/at most 1024/)
        for (let page = 0; page < 9; page++) {
          ctx.progress(page)
          await cluster.clock.sleep(1_500)
        }
        return new Promise((_, reject) => ctx.signal.addEventListener('abort', reject))
      })
      await cluster.host({ name: 'test', workflows: [copy] })
      const run = await app.start(copy)
      await cluster.clock.sleep(4_000)
      expect((await run.describe()).steps[0]!.progress?.value).toBe(0)
      expect(await run.result({ timeout: '20s' })).toBe(8)
      const events = (await run.history()).slice(1, 5).map(({ value, error }) => value ?? error)
      expect(events).toEqual([0, 6, 8, 'the task did not call ctx.progress for 2000 ms'])
    }))
})
