// Every way in which the app's own code starts a run of an exposed workflow, and who can then reach that run.
import { afterAll, beforeAll, describe, expect, it } from 'vitest'
import { consumer, entity, expose, fn, type RunningApp } from '../../../../src/app/index.js'
import { type LocalCluster, startLocalCluster } from '../../../../src/testing/index.js'
import { openApp } from '../fixtures.js'

type Options = { owner?: string | null }

const shards = 1
const authorize = 'everybody'
const report = fn('report', { shards }, () => 'done')
const Desk = entity(
  'desk',
  { shards, initialState: () => ({}), events: { ordered(_, _order: { id: string; options: Options }) {} } },
  {
    commands: {
      start: (ctx, options: Options) => ctx.send(report, ctx.id).start(undefined, options),
      order: (ctx, options: Options) => ctx.emit('ordered', { id: ctx.id, options }),
    },
  },
)

/** The outcome of the consumer's start, by the id of the run. */
const consumed = new Map<string, Promise<void>>()
const orders = consumer('orders', { source: Desk }, async (commits, ctx) => {
  for (const [, { id, options }] of commits.flatMap(({ events }) => events)) {
    const start = async () => ctx.send(report, id).start(undefined, options)
    consumed.set(id, start())
    await consumed.get(id)!.catch(() => {})
  }
})

let cluster: LocalCluster
let app: RunningApp
beforeAll(async () => {
  cluster = await startLocalCluster({ nodes: 1 })
  app = await openApp(cluster, {
    modules: [Desk, orders, report],
    http: '127.0.0.1:0',
    authenticate: ({ headers }) => headers.get('user'),
    expose: [expose(report, { authorize, authorizeId: () => true })],
  })
})
afterAll(async () => {
  await app.close()
  await cluster.stop()
})

const STARTS: Record<string, (id: string, options: Options) => Promise<unknown>> = {
  'app.start': (id, options) => app.start(report, undefined, { id, ...options }),
  'app.start by name': (id, options) => app.start('report', undefined, { id, ...options }),
  'app.invoke with an id': (id, options) => app.invoke(report, undefined, { id, ...options }),
  'an entity': (id, options) => app.entity(Desk, id).start(options),
  async 'a consumer'(id, options) {
    await app.entity(Desk, id).order(options)
    await expect.poll(() => consumed.has(id)).toBe(true)
    await consumed.get(id)
  },
}

async function statusFor(user: string | null, method: 'GET' | 'PUT', id: string): Promise<number> {
  const path = `/-/runs/report/${encodeURIComponent(id)}${method === 'GET' ? '/result' : ''}`
  const response = await fetch(app.url + path, { method, headers: user === null ? {} : { user } })
  await response.arrayBuffer()
  return response.status
}

describe.each(Object.entries(STARTS))('a run of an exposed workflow that is started by %s', (way, start) => {
  async function complete(id: string, options: Options): Promise<string> {
    await start(id, options)
    expect(await app.getRun(report, id).result()).toBe('done')
    return id
  }

  it.each([{}, { owner: null }])('with the options %j admits no client', async (options) => {
    const id = await complete(`${way} ${Object.keys(options)} closed`, options)
    expect([await statusFor('ann', 'GET', id), await statusFor(null, 'GET', id)]).toEqual([404, 404])
  })

  it('without an owner cannot be taken over by its id', async () => {
    const id = await complete(`${way} taken`, {})
    expect([await statusFor('ann', 'PUT', id), await statusFor(null, 'PUT', id)]).toEqual([409, 409])
  })

  it('with an owner admits only that caller', async () => {
    const id = await complete(`${way} owned`, { owner: 'ann' })
    expect([await statusFor('ann', 'GET', id), await statusFor('bob', 'GET', id)]).toEqual([200, 404])
  })
})

it("a start without an owner does not join a visitor's run that has its id", async () => {
  expect(await statusFor('eve', 'PUT', 'next')).toBe(202)
  await expect(app.start(report, undefined, { id: 'next' })).rejects.toMatchObject({ code: 'ALREADY_STARTED' })
})
