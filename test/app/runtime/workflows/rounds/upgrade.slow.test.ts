/** The rules for rounds begin when an app's upgrade is finalized, and then hold for the runs that were already open. */
import { describe, expect, it } from 'vitest'
import { type WorkflowOptions, workflow } from '../../../../../src/app/index.js'
import { keys } from '../../../../../src/app/model/entity/rows.js'
import { APP_FORMAT, FIRST_APP_FORMAT } from '../../../../../src/common/base/library.js'
import { setAppFormat, take } from '../../entities/fixtures.js'
import { type Scenario, withHost } from '../fixtures.js'

/** The fields that a host of Holdfast 0.7 would ignore in an event, and so arrive at another state. */
const NEW_FIELDS = /"(spansRounds|acceptsAnyVersion|options|hasReceivedCancellation)"/

function importOf(options: WorkflowOptions, effects: string[]) {
  return workflow('import', { shards: 1, ...options }, async (ctx) => {
    try {
      await ctx.step('page', () => {})
      await ctx.nonCancellable(() => ctx.waitForSignal('next', { timeout: '1d' }))
    } catch (error) {
      await ctx.nonCancellable(() => ctx.step('release', () => void effects.push('release')))
      throw error
    }
    return ctx.continueAsNew(undefined)
  })
}

/** Returns the stored commits of a run as JSON. */
async function commitsOf({ cluster }: Scenario, id: string): Promise<string> {
  const key = { shard: { app: 'test', type: 'import', number: 0 }, id }
  const span = { start: keys.commit(key, 1_000), end: keys.commit(key, 0) }
  return JSON.stringify(await take(Number.POSITIVE_INFINITY, cluster.db.scan(span)))
}

/** Starts a run in the format of 0.7.0, deploys other options, and cancels the run at the end of its second round. */
async function outcomeOf({ isFinalized }: { isFinalized: boolean }) {
  const effects: string[] = []
  const outcome = { effects, commits: '', status: '' }
  await withHost([importOf({ runTimeout: '100s' }, effects)], async (scenario) => {
    const { app, cluster, hosts } = scenario
    await setAppFormat(scenario.cluster, FIRST_APP_FORMAT)
    const run = await app.start('import')
    await hosts[0]!.restart({ modules: [importOf({ runTimeout: '100s', cleanupTimeout: '5m' }, effects)] })
    if (isFinalized) await setAppFormat(scenario.cluster, APP_FORMAT)
    await run.signal('next')
    await cluster.clock.sleep('1s')
    await run.cancel()
    await run.signal('next')
    await cluster.clock.sleep('5s')
    outcome.status = (await run.describe()).status
    outcome.commits = await commitsOf(scenario, run.id)
  })
  return outcome
}

describe('a run that began in the format of 0.7.0', () => {
  it('stores nothing that 0.7.0 would misread, until the upgrade is finalized', async () => {
    const { commits, status } = await outcomeOf({ isFinalized: false })
    expect(status).toBe('cancelled')
    expect(commits).toContain('cancelRequested')
    expect(commits).not.toMatch(NEW_FIELDS)
  })

  it('gets the new rules once it is', async () => {
    const { commits, status, effects } = await outcomeOf({ isFinalized: true })
    expect({ status, effects }).toEqual({ status: 'cancelled', effects: ['release'] })
    expect(commits).toMatch(NEW_FIELDS)
  })

  it('keeps the deadline of an unchanged runTimeout', () =>
    withHost([importOf({ runTimeout: '100s', cleanupTimeout: '1ms' }, [])], async (scenario) => {
      await setAppFormat(scenario.cluster, FIRST_APP_FORMAT)
      const run = await scenario.app.start('import')
      await setAppFormat(scenario.cluster, APP_FORMAT)
      await run.signal('next')
      await scenario.cluster.clock.sleep('98s')
      expect((await run.describe()).status).toBe('failed')
    }))
})
