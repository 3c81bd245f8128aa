import { describe, expect, it } from 'vitest'
import { consumer, entity, fn, graph, limit, task } from '../../../src/app/index.js'
import { every } from '../../../src/app/runtime/base/timing.js'
import { DueReader } from '../../../src/app/runtime/diagnostics/next-due.js'
import { readRegistry } from '../../../src/app/runtime/routing/registry.js'
import { deployKeys } from '../../../src/common/base/app-keys.js'
import { setStopped, updateEnv } from '../../../src/platform/deploy/operations.js'
import type { Runtime } from '../../sim/serverless/machine.js'
import { CAUSES, Model, SETTINGS } from '../../sim/serverless/model.js'
import { APP, type Platform, withRunner } from '../../sim/serverless/platform.js'
import { HOSTILE_VALUES } from '../../support/hostile-msgpack.js'

const HOUR_MS = 3_600_000
const exporting = (...definitions: object[]) => ({ settings: SETTINGS, load: () => definitions })
const note = (options: object = {}) =>
  entity(
    'note',
    { shards: 1, initialState: () => ({}), events: { touched() {} }, ...options },
    { commands: { touch: (ctx) => ctx.emit('touched') } },
  )
const touch = async (platform: Platform) => (await platform.addCaller()).entity('note', 'a').touch!()
const invoke = async (platform: Platform) => (await platform.addCaller()).invoke('greet', null)

describe('a sleeping app', () => {
  it.each([
    ['a timer or message of note/a', note({ expireAfter: '30m' }), touch, 0.5],
    ['deleting expired data of note', note({ retention: '6m' }), touch, 1.1],
    ['deleting expired data of greet', fn('greet', { retention: '2h', shards: 1 }, () => 'hi'), invoke, 3],
  ])('will wake for %s', (reason, definition, use, hours) =>
    withRunner(async (platform) => {
      await platform.deploy(exporting(definition))
      await use(platform)
      await platform.untilAsleep()
      const status = await platform.status()
      expect(status).toMatchObject({ state: 'asleep', reason: `it will wake for ${reason}` })
      expect((status.wakeAt! - platform.clock.wallMs()) / HOUR_MS).toBeCloseTo(hours, 1)
    }),
  )

  it('stays asleep while a run that waits for a signal holds a limit, and others wait for it', () =>
    withRunner(async (platform) => {
      const options = { shards: 1, limit: limit('one', { concurrency: 1 }) }
      await platform.deploy(exporting(graph('review', options, (w) => w.waitForSignal('verdict'))))
      const app = await platform.addCaller()
      const [first, second] = [await app.start('review'), await app.start('review')]
      await second.signal('verdict', 'yes')
      await platform.untilAsleep()
      expect((await platform.status()).wakeAt! - platform.clock.wallMs()).toBeGreaterThan(HOUR_MS / 2)
      await first.signal('verdict', 'no')
      expect(await second.result()).toBe('yes')
    }))

  it('wakes for a call without a backoff, and for an HTTP connection', () =>
    withRunner(async (platform, machine) => {
      await platform.deploy(exporting(note()))
      await platform.untilAsleep()
      const call = touch(platform)
      while (platform.children()[0]?.host?.state !== 'up') await platform.sleep(2)
      const openedMs = platform.cluster.nowMs
      await call
      expect(platform.cluster.nowMs - openedMs).toBeLessThan(30)
      await platform.untilAsleep()
      expect(await (await machine.started).httpAddresses(APP, new AbortController().signal)).toMatchObject([
        { address: 'shop:3' },
      ])
    }))

  it('wakes for a new caller after its wake key was deleted', () =>
    withRunner(async (platform) => {
      await platform.deploy(exporting(fn('greet', { shards: 1 }, () => 'hi')))
      await platform.untilAsleep()
      await platform.db.delete(deployKeys.wake(APP))
      expect(await invoke(platform)).toBe('hi')
    }))

  it('wakes for a new caller after a user has stored an exponentially large value in its wake key', () =>
    withRunner(async (platform) => {
      await platform.deploy(exporting(fn('greet', { shards: 1 }, () => 'hi')))
      await platform.untilAsleep()
      const value = HOSTILE_VALUES['shared references beside a Set']
      await platform.db.put(deployKeys.wake(APP), value, { raw: true, codec: 'msgpack' })
      await platform.sleep(1_000)
      expect(await platform.db.getEntry(deployKeys.wake(APP))).toMatchObject({ codec: 'bytes', value })
      expect(await invoke(platform)).toBe('hi')
    }))

  it('costs one read a minute, and is woken if its work cannot be read', () =>
    withRunner(async (platform, machine) => {
      await platform.deploy(exporting(note()))
      await touch(platform)
      await platform.untilAsleep()
      await platform.sleep(1_000)
      const calls: string[] = []
      machine.beforeCall = (method) => calls.push(method)
      await platform.sleep(60_000)
      const heartbeats = Array(15).fill('batch')
      expect(calls.sort()).toEqual([...heartbeats, 'getEntry'])
      machine.beforeCall = (_, key) => `${key}`.startsWith('$app,shop') && Promise.reject(new Error('unreadable'))
      await platform.until('it wakes', () => machine.children.size > 0, 90_000)
    }))

  it('gets no host while it is stopped', () =>
    withRunner(async (platform, first) => {
      await platform.deploy(new Model(platform.cluster).program({ minHosts: 1 }))
      await setStopped(platform.context(), true)
      const counter = (await platform.addCaller()).entity('counter', 'a')
      await expect(counter.withOptions({ timeout: '2s' }).add!()).rejects.toThrow('holdfast app status shop')
      expect(await platform.status()).toMatchObject({ state: 'stopped', hosts: [] })
      await setStopped(platform.context(), false)
      first.crash()
      const second = await platform.addMachine()
      await platform.sleep(500)
      expect(await (await second.started).httpAddresses(APP, AbortSignal.abort())).toEqual([])
      expect(await counter.add!()).toBe(1)
    }))
})

describe('an app stays awake', () => {
  it('for the dead letters of a consumer, until that is dropped', () =>
    withRunner(async (platform) => {
      const source = note()
      await platform.deploy(
        exporting(
          source,
          consumer('broken', { source }, () => JSON.parse('{')),
        ),
      )
      await touch(platform)
      await platform.sleep(10_000)
      expect((await platform.status()).reason).toContain('dead letters of the consumer broken')
      await platform.deploy(exporting(source), { drop: ['broken'] })
      await platform.untilAsleep()
    }))

  it.each([
    ['the lag of the consumer reader', CAUSES.consumer],
    ['the tasks of the workflow job', CAUSES.task],
  ])('for %s, even if its host has crashed', (reason, cause) =>
    withRunner(async (platform, machine) => {
      const { manifest } = await platform.deploy(new Model(platform.cluster).program())
      await cause(await platform.addCaller(), 'a')
      machine.crash()
      const due = await new DueReader(platform.db, APP).nextDue(manifest, await readRegistry(platform.db, APP), 1)
      expect(due).toEqual({ atMs: 0, reason })
    }),
  )

  it('until a new expireAfter applies to its existing entities', () =>
    withRunner(async (platform) => {
      await platform.deploy(exporting(note()))
      await touch(platform)
      await setStopped(platform.context(), true)
      const { manifest } = await platform.deploy(exporting(note({ expireAfter: '30m' })))
      const due = await new DueReader(platform.db, APP).nextDue(manifest, await readRegistry(platform.db, APP), 1)
      expect(due).toEqual({ atMs: 0, reason: 'applying the new expireAfter of note' })
      await setStopped(platform.context(), false)
      await platform.untilAsleep()
      expect((await platform.status()).reason).toBe('it will wake for a timer or message of note/a')
    }))

  it('until a shorter retention reaches its existing entities, and then not before that has passed', () =>
    withRunner(async (platform) => {
      await platform.deploy(exporting(note()))
      await touch(platform)
      await setStopped(platform.context(), true)
      const { manifest } = await platform.deploy(exporting(note({ retention: '4h' })))
      const due = await new DueReader(platform.db, APP).nextDue(manifest, await readRegistry(platform.db, APP), 1)
      expect(due).toEqual({ atMs: 0, reason: 'applying the new retention of note' })
      await setStopped(platform.context(), false)
      await platform.untilAsleep()
      const { reason, wakeAt } = await platform.status()
      expect(reason).toBe('it will wake for deleting expired data of note')
      expect(wakeAt! - platform.clock.wallMs()).toBeGreaterThan(4 * HOUR_MS)
    }))

  it('for a caller that waits for a result, and for a task that no release has', () =>
    withRunner(async (platform, machine) => {
      const { load, settings } = new Model(platform.cluster).program()
      await platform.deploy({ settings, load: (runtime) => load(runtime).slice(-1) }, { minHealthyTime: 0 })
      const run = await (await platform.addCaller()).start('approval')
      await expect(run.result({ timeout: '19s' })).rejects.toThrow()
      expect(machine.starts).toHaveLength(1)
      await run.signal('go')
      await platform.sleep(10_000)
      expect((await platform.status()).reason).toContain('approve@1, which no release exports')
    }))
})

describe('a runner', () => {
  it('backs off from hosts that crash, and keeps the earlier host', () =>
    withRunner(async (platform, machine) => {
      const load = ({ env }: Runtime) => (env.BAD ? JSON.parse('{') : [task('work', () => {})])
      await platform.deploy({ settings: SETTINGS, load }, { minHealthyTime: 0 })
      await expect(updateEnv(platform.context(), { BAD: { value: '1' } })).rejects.toThrow('is crashing')
      await platform.sleep(20_000)
      // The first host, then attempts after 0, 1, 2, 4 and 8 seconds.
      expect(machine.starts).toHaveLength(6)
      expect(await platform.status()).toMatchObject({ state: 'crashing', hosts: [{ id: 1, phase: 'ready' }] })
      await updateEnv(platform.context(), { BAD: null })
      expect((await platform.status()).state).toBe('awake')
    }))

  it('reports the backlog that does not fit its memory, deploys all the same, and shares it with a new runner', () =>
    withRunner(
      async (platform, machine) => {
        const model = new Model(platform.cluster)
        model.taskMs = 5_000
        await platform.deploy(model.program())
        const app = await platform.addCaller()
        await Promise.all(Array.from({ length: 40 }, (_, at) => CAUSES.task(app, `${at}`)))
        await platform.until('memory runs out', async () => (await platform.status()).state === 'no memory')
        const [demand] = (await machine.started).demand()
        expect(demand).toMatchObject({ hosts: 2, unplacedHosts: 1, wantedMemoryMb: 300, runningTasks: 4 })
        expect(demand!.queuedTasks).toBeGreaterThan(20)
        await platform.deploy(model.program())
        const second = await platform.addMachine()
        await platform.until('the new runner has a host', () => second.children.size > 0)
      },
      { memoryMb: 200 },
    ))

  it('waits for a host whose release takes minutes to download', () =>
    withRunner(async (platform, machine) => {
      await platform.deploy(exporting(note()))
      await platform.untilAsleep()
      const start = machine.start.bind(machine)
      const kills: string[] = []
      machine.start = (_, events) => {
        every(machine.process.clock, 1_000, () => platform.cluster.nowMs < downloadedMs && events.onDownloading?.())
        machine.start = start
        return { stop() {}, kill: (reason) => kills.push(reason) }
      }
      const downloadedMs = platform.cluster.nowMs + 90_000
      await platform.db.put(deployKeys.wake(APP), null)
      await platform.sleep(100_000)
      expect(kills).toEqual([])
      await platform.sleep(30_000)
      expect(kills).toEqual(['it did not start within 30 s'])
    }))

  it('keeps its hosts through a store outage, and so does its peer', () =>
    withRunner(async (platform) => {
      await platform.addMachine()
      await platform.deploy({ ...exporting(note()), settings: { ...SETTINGS, minHosts: 2 } })
      await platform.sleep(1_000)
      const heals = platform.machines.map((machine) => machine.partition())
      await platform.sleep(8_000)
      for (const heal of heals) await platform.sleep(1_000).then(heal)
      await platform.sleep(8_000)
      expect(platform.machines.map(({ starts, children }) => [starts.length, children.size])).toEqual([
        [1, 1],
        [1, 1],
      ])
    }))
})

describe('a closing runner', () => {
  it('keeps its host until a runner that has only just joined has replaced it', () =>
    withRunner(async (platform) => {
      await platform.deploy({ ...exporting(note()), settings: { ...SETTINGS, minHosts: 1 } })
      const [old] = platform.children()
      await platform.addMachine()
      const closed = platform.machines[0]!.close()
      await platform.until('the old host stops', () => old!.isStopping)
      expect(platform.plans.get(APP)!.hosts.at(-1)).toMatchObject({ id: 2, phase: 'ready' })
      await closed
    }))
})
