import { expect } from 'vitest'
import type { App } from '../../../../src/app/index.js'
import type { SimHost } from '../../../../src/testing/simulator/hosts/host.js'
import { idsUpTo, LoadWorld, type Visit } from './fixtures.js'

export const WORK_MS = 40
const SURGE_MS = 8_000
/** Each of the workflows of a surge runs this many handlers. */
export const HANDLERS = 3

type Name = 'steps' | 'calling' | 'parent' | 'mapping' | 'wide' | 'sleeping'
/** Starts a run as a visitor, and waits for its result. */
type Invoke = (user: string, name: Name, input?: unknown, signal?: AbortSignal) => Promise<unknown>

export function overSocket(world: LoadWorld, server?: SimHost): Invoke {
  const { pageOf } = world.serve(server)
  return async (user, name, input, signal) => {
    const run = await pageOf(user).start(name as 'sleeping', input as undefined)
    return run.result(signal && { signal })
  }
}

export function overHttp(world: LoadWorld, server?: SimHost): Invoke {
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

export const PATHS = {
  'a socket': overSocket,
  HTTP: overHttp,
  "the app's own route": inOwnRoute,
  'a socket of another process': (world) => overSocket(world, world.app as SimHost),
  'HTTP of another process': (world) => overHttp(world, world.app as SimHost),
  "the app's own route in another process": (world) => inOwnRoute(world, world.app as SimHost),
} satisfies Record<string, (world: LoadWorld) => Invoke>

/** Offers three times the capacity of `hosts` hosts, and then a light load. */
export async function expectSurgeIsSurvived(world: LoadWorld, visit: (user: string) => Promise<unknown>, hosts = 1) {
  const capacity = hosts / HANDLERS
  const visits = await world.offer(3 * capacity, visit, world.after(SURGE_MS))
  const answers = visits.filter(({ code }) => code === 'OK').length
  expect(new Set(visits.map(({ code }) => code))).toEqual(new Set(['OK', 'OVERLOADED']))
  // Over a socket of another process, the slowest answer takes from 3 to 7 seconds, depending on the seed.
  const latenciesMs = visits.map(({ latencyMs }) => latencyMs)
  expect(latenciesMs.filter((ms) => ms >= 5_000).length).toBeLessThan(0.1 * visits.length)
  expect(Math.max(...latenciesMs)).toBeLessThan(8_000)
  expect(answers).toBeGreaterThan((0.8 * capacity * SURGE_MS) / WORK_MS)
  expect(world.ran.items).toBe(HANDLERS * answers)
  expect(slowOrFailed(await world.offer(0.3 * capacity, visit, world.after(1_000)))).toEqual([])
}

function slowOrFailed(visits: Visit[]): Visit[] {
  return visits.filter(({ code, latencyMs }) => code !== 'OK' || latencyMs > 500)
}

const ITEMS = 300
const ids = idsUpTo(ITEMS)
const startAll = (app: App, name: Name) =>
  Promise.all(ids.slice(0, ITEMS / HANDLERS).map((id) => app.invoke(name, name === 'calling' ? id : undefined)))
const BATCHES = {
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
} satisfies Record<string, (world: LoadWorld) => Promise<unknown>>

export function expectBatchFailsNoVisitor(batch: keyof typeof BATCHES): Promise<void> {
  return new LoadWorld(20).run(async (world) => {
    const { socket, http } = world.serve()
    await world.offer(0.3, socket, world.after(1_000))
    const isOver = () => world.ran.items >= ITEMS
    const [overSockets, overHttp] = await Promise.all([
      world.offer(0.15, socket, isOver),
      world.offer(0.15, http, isOver),
      BATCHES[batch](world),
    ])
    expect(slowOrFailed([...overSockets, ...overHttp])).toEqual([])
  })
}
