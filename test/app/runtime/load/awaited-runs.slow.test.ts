import { describe, expect, it } from 'vitest'
import type { App } from '../../../../src/app/index.js'
import { AWAITED_MS } from '../../../../src/app/runtime/base/awaited-work.js'
import type { SimHost } from '../../../../src/testing/simulator/hosts/host.js'
import { idsUpTo, LoadWorld, type Visit } from './fixtures.js'

const WORK_MS = 40
const SURGE_MS = 8_000
/** Each of the workflows of a surge runs this many handlers. */
const HANDLERS = 3

type Name = 'steps' | 'calling' | 'parent' | 'mapping' | 'wide' | 'sleeping'
/** Starts a run as a visitor, and waits for its result. */
type Invoke = (user: string, name: Name, input?: unknown, signal?: AbortSignal) => Promise<unknown>

function overSocket(world: LoadWorld, server?: SimHost): Invoke {
  const { pageOf } = world.serve(server)
  return async (user, name, input, signal) => {
    const run = await pageOf(user).start(name as 'sleeping', input as undefined)
    return run.result(signal && { signal })
  }
}

function overHttp(world: LoadWorld, server?: SimHost): Invoke {
  const { send } = world.serve(server)
  return async (user, name, input, signal) => {
    const headers = { authorization: user, 'content-type': 'application/json' }
    const init = { method: 'POST', headers, body: JSON.stringify(input) ?? null, signal: signal ?? null }
    const response = await send(`/-/runs/${name}?wait=60s`, init)
    if (response.status !== 200) throw await response.json()
  }
}

function inOwnRoute(world: LoadWorld, server?: SimHost): Invoke {
  const { route } = world.serve(server)
  return (_user, name, input, signal) => route(async (app) => (await app.start(name, input)).result(), signal)
}

const PATHS = Object.entries<(world: LoadWorld) => Invoke>({
  'a socket': overSocket,
  HTTP: overHttp,
  "the app's own route": inOwnRoute,
  'a socket of another process': (world) => overSocket(world, world.app as SimHost),
  'HTTP of another process': (world) => overHttp(world, world.app as SimHost),
  "the app's own route in another process": (world) => inOwnRoute(world, world.app as SimHost),
})

/** Offers three times the capacity of `hosts` hosts, and then a light load. */
async function expectSurgeIsSurvived(world: LoadWorld, visit: (user: string) => Promise<unknown>, hosts = 1) {
  const capacity = hosts / HANDLERS
  const visits = await world.offer(3 * capacity, visit, world.after(SURGE_MS))
  const answers = visits.filter(({ code }) => code === 'OK').length
  expect(new Set(visits.map(({ code }) => code))).toEqual(new Set(['OK', 'OVERLOADED']))
  expect(Math.max(...visits.map(({ latencyMs }) => latencyMs))).toBeLessThan(5_000)
  expect(answers).toBeGreaterThan((0.8 * capacity * SURGE_MS) / WORK_MS)
  expect(world.ran.items).toBe(HANDLERS * answers)
  expect(slowOrFailed(await world.offer(0.3 * capacity, visit, world.after(1_000)))).toEqual([])
}

function slowOrFailed(visits: Visit[]): Visit[] {
  return visits.filter(({ code, latencyMs }) => code !== 'OK' || latencyMs > 500)
}

describe('a surge of awaited runs gets answers or prompt refusals, and service recovers', () => {
  it.each(PATHS)('over %s', (_, open) =>
    new LoadWorld(WORK_MS).run((world) => {
      const invoke = open(world)
      return expectSurgeIsSurvived(world, (user) => invoke(user, 'steps'))
    }),
  )

  it.each([
    ['calls entities', 'calling'],
    ['has a child', 'parent'],
    ['maps over a list', 'mapping'],
  ] as const)('if each run %s', (_, name) =>
    new LoadWorld(WORK_MS).run((world) => {
      const invoke = overHttp(world)
      const inputOf = (user: string) => ({ calling: user, parent: undefined, mapping: idsUpTo(HANDLERS) })[name]
      return expectSurgeIsSurvived(world, (user) => invoke(user, name, inputOf(user)))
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
  const ITEMS = 300
  const ids = idsUpTo(ITEMS)
  const startAll = (app: App, name: Name) =>
    Promise.all(ids.slice(0, ITEMS / HANDLERS).map((id) => app.invoke(name, name === 'calling' ? id : undefined)))
  const BATCHES = Object.entries<(world: LoadWorld) => Promise<unknown>>({
    'items of a map': (world) => overSocket(world)('importer', 'mapping', ids),
    'steps of one run': (world) => overHttp(world)('importer', 'wide', ids),
    'runs of a route': (world) => world.serve().route((app) => startAll(app, 'steps')),
    'calls from the runs of a route': (world) => world.serve().route((app) => startAll(app, 'calling')),
    async 'runs of a page'(world) {
      const invoke = overSocket(world)
      // The page crowds out only itself, and so has to repeat some of its starts.
      const insist = (): Promise<unknown> =>
        invoke('importer', 'steps').catch(() => world.cluster.clock.sleep('1s').then(insist))
      await Promise.all(ids.slice(0, ITEMS / HANDLERS).map(insist))
    },
  })

  it.each(BATCHES)('if it consists of the %s', (_, batch) =>
    new LoadWorld(20).run(async (world) => {
      const { socket, http } = world.serve()
      await world.offer(0.3, socket, world.after(1_000))
      const isOver = () => world.ran.items >= ITEMS
      const [overSockets, overHttp] = await Promise.all([
        world.offer(0.15, socket, isOver),
        world.offer(0.15, http, isOver),
        batch(world),
      ])
      expect(slowOrFailed([...overSockets, ...overHttp])).toEqual([])
    }),
  )
})

describe('beside a backlog of the same workflow', () => {
  /** Queues five seconds of steps. */
  async function startBacklog({ host, modules, cluster }: LoadWorld, name: 'wide' | 'mapping' = 'wide') {
    for (let run = 0; run < 5; run++) await host.start(modules[name].type, idsUpTo(100))
    await cluster.clock.sleep(500)
  }

  it.each(PATHS)('a run that is awaited over %s comes first', (_, open) =>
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

  it.each(PATHS)('once its client has left %s, and goes on', (_, open) =>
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
