import { describe, expect, it, onTestFinished, vi } from 'vitest'
import { checkApp } from '../../../../src/app/index.js'
import { DEPTH_MAX } from '../../../../src/app/model/entity/isolation/freeze.js'
import { keys } from '../../../../src/app/model/entity/rows.js'
import { encode } from '../../../../src/app/model/entity/values/values.js'
import { Shard } from '../../../../src/app/runtime/owner/shard.js'
import { readFailures } from '../../../../src/app/runtime/storage/inspect/failures.js'
import { incompatibilities } from '../../../../src/platform/deploy/compatibility.js'
import { manifestOf } from '../../../../src/platform/deploy/manifest.js'
import { errorOf, upTo } from './fixtures.js'
import { inLiveRoom, liveRoom, Mailbox, Probe, SHARD, Watcher } from './live-fixture.js'
import { join, roomEntity } from './presence-fixture.js'

describe('ticks', () => {
  it('run at a fixed rate, and only while someone is present', () =>
    inLiveRoom({}, async ({ app, probe, sleep, checkpoint }) => {
      const spectator = new Watcher(app)
      await sleep(15_000)
      expect([probe.ticks, spectator.values]).toEqual([[], []])
      const lease = join(app, 'ann')
      await sleep(1_000)
      const before = probe.ticks.length
      await sleep(10_000)
      expect(Math.abs(probe.ticks.length - before - 200)).toBeLessThanOrEqual(1)
      lease.release()
      await sleep(4_000)
      const total = probe.ticks.length
      await sleep(10_000)
      expect([probe.ticks.length, spectator.last.ticks, (await checkpoint())!.ticks]).toEqual([total, total, total])
    }))

  it('catch up three ticks after a delay, and drop the rest', () =>
    inLiveRoom({}, async ({ app, hosts: [host], probe, sleep }) => {
      join(app, 'ann')
      await sleep(1_000)
      host!.pause()
      const before = probe.ticks.length
      await sleep(500)
      host!.resume()
      await sleep(0.5)
      expect(probe.ticks.length - before).toBe(4)
    }))

  it('see the last input of each caller, until its socket is gone', () =>
    inLiveRoom({}, async ({ app, sleep }) => {
      const [ann, bob, watcher] = [join(app, 'ann'), join(app, 'bob'), new Watcher(app)]
      for (const input of ['up', 'down', 'left']) ann.setInput(encode(input).slice())
      bob.setInput(encode('right').slice())
      await sleep(20_000)
      expect(watcher.last.inputs).toEqual({ ann: 'left', bob: 'right' })
      bob.abandon()
      await sleep(200)
      expect(watcher.last.inputs).toEqual({ ann: 'left' })
    }))

  it('pause when a write has waited for two seconds, and go on once the store is back', () =>
    inLiveRoom({}, async ({ app, hosts: [host], probe, sleep, checkpoint }) => {
      join(app, 'ann')
      await sleep(2_000)
      const heal = host!.partition('nodes')
      await sleep(20_000)
      const pausedAt = probe.ticks.length
      expect(pausedAt - (await checkpoint())!.ticks).toBeLessThanOrEqual(60)
      heal()
      await sleep(30_000)
      expect(probe.ticks.at(-1)).toBeGreaterThan(pausedAt + 100)
    }))

  it('wait while the receiver of their messages is full, and lose nothing', () =>
    inLiveRoom({ limits: { outboxBytesTarget: 2_000 } }, async ({ cluster, app, probe, sleep }) => {
      probe.letter = 'x'.repeat(500)
      join(app, 'ann')
      const watcher = new Watcher(app)
      await sleep(10_000)
      expect(watcher.last.ticks).toBeLessThan(10)
      await cluster.host({ name: 'test', modules: [Mailbox] })
      await sleep(20_000)
      probe.letter = null
      await sleep(5_000)
      expect(watcher.last.ticks).toBeGreaterThan(100)
      expect(watcher.resets).toHaveLength(1)
    }))
})

describe('the store', () => {
  it('gets only one batch of checkpoints per second from the rooms of a shard in which nobody scores', () =>
    inLiveRoom({}, async ({ cluster, app, sleep, record }) => {
      const ids = ['a', 'b', 'c', 'd', 'e']
      for (const id of ids) await app.entity('room', id).open!()
      const leases = ids.map((id) => join(app, 'ann', { id }))
      const watcher = new Watcher(app)
      await sleep(5_000)
      const [before, { commits }] = [await record(), await checkApp(cluster.db, 'test')]
      for (const step of upTo(200)) {
        for (const lease of leases) lease.setInput(encode(`step ${step}`).slice())
        await sleep(100)
      }
      expect(Math.abs((await record()).sequence - before.sequence - 20)).toBeLessThanOrEqual(1)
      expect((await checkApp(cluster.db, 'test')).commits).toBe(commits)
      expect(watcher.last.inputs).toEqual({ ann: 'step 200' })
    }))

  it('gets no write while the live state does not change', () =>
    inLiveRoom({}, async ({ app, probe, sleep, record }) => {
      join(app, 'ann')
      await sleep(1_000)
      probe.isIdle = true
      await sleep(2_000)
      const { sequence } = await record()
      await sleep(20_000)
      expect((await record()).sequence).toBe(sequence)
    }))

  it('has the checkpoint of a tick as soon as it has its commit', () =>
    inLiveRoom({}, async ({ app, room, probe, sleep, checkpoint }) => {
      join(app, 'ann')
      for (const points of upTo(5)) {
        probe.scoresNext = true
        while ((await room.query('score')) < points) await sleep(1)
        expect((await checkpoint())!.points).toBe(points)
      }
    }))

  it('loses the checkpoint with its entity, and a new entity starts afresh', () =>
    inLiveRoom({}, async ({ app, room, sleep, checkpoint }) => {
      join(app, 'ann')
      const watcher = new Watcher(app)
      await sleep(3_000)
      await room.close()
      await sleep(3_000)
      expect(await checkpoint()).toBeUndefined()
      expect(watcher.error).toMatchObject({ code: 'NOT_FOUND' })
      const next = new Watcher(app)
      await room.open()
      await sleep(1_000)
      expect(next.resets.map(({ ticks }) => ticks)).toEqual([1])
    }))
})

describe('the live state', () => {
  it('goes back to the last checkpoint in a crash, and watchers are told', () =>
    inLiveRoom({}, async ({ app, hosts: [host], probe, sleep, checkpoint }) => {
      join(app, 'ann')
      const watcher = new Watcher(app)
      await sleep(5_500)
      host!.crash()
      const ran = probe.ticks.length
      await sleep(100)
      const stored = (await checkpoint())!.ticks
      await host!.restart()
      await sleep(10_000)
      expect(ran - stored).toBeLessThanOrEqual(21)
      expect(probe.ticks[ran]).toBe(stored + 1)
      expect(watcher.resets).toHaveLength(2)
    }))

  it('loses no tick in a handover', () =>
    inLiveRoom({ hosts: 2 }, async ({ app, probe, sleep, owner }) => {
      join(app, 'ann')
      await sleep(5_500)
      await (await owner()).close()
      const ran = probe.ticks.length
      await sleep(5_000)
      expect(probe.ticks.length).toBeGreaterThan(ran + 80)
      expect(probe.ticks).toEqual(upTo(probe.ticks.length))
    }))

  it("does not continue on a former owner from its successor's checkpoint", () =>
    inLiveRoom({}, async ({ app, cluster, probe, sleep, record }) => {
      const takeOver = async () => {
        const checkpoint = { schemaVersion: 1, state: { ticks: 100, points: 1, inputs: {} } }
        const writes = [
          { put: keys.shardRecord(SHARD), value: { ...(await record()), claimId: 'successor.1' } },
          { put: keys.epoch(SHARD.app), value: null },
          { put: keys.index(SHARD, 'live', 'a'), value: checkpoint },
        ]
        await cluster.db.batch(writes, { codec: 'msgpack' })
      }
      await sleep(1_000)
      // The entity is loaded, so the next read is that of the checkpoint.
      const { read } = Shard.prototype
      const formerOwner = await new Promise<Shard>((resolve) => {
        const spy = vi.spyOn(Shard.prototype, 'read').mockImplementationOnce(function (this: Shard, ...args) {
          void takeOver().then(() => read.apply(this, args))
          resolve(this)
        })
        onTestFinished(() => spy.mockRestore())
        join(app, 'ann')
      })
      while (formerOwner.phase !== 'ended') await sleep(1)
      expect(probe.ticks).toEqual([])
    }))

  it('logs a checkpoint that cannot be loaded, and ticks once that is removed', () =>
    inLiveRoom({}, async ({ app, cluster, hosts: [host], room, probe, sleep }) => {
      const key = keys.index(SHARD, 'live', 'a')
      const state = upTo(DEPTH_MAX + 1).reduce<object>((inner) => ({ inner }), {})
      await cluster.db.put(key, { schemaVersion: 1, state }, { codec: 'msgpack' })
      // After a query, the epoch row alone confirms the ownership, as it usually does.
      await room.query('score')
      join(app, 'ann')
      await sleep(1_000)
      expect(host!.logs).toContainEqual(expect.stringContaining(`nested over ${DEPTH_MAX} deep`))
      await cluster.db.delete(key)
      await sleep(5_000)
      expect(probe.ticks[0]).toBe(1)
    }))

  it('is not rewound by a command that fails', () =>
    inLiveRoom({}, async ({ app, room, probe, sleep }) => {
      join(app, 'ann')
      for (const _ of upTo(5)) {
        await sleep(330)
        expect(await errorOf(room.crash())).toMatch('a bug')
      }
      await sleep(500)
      expect(probe.ticks).toEqual(upTo(Math.max(30, probe.ticks.length)))
    }))

  it('continues after its entity has been evicted', () =>
    inLiveRoom({ limits: { idleMs: 1_000 } }, async ({ app, probe, sleep }) => {
      const lease = join(app, 'ann')
      await sleep(1_000)
      lease.release()
      await sleep(60_000)
      const ran = probe.ticks.length
      join(app, 'ann')
      await sleep(1_000)
      expect(probe.ticks).toEqual(upTo(Math.max(ran + 10, probe.ticks.length)))
    }))
})

describe('a live view', () => {
  it('shows no tick before the commits that the tick could see are durable', () =>
    inLiveRoom({}, async ({ app, hosts: [host], probe, sleep }) => {
      join(app, 'ann')
      const watcher = new Watcher(app)
      await sleep(2_000)
      const heal = host!.partition('nodes')
      probe.scoresNext = true
      await sleep(1_000)
      expect([probe.scoresNext, watcher.last.points]).toEqual([false, 0])
      heal()
      await sleep(20_000)
      expect(watcher.last.points).toBe(1)
    }))

  it('does not wait for a checkpoint', () =>
    inLiveRoom({}, async ({ app, hosts: [host], probe, sleep }) => {
      join(app, 'ann')
      const watcher = new Watcher(app)
      await sleep(2_000)
      const heal = host!.partition('nodes')
      await sleep(1_800)
      expect(probe.ticks.length - watcher.last.ticks).toBeLessThanOrEqual(1)
      heal()
    }))

  it.each([
    ['world', 1],
    ['mine', 3],
  ])('like %s is computed %d times per tick for three viewers on two servers', (view, times) =>
    inLiveRoom({}, async ({ app, hosts: [host], probe, sleep }) => {
      join(app, 'ann')
      const watchers = ['ann', 'bob', 'cy'].flatMap((name) => [app, host!].map((at) => new Watcher(at, view, name)))
      await sleep(1_000)
      const before = { ticks: probe.ticks.length, views: probe.views }
      await sleep(5_000)
      expect(probe.views - before.views).toBe(times * (probe.ticks.length - before.ticks))
      for (const { values } of watchers) expect(values.length).toBeGreaterThan(110)
    }),
  )

  it('gives each viewer its own value', () =>
    inLiveRoom({}, async ({ app, sleep }) => {
      join(app, 'ann').setInput(encode('secret').slice())
      const watchers = ['ann', 'bob', null].map((name) => new Watcher<{ input: unknown }>(app, 'mine', name))
      await sleep(1_000)
      expect(watchers.map(({ last }) => last.input)).toEqual(['secret', null, null])
    }))

  it.each([200, 3_000])('lets a watcher that stalls for %d ms skip to the newest value', (stallMs) =>
    inLiveRoom({}, async ({ app, sleep }) => {
      const lease = join(app, 'ann')
      const [slow, fast] = [new Watcher(app), new Watcher(app)]
      await sleep(1_000)
      slow.stall = sleep(stallMs)
      await sleep(100)
      lease.setInput(encode('up').slice())
      await sleep(stallMs + 500)
      expect(slow.last).toEqual(fast.last)
      expect(slow.values.length).toBeLessThan(fast.values.length)
      expect(slow.resets).toHaveLength(1)
    }),
  )

  it.each([
    ['does not exist', 'other', /room has no live view/],
    ['is one too many', 'mine', /too many different views/],
  ])('that %s fails only its own watcher', (_, view, error) =>
    inLiveRoom({ limits: { entityFeedsMax: view === 'mine' ? 1 : 2 } }, async ({ app, sleep }) => {
      join(app, 'ann')
      const [good, bad] = [new Watcher(app), new Watcher(app, view, 'bob')]
      await sleep(1_000)
      expect(String(bad.error)).toMatch(error)
      expect(good.values.length).toBeGreaterThan(10)
    }),
  )
})

it('a failing tick is reported, changes nothing, and is retried until it succeeds', () =>
  inLiveRoom({}, async ({ cluster, app, room, probe, sleep }) => {
    const failures = () => readFailures(cluster.db, { shard: SHARD, id: 'a' })
    join(app, 'ann')
    await sleep(1_500)
    probe.isBroken = true
    await sleep(10_000)
    expect(await failures()).toMatchObject([{ kind: 'tick', error: 'Error: a bug' }])
    expect((await checkApp(cluster.db, 'test')).warnings).toEqual(['room/a: the tick keeps failing: Error: a bug'])
    expect(await room.query('score')).toBe(0)
    const ran = probe.ticks.length
    probe.isBroken = false
    await app.resumeEntity('room', 'a')
    await sleep(500)
    expect(await failures()).toEqual([])
    expect(probe.ticks).toEqual(upTo(Math.max(ran + 5, probe.ticks.length)))
  }))

describe('a deploy', () => {
  it('without a live state deletes the checkpoint of a room in use', () =>
    inLiveRoom({}, async ({ app, hosts: [host], sleep, checkpoint }) => {
      join(app, 'ann')
      await sleep(3_000)
      const Plain = roomEntity({ hasPresence: false })
      await host!.restart({ modules: [{ ...Plain, initialState: () => ({ score: 0 }) }] })
      await sleep(10_000)
      expect(await checkpoint()).toBeUndefined()
    }))

  it('that keeps only presence deletes the checkpoint with the next commit', () =>
    inLiveRoom({}, async ({ app, hosts: [host], sleep, checkpoint }) => {
      join(app, 'ann')
      await sleep(3_000)
      expect(await checkpoint()).toBeDefined()
      await host!.restart({ modules: [{ ...liveRoom(new Probe()), live: undefined, presence: {} }] })
      join(app, 'bob')
      await sleep(10_000)
      expect(await checkpoint()).toBeUndefined()
    }))

  type InitialState = (() => object) | undefined
  const withLiveState = (initialState: InitialState, version = 1) => {
    const Room = liveRoom(new Probe(), version)
    return { ...Room, live: initialState && { initialState, migrations: new Map(), tick() {}, views: {} } }
  }
  const randomCoins = () => ({ [`coin ${Math.random()}`]: 1 })

  it.each<[string, InitialState, InitialState, RegExp]>([
    ['adds a live state', undefined, () => ({ x: 0 }), /a new option live/],
    ['adds a field', () => ({ x: 0 }), () => ({ x: 0, y: 0 }), /^$/],
    ['renames a field', () => ({ x: 0 }), () => ({ y: 0 }), /a new live field y.*live.migrations/],
    ['removes a field', () => ({ x: 0, y: 0 }), () => ({ x: 0 }), /^$/],
    ['adds an optional field', () => ({ x: 0 }), () => ({ x: 0, y: undefined }), /^$/],
    ['starts with a longer list', () => [1], () => [1, 2], /^$/],
    ['has random keys', randomCoins, randomCoins, /^$/],
    ['needs an entity that was set up', () => ({ x: 0 }), () => JSON.parse(''), /^$/],
  ])('under the same version is checked if it %s', (_, before, after, problem) => {
    const settings = { minHosts: 0, maxHosts: 1, idleTimeoutMs: 1_000, memoryMb: 128 }
    const active = manifestOf([withLiveState(before)], settings)
    const baseline = { registered: new Map(), active, schemaVersions: [], runners: [] }
    expect(incompatibilities(manifestOf([withLiveState(after)], settings), baseline, {}).join()).toMatch(problem)
  })

  it('of a host whose live state has a renamed field fails, until the version is raised', () =>
    inLiveRoom({}, async ({ cluster }) => {
      const start = (version: number) =>
        cluster.host({ name: 'test', modules: [withLiveState(() => ({ speed: 1 }), version)] })
      expect(await errorOf(start(1))).toMatch('a new live field speed')
      await start(2)
    }))
})
