import { describe, expect, it } from 'vitest'
import { fn } from '../../../src/app/index.js'
import type { Runtime } from '../../sim/serverless/machine.js'
import { CAUSES, Model, SETTINGS } from '../../sim/serverless/model.js'
import { APP, type Platform, withRunner } from '../../sim/serverless/platform.js'

const greeter = (settings = {}) => ({
  settings: { ...SETTINGS, idleTimeoutMs: 300_000, ...settings },
  load: () => [fn('greet', { shards: 1 }, () => 'hi')],
})

it('places hosts away from runners on which they fail, although those have more memory', () =>
  withRunner(async (platform) => {
    await platform.deploy(greeter({ idleTimeoutMs: 1_000 }))
    await platform.untilAsleep()
    for (const memoryMb of [2_000, 3_000]) {
      const broken = await platform.addMachine({ memoryMb })
      broken.start = (_, { onExit }) => {
        broken.process.clock.defer(() => onExit('no certificate'))
        return { stop() {}, kill() {} }
      }
    }
    await platform.sleep(6_000)
    expect(await (await platform.addCaller()).invoke('greet', null, { timeout: '10s' })).toBe('hi')
  }))

it('scales in without stopping a host whose task may outlast the grace period', () =>
  withRunner(async (platform) => {
    const options = { shards: 1, concurrencyPerHost: 2, timeout: '2h' } as const
    const signals: AbortSignal[] = []
    const load = ({ sleep }: Runtime) => [
      fn('render', options, ({ signal }, ms: number) => {
        if (ms > 15_000) signals.push(signal)
        return sleep(ms)
      }),
    ]
    // If the first host were already going to sleep, both long tasks could end up on the same host.
    await platform.deploy({ settings: { ...SETTINGS, idleTimeoutMs: 300_000 }, load })
    const app = await platform.addCaller()
    for (const ms of [15_000, 15_000, 15_000, 3_600_000, 3_600_000]) await app.start('render', ms)
    await platform.sleep(140_000)
    const { hosts } = await platform.status()
    expect(hosts.map(({ phase }) => phase)).toEqual(['ready', 'ready'])
    expect(signals.map(({ aborted }) => aborted)).toEqual([false, false])
  }))

it('places no host in the memory that isolated tasks are using', () =>
  withRunner(
    async (platform, machine) => {
      const start = machine.start.bind(machine)
      machine.start = (launch, events) =>
        start(launch, { ...events, onLoad: (load) => events.onLoad({ ...load, subprocessMb: 9_500 }) })
      await platform.deploy(greeter({ memoryMb: 300 }))
      const other = await platform.addMachine({ memoryMb: 300 })
      await platform.sleep(6_000)
      await platform.deploy(greeter({ memoryMb: 300 }), { app: 'second' })
      expect([(await machine.started).reservedMemoryMb, (await other.started).reservedMemoryMb]).toEqual([9_800, 300])
    },
    { memoryMb: 10_000 },
  ))

describe('with a backlog on busy hosts', () => {
  const busy = {
    settings: { ...SETTINGS, maxHosts: 3, idleTimeoutMs: 300_000 },
    load: ({ sleep }: Runtime) => [fn('work', { shards: 1, concurrencyPerHost: 1 }, () => sleep(50_000))],
  }
  const startBacklog = async (platform: Platform) => {
    const app = await platform.addCaller()
    for (let run = 0; run < 10; run++) await app.start('work')
    await platform.sleep(20_000)
  }

  it('adds no host until the machine has an idle core, but reports the demand', () =>
    withRunner(async (platform, machine) => {
      machine.utilization = 0.6
      machine.idleCores = 0.2
      await platform.deploy(busy)
      await startBacklog(platform)
      expect((await machine.started).demand()).toMatchObject([{ hosts: 1, unplacedHosts: 2 }])
      machine.idleCores = 4
      await platform.until('it has scaled out', () => platform.children(APP).length === 3)
    }))

  it('keeps no extra host after a deploy on a machine without an idle core', () =>
    withRunner(async (platform, machine) => {
      machine.utilization = 0.6
      machine.idleCores = 0
      await platform.deploy(busy)
      await startBacklog(platform)
      await platform.deploy({ ...busy })
      await platform.sleep(20_000)
      expect((await machine.started).demand()).toMatchObject([{ unplacedHosts: 2 }])
    }))

  it('adds a host on the machine that has an idle core, although another has more memory', () =>
    withRunner(
      async (platform, machine) => {
        machine.utilization = 0.6
        machine.idleCores = 0
        const idle = await platform.addMachine({ memoryMb: 2_000 })
        idle.idleCores = 2
        await platform.deploy(busy)
        await startBacklog(platform)
        expect([machine.children.size, idle.children.size]).toEqual([1, 2])
      },
      { memoryMb: 10_000 },
    ))
})

it('needs no idle core for a first host, a deploy, or the tasks of an earlier release', () =>
  withRunner(async (platform, machine) => {
    machine.idleCores = 0
    machine.utilization = 1
    const model = new Model(platform.cluster)
    await platform.deploy(model.program({ minHosts: 1 }))
    const run = await (await platform.addCaller()).start('approval')
    await platform.deploy(model.program({ minHosts: 1, taskVersion: 2 }))
    await run.signal('go')
    expect(await run.result({ timeout: '1m' })).toBe(1)
  }))

describe('when memory is short', () => {
  it('an app that has scaled out makes room for one that has work and no host', () =>
    withRunner(
      async (platform) => {
        const model = new Model(platform.cluster)
        await platform.deploy(greeter({ idleTimeoutMs: 1_000 }), { app: 'small' })
        await platform.deploy(model.program())
        const app = await platform.addCaller()
        model.taskMs = 3_000
        await Promise.all(Array.from({ length: 40 }, (_, at) => CAUSES.task(app, `${at}`)))
        await platform.until('it has all memory', () => platform.children(APP).length === 2)
        expect(await (await platform.addCaller('small')).invoke('greet', null, { timeout: '10s' })).toBe('hi')
        await platform.until('it has the memory back', () => platform.children(APP).length === 2)
      },
      { memoryMb: 200 },
    ))

  it('idle apps take turns, and their timers fire', () =>
    withRunner(
      async (platform, machine) => {
        const model = new Model(platform.cluster)
        await platform.deploy(model.program({ idleTimeoutMs: 300_000 }))
        await CAUSES.timer(await platform.addCaller(), 'a', 30_000)
        await platform.deploy(greeter(), { app: 'other' })
        expect(model.executions).toEqual([])
        await platform.until('the timer fires', () => model.executions.length > 0)
        expect(machine.starts).toHaveLength(3)
      },
      { memoryMb: 100 },
    ))

  it('a deploy replaces an unused host without waiting for its idle timeout', () =>
    withRunner(
      async (platform) => {
        await platform.deploy(greeter())
        expect(await platform.deploy(greeter())).toMatchObject({ release: 2 })
      },
      { memoryMb: 150 },
    ))

  it('a release that fits on no runner is refused', () =>
    withRunner(async (platform) => {
      await platform.deploy(greeter({ idleTimeoutMs: 1_000 }))
      await expect(platform.deploy(greeter({ memoryMb: 4_096 }))).rejects.toThrow('largest runner has 1000')
      expect(await (await platform.addCaller()).invoke('greet', null)).toBe('hi')
    }))

  it('the last host keeps serving if stopping it would not make enough room', () =>
    withRunner(
      async (platform) => {
        await platform.deploy(greeter({ minHosts: 1 }), { app: 'other' })
        await platform.deploy(greeter({ idleTimeoutMs: 1_000, minHosts: 1 }))
        await expect(platform.deploy(greeter({ idleTimeoutMs: 1_000, memoryMb: 200 }))).rejects.toThrow('has memory')
        expect(await (await platform.addCaller()).invoke('greet', null)).toBe('hi')
      },
      { memoryMb: 200 },
    ))
})
