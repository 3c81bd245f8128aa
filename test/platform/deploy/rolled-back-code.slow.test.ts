/** A rollback stops the code that it rolls back, even for the runs that need it. */
import { describe, expect, it } from 'vitest'
import { type App, workflow } from '../../../src/app/index.js'
import { deployKeys } from '../../../src/common/base/app-keys.js'
import { type Content, html } from '../../../src/platform/console/html.js'
import { runsPage } from '../../../src/platform/console/pages/runs.js'
import { attentionItem } from '../../../src/platform/console/problems.js'
import { ConsoleRequest } from '../../../src/platform/console/request.js'
import { applyRollback } from '../../../src/platform/deploy/failure.js'
import { readAppHealth } from '../../../src/platform/deploy/health.js'
import { rollback } from '../../../src/platform/deploy/operations.js'
import { listReleases } from '../../../src/platform/deploy/releases.js'
import { EMPTY_PLAN, EMPTY_SPEC, type Plan } from '../../../src/platform/deploy/rows.js'
import { DEFECTS } from '../../sim/serverless/failing.js'
import type { Runtime } from '../../sim/serverless/machine.js'
import { SETTINGS } from '../../sim/serverless/model.js'
import { APP, type Platform, withRunner } from '../../sim/serverless/platform.js'

const WAY_ON =
  /1 open run of plan needs function plan@2, .* release 3 has: plan\/a\. .*fix with the same version number.*accept no signal or update/

function planOf(version: number, cents: number, { isPatched = false } = {}) {
  return workflow('plan', { version, shards: 1 }, async (ctx) => {
    if (isPatched) ctx.patched('price', ctx.runId)
    await ctx.sleep('month', '30s')
    return ctx.step('bill', () => cents)
  })
}

const releaseOf = (...plans: object[]) => ({ settings: SETTINGS, load: () => plans })

async function deployAll(platform: Platform, ...releases: object[][]): Promise<void> {
  for (const plans of releases) await platform.deploy(releaseOf(...plans), { minHealthyTime: 0 })
}

async function startPlan(platform: Platform): Promise<App> {
  const app = await platform.addCaller()
  await app.start('plan', undefined, { id: 'a' })
  await platform.sleep(1_000)
  return app
}

const billOf = (app: App) => app.getRun('plan', 'a').result({ timeout: '5m' })
const statusesOf = async (platform: Platform) => (await listReleases(platform.context())).map(({ status }) => status)

/** Releases 2 and 3 bill too much, and are rolled back together. The run's bill is overdue when `body` is called. */
function afterRollback(body: (platform: Platform, app: App, warnings: readonly string[]) => Promise<void>) {
  return withRunner(async (platform) => {
    await deployAll(platform, [planOf(1, 10)], [planOf(2, 1_000)], [planOf(2, 1_000)])
    const app = await startPlan(platform)
    const { warnings } = await rollback(platform.context(), 1)
    await platform.sleep(45_000)
    await body(platform, app, warnings)
  })
}

describe('a run whose version was rolled back', () => {
  it('waits, is named with the way on, and continues with a fix', () =>
    afterRollback(async (platform, app, warnings) => {
      expect(warnings).toEqual([expect.stringMatching(WAY_ON)])
      expect(warnings[0]).toContain('accept no signal')
      expect(await statusesOf(platform)).toEqual(['rolled back', 'rolled back', 'active'])
      expect(platform.children().map(({ launch }) => launch.release)).toEqual([1])
      const { status, steps } = await app.getRun('plan', 'a').describe()
      expect([status, steps[0]!.error]).toEqual(['stuck', expect.stringContaining('same version number')])
      const query = { db: platform.db, nowMs: platform.cluster.nowMs, mayRead: async () => true }
      const { problems } = await readAppHealth(query, APP)
      expect(problems).toContainEqual(expect.objectContaining({ count: 1, cause: expect.stringMatching(WAY_ON) }))

      await deployAll(platform, [planOf(2, 20)])
      expect(await billOf(app)).toBe(20)
    }))

  it('goes on waiting after a deploy without that version, until its release is activated by its number', () =>
    afterRollback(async (platform, app) => {
      await deployAll(platform, [planOf(1, 10)])
      await platform.sleep(10_000)
      expect((await app.getRun('plan', 'a').describe()).status).toBe('stuck')
      await rollback(platform.context(), 3)
      expect(await statusesOf(platform)).toEqual(['rolled back', 'active', 'rolled back', 'inactive'])
      expect(await billOf(app)).toBe(1_000)
    }))
})

describe('the console', () => {
  const textOf = (content: Content) => String(html`${content}`).replaceAll(/(<[^>]*>|\s)+/g, ' ')

  async function runsPageText({ db }: Platform, app: App): Promise<string> {
    const request = new ConsoleRequest({ db, open: async () => app }, { app: APP, type: 'plan' })
    // A simulated client has no connection whose permissions could be looked up.
    const { body } = await runsPage(Object.assign(request, { mayRead: async () => true }))
    return textOf(body)
  }

  it('names the runs that need rolled-back code, and the way on', () =>
    afterRollback(async (platform, app) => {
      expect(await runsPageText(platform, app)).toMatch(WAY_ON)
      const query = { db: platform.db, nowMs: platform.cluster.nowMs, mayRead: async () => true }
      const { problems } = await readAppHealth(query, APP)
      const { cause, repair } = attentionItem(problems.find(({ kind }) => kind === 'rolledBackRun')!)
      expect(textOf(cause)).toMatch(WAY_ON)
      expect(repair).toEqual({ label: 'Show runs', url: expect.stringContaining('plan') })
    }))

  it('shows each patch with its runs and its next step', () =>
    withRunner(async (platform) => {
      await deployAll(platform, [planOf(1, 10)])
      const app = await startPlan(platform)
      await deployAll(platform, [planOf(1, 10, { isPatched: true })])
      await platform.sleep(5_000)
      expect(await runsPageText(platform, app)).toContain('Patches Patch Runs Next step price 1 keep ctx.patched')
      await billOf(app)
      expect(await runsPageText(platform, app)).toContain('price 0 replace ctx.patched with ctx.deprecatePatch')
    }))
})

describe('a release that was rolled back', () => {
  it('is not started for a plan that names it', () =>
    withRunner(async (platform) => {
      await deployAll(platform, [planOf(1, 10)], [planOf(2, 1_000)])
      await rollback(platform.context())
      await platform.until('only release 1 runs', () => platform.children().length === 1)
      const plan = (await platform.db.get<Plan>(deployKeys.plan(APP)))!
      const forged = { ...plan.hosts.at(-1)!, id: 99, release: 2, phase: 'starting' }
      await platform.db.put(deployKeys.plan(APP), { ...plan, hosts: [...plan.hosts, forged] })
      for (let check = 0; check < 20; check++) {
        await platform.sleep(100)
        expect(platform.children().map(({ launch }) => launch.release)).not.toContain(2)
      }
    }))

  it('is not activated again if the earlier release crashes', () =>
    withRunner(async (platform) => {
      let isBroken = false
      const load = ({ child }: Runtime) => {
        if (child && isBroken) DEFECTS['crashes after 1.5 s']!.strike(child, () => false)
        return [planOf(1, 10)]
      }
      await platform.deploy({ settings: SETTINGS, load })
      await platform.deploy(releaseOf(planOf(2, 1_000)))
      isBroken = true
      await expect(rollback(platform.context())).rejects.toThrow('release 2 has been rolled back itself')
      expect(await statusesOf(platform)).toEqual(['rolled back', 'active'])
    }))

  it('includes one that has crashed, and those between it and the last healthy release', () => {
    const spec = { ...EMPTY_SPEC, generation: 3, release: 3, history: [3, 1, 2] }
    const failure = { generation: 3, release: 3, error: '', at: 0, rolledBackTo: 1, obstacle: null }
    expect(applyRollback(spec, { ...EMPTY_PLAN, failure })).toMatchObject({ release: 1, rolledBack: [3, 2] })
  })

  it('gives way to an earlier release that has the patch of a declined run', () =>
    withRunner(async (platform) => {
      await deployAll(platform, [planOf(1, 10, { isPatched: true })])
      const app = await startPlan(platform)
      await deployAll(platform, [planOf(2, 20)])
      await platform.deploy(releaseOf(planOf(1, 1_000), planOf(2, 20)), { allowDivergence: true })
      await platform.untilAsleep(120_000)
      expect(await app.listRuns({ workflow: 'plan' }).counts()).toMatchObject({ diverged: 1 })
      await rollback(platform.context())
      expect(await billOf(app)).toBe(10)
    }))
})
