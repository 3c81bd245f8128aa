import { describe, expect, it } from 'vitest'
import { graph, NonRetryableError, task } from '../../../../src/app/index.js'
import { keys } from '../../../../src/app/model/entity/rows.js'
import { errorOf, scenario, upTo } from '../entities/fixtures.js'

const RUNS = 1_500
const waits = graph('waits', { shards: 1 }, (w) => w.waitForSignal('go'))

describe('terminating runs in bulk', () => {
  it.each([undefined, 'running'] as const)('includes runs that get stuck meanwhile (status: %s)', (status) => {
    // All tasks fail as soon as the first of them is aborted.
    let failAll = () => {}
    const outage = new Promise<void>((resolve) => {
      failAll = resolve
    })
    const doomed = task('doomed', { concurrencyPerHost: RUNS }, async (ctx) => {
      ctx.signal.addEventListener('abort', failAll)
      await outage
      throw new NonRetryableError('the service is down')
    })
    const job = graph('job', { shards: 1 }, (w) => w.run(doomed))
    return scenario({ modules: [job, doomed] }, async ({ app, cluster }) => {
      await Promise.all([...upTo(RUNS).map(() => app.start(job)), cluster.clock.sleep(1_000)])
      const runs = app.listRuns({ workflow: job, status })
      expect(await runs.terminate()).toBe(RUNS)
      expect(await runs.counts()).toMatchObject({ running: 0, stuck: 0, terminated: RUNS })
    })
  })

  it('continues after a run that fails, and then reports what remains', () =>
    scenario({ modules: [waits] }, async ({ app, cluster, hosts }) => {
      await Promise.all(upTo(200).map((n) => app.start(waits, undefined, { id: `${n}` })))
      await cluster.db.put(keys.entity({ shard: { app: 'test', type: 'waits', number: 0 }, id: '99' }), {
        reason: 'a test',
      })
      await hosts[0]!.restart()
      await expect(app.listRuns({ workflow: waits }).terminate()).rejects.toMatchObject({
        code: 'OUTCOME_UNKNOWN',
        cause: { code: 'SUSPENDED' },
        message: expect.stringMatching(/^199 runs of waits were terminated, but 1 may remain.* Run 99:/),
        mayHaveBeenApplied: true,
      })
    }))

  it('respects the limit, and fails after one timeout if there is no host', () =>
    scenario({ modules: [waits] }, async ({ app, hosts }) => {
      await Promise.all(upTo(150).map(() => app.start(waits)))
      expect(await app.listRuns({ workflow: waits, limit: 10 }).terminate()).toBe(10)
      await hosts[0]!.close()
      const startMs = app.nowMs()
      expect(await errorOf(app.listRuns({ workflow: waits }).terminate())).toMatch(/: 0 runs .* but 140 may remain/)
      expect(app.nowMs() - startMs).toBeLessThan(15_000)
    }))
})
