// What happens after a rollout: later crashes, rollbacks, and the deploys that follow them.
import { describe, expect, it } from 'vitest'
import { consumer, entity } from '../../../src/app/index.js'
import { deploy, rollback, setStopped, updateEnv } from '../../../src/platform/deploy/operations.js'
import { deleteRelease, listReleases } from '../../../src/platform/deploy/releases.js'
import { DEFECTS } from '../../sim/serverless/failing.js'
import { intercept, type Program, type Runtime } from '../../sim/serverless/machine.js'
import { SETTINGS } from '../../sim/serverless/model.js'
import { type Platform, withRunner } from '../../sim/serverless/platform.js'

const EARLY = 'crashes after 1.5 s'
const LATE = 'runs out of memory after 12 s'
const cart = (version: number) =>
  entity(
    'cart',
    { version, shards: 1, initialState: () => ({}), events: { touched() {} } },
    { commands: { touch: (ctx) => ctx.emit('touched') } },
  )

interface Options extends Partial<Program['settings']> {
  /** A function is asked each time that a host starts. */
  readonly defect?: string | (() => string)
  readonly version?: number
}

function program({ defect = '', version = 1, ...settings }: Options = {}): Program {
  const load = ({ child }: Runtime) => {
    if (child) DEFECTS[typeof defect === 'string' ? defect : defect()]?.strike(child, () => false)
    return [cart(version)]
  }
  return { settings: { ...SETTINGS, minHosts: 1, ...settings }, load }
}

async function touch(platform: Platform): Promise<void> {
  await (await platform.addCaller()).entity('cart', 'a').touch!()
}

function untilOnly(platform: Platform, release: number, timeoutMs?: number): Promise<void> {
  const runsAlone = async () => {
    const { state, hosts } = await platform.status()
    return state === 'awake' && hosts.every((host) => host.release === release)
  }
  return platform.until(`only release ${release} runs`, runsAlone, timeoutMs)
}

async function crashHosts(platform: Platform, times: number, isCausedByInput = false): Promise<void> {
  for (let crashes = 0; crashes < times; crashes++) {
    await platform.until('a host runs', () => platform.children()[0]?.host?.state === 'up')
    await platform.sleep(200)
    platform.children()[0]!.kill('on purpose', { isCausedByInput })
  }
}

describe('an automatic rollback', () => {
  it.each([
    ['the outage ends', 1, async () => {}],
    ['a fix is deployed', 3, (platform: Platform) => platform.deploy(program())],
  ])('to a release that cannot start either recovers when %s', (_, release, repair) =>
    withRunner(async (platform) => {
      let isDatabaseDown = false
      const defect = () => (isDatabaseDown ? 'fails to start' : '')
      for (const _ of [1, 2]) await platform.deploy(program({ defect }))
      isDatabaseDown = true
      await crashHosts(platform, 1)
      await platform.sleep(20_000)
      expect(await platform.status()).toMatchObject({ state: 'crashing', release: 1, failedRelease: { release: 2 } })
      isDatabaseDown = false
      await repair(platform)
      await untilOnly(platform, release, 60_000)
      await touch(platform)
    }),
  )

  it.each([
    ['follows crashes without a known cause', false, 1],
    ['does not follow crashes that are traced to an input', true, 2],
  ])('%s', (_, isCausedByInput, release) =>
    withRunner(async (platform) => {
      for (const _ of [1, 2]) await platform.deploy(program())
      await untilOnly(platform, 2)
      await crashHosts(platform, 3, isCausedByInput)
      await platform.sleep(20_000)
      expect(await platform.status()).toMatchObject({ state: 'awake', release })
    }),
  )

  it('does not wait for the minimum healthy time', () =>
    withRunner(async (platform) => {
      await platform.deploy(program())
      const startedMs = platform.cluster.nowMs
      const deployed = platform.deploy(program({ defect: LATE }), { minHealthyTime: 600_000 })
      await expect(deployed).rejects.toThrow('rolled back to release 1')
      expect(platform.cluster.nowMs - startedMs).toBeLessThan(20_000)
    }))

  it('goes to the last healthy release after all earlier ones have been deleted', () =>
    withRunner(async (platform) => {
      for (const _ of [1, 2]) await platform.deploy(program())
      await setStopped(platform.context(), true)
      await platform.deploy(program())
      for (const release of [1, 2]) await deleteRelease(platform.context(), release)
      await setStopped(platform.context(), false)
      await expect(platform.deploy(program({ defect: EARLY }))).rejects.toThrow('rolled back to release 3')
    }))

  it('still happens if a variable was set after the deploy', () =>
    withRunner(async (platform) => {
      await platform.deploy(program())
      await platform.deploy(program({ defect: LATE }))
      await updateEnv(platform.context(), { LOG_LEVEL: { value: 'debug' } })
      await untilOnly(platform, 1, 60_000)
      expect((await platform.status()).failedRelease).toMatchObject({ release: 2, rolledBackTo: 1 })
    }))

  it('does not happen once the hosts of an app that often sleeps have run for ten minutes in all', () =>
    withRunner(async (platform) => {
      await platform.deploy(program())
      await platform.deploy(program({ minHosts: 0, idleTimeoutMs: 300_000 }))
      await platform.untilAsleep(320_000)
      await touch(platform)
      await platform.untilAsleep(320_000)
      for (const _ of [1, 2, 3]) {
        await touch(platform)
        await crashHosts(platform, 1)
      }
      await touch(platform)
      expect(await platform.status()).toMatchObject({ release: 2, failedRelease: null })
    }))

  it('keeps its target through more failed deploys than there are stored releases', () =>
    withRunner(async (platform) => {
      await platform.deploy(program())
      for (let failures = 0; failures < 22; failures++)
        await expect(platform.deploy(program({ defect: EARLY }))).rejects.toThrow('rolled back to release 1')
      expect((await listReleases(platform.context())).length).toBeLessThanOrEqual(21)
    }))
})

describe('after a raised version was rolled back', () => {
  const rolledBack = (body: (platform: Platform) => Promise<void>) =>
    withRunner(async (platform) => {
      await platform.deploy(program())
      const deployed = platform.deploy(program({ defect: EARLY, version: 2 }), { raiseVersion: true })
      await expect(deployed).rejects.toThrow('rolled back to release 1')
      await body(platform)
    })

  it('the earlier version can still be deployed, and rolled back', () =>
    rolledBack(async (platform) => {
      await platform.deploy(program())
      await platform.deploy(program({ defect: LATE, minHosts: 2 }))
      await untilOnly(platform, 3, 90_000)
      await touch(platform)
      expect(await rollback(platform.context())).toMatchObject({ release: 1 })
    }))

  it('raising it again must be confirmed again, and is final once it has run', () =>
    rolledBack(async (platform) => {
      await expect(platform.deploy(program({ version: 2 }))).rejects.toThrow('--raise-version')
      await platform.deploy(program({ version: 2 }), { raiseVersion: true })
      await expect(platform.deploy(program())).rejects.toThrow('cannot read what version 2 has written')
    }))
})

describe('a rollback by hand', () => {
  it('does not keep the rejected release for the minimum healthy time of its deploy', () =>
    withRunner(async (platform) => {
      await platform.deploy(program())
      await platform.deploy(program(), { minHealthyTime: 30_000 })
      const startedMs = platform.cluster.nowMs
      await rollback(platform.context())
      expect(platform.cluster.nowMs - startedMs).toBeLessThan(10_000)
    }))

  it('skips a release that was replaced before it had proved healthy', () =>
    withRunner(async (platform) => {
      await platform.deploy(program())
      const hanging = platform.deploy(program({ defect: 'hangs after 2 s' })).catch(String)
      await platform.sleep(4_000)
      expect(await platform.deploy(program())).toMatchObject({ release: 3 })
      expect(await hanging).toContain('replaced by release 3')
      expect(await rollback(platform.context())).toMatchObject({ release: 1 })
    }))
})

it('a release is rolled back although its deploy command was killed', () =>
  withRunner(async (platform) => {
    await platform.deploy(program())
    const isKilled = () => platform.children().length > 1
    const db = intercept(platform.db, () => isKilled() && new Promise(() => {}))
    void deploy({ ...platform.context(), db }, platform.bundle(program({ defect: EARLY })))
    await platform.sleep(10_000)
    expect(await platform.status()).toMatchObject({ release: 1, failedRelease: { release: 2 } })
  }))

it('a consumer of a sleeping app can be deleted only once its release no longer exports it', () =>
  withRunner(async (platform) => {
    const source = cart(1)
    const mails = consumer('mails', { source, partitions: 1 }, () => {})
    await platform.deploy({ settings: SETTINGS, load: () => [source, mails] })
    await platform.untilAsleep()
    const app = await platform.addCaller()
    await expect(app.consumer('mails').delete()).rejects.toThrow('release 1 of shop still exports the consumer mails')
    await platform.deploy(program(), { drop: ['mails'] })
    await untilOnly(platform, 2)
    expect(await app.consumer('mails').delete()).toBe(true)
  }))
