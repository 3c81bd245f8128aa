/** Work that has begun under the rules of an earlier release ends beside work that follows today's. */
import { describe, expect, it } from 'vitest'
import { loadRows, SAVED_RELEASES } from '../../../../support/saved-rows.js'
import { errorOf, upTo } from '../../entities/fixtures.js'
import { Calls, limitsOf } from '../../limits/fixtures.js'
import { PRODUCTION, type Scenario, withHost } from '../fixtures.js'
import { modulesOf, SAVED_JOBS, waitingWorkOf } from './waiting-work.js'

function withWaitingWork(release: string, body: (scenario: Scenario, calls: Calls) => Promise<void>): Promise<void> {
  const play = async (scenario: Scenario) => {
    const calls = new Calls()
    calls.cluster = scenario.cluster
    const app = await loadRows(scenario.cluster, waitingWorkOf(release))
    await scenario.addHost(modulesOf(async (label) => void (await calls.record({ label, ms: 700 }))))
    await body({ ...scenario, app }, calls)
  }
  return withHost([], play, PRODUCTION)
}

describe.each(SAVED_RELEASES)('of the work that %s has left', (release) => {
  it('jobs with two limits do not deadlock with new ones', () =>
    withWaitingWork(release, async ({ app, cluster }, calls) => {
      const types = ['export', 'lookup'].flatMap((type) => upTo(20).map(() => type))
      await Promise.all(types.map((type, at) => app.start(type, undefined, { priority: at % 2 === 0 ? 3 : 5 })))
      await cluster.clock.sleep('2m')
      expect(calls.all).toHaveLength(types.length + SAVED_JOBS.preview + SAVED_JOBS.export)
      expect(calls.peak('export')).toBe(2)
    }))

  it('a cleanup goes on to its end', () =>
    withWaitingWork(release, async ({ app }, calls) => {
      const run = app.getRun('rental', 'rental')
      await run.signal('returned')
      expect(await errorOf(run.result())).toMatch(/^CANCELLED/)
      expect(calls.labels).toContain('unlock')
    }))

  it('an endless run keeps the deadline of an unchanged runTimeout in its next round', () =>
    withWaitingWork(release, async ({ app, cluster }) => {
      const run = app.getRun('endless', 'endless')
      await cluster.clock.sleep('50s')
      await run.signal('next')
      await cluster.clock.sleep('55s')
      expect((await run.describe()).status).toBe('failed')
    }))
})

it.each([
  // A run of 0.7.0 does not give way, so one of the two must be cancelled.
  ['0.7.0', 'cancelled'],
  ['0.8.0', 'completed'],
])('two runs of %s that acquire their limits in opposite orders do not deadlock', (release, status) =>
  withWaitingWork(release, async ({ app, cluster }) => {
    await app.getRun('blocker', 'blocker').signal('go')
    await cluster.clock.sleep('2m')
    const runs = await Promise.all(['unordered', 'ordered'].map((id) => app.getRun('deliver', id).describe()))
    expect(runs.map((run) => run.status).sort()).toEqual([status, 'completed'])
    expect((await limitsOf(cluster.db)).flatMap(({ next }) => next)).toEqual([])
  }),
)
