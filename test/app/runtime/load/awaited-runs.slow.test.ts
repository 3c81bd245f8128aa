import { describe, expect, it } from 'vitest'
import { AWAITED_MS } from '../../../../src/app/runtime/base/awaited-work.js'
import type { SimHost } from '../../../../src/testing/simulator/hosts/host.js'
import {
  expectBatchFailsNoVisitor,
  expectSurgeIsSurvived,
  HANDLERS,
  overSocket,
  PATHS,
  WORK_MS,
} from './awaited-runs.js'
import { idsUpTo, LoadWorld } from './fixtures.js'

describe('a surge of awaited runs gets answers or prompt refusals, and service recovers', () => {
  it.each(['HTTP', "the app's own route", 'a socket of another process'] as const)('over %s', (path) =>
    new LoadWorld(WORK_MS).run((world) => {
      const invoke = PATHS[path](world)
      return expectSurgeIsSurvived(world, (user) => invoke(user, 'steps'))
    }),
  )

  it('if two hosts own the runs and execute their tasks', () =>
    new LoadWorld(WORK_MS).run(async (world) => {
      await world.addHost((modules) => Object.values(modules))
      const invoke = overSocket(world, world.app as SimHost)
      await expectSurgeIsSurvived(world, (user) => invoke(user, 'mapping', idsUpTo(HANDLERS)), 2)
    }))
})

describe('a batch that a client awaits fails no visitor', () => {
  it.each(['items of a map', 'runs of a route'] as const)('if it consists of the %s', (batch) =>
    expectBatchFailsNoVisitor(batch),
  )
})

describe('beside a backlog of the same workflow', () => {
  /** Queues five seconds of steps. */
  async function startBacklog({ host, modules, cluster }: LoadWorld, name: 'wide' | 'mapping' = 'wide') {
    for (let run = 0; run < 5; run++) await host.start(modules[name].type, idsUpTo(100))
    await cluster.clock.sleep(500)
  }

  it.each(Object.entries(PATHS))('a run that is awaited over %s comes first', (_, open) =>
    new LoadWorld(10).run(async (world) => {
      const invoke = open(world)
      await startBacklog(world)
      const startMs = world.cluster.clock.nowMs()
      await invoke('ann', 'wide', idsUpTo(HANDLERS))
      expect(world.cluster.clock.nowMs() - startMs).toBeLessThan(1_000)
    }),
  )

  it('an awaited run comes first also on another host that executes its tasks', () =>
    new LoadWorld(10).run(async (world) => {
      await world.addHost(({ item }) => [item])
      const invoke = overSocket(world)
      await startBacklog(world, 'mapping')
      const startMs = world.cluster.clock.nowMs()
      await invoke('ann', 'mapping', idsUpTo(HANDLERS))
      expect(world.cluster.clock.nowMs() - startMs).toBeLessThan(1_000)
    }))
})

describe('a run is no longer awaited', () => {
  const isAwaited = async ({ host }: LoadWorld) => {
    for await (const { id } of host.listRuns({ workflow: 'sleeping' }))
      return host.scheduler.awaited.waitOf({ type: 'sleeping', id }) !== undefined
    throw new Error('no run has been started')
  }

  it.each(Object.entries(PATHS))('once its client has left %s, and goes on', (_, open) =>
    new LoadWorld(0).run(async (world) => {
      const { cluster, host } = world
      const leaving = new AbortController()
      open(world)('ann', 'sleeping', undefined, leaving.signal).catch(() => {})
      await cluster.clock.sleep('1s')
      expect([await isAwaited(world), host.sampleLoad().watchers]).toEqual([true, 1])
      leaving.abort()
      await cluster.clock.sleep(100)
      expect([await isAwaited(world), host.sampleLoad().watchers]).toEqual([false, 0])
      expect(await host.listRuns({ workflow: 'sleeping' }).counts()).toMatchObject({ running: 1 })
      expect([...host.logs, ...(world.app as SimHost).logs].filter((line) => /failed/.test(line))).toEqual([])
    }),
  )

  it('after a few seconds, even if its client asks again', () =>
    new LoadWorld(0).run(async (world) => {
      const page = world.serve().open('ann')
      const run = await page.start('sleeping')
      run.result().catch(() => {})
      await world.cluster.clock.sleep(AWAITED_MS)
      run.result().catch(() => {})
      await world.cluster.clock.sleep(100)
      expect([await isAwaited(world), world.host.sampleLoad().watchers]).toEqual([false, 2])
    }))
})
