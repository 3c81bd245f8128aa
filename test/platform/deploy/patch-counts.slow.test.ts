/** The counts of patches tell when a patch can go, however soon after a deploy its last runs end. */
import { expect, it } from 'vitest'
import { type App, type WorkflowContext, workflow } from '../../../src/app/index.js'
import { SETTINGS } from '../../sim/serverless/model.js'
import { type Platform, withRunner } from '../../sim/serverless/platform.js'

function releaseOf(begin: (ctx: WorkflowContext) => unknown) {
  const parcel = workflow('parcel', async (ctx) => {
    begin(ctx)
    await ctx.waitForSignal('collected')
  })
  return { settings: { ...SETTINGS, minHosts: 1 }, load: () => [parcel] }
}

const patched = releaseOf((ctx) => ctx.patched('insurance', ctx.runId))
const deprecated = releaseOf((ctx) => ctx.deprecatePatch('insurance'))
const patchesOf = async (app: App) => (await app.listRuns({ workflow: 'parcel' }).counts()).patches

/** Deprecates the patch of an open run, which then ends `delayMs` after the old host has left. */
async function deprecateAndFinish(platform: Platform, delayMs: number): Promise<App> {
  await platform.deploy(patched)
  const app = await platform.addCaller()
  const run = await app.start('parcel', undefined, { id: 'p-2' })
  await platform.sleep(1_000)
  await platform.deploy(deprecated)
  await platform.until('the old host has left', () => platform.children().length === 1)
  await platform.sleep(delayMs)
  await run.signal('collected')
  await run.result()
  await platform.sleep(10_000)
  return app
}

it.each([0, 500, 1_000, 5_000])('lists a deprecated patch whose last run ends %i ms after the deploy', (delayMs) =>
  withRunner(async (platform) => {
    const app = await deprecateAndFinish(platform, delayMs)
    expect(await patchesOf(app)).toEqual([{ name: 'insurance', call: 'deprecatePatch', runs: 0 }])
  }),
)

it('still lists that patch once its shard has stored a later pass', () =>
  withRunner(async (platform) => {
    const app = await deprecateAndFinish(platform, 0)
    await app.start('parcel', undefined, { id: 'p-2', reuseId: 'ifEnded' })
    await platform.sleep(10_000)
    expect(await patchesOf(app)).toEqual([{ name: 'insurance', call: 'deprecatePatch', runs: 0 }])
  }))

it('no longer lists that patch after the next deploy', () =>
  withRunner(async (platform) => {
    const app = await deprecateAndFinish(platform, 0)
    await platform.deploy(releaseOf(() => {}))
    expect(await patchesOf(app)).toEqual([])
  }))
