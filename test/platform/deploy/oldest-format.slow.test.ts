// The first host raises an app of format 8, with the checks of `finalizeUpgrade`.
import { describe, expect, it } from 'vitest'
import { type HostRow, keys, registryChange } from '../../../src/app/model/entity/rows.js'
import { readHome } from '../../../src/app/runtime/routing/home.js'
import { readRegistry } from '../../../src/app/runtime/routing/registry.js'
import { deployKeys } from '../../../src/common/base/app-keys.js'
import { errorOf, List } from '../../app/runtime/entities/fixtures.js'
import { SETTINGS } from '../../sim/serverless/model.js'
import { APP, type Platform, withRunner } from '../../sim/serverless/platform.js'

const HOST = { name: APP, modules: [List] }

async function formatsOf({ db }: Platform) {
  return { registry: (await readRegistry(db, APP)).format.number, home: (await readHome(db, APP)).home?.format }
}

async function setFormat({ db }: Platform, format: number): Promise<void> {
  const home = { put: deployKeys.home(APP), value: { ...(await readHome(db, APP)).home, format } }
  await db.batch([{ put: keys.format(APP), value: format }, home, registryChange(APP)], { codec: 'msgpack' })
}

/** Runs `body` with a deployed app that has no host. */
function withSleepingApp(body: (platform: Platform) => Promise<void>): Promise<void> {
  return withRunner(async (platform) => {
    await platform.deploy({ settings: SETTINGS, load: () => [List] })
    await platform.untilAsleep()
    await body(platform)
  })
}

/** Each starts a process that says it has this version, and returns a function that kills it. */
const STARTS = {
  async runner(platform: Platform, libraryVersion: string) {
    const machine = await platform.addMachine({ name: 'other', libraryVersion })
    return () => machine.crash()
  },
  async host(platform: Platform, libraryVersion: string) {
    const host = await platform.hosts.add('host', HOST)
    const [name, { version: _, ...row }] = [...(await readRegistry(platform.db, APP)).hosts][0]!
    // A host whose row has changed registers again, so the other version gets a row of its own.
    const copy = { put: keys.hosts(APP, `other-${name}`), value: { ...row, libraryVersion } satisfies HostRow }
    const heartbeat = await platform.db.get(keys.heartbeat(APP, name))
    await host.close()
    await platform.db.batch([copy, registryChange(APP)], { codec: 'msgpack' })
    let isAlive = true
    const beat = async () => {
      for (let beats = 0; isAlive && beats < 100; beats++) {
        await platform.db.put(keys.heartbeat(APP, `other-${name}`), heartbeat, { codec: 'msgpack' })
        await platform.sleep(500)
      }
    }
    void beat()
    return () => {
      isAlive = false
    }
  },
}

it.each([
  { stored: 8, expected: 9 },
  { stored: 9, expected: 9 },
  { stored: 10, expected: 10 },
])('the first deployed host leaves an app of format $stored in format $expected', ({ stored, expected }) =>
  withSleepingApp(async (platform) => {
    await setFormat(platform, stored)
    expect(await (await platform.addCaller()).entity(List, 'a').add(1)).toBe(1)
    expect(await formatsOf(platform)).toEqual({ registry: expected, home: expected })
  }),
)

it('hosts that start together all serve an app of format 8', () =>
  withSleepingApp(async (platform) => {
    await setFormat(platform, 8)
    await Promise.all(Array.from({ length: 3 }, () => platform.hosts.add('host', HOST)))
    expect(await formatsOf(platform)).toEqual({ registry: 9, home: 9 })
  }))

it('a release is not rolled back because a runner of 0.7.0 has kept its hosts from starting', () =>
  withSleepingApp(async (platform) => {
    await platform.deploy({ settings: SETTINGS, load: () => [List] })
    await platform.untilAsleep(200_000)
    await setFormat(platform, 8)
    const kill = await STARTS.runner(platform, '0.7.0')
    const add = async () => errorOf((await platform.addCaller()).entity(List, 'a').add(1))
    expect(await add()).not.toBe('no error')
    await platform.sleep(120_000)
    kill()
    await platform.until('it serves', async () => (await add()) === 'no error', 600_000)
    expect((await platform.status()).release).toBe(2)
  }))

describe.each(['runner', 'host'] as const)('in an app of format 8, a %s', (kind) => {
  it('of 0.7.0 keeps a host from starting, until it has been killed', () =>
    withSleepingApp(async (platform) => {
      const kill = await STARTS[kind](platform, '0.7.0')
      await setFormat(platform, 8)
      const refusal = new RegExp(`^FAILED_PRECONDITION.*the ${kind} .* has Holdfast 0.7.0; first stop`)
      expect(await errorOf(platform.hosts.add('host', HOST))).toMatch(refusal)
      expect(await formatsOf(platform)).toEqual({ registry: 8, home: 8 })
      kill()
      await platform.sleep(11_000)
      await platform.hosts.add('host', HOST)
      expect(await formatsOf(platform)).toEqual({ registry: 9, home: 9 })
    }))

  it('of 0.8.0 does not, because it knows format 9', () =>
    withSleepingApp(async (platform) => {
      const kill = await STARTS[kind](platform, '0.8.0')
      await setFormat(platform, 8)
      await platform.hosts.add('host', HOST)
      expect(await formatsOf(platform)).toEqual({ registry: 9, home: 9 })
      kill()
    }))
})
