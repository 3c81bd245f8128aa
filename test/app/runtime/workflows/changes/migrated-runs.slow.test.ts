/** Holdfast 0.7.0 has migrated runs to newer versions. Those go on, and one that it left in the middle can be repaired. */
import { describe, expect, it } from 'vitest'
import type { Run } from '../../../../../src/app/index.js'
import { APP_FORMAT, FIRST_APP_FORMAT } from '../../../../../src/common/base/library.js'
import { replayOpenRuns } from '../../../../../src/platform/deploy/replay-check.js'
import { loadRows } from '../../../../support/saved-rows.js'
import { errorOf, setAppFormat } from '../../entities/fixtures.js'
import { PRODUCTION, type Scenario, withHost } from '../fixtures.js'
import { EUROS, importOf, MIGRATED_RUNS, MIGRATIONS, plansOf, TIP_EUROS } from './migrated-runs.js'

const HALF_MIGRATED = ['half-migrated', 'tipped', 'unlucky']
const ADVICE = /began to migrate the run from version 1.*export version 1 of the workflow beside this one/

interface Upgraded extends Scenario {
  /** What the runs have done since the upgrade. */
  readonly effects: string[]
  readonly plans: ReturnType<typeof plansOf>
  deploy(...modules: object[]): Promise<void>
  finalize(): Promise<void>
  /** Sends a signal to a run, and gives it time to act. */
  send(run: Run, name: string, data: string): Promise<void>
}

/** Hosts the runs with version 2 of `plan`, which 0.7.0 had. The upgrade is not finalized. */
function afterUpgrade(body: (upgraded: Upgraded) => Promise<void>): Promise<void> {
  const play = async (scenario: Scenario) => {
    const { cluster, addHost } = scenario
    const settle = () => cluster.clock.sleep('10s')
    await scenario.hosts[0]!.close()
    await setAppFormat(cluster, FIRST_APP_FORMAT)
    const app = await loadRows(cluster, MIGRATED_RUNS)
    const effects: string[] = []
    const host = await addHost([plansOf(effects).second, importOf({ onFailure: 'fail' }, effects)])
    await settle()
    await body({
      ...scenario,
      app,
      hosts: [host],
      effects,
      plans: plansOf(effects),
      deploy: (...modules) => host.restart({ modules }).then(settle),
      finalize: () => setAppFormat(cluster, APP_FORMAT).then(settle),
      send: (run, name, data) => run.signal(name, data).then(settle),
    })
  }
  return withHost([], play, PRODUCTION)
}

it('a host that no runner has started refuses a workflow with migrations', () =>
  withHost([], async ({ addHost }) => {
    const error = await errorOf(addHost([plansOf([], MIGRATIONS).second]))
    expect(error).toMatch(/^INVALID_ARGUMENT.*plan@2 has migrations.*remove migrations/)
  }))

describe('a run that 0.7.0 has migrated', () => {
  it('goes on through further rounds, before and after finalizing', () =>
    afterUpgrade(async ({ app, effects, plans, deploy, finalize, send }) => {
      const run = app.getRun('plan', 'migrated')
      await send(run, 'order', 'bill')
      await deploy(plans.first, plans.second)
      await send(run, 'order', 'bill')
      await finalize()
      await send(run, 'order', 'bill')
      await send(run, 'order', 'bill')
      expect(effects).toEqual(Array(4).fill(`migrated: ${100 * EUROS.usual} cents`))
    }))

  it('starts over on the version that it began with', () =>
    afterUpgrade(async ({ app, effects, plans, deploy, send }) => {
      const run = app.getRun('plan', 'migrated')
      await deploy(plans.first, plans.second)
      await send(run, 'order', 'bill')
      await send(run, 'order', 'fail')
      await run.restart({ force: true })
      await send(run, 'order', 'bill')
      expect(effects).toEqual([`migrated: ${100 * EUROS.usual} cents`, `migrated: ${EUROS.usual} euros`])
    }))
})

describe.each(HALF_MIGRATED)('the half-migrated run %s', (id) => {
  it('stalls with its advice, and bills nothing', () =>
    afterUpgrade(async ({ app, effects, send }) => {
      const run = app.getRun('plan', id)
      await send(run, 'order', 'bill')
      const { steps } = await run.describe()
      expect(steps.map(({ error }) => error)).toEqual([expect.stringMatching(ADVICE)])
      // The run is stuck once the attempts of its function are used up.
      expect(await errorOf(run.result())).toMatch(new RegExp(`^STUCK.*${ADVICE.source}`))
      expect(effects).toEqual([])
    }))

  it.each([
    ['before', false],
    ['after', true],
  ])('returns to version 1 once that is exported again, %s finalizing', (_, isFinalized) =>
    afterUpgrade(async ({ app, effects, plans, deploy, finalize, send }) => {
      const run = app.getRun('plan', id)
      if (isFinalized) await finalize()
      await deploy(plans.first, plans.second)
      expect(await run.describe()).toMatchObject({ status: 'running', version: 1 })
      await send(run, 'order', 'bill')
      await send(run, 'order', 'bill')
      const euros = id === 'unlucky' ? EUROS.unlucky : EUROS.usual
      expect(effects).toEqual([`${id}: ${euros} euros`, `${id}: ${euros} euros`])
    }),
  )

  it.each([
    ['before', false],
    ['after', true],
  ])('can be cancelled %s finalizing', (_, isFinalized) =>
    afterUpgrade(async ({ app, finalize }) => {
      const run = app.getRun('plan', id)
      if (isFinalized) await finalize()
      await run.cancel()
      expect(await errorOf(run.result({ timeout: '1m' }))).toMatch(/^CANCELLED/)
    }),
  )
})

it('the unread signal of a half-migrated run is parsed again for version 1', () =>
  afterUpgrade(async ({ app, effects, plans, deploy, send }) => {
    await deploy(plans.first, plans.second)
    await send(app.getRun('plan', 'tipped'), 'order', 'bill with the tip')
    expect(effects).toEqual([`tipped: ${EUROS.usual + TIP_EUROS} euros`])
  }))

it("a deploy's replay of the open runs accepts the release that follows the advice", () =>
  afterUpgrade(async ({ cluster, plans }) => {
    const context = { db: cluster.db, app: 'test', clock: { defer: queueMicrotask, monotonicMs: () => 0 } }
    const report = await replayOpenRuns(context, [plans.first, plans.second], 'all')
    expect(report).toMatchObject({ checked: ['migrated', ...HALF_MIGRATED].length, diverged: [] })
  }))

describe('an endless run of 0.7.0', () => {
  it('gets the deployed onFailure in its next round', () =>
    afterUpgrade(async ({ app, effects, deploy, send }) => {
      const run = app.getRun('import', 'endless')
      await deploy(importOf({}, effects))
      await send(run, 'next', 'not JSON')
      expect((await run.describe()).status).toBe('stuck')
    }))

  it('gets the deployed runTimeout in its next round', () =>
    afterUpgrade(async ({ app, effects, deploy, send }) => {
      const run = app.getRun('import', 'endless')
      await deploy(importOf({ runTimeout: '5s', cleanupTimeout: '1s' }, effects))
      expect((await run.describe()).status).toBe('running')
      await send(run, 'next', '3')
      expect((await run.describe()).status).toBe('failed')
    }))

  it('cleans up after a cancel that meets the end of its round', () =>
    afterUpgrade(async ({ app, effects, send }) => {
      const run = app.getRun('import', 'endless')
      await run.cancel()
      await send(run, 'next', '3')
      expect({ effects, status: (await run.describe()).status }).toEqual({ effects: ['release'], status: 'cancelled' })
    }))
})
