import { describe, expect, it } from 'vitest'
import { checkApp } from '../../../../src/app/index.js'
import { keys, type ShardRecord } from '../../../../src/app/model/entity/rows.js'
import { leasesOf } from '../../../../src/app/runtime/host/app.js'
import { readFailures } from '../../../../src/app/runtime/storage/inspect/failures.js'
import { incompatibilities } from '../../../../src/platform/deploy/compatibility.js'
import { manifestOf } from '../../../../src/platform/deploy/manifest.js'
import type { SimulatedHost } from '../../../../src/testing/index.js'
import { errorOf, type Fixture, scenario, upTo } from './fixtures.js'
import { join, Room, roomEntity, storedRoom } from './presence-fixture.js'

interface RoomFixture extends Fixture {
  sleep(ms: number): Promise<void>
  log(): Promise<readonly string[]>
  /** The host that owns the room. */
  owner(): Promise<SimulatedHost>
}

const SHARD = { app: 'test', type: 'room', number: 0 }

/** Runs a scenario in which the room 'a' exists. */
function inRoom(options: Parameters<typeof scenario>[0], body: (fixture: RoomFixture) => Promise<void>): Promise<void> {
  return scenario({ modules: [Room], ...options }, async (fixture) => {
    const { cluster, app, hosts } = fixture
    await cluster.clock.sleep(hosts.length > 1 ? 2_000 : 0)
    await app.entity(Room, 'a').open()
    const owner = async () => {
      const { claimId } = (await cluster.db.get<ShardRecord>(keys.shardRecord(SHARD)))!
      return hosts.find(({ host }) => claimId.startsWith(`${host}.`))!
    }
    const sleep = (ms: number) => cluster.clock.sleep(ms)
    await body({ ...fixture, sleep, owner, log: () => app.entity(Room, 'a').query('log') })
  })
}

describe('a caller', () => {
  it('is present for the command that follows its lease', () =>
    inRoom({}, async ({ app }) => {
      join(app, 'ann')
      await leasesOf(app).whenDelivered({ type: 'room', id: 'a' })
      expect(await app.entity(Room, 'a').who()).toEqual(['ann'])
    }))

  it('leaves when the grace period after a clean close has passed, and no earlier', () =>
    inRoom({}, async ({ app, sleep, log }) => {
      const lease = join(app, 'ann')
      await sleep(1_100)
      lease.release()
      await sleep(2_950)
      expect(await log()).toEqual(['+ann'])
      await sleep(700)
      expect(await log()).toEqual(['+ann', '-ann'])
    }))

  it('connects once, however many tabs and servers it uses, and stays until the last tab closes', () =>
    inRoom({}, async ({ app, hosts, sleep, log }) => {
      const [last, ...others] = [join(app, 'ann'), join(app, 'ann'), join(hosts[0]!, 'ann')]
      await sleep(100)
      for (const lease of others) lease.release()
      await sleep(20_000)
      expect(await log()).toEqual(['+ann'])
      last.release()
      await sleep(4_000)
      expect(await log()).toEqual(['+ann', '-ann'])
    }))

  it('stays through reloads, however often', () =>
    inRoom({}, async ({ app, sleep, log }) => {
      for (const _ of upTo(10)) {
        const lease = join(app, 'ann')
        await sleep(50)
        lease.release()
        await sleep(2_500)
      }
      expect(await log()).toEqual(['+ann'])
    }))

  it('stays while one tab is reconnecting, even if another closes cleanly', () =>
    inRoom({}, async ({ app, sleep, log }) => {
      const [broken, closed] = [join(app, 'ann'), join(app, 'ann')]
      await sleep(100)
      broken.abandon()
      closed.release()
      await sleep(9_000)
      expect(await log()).toEqual(['+ann'])
    }))

  it.each(['its socket breaks', 'it stops responding', 'its server is killed'])(
    'leaves after the lease and the grace period if %s',
    (fault) =>
      inRoom({}, async ({ cluster, sleep, log }) => {
        const server = (await cluster.app({ name: 'test' })) as SimulatedHost
        let isResponsive = true
        const lease = join(server, 'ann', { isResponsive: () => isResponsive })
        await sleep(5_000)
        if (fault === 'its socket breaks') lease.abandon()
        else if (fault === 'it stops responding') isResponsive = false
        else server.crash()
        await sleep(10_500)
        expect(await log()).toEqual(['+ann'])
        await sleep(3_600)
        expect(await log()).toEqual(['+ann', '-ann'])
      }),
  )

  it.each([{}, { expireAfter: '5s' }] as const)('costs no write while it stays connected, with %o', (settings) =>
    inRoom({ modules: [roomEntity(settings)], limits: { idleMs: 1_000 } }, async ({ cluster, app, sleep }) => {
      join(app, 'ann')
      await sleep(5_000)
      const before = await cluster.db.get<ShardRecord>(keys.shardRecord(SHARD))
      await sleep(130_000)
      expect(await cluster.db.get(keys.shardRecord(SHARD))).toEqual(before)
      expect(await storedRoom(cluster)).toEqual({ present: ['ann'], wakeAt: 0, exists: true })
    }),
  )

  it('lets the entity expire once it has left', () =>
    inRoom({ modules: [roomEntity({ expireAfter: '5s' })] }, async ({ cluster, app, sleep }) => {
      const lease = join(app, 'ann')
      await sleep(20_000)
      lease.release()
      await sleep(7_000)
      expect(await storedRoom(cluster)).toMatchObject({ present: [], exists: true })
      await sleep(2_000)
      expect(await storedRoom(cluster)).toEqual({ present: [], wakeAt: null, exists: false })
    }))

  it('is one of many that connect at once', () =>
    inRoom({ limits: { messageBytesTarget: 5_000 } }, async ({ app, sleep }) => {
      const callers = upTo(600).map(String)
      for (const caller of callers) join(app, caller)
      await sleep(1_000)
      expect(await app.entity(Room, 'a').who()).toEqual(callers)
    }))
})

describe('a lease on an entity that does not exist', () => {
  it('does not create it', () =>
    scenario({ modules: [Room] }, async ({ cluster, app }) => {
      join(app, 'ann')
      await cluster.clock.sleep(5_000)
      expect(await storedRoom(cluster)).toEqual({ present: [], wakeAt: null, exists: false })
    }))

  it('makes its caller present between the call that creates the entity and the next', () =>
    scenario({ modules: [Room] }, async ({ cluster, app }) => {
      join(app, 'ann')
      await cluster.clock.sleep(500)
      const room = app.entity(Room, 'a')
      expect(await Promise.all([room.who(), room.who()])).toEqual([[], ['ann']])
    }))

  it.each(['a command', 'an operator'])('does not bring back one that %s has deleted', (who) =>
    inRoom({}, async ({ cluster, app, sleep, log }) => {
      join(app, 'ann')
      await sleep(500)
      await (who === 'a command' ? app.entity(Room, 'a').close() : app.deleteEntity(Room, 'a'))
      await sleep(20_000)
      expect(await storedRoom(cluster)).toEqual({ present: [], wakeAt: null, exists: false })
      await app.entity(Room, 'a').open()
      expect(await log()).toEqual(['+ann'])
    }),
  )
})

describe('a fault of the owner', () => {
  const FAULTS: Record<string, (owner: SimulatedHost, fixture: RoomFixture) => Promise<unknown>> = {
    'a crash': async (owner) => owner.crash(),
    'a shutdown': (owner) => owner.close(),
    'a partition from other apps': async (owner) => owner.partition('apps'),
    async 'a pause of a minute'(owner, { sleep }) {
      owner.pause()
      await sleep(60_000)
      owner.resume()
    },
    'a reload after a failed command': (_, { app }) => errorOf(app.entity(Room, 'a').crash()),
  }

  it.each(Object.keys(FAULTS))('disconnects nobody: %s', (fault) =>
    inRoom({ hosts: 2 }, async (fixture) => {
      join(fixture.app, 'ann')
      await fixture.sleep(1_000)
      await FAULTS[fault]!(await fixture.owner(), fixture)
      await fixture.sleep(30_000)
      expect(await fixture.log()).toEqual(['+ann'])
    }),
  )

  it('disconnects nobody if the only host is paused for longer than a lease', () =>
    inRoom({}, async ({ app, hosts: [host], sleep, log }) => {
      join(app, 'ann')
      await sleep(1_000)
      const heal = host!.partition('callers')
      host!.pause()
      await sleep(60_000)
      host!.resume()
      await sleep(5_000)
      heal()
      await sleep(20_000)
      expect(await log()).toEqual(['+ann'])
    }))

  it('gives the servers the time of a lease to find the new owner', () =>
    inRoom({}, async ({ app, hosts: [host], sleep, log }) => {
      join(app, 'ann')
      await sleep(1_000)
      const heal = host!.partition('callers')
      await host!.restart()
      await sleep(8_000)
      heal()
      await sleep(20_000)
      expect(await log()).toEqual(['+ann'])
    }))

  it('leaves no ghost if the owner and all callers vanish together', () =>
    inRoom({}, async ({ cluster, hosts: [host], sleep }) => {
      join(host!, 'ann')
      await sleep(1_000)
      await host!.restart()
      await sleep(20_000)
      expect(await storedRoom(cluster)).toEqual({ present: [], wakeAt: null, exists: true })
    }))
})

describe('a presence handler that throws', () => {
  const failuresOf = ({ cluster }: Fixture) => readFailures(cluster.db, { shard: SHARD, id: 'a' })

  it.each(['+ann', '-ann'])('is reported and retried, and holds up no other caller: %s', (line) => {
    let isFixed = false
    return inRoom({ modules: [roomEntity({ fails: (each) => each === line && !isFixed })] }, async (fixture) => {
      const { cluster, app, sleep, log } = fixture
      const [ann, bob] = [join(app, 'ann'), join(app, 'bob')]
      await sleep(1_000)
      if (line === '-ann') ann.release()
      bob.release()
      await sleep(10_000)
      expect(await log()).toContain('-bob')
      expect(await log()).not.toContain(line)
      expect((await checkApp(cluster.db, 'test')).warnings.join()).toMatch(
        /presence handler keeps failing for ann.*a bug/,
      )
      isFixed = true
      await sleep(31_000)
      expect((await log()).at(-1)).toBe(line)
      expect(await failuresOf(fixture)).toEqual([])
    })
  })

  it.each(['its caller has left', 'the entity has moved and its caller has left'])(
    'is no longer reported once %s',
    (what) =>
      inRoom({ modules: [roomEntity({ fails: () => true })] }, async (fixture) => {
        const lease = join(fixture.app, 'ann')
        await fixture.sleep(1_000)
        expect(await failuresOf(fixture)).toMatchObject([{ kind: 'presence', subject: 'ann' }])
        lease.release()
        if (what !== 'its caller has left') await fixture.hosts[0]!.restart()
        await fixture.sleep(10_000)
        expect(await failuresOf(fixture)).toEqual([])
      }),
  )
})

describe('a deploy', () => {
  it('that removes presence forgets the callers without running a handler', () =>
    inRoom({}, async ({ cluster, app, hosts: [host], sleep, log }) => {
      join(app, 'ann')
      await sleep(1_000)
      await host!.restart({ modules: [roomEntity({ hasPresence: false })] })
      await sleep(10_000)
      expect(await storedRoom(cluster)).toEqual({ present: [], wakeAt: null, exists: true })
      expect(await log()).toEqual(['+ann'])
    }))

  it('that adds presence connects the callers who were already watching', () =>
    inRoom({ modules: [roomEntity({ hasPresence: false })] }, async ({ app, hosts: [host], sleep, log }) => {
      join(app, 'ann')
      await sleep(1_000)
      await host!.restart({ modules: [roomEntity({ version: 2 })] })
      await sleep(10_000)
      expect(await log()).toEqual(['+ann'])
    }))

  it('that adds presence under the same version is refused', () => {
    const settings = { minHosts: 0, maxHosts: 1, idleTimeoutMs: 1_000, memoryMb: 128 }
    const active = manifestOf([roomEntity({ hasPresence: false })], settings)
    const baseline = { registered: new Map(), active, schemaVersions: [], runners: [] }
    expect(incompatibilities(manifestOf([Room], settings), baseline, {})).toEqual([
      expect.stringContaining('room has a new option presence, but is still version 1'),
    ])
  })
})
