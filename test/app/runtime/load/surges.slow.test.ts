import { expect, it, vi } from 'vitest'
import type { App } from '../../../../src/app/index.js'
import { definitionOf } from '../../../../src/app/model/entity/definition.js'
import { readShardRecords } from '../../../../src/app/runtime/storage/inspect/lists.js'
import { readAppHealth } from '../../../../src/platform/deploy/health.js'
import type { SimHost } from '../../../../src/testing/simulator/hosts/host.js'
import { defineModules, idsUpTo, LoadWorld } from './fixtures.js'

const WORK_MS = 10
const SURGE_MS = 6_000

const PATHS: Record<string, (world: LoadWorld) => (user: string) => Promise<unknown>> = {
  sockets: (world) => world.serve().socket,
  HTTP: (world) => world.serve().http,
  'sockets of another process': (world) => world.serve(world.app as SimHost).socket,
  'HTTP of another process': (world) => world.serve(world.app as SimHost).http,
  'HTTP with idempotency keys'(world) {
    const { http } = world.serve()
    return (user) => http(user, `at-${world.cluster.clock.nowMs()}`, 'order-1')
  },
  'HTTP to one entity'(world) {
    const { http } = world.serve()
    return (user) => http(user, 'popular')
  },
}

it.each(Object.entries(PATHS))('serves what it can of a surge over %s, refuses the rest, and recovers', (_, open) =>
  new LoadWorld(WORK_MS).run(async (world) => {
    const visit = open(world)
    const visits = await world.offer(3, visit, world.after(SURGE_MS))
    const answers = visits.filter(({ code }) => code === 'OK').length
    expect(new Set(visits.map(({ code }) => code))).toEqual(new Set(['OK', 'OVERLOADED']))
    expect(world.ran.visits).toBe(answers)
    expect(answers).toBeGreaterThan((0.9 * SURGE_MS) / WORK_MS)
    expect(Math.max(...visits.map(({ latencyMs }) => latencyMs))).toBeLessThan(2_500)
    const later = await world.offer(0.3, visit, world.after(1_000))
    expect(later.filter(({ code, latencyMs }) => code !== 'OK' || latencyMs > 100)).toEqual([])
  }),
)

it('refuses promptly what pages send to one entity faster than it answers them', () =>
  new LoadWorld(2 * WORK_MS).run(async (world) => {
    const { socket } = world.serve()
    const visits = await world.offer(3, (user) => socket(user, 'popular'), world.after(15_000))
    const late = visits.filter(({ code }) => code !== 'OK' && code !== 'OVERLOADED')
    expect(late.length / visits.length).toBeLessThan(0.01)
    expect(world.host.scheduler.overload?.queue).toBe('calls to one account')
  }))

it('lets pages retry only a small part of a surge', () =>
  new LoadWorld(WORK_MS).run(async (world) => {
    const { socket, traffic } = world.serve()
    // A call that follows a refused one to the same entity is sent again too, which is not a retry.
    const visit = (user: string) => socket(user, `at-${world.cluster.clock.nowMs()}`)
    const visits = await world.offer(3, visit, world.after(SURGE_MS))
    expect(traffic.calls / visits.length).toBeGreaterThan(1)
    expect(traffic.calls / visits.length).toBeLessThan(1.2)
  }))

it("completes a burst of the app's own calls, each once", () =>
  new LoadWorld(WORK_MS).run(async ({ app, modules, ran }) => {
    await Promise.all(idsUpTo(600).map((id) => app.entity(modules.Account, id).visit()))
    expect(ran.visits).toBe(600)
  }))

it("retries the app's own calls within a budget", () =>
  new LoadWorld(WORK_MS).run(async (world) => {
    const { app, host, modules, cluster } = world
    const attempts = vi.spyOn(host.scheduler, 'call')
    const visit = () => app.entity(modules.Account, `at-${cluster.clock.nowMs()}`).visit()
    const visits = await world.offer(3, visit, world.after(SURGE_MS))
    expect(attempts.mock.calls.length / visits.length).toBeLessThan(5)
  }))

it("does not keep a visitor waiting behind the app's own call that was shed", () =>
  new LoadWorld(0).run(async (world) => {
    const { host, modules, cluster } = world
    const { http } = world.serve()
    await http('ann')
    const shedding = vi.spyOn(host.scheduler, 'call').mockImplementation((_client, work) => work.refuse?.())
    const own = host.entity(modules.Account, 'ann').visit()
    while (shedding.mock.calls.length < 3) await cluster.clock.sleep(10)
    shedding.mockRestore()
    const startMs = cluster.clock.nowMs()
    await Promise.all([own, http('ann')])
    expect(cluster.clock.nowMs() - startMs).toBeLessThan(100)
  }))

const OWN_CALLS: [string, boolean, (app: App) => Promise<unknown>][] = [
  ['a call', false, (app) => app.entity('account', 'a').visit!()],
  ['a call with a key', true, (app) => app.entity('account', 'a').withOptions({ idempotencyKey: 'k' }).visit!()],
  ['a start', false, (app) => app.start('sleeping')],
  ['a start with an id', true, (app) => app.start('sleeping', undefined, { id: 'a' })],
]

it.each(OWN_CALLS)('tells the app whether %s that is shed may have run before: %s', (_, mayHaveBeenApplied, call) =>
  new LoadWorld(0).run(async ({ app, host }) => {
    await call(app)
    vi.spyOn(host.scheduler, 'call').mockImplementation((_client, work) => work.refuse?.())
    vi.spyOn(host.scheduler, 'background').mockImplementation((_source, _type, work) => work.refuse?.())
    await expect(call(app)).rejects.toMatchObject({ code: 'OVERLOADED', mayHaveBeenApplied })
  }),
)

/** Queues requests of visitors without an address, which an HTTP request of these tests then waits behind. */
function queueRequests({ host }: LoadWorld, forMs: number): void {
  for (let ms = 0; ms < forMs; ms += WORK_MS)
    host.scheduler.request('network ', { run: () => host.process.spend(WORK_MS), refuse() {} })
}

it.each([
  { key: '', mayHaveBeenApplied: false },
  { key: 'order-1', mayHaveBeenApplied: true },
])('says when to retry, and whether a refused call with the key $key may have run', ({ key, mayHaveBeenApplied }) =>
  new LoadWorld(WORK_MS).run(async (world) => {
    const { post } = world.serve()
    await post('ann', { key })
    queueRequests(world, 3_000)
    const response = await post('ann', { key })
    expect(response.status).toBe(503)
    expect(response.headers.get('retry-after')).toBe('1')
    expect(await response.json()).toMatchObject({ code: 'OVERLOADED', mayHaveBeenApplied })
  }),
)

it('says that a refused start with a chosen id may have run', () =>
  new LoadWorld(WORK_MS).run(async (world) => {
    const { send } = world.serve()
    queueRequests(world, 3_000)
    const response = await send('/-/runs/sleeping/mine', { method: 'PUT' })
    expect(await response.json()).toMatchObject({ code: 'OVERLOADED', mayHaveBeenApplied: true })
  }))

it('starts the run of a queued request during a shutdown, but does not wait for it', () =>
  new LoadWorld(WORK_MS).run(async (world) => {
    const { service, send } = world.serve()
    queueRequests(world, 500)
    const response = send('/-/runs/sleeping?wait=20s', { method: 'POST' })
    await world.cluster.clock.sleep(200)
    await service.close()
    expect((await response).status).toBe(202)
  }))

it('refuses no visitor of a popular entity because its host has paused once', () =>
  new LoadWorld(2).run(async (world) => {
    const { http } = world.serve(world.app as SimHost)
    const { process } = world.host
    await http('ann', 'popular')
    world.cluster.clock.setTimer(500, () => process.enter(() => process.spend(1_500)))
    const visits = await world.offer(0.2, (user) => http(user, 'popular'), world.after(3_000))
    expect(visits.filter(({ code }) => code !== 'OK')).toEqual([])
  }))

it('does not begin a request whose client has gone', () =>
  new LoadWorld(WORK_MS).run(async (world) => {
    const { post } = world.serve()
    const leaving = new AbortController()
    queueRequests(world, 500)
    post('ann', { signal: leaving.signal }).catch(() => {})
    world.cluster.clock.setTimer(100, () => leaving.abort())
    await post('bob')
    await world.cluster.clock.sleep('1s')
    expect(world.ran.visits).toBe(1)
  }))

it('reports an overload with its longest queue, until it has passed', () =>
  new LoadWorld(WORK_MS).run(async (world) => {
    const { cluster, app } = world
    const read = () => readAppHealth({ db: cluster.db, nowMs: app.nowMs(), mayRead: async () => true }, 'test')
    await world.offer(3, world.serve().http, world.after(4_000))
    const problems = [{ kind: 'overloaded', cause: expect.stringContaining('the longest queue is "requests"') }]
    expect(await read()).toMatchObject({ state: 'active', problems })
    await cluster.clock.sleep('12s')
    expect((await read()).problems).toEqual([])
  }))

it('leaves a busy host its shards', () =>
  new LoadWorld(WORK_MS).run(async (world) => {
    const { cluster, app, modules } = world
    await cluster.host({ name: 'test', modules: Object.values(defineModules(() => {})) })
    await cluster.clock.sleep('3s')
    const { shards } = definitionOf(modules.Invoice)
    const readClaims = async () =>
      (await readShardRecords(cluster.db, { app: 'test', type: 'invoice', shards })).map((record) => record?.claimId)
    const dueMs = app.nowMs() + 2_000
    await Promise.all(idsUpTo(1_200).map((id) => app.entity(modules.Invoice, id).billAt(dueMs)))
    const before = await readClaims()
    await cluster.clock.sleep('15s')
    expect(world.ran.items * WORK_MS).toBeGreaterThan(4_000)
    expect(await readClaims()).toEqual(before)
  }))
