import { describe, expect, it } from 'vitest'
import { fn, workflow } from '../../../src/app/index.js'
import type { HostLoad } from '../../../src/app/runtime/base/load.js'
import { HoldfastError } from '../../../src/common/base/errors.js'
import { setStopped } from '../../../src/platform/deploy/operations.js'
import type { RunnerOptions } from '../../../src/platform/runner/types.js'
import type { Machine, Program } from '../../sim/serverless/machine.js'
import { Model, SETTINGS } from '../../sim/serverless/model.js'
import { APP, Platform } from '../../sim/serverless/platform.js'
import { networkFault } from '../../sim/serverless/serving.js'

it.each([
  ['a machine loses power', 3_000, {}],
  ['a machine is cut off', 5_000, {}],
  ['a firewall blocks the ports of hosts', 5_000, {}],
  ['a firewall blocks the ports of hosts', 3_000, { maxHosts: 1 }],
  ['the link between two hosts is cut', 5_000, {}],
  ['the link between a host and a machine without one is cut', 5_000, {}],
  ['a runner is restarted', 0, {}],
] as const)('after %s, visitors are served again within %i ms, with the settings %j', (fault, pauseMsMax, settings) =>
  new Platform({ seed: 1, nodes: 3 }).run(async (platform) => {
    const pauseMs = await networkFault(platform, new Model(platform.cluster), fault, settings)
    expect(pauseMs).toBeLessThanOrEqual(pauseMsMax)
  }),
)

const greeter = (settings = {}) => ({
  settings: { ...SETTINGS, idleTimeoutMs: 60_000, ...settings },
  load: () => [fn('greet', { shards: 1 }, () => 'hi')],
})

function withTwoMachines(
  body: (platform: Platform, machines: [Machine, Machine]) => Promise<void>,
  options: Partial<RunnerOptions> = {},
) {
  return new Platform({ seed: 1, nodes: 1 }).run(async (platform) => {
    const first = await platform.addMachine(options)
    const second = await platform.addMachine(options)
    await platform.sleep(5_000)
    await body(platform, [first, second])
  })
}

async function deploy(platform: Platform, settings = {}, app = APP): Promise<void> {
  await platform.deploy(greeter(settings), { app, minHealthyTime: 0 })
  await platform.sleep(3_000)
}

const hostCounts = ({ machines }: Platform) => machines.map(({ children }) => children.size)
const whyNotReady = async ({ started }: Machine, app?: string) => (await started).whyNotReady(app)
const gatewaysOf = async ({ started }: Machine) => (await started).httpAddresses(APP, AbortSignal.abort())

describe('an awake app', () => {
  it('has a host on each of two machines, and none once it is idle', () =>
    withTwoMachines(async (platform) => {
      await deploy(platform, { idleTimeoutMs: 5_000 })
      expect(hostCounts(platform)).toEqual([1, 1])
      await platform.untilAsleep(10_000)
    }))

  it('gives up its second host to an app that has none, and does not report a lack of memory', () =>
    withTwoMachines(
      async (platform) => {
        await deploy(platform)
        await deploy(platform, {}, 'other')
        const statuses = [await platform.status(), await platform.status('other')]
        expect(statuses).toMatchObject(Array(2).fill({ state: 'awake', hosts: [{ phase: 'ready' }] }))
      },
      { memoryMb: 100 },
    ))

  it('keeps one host while its machines cannot reach each other, and gets the second back afterwards', () =>
    withTwoMachines(async (platform, machines) => {
      await deploy(platform)
      const heal = platform.network.cut(...machines, { includesNodes: false })
      await platform.sleep(20_000)
      expect(platform.plans.get(APP)).toMatchObject({ hosts: [{ phase: 'ready' }], lastHostId: 2 })
      expect((await platform.status()).state).toBe('unreachable')
      heal()
      await platform.sleep(4_000)
      expect(hostCounts(platform)).toEqual([1, 1])
    }))

  it.each([
    [2, [1, 1]],
    [3, [1, 2]],
  ])('spreads its %i hosts again after a partition has gathered them on one machine', (minHosts, expected) =>
    withTwoMachines(async (platform, machines) => {
      await deploy(platform, { minHosts })
      const heal = platform.network.cut(...machines, { includesNodes: false })
      await platform.sleep(40_000)
      expect(hostCounts(platform).sort()).toEqual([0, minHosts])
      heal()
      await platform.sleep(40_000)
      expect(hostCounts(platform).sort()).toEqual(expected)
      const { lastHostId } = platform.plans.get(APP)!
      await platform.sleep(60_000)
      expect(platform.plans.get(APP)).toMatchObject({ lastHostId })
    }),
  )

  it('keeps its only host where it is after a partition from an emptier machine', () =>
    withTwoMachines(
      async (platform, machines) => {
        await deploy(platform, { maxHosts: 1, memoryMb: 500 }, 'large')
        await deploy(platform, { maxHosts: 1, minHosts: 1 })
        await deploy(platform, { maxHosts: 1, minHosts: 1 }, 'neighbour')
        await setStopped(platform.context('large'), true)
        await platform.sleep(10_000)
        expect(hostCounts(platform).sort()).toEqual([0, 2])
        const hosts = platform.counts.hosts
        const heal = platform.network.cut(...machines, { includesNodes: false })
        await platform.sleep(8_000)
        heal()
        await platform.sleep(40_000)
        expect(platform.counts.hosts).toBe(hosts)
      },
      { memoryMb: 1_000 },
    ))

  it('keeps its last host when the machines of the two others lose power', () =>
    withTwoMachines(async (platform, dying) => {
      const survivor = await platform.addMachine()
      await platform.sleep(2_000)
      await deploy(platform, { minHosts: 3 })
      const [host] = survivor.children
      for (const machine of dying) machine.crash()
      await platform.sleep(10_000)
      expect(host!.isStopping).toBe(false)
    }))

  it('is on both machines again after a deploy without spare memory', () =>
    withTwoMachines(
      async (platform) => {
        await deploy(platform)
        await deploy(platform)
        expect(platform.children().map(({ launch }) => launch.release)).toEqual([2, 2])
      },
      { memoryMb: 100 },
    ))
})

describe('when a machine falls silent', () => {
  const program: Program = {
    settings: { ...SETTINGS, idleTimeoutMs: 60_000 },
    load: (runtime) => [
      workflow('order', { shards: 8 }, async (ctx, { sleepMs, stepMs }: { sleepMs: number; stepMs: number }) => {
        await ctx.sleep('wait', sleepMs)
        await ctx.step('charge', () => runtime.sleep(stepMs))
      }),
    ],
  }

  it.each([
    ['a sleeping run continues on time', { sleepMs: 2_000, stepMs: 1 }, [1_000, 3_000]],
    ['a step that may still be running there is repeated after 30 s', { sleepMs: 1, stepMs: 2_000 }, [30_000, 34_000]],
  ] as const)('%s', (_, input, [minMs, maxMs]) =>
    withTwoMachines(async (platform, [survivor, victim]) => {
      await platform.deploy(program, { minHealthyTime: 0 })
      await platform.sleep(3_000)
      const app = await platform.addCaller()
      const runs = await Promise.all(Array.from({ length: 8 }, (_, at) => app.start('order', input, { id: `${at}` })))
      await platform.sleep(500)
      const faultMs = platform.cluster.nowMs
      platform.network.cut(survivor, victim, { includesNodes: false })
      victim.crash()
      await Promise.all(runs.map((run) => run.result({ timeout: '1m' })))
      expect(platform.cluster.nowMs - faultMs).toBeGreaterThan(minMs)
      expect(platform.cluster.nowMs - faultMs).toBeLessThan(maxMs)
    }),
  )
})

describe('a new connection', () => {
  it.each([
    ['the host on its own machine', { fullness: 0.4 }, ['own']],
    ['all hosts in turn while that one is busy', { utilization: 0.9 }, ['own', 'other']],
    ['another host once that one is half full', { fullness: 0.5 }, ['other']],
    ['a half full host too, while a host is busy', { fullness: 0.5, utilization: 0.9 }, ['own', 'other']],
    ['no host that is nearly full, although a host is busy', { fullness: 0.8, utilization: 0.9 }, ['other']],
  ])('goes to %s', (_, load: Partial<HostLoad>, expected) =>
    withTwoMachines(async (platform, [machine]) => {
      const start = machine.start.bind(machine)
      machine.start = (launch, events) =>
        start(launch, { ...events, onLoad: (own) => events.onLoad({ ...own, ...load }) })
      await deploy(platform)
      const ownAddress = `${APP}:${[...machine.children][0]!.launch.id}`
      const chosen = [(await gatewaysOf(machine))[0]!, (await gatewaysOf(machine))[0]!]
      expect(new Set(chosen.map(({ address }) => (address === ownAddress ? 'own' : 'other')))).toEqual(
        new Set(expected),
      )
    }),
  )
})

describe('connections to a host', () => {
  it('end when its runner has expired, although its kernel still answers', () =>
    withTwoMachines(async (platform, [machine, frozen]) => {
      await deploy(platform)
      const [local, remote] = await gatewaysOf(machine)
      for (const { process } of [frozen, ...[...frozen.children].map(({ host }) => host!)]) process.pause()
      await platform.sleep(8_000)
      expect([local!.lost.aborted, remote!.lost.aborted]).toEqual([false, true])
    }))

  it('stay while it is merely blocked', () =>
    withTwoMachines(async (platform, [machine, other]) => {
      await deploy(platform)
      const [, remote] = await gatewaysOf(machine)
      for (const child of other.children) child.hang()
      await platform.sleep(8_000)
      expect(remote!.lost.aborted).toBe(false)
    }))
})

describe('a runner is', () => {
  it('ready for an app that is asleep, but not for one that is stopped or has no release', () =>
    withTwoMachines(async (platform, [machine]) => {
      expect([await whyNotReady(machine), await whyNotReady(machine, APP)]).toEqual([null, 'the app is not deployed'])
      await deploy(platform, { idleTimeoutMs: 1_000 })
      await platform.untilAsleep()
      expect(await whyNotReady(machine, APP)).toBeNull()
      await setStopped(platform.context(), true)
      await platform.sleep(500)
      expect([await whyNotReady(machine), await whyNotReady(machine, APP)]).toEqual([null, 'the app is stopped'])
    }))

  it('not ready for an app whose only host it cannot reach, and the status says so', () =>
    withTwoMachines(async (platform, machines) => {
      await deploy(platform, { maxHosts: 1 })
      const hostless = machines.find(({ children }) => children.size === 0)!
      const heal = platform.network.cut(...machines, { includesNodes: false })
      await platform.sleep(4_000)
      expect([await whyNotReady(hostless), await whyNotReady(hostless, APP)]).toEqual([
        null,
        expect.stringContaining('unreachable'),
      ])
      const reason = expect.stringContaining(`cannot be reached from ${hostless.name}`)
      expect(await platform.status()).toMatchObject({ state: 'unreachable', reason })
      heal()
      await platform.sleep(2_000)
      expect([await whyNotReady(hostless, APP), (await platform.status()).state]).toEqual([null, 'awake'])
    }))

  it('not ready while the store is down, and then turns connections away at once', () =>
    withTwoMachines(async (platform, [machine]) => {
      await deploy(platform)
      platform.cluster.crash(1)
      await platform.sleep(6_500)
      expect(await whyNotReady(machine)).toBe('the store does not answer')
      expect(await (await machine.started).httpAddresses(APP, new AbortController().signal)).toEqual([])
      platform.cluster.restart(1)
      await platform.until('it is ready', async () => (await whyNotReady(machine, APP)) === null, 5_000)
    }))

  it('ready while a full disk rejects its heartbeats', () =>
    withTwoMachines(async (platform, [machine]) => {
      machine.beforeCall = (method) =>
        method === 'batch' && Promise.reject(new HoldfastError('DISK_FULL', 'on purpose'))
      await platform.sleep(10_000)
      expect(await whyNotReady(machine)).toBeNull()
    }))
})
