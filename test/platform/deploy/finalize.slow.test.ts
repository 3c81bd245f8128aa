// `finalizeUpgrade` and runners among several versions. The real next version is in jepsen-like-tests/runs/rolling-upgrade.
import { describe, expect, it } from 'vitest'
import { deleteApp, workflow } from '../../../src/app/index.js'
import { type HostRow, keys, registryChange } from '../../../src/app/model/entity/rows.js'
import { readHome } from '../../../src/app/runtime/routing/home.js'
import { readRegistry } from '../../../src/app/runtime/routing/registry.js'
import { fleetOf } from '../../../src/app/runtime/storage/inspect/run-code.js'
import { deployKeys } from '../../../src/common/base/app-keys.js'
import { APP_FORMAT, LIBRARY_VERSION } from '../../../src/common/base/library.js'
import { readAppHealth } from '../../../src/platform/deploy/health.js'
import { deploy, rollback, setStopped } from '../../../src/platform/deploy/operations.js'
import { pauseApp, resumeApp } from '../../../src/platform/deploy/pause.js'
import { finalizeUpgrade } from '../../../src/platform/deploy/upgrade.js'
import { errorOf, List } from '../../app/runtime/entities/fixtures.js'
import { intercept, type Machine, type Program } from '../../sim/serverless/machine.js'
import { SETTINGS } from '../../sim/serverless/model.js'
import { APP, Platform, withRunner } from '../../sim/serverless/platform.js'

const NEXT = { version: '99.0.0', format: APP_FORMAT + 1 }
const NEXT_RUNNER = { libraryVersion: NEXT.version, appFormat: NEXT.format }
const SITE = { name: 'site', modules: [List] }

const program = (minHosts = 0): Program => ({ settings: { ...SETTINGS, minHosts }, load: () => [List] })
const formatOf = async ({ db }: Platform, app = APP) => (await readRegistry(db, app)).format.number
const withCluster = (body: (platform: Platform) => Promise<void>) => new Platform({ seed: 1, nodes: 1 }).run(body)
const whyNotReady = async (machine: Machine) => (await machine.started).whyNotReady(APP)

/** Simulated hosts all have this version, so none may be left when the next one finalizes. */
async function deployAndSleep(platform: Platform): Promise<void> {
  await platform.deploy(program())
  await platform.untilAsleep()
}

describe('finalizing', () => {
  it('raises the format once', () =>
    withRunner(async (platform) => {
      await deployAndSleep(platform)
      const changes = [await finalizeUpgrade(platform.context(), NEXT), await finalizeUpgrade(platform.context(), NEXT)]
      expect(changes.map(({ previousFormat }) => previousFormat)).toEqual([APP_FORMAT, NEXT.format])
      expect(await formatOf(platform)).toBe(NEXT.format)
    }, NEXT_RUNNER))

  it('is refused while an older runner is alive, and names it', () =>
    withRunner(async (platform) => {
      await deployAndSleep(platform)
      const old = await platform.addMachine({ name: 'old' })
      expect(await errorOf(finalizeUpgrade(platform.context(), NEXT))).toMatch(/the runner old has .*first upgrade all/)
      expect(await formatOf(platform)).toBe(APP_FORMAT)
      await old.close()
      expect(await finalizeUpgrade(platform.context(), NEXT)).toMatchObject({ format: NEXT.format })
    }, NEXT_RUNNER))

  it('is refused while an older host is alive, and names it', () =>
    withCluster(async (platform) => {
      await platform.hosts.add('host', SITE)
      const error = await errorOf(finalizeUpgrade(platform.context('site'), NEXT))
      expect(error).toMatch(new RegExp(`the host .* has Holdfast ${LIBRARY_VERSION}; first upgrade all`))
    }))

  it('is not held up by a host that was killed, or by the runners of other apps', () =>
    withRunner(async (platform) => {
      const host = await platform.hosts.add('host', SITE)
      host.crash()
      expect(await finalizeUpgrade(platform.context('site'), NEXT)).toMatchObject({ format: NEXT.format })
    }))

  it.each([
    ['host', 'site', (platform: Platform) => platform.hosts.add('host', SITE)],
    ['runner', APP, (platform: Platform) => platform.addMachine()],
  ])('sees an older %s that starts after its checks', (kind, app, start) =>
    withRunner(async (platform) => {
      await deployAndSleep(platform)
      await (await platform.hosts.add('host', SITE)).close()
      let started: Promise<unknown> | undefined
      const db = intercept(platform.db, (method, operations) => {
        if (method !== 'batch' || (operations as object[]).length === 1) return undefined
        started ??= start(platform)
        return started
      })
      expect(await errorOf(finalizeUpgrade({ ...platform.context(app), db }, NEXT))).toMatch(`the ${kind} `)
      expect(await formatOf(platform, app)).toBe(APP_FORMAT)
    }, NEXT_RUNNER),
  )

  it.each([
    ['before', async () => {}],
    ['after', (platform: Platform) => finalizeUpgrade(platform.context(), NEXT)],
  ])('with an older tool fails %s the newer one has done it', (_, prepare) =>
    withRunner(async (platform) => {
      await deployAndSleep(platform)
      await prepare(platform)
      expect(await errorOf(finalizeUpgrade(platform.context()))).toMatch('upgrade the command line tool')
    }, NEXT_RUNNER),
  )

  it('leaves nothing behind in an app that is deleted after its checks', () =>
    withCluster(async (platform) => {
      await (await platform.hosts.add('host', SITE)).close()
      let deleted: Promise<unknown> | undefined
      const db = intercept(platform.db, (method) => {
        if (method !== 'batch') return undefined
        deleted ??= deleteApp(platform.db, 'site')
        return deleted
      })
      expect(await errorOf(finalizeUpgrade({ ...platform.context('site'), db }, NEXT))).toMatch(/^NOT_FOUND/)
      expect(await platform.db.get(keys.format('site'))).toBeUndefined()
    }))

  it('gives up if the runner of another app keeps announcing changes', () =>
    withRunner(async (platform) => {
      await deployAndSleep(platform)
      const announce = () => platform.db.put(deployKeys.runnersChanged(), null)
      const db = intercept(platform.db, (method) => method === 'batch' && announce())
      const context = { ...platform.context(), db, timeoutMs: 2_000 }
      expect(await errorOf(finalizeUpgrade(context, NEXT))).toMatch(/^UNAVAILABLE: .*keep joining/)
    }, NEXT_RUNNER))

  it('corrects a wrong format in the home, which keeps the runners away', () =>
    withRunner(async (platform, machine) => {
      await deployAndSleep(platform)
      const { home } = await readHome(platform.db, APP)
      await platform.db.put(deployKeys.home(APP), { ...home, format: NEXT.format })
      await finalizeUpgrade(platform.context())
      await platform.sleep(2_000)
      expect(await whyNotReady(machine)).toBeNull()
    }))

  it('keeps a pause, and a resume keeps the format', () =>
    withRunner(async (platform) => {
      await deployAndSleep(platform)
      await pauseApp(platform.context())
      await finalizeUpgrade(platform.context(), NEXT)
      expect((await readHome(platform.db, APP)).pause).toEqual({ reason: 'operator' })
      await resumeApp(platform.context())
      expect((await readHome(platform.db, APP)).home).toMatchObject({ format: NEXT.format })
    }, NEXT_RUNNER))
})

describe('a runner that is older than the active release', () => {
  /** The runner has been downgraded before the app was rolled back. */
  async function downgradeBeside(platform: Platform): Promise<Machine> {
    await platform.deploy(program(2))
    await deploy(platform.context(), { ...platform.bundle(program(2)), libraryVersion: NEXT.version })
    const old = await platform.addMachine({ name: 'old' })
    await platform.sleep(20_000)
    return old
  }

  it('gets no host, and is not ready for the app', () =>
    withRunner(async (platform, upgraded) => {
      const old = await downgradeBeside(platform)
      expect([old.starts.length, upgraded.children.size]).toEqual([0, 2])
      expect([await whyNotReady(old), await whyNotReady(upgraded)]).toEqual([expect.stringMatching('too old'), null])
    }, NEXT_RUNNER))

  it('is a problem of the app, which goes on serving', () =>
    withRunner(async (platform) => {
      await downgradeBeside(platform)
      const query = { db: platform.db, nowMs: platform.clock.wallMs(), mayRead: async () => true }
      expect(await readAppHealth(query, APP)).toMatchObject({
        state: 'awake',
        problems: [{ cause: expect.stringMatching(/the runner old can start no host .* roll the app back/) }],
      })
    }, NEXT_RUNNER))

  it('serves again after the rollback that it advises, even as the only runner', () =>
    withRunner(async (platform, upgraded) => {
      const old = await downgradeBeside(platform)
      await upgraded.close()
      await platform.sleep(60_000)
      expect(await platform.status()).toMatchObject({ state: 'no runner', release: 2, failedRelease: null })
      await rollback(platform.context())
      expect([await (await platform.addCaller()).entity(List, 'a').add(1), await whyNotReady(old)]).toEqual([1, null])
    }, NEXT_RUNNER))
})

it('a runner that is older than the format is not ready for the app, but is for others', () =>
  withRunner(async (platform) => {
    await platform.deploy(program(), { app: 'blog' })
    await deployAndSleep(platform)
    await finalizeUpgrade(platform.context(), NEXT)
    const old = await platform.addMachine({ name: 'old' })
    await platform.sleep(2_000)
    expect(await whyNotReady(old)).toMatch('has been finalized; upgrade the runner')
    expect((await old.started).whyNotReady('blog')).toBeNull()
  }, NEXT_RUNNER))

describe('a runner whose files were replaced', () => {
  it('keeps its hosts, stays ready, and says so', () =>
    withRunner(async (platform, machine) => {
      await platform.deploy(program(1))
      machine.isReplaced = true
      await platform.sleep(60_000)
      expect([machine.starts.length, machine.children.size, await whyNotReady(machine)]).toEqual([1, 1, null])
      expect(await platform.status()).toMatchObject({
        state: 'awake',
        unfitRunners: [{ message: expect.stringMatching('were replaced .* restart it') }],
      })
    }))

  it('starts no host, so that a new release is not blamed and rolled back', () =>
    withRunner(async (platform, machine) => {
      await platform.deploy(program())
      await platform.deploy(program())
      await setStopped(platform.context(), true)
      machine.isReplaced = true
      await platform.sleep(5_000)
      const startsBefore = machine.starts.length
      await errorOf(setStopped(platform.context(), false))
      expect(machine.starts).toHaveLength(startsBefore)
      expect(await platform.status()).toMatchObject({ state: 'no runner', release: 2, failedRelease: null })
    }))
})

it("a runner's upgrade changes the fingerprint of the code, which makes hosts replay the open runs", () =>
  withRunner(async (platform) => {
    const nap = workflow('nap', { shards: 1 }, (ctx) => ctx.sleep('nap', '1d'))
    await platform.deploy({ settings: { ...SETTINGS, minHosts: 1 }, load: () => [nap] })
    const { db } = platform
    const fingerprint = async () => fleetOf('nap', (await readRegistry(db, APP)).hosts)!.fingerprint
    const before = await fingerprint()
    const [name] = (await readRegistry(db, APP)).hosts.keys()
    const row = await db.get<HostRow>(keys.hosts(APP, name!))
    await db.batch([
      { put: keys.hosts(APP, name!), value: { ...row, libraryVersion: NEXT.version } },
      registryChange(APP),
    ])
    expect(await fingerprint()).not.toBe(before)
  }))

it('a deploy gives a new app the format of the deployer', () =>
  withRunner(async (platform) => {
    await platform.deploy(program())
    expect(await platform.db.get(deployKeys.home(APP))).toMatchObject({ format: APP_FORMAT })
    expect(await platform.db.get(keys.format(APP))).toBe(APP_FORMAT)
  }, NEXT_RUNNER))
