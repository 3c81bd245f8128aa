import { describe, expect, it } from 'vitest'
import { entity, fn, schedule } from '../../../src/app/index.js'
import { deployKeys } from '../../../src/common/base/app-keys.js'
import { readAppHealth } from '../../../src/platform/deploy/health.js'
import { rollback, setStopped, updateEnv } from '../../../src/platform/deploy/operations.js'
import { deleteRelease, listReleases } from '../../../src/platform/deploy/releases.js'
import { DEFECTS, OUTAGES } from '../../sim/serverless/failing.js'
import type { Program, Runtime } from '../../sim/serverless/machine.js'
import { SETTINGS } from '../../sim/serverless/model.js'
import { APP, type Platform, withRunner } from '../../sim/serverless/platform.js'

const EARLY = 'crashes after 1.5 s'
const cart = (version: number) =>
  entity(
    'cart',
    { version, shards: 8, initialState: () => ({}), events: { touched() {} } },
    { commands: { touch: (ctx) => ctx.emit('touched') } },
  )

function program({
  defect = '',
  version = 1,
  minHosts = 1,
  maxHosts = SETTINGS.maxHosts,
  also = [] as object[],
} = {}): Program {
  const load = ({ child, env }: Runtime) => {
    if (child) DEFECTS[env.BAD ? EARLY : defect]?.strike(child, () => false)
    return [cart(version), ...also]
  }
  return { settings: { ...SETTINGS, minHosts, maxHosts }, load }
}

const hostsOf = async (platform: Platform) => (await platform.status()).hosts.map(({ id }) => id)

describe('a release that crashes', () => {
  it('is rolled back, and the status says why until the next deploy', () =>
    withRunner(async (platform) => {
      await platform.deploy(program())
      await expect(platform.deploy(program({ defect: EARLY }))).rejects.toThrow(/rolled back to release 1.*boom/)
      await updateEnv(platform.context(), { A: { value: '1' } })
      const message = expect.stringMatching(/^release 2 of shop crashed.*boom$/)
      expect(await platform.status()).toMatchObject({ state: 'awake', release: 1, failedRelease: { message } })
      expect((await listReleases(platform.context())).map(({ status }) => status)).toEqual(['rolled back', 'active'])
      await platform.deploy(program())
      expect(await platform.status()).toMatchObject({ release: 3, failedRelease: null })
      expect(await rollback(platform.context())).toMatchObject({ release: 1 })
    }))

  it('needs attention after its rollback, although the app is awake', () =>
    withRunner(async (platform) => {
      await platform.deploy(program())
      await expect(platform.deploy(program({ defect: EARLY }))).rejects.toThrow('rolled back')
      const query = { db: platform.db, nowMs: platform.clock.wallMs(), mayRead: async () => true }
      const problems = [{ title: 'rolled back', cause: expect.stringMatching(/^release 2 of shop crashed.*boom$/) }]
      expect(await readAppHealth(query, APP)).toMatchObject({ problems })
    }))

  it('is rolled back while its app sleeps, together with its schedules', () =>
    withRunner(async (platform) => {
      const tick = fn('tick', { shards: 1 }, () => {})
      const scheduled = (name: string) => ({ minHosts: 0, also: [tick, schedule(name, { cron: '0 0 1 7 *' }, tick)] })
      await platform.deploy(program(scheduled('old')))
      await platform.untilAsleep()
      await expect(platform.deploy(program({ ...scheduled('new'), defect: EARLY }))).rejects.toThrow('rolled back')
      expect(await (await platform.addCaller()).listSchedules()).toMatchObject([{ name: 'old' }])
    }))

  it('is rolled back to the last healthy release, not to one that it superseded', () =>
    withRunner(async (platform) => {
      await platform.deploy(program())
      const superseded = platform.deploy(program(), { minHealthyTime: 60_000 }).catch(String)
      await platform.sleep(3_000)
      await expect(platform.deploy(program({ defect: EARLY }))).rejects.toThrow('rolled back to release 1')
      expect(await superseded).toContain('release 2 of shop was replaced by release 3')
    }))

  it('is rolled back although it raises a version, if it has written nothing', () =>
    withRunner(async (platform) => {
      await platform.deploy(program())
      const deployed = platform.deploy(program({ defect: EARLY, version: 2 }), { raiseVersion: true })
      await expect(deployed).rejects.toThrow('rolled back to release 1')
    }))

  it('is not rolled back once it has written a higher version, and both deploy and status say so', () =>
    withRunner(async (platform) => {
      await platform.deploy(program())
      const app = await platform.addCaller()
      const outcome = platform.deploy(program({ defect: EARLY, version: 2 }), { raiseVersion: true }).catch(String)
      await platform.until('the canary runs', () => platform.children()[1]?.host?.state === 'up')
      await platform.sleep(1_100)
      await Promise.all([...'abcdefgh'].map((id) => app.entity('cart', id).touch!()))
      const why = 'was not rolled back because version 2 of cart may have written data, which release 1 cannot read'
      expect(await outcome).toContain(why)
      await platform.sleep(20_000)
      expect(await platform.status()).toMatchObject({
        release: 2,
        failedRelease: { message: expect.stringContaining(why) },
      })
      expect(await hostsOf(platform)).toContain(1)
    }))

  it('is not rolled back to a release that has been deleted', () =>
    withRunner(async (platform) => {
      await platform.deploy(program())
      await platform.deploy(program({ defect: 'runs out of memory after 12 s' }))
      await deleteRelease(platform.context(), 1)
      await platform.until('it fails', async () => (await platform.status()).failedRelease, 60_000)
      expect((await platform.status()).failedRelease!.message).toContain('release 1 has been deleted')
    }))

  it('is rolled back although one of its hosts stays up', () =>
    withRunner(async (platform) => {
      await platform.deploy(program())
      let hostCount = 0
      const load = ({ child }: Runtime) => {
        if (child) hostCount++
        if (child && hostCount > 1) DEFECTS['runs out of memory after 12 s']!.strike(child, () => false)
        return [cart(1)]
      }
      await platform.deploy({ ...program({ minHosts: 2 }), load })
      await platform.until('it is rolled back', async () => (await platform.status()).release === 1, 90_000)
      expect((await platform.status()).failedRelease).toMatchObject({ release: 2, rolledBackTo: 1 })
    }))

  it('fails a first deploy', () =>
    withRunner(async (platform) => {
      await expect(platform.deploy(program({ defect: EARLY }))).rejects.toThrow('release 1 of shop is crashing')
    }))

  it('gets no HTTP connection in the first half of its time as a canary', () =>
    withRunner(async (platform, machine) => {
      await platform.deploy(program())
      const addresses = async () => (await machine.started).httpAddresses(APP, new AbortController().signal)
      const deployed = platform.deploy(program(), { minHealthyTime: 10_000 })
      await platform.sleep(4_000)
      expect([await hostsOf(platform), await addresses()]).toMatchObject([[1, 2], [{ address: 'shop:1' }]])
      await platform.sleep(4_000)
      expect((await addresses()).map(({ address }) => address).sort()).toEqual(['shop:1', 'shop:2'])
      await deployed
    }))

  it('gets none in that time even if the old host is too busy to report', () =>
    withRunner(async (platform, machine) => {
      await platform.deploy(program())
      platform.children()[0]!.hang()
      void platform.deploy(program(), { minHealthyTime: 20_000 })
      await platform.sleep(6_000)
      const addresses = await (await machine.started).httpAddresses(APP, new AbortController().signal)
      expect([await hostsOf(platform), addresses]).toMatchObject([[1, 2], [{ address: 'shop:1' }]])
    }))
})

it('a variable that crashes the hosts fails its command, leaves the old hosts, and rolls no release back', () =>
  withRunner(async (platform) => {
    for (const _ of [1, 2]) await platform.deploy(program())
    await expect(updateEnv(platform.context(), { BAD: { value: '1' } })).rejects.toThrow('the change is stored')
    await platform.sleep(20_000)
    expect(await platform.status()).toMatchObject({ release: 2, failedRelease: { rolledBackTo: null } })
    expect(await hostsOf(platform)).toContain(2)
  }))

it('the status stops saying that an app is crashing soon after it has recovered', () =>
  withRunner(async (platform) => {
    await platform.deploy(program())
    for (let kills = 0; kills < 3; kills++) {
      await platform.until('a host runs', () => platform.children()[0]?.host?.state === 'up')
      platform.children()[0]!.kill('on purpose')
    }
    await platform.sleep(1_000)
    expect((await platform.status()).state).toBe('crashing')
    await platform.sleep(9_000)
    expect((await platform.status()).state).toBe('awake')
  }))

describe('a deploy', () => {
  const migrating = (version = 1) => ({ ...program({ version }), migrateMs: 10_000 })

  it('does not migrate for a release that is incompatible', () =>
    withRunner(async (platform, { migrations }) => {
      await platform.deploy(program())
      await expect(platform.deploy(migrating(2))).rejects.toThrow('--raise-version')
      expect(migrations.started).toBe(0)
    }))

  it('is cancelled by a rollback', () =>
    withRunner(async (platform, { migrations }) => {
      for (const _ of [1, 2]) await platform.deploy(program())
      const outcome = platform.deploy(migrating()).catch(String)
      await platform.until('the hook runs', () => migrations.running === 1)
      await rollback(platform.context())
      expect([await outcome, migrations.running]).toEqual([expect.stringContaining('a rollback has cancelled'), 0])
      expect((await platform.status()).release).toBe(1)
    }))

  it('waits for a runner that is about to start', () =>
    withRunner(async (platform, machine) => {
      await machine.close()
      const deployed = platform.deploy(program())
      await platform.sleep(3_000)
      await platform.addMachine()
      expect(await deployed).toMatchObject({ release: 1, warnings: [] })
    }))
})

describe('a host whose only runner is paused', () => {
  it.each([
    ['is stopped', (platform: Platform) => setStopped(platform.context(), true)],
    ['loses its spec', (platform: Platform) => platform.db.delete(deployKeys.spec(APP))],
  ])('drains when its app %s', (_, change) =>
    withRunner(async (platform, machine) => {
      await platform.deploy(program())
      machine.process.pause()
      await change(platform)
      await platform.sleep(1_500)
      expect(platform.children()).toEqual([])
    }),
  )

  it('keeps serving, so a changed secret fails instead of claiming success', () =>
    withRunner(async (platform, machine) => {
      await platform.deploy(program())
      machine.process.pause()
      await platform.sleep(15_000)
      await expect(updateEnv(platform.context(), { KEY: { secret: 'new' } })).rejects.toThrow('still take work')
    }))
})

it('a deploy warns of an old host that has frozen together with its runner', () =>
  withRunner(async (platform, machine) => {
    await platform.deploy(program())
    OUTAGES['machine frozen']!(machine)
    await platform.addMachine()
    expect((await platform.deploy(program())).warnings).toEqual([expect.stringContaining('cannot be reached')])
  }))

it.each([
  ['one app', [APP], 2],
  ['several apps', ['a', 'b', 'c', 'd'], 1],
])('the hosts of %s move back to a runner that has returned, and then stay', (_, apps, minHosts) =>
  withRunner(async (platform, first) => {
    await Promise.all(apps.map((app) => platform.deploy(program({ minHosts, maxHosts: minHosts }), { app })))
    const second = await platform.addMachine()
    await platform.sleep(70_000)
    const half = (apps.length * minHosts) / 2
    expect([first.children.size, second.children.size, second.starts.length]).toEqual([half, half, half])
  }),
)
