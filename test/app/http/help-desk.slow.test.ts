// The app of the guide to tenants, and the mistakes that are easy to make in one like it.
import { randomBytes } from 'node:crypto'
import { afterAll, beforeAll, describe, expect, expectTypeOf, it, onTestFinished, vi } from 'vitest'
import { z } from 'zod'
import { exposed, serveFile, sla, Ticket } from '../../../docs/snippets/http/help-desk.js'
import { generatedRunId } from '../../../src/app/http/run-ids.js'
import { entity, expose, exposeList, fromNodeHandler, type RunningApp, workflow } from '../../../src/app/index.js'
import { table } from '../../../src/client/tables/index.js'
import { type LocalCluster, startLocalCluster } from '../../../src/testing/index.js'
import { scenario } from '../runtime/entities/fixtures.js'
import { Visitor } from './admission/visitor.js'
import { openApp } from './fixtures.js'

const [AGENT, CUSTOMER, STRANGER] = ['acme:agent:ann', 'acme:customer:cat', 'ac:agent:eve']
const FORGED_ID = generatedRunId(STRANGER, 'x')
const authenticate = ({ headers }: Request) => headers.get('from') || null
const CarelessTicket = entity(
  'careless',
  { initialState: () => ({ assignee: null as string | null }), events: {}, indexes: { queue: { on: ['assignee'] } } },
  { createdBy: 'any', commands: { answer: (ctx) => ctx.send(sla, ctx.id).signal('answered') } },
)
const users = table('users', {
  schema: z.object({ id: z.string(), email: z.email(), role: z.string().default('customer') }),
  key: ['id'],
  indexes: { byEmail: { on: ['email'], unique: true } },
})

/** The run that the ticket acme:1 starts. */
const SLA_ID = 'acme:1/ticket:sla~1'

const logs: string[] = []
const log = (...parts: unknown[]) => void logs.push(parts.filter((part) => typeof part === 'string').join())
const GATEWAY = { http: '127.0.0.1:0', authenticate, logger: { debug: log, info: log, warn: log, error: log } }
let cluster: LocalCluster
let app: RunningApp

beforeAll(async () => {
  cluster = await startLocalCluster({ nodes: 1 })
  app = await openApp(cluster, {
    ...GATEWAY,
    modules: [Ticket, CarelessTicket, sla],
    expose: exposed,
    fetch: serveFile,
  })
  await users.migrate(cluster.db)
  const slaId = await app.entity(Ticket, 'acme:1').open()
  expect(slaId).toBe(SLA_ID)
  await vi.waitFor(() => app.getRun(sla, slaId).query('due'), { timeout: 10_000 })
})
afterAll(async () => {
  await app.close()
  await cluster.stop()
})

const request = (from: string, path: string, init: RequestInit = {}) =>
  fetch(app.url + path, { ...init, headers: { from } })

it.each([
  ['GET', '/ticket/acme%3A1/status', [200, 200, 403, 403]],
  ['GET', '/-/runs/sla/acme%3A1%2Fticket%3Asla~1/published/due', [200, 200, 403, 403]],
  ['POST', '/ticket/acme%3A1/answer', [200, 403, 403, 403]],
  ['PUT', '/files/acme%3A1/empty', [204, 204, 403, 403]],
])('%s %s answers an agent, a customer, another tenant and a guest with %j', async (method, path, statuses) => {
  const responses = await Promise.all([AGENT, CUSTOMER, STRANGER, ''].map((from) => request(from, path, { method })))
  expect(responses.map(({ status }) => status)).toEqual(statuses)
})

const declared = workflow('sla', { signals: { due: z.date() }, updates: { due: {} } }, async () => {})

describe.each([{ signals: ['due'] }, { updates: ['due'] }, { published: ['due'] }] as const)(
  'an exposure that lists only %j',
  (parts) => {
    it('serves neither starts nor results', async () => {
      const gateway = await openApp(cluster, {
        ...GATEWAY,
        expose: [expose(declared, { ...parts, authorize: 'everybody' })],
      })
      onTestFinished(() => gateway.close())
      const socket = new Visitor(gateway.url!).openSocket()
      const answers = [
        await (await fetch(`${gateway.url}/-/runs/sla`, { method: 'POST' })).json(),
        await (await fetch(`${gateway.url}/-/runs/sla/acme%3A1/result`)).json(),
        await socket.ask('start', { type: 'sla', id: 'acme:2' }),
        await socket.ask('result', { type: 'sla', id: 'acme:1' }),
      ]
      expect(answers).toMatchObject(Array(4).fill({ code: 'NOT_FOUND' }))
    })
  },
)

it.each([
  ['the app', () => app.start(sla, undefined, { id: 'r1', owner: null }), 'r1', [404, 404, 404]],
  ['an entity', () => undefined, encodeURIComponent(SLA_ID), [404, 404, 404]],
  ['the app for an owner', () => app.start(sla, undefined, { id: 'r2', owner: AGENT }), 'r2', [200, 404, 404]],
  [
    'the app under a forged id',
    () => app.start(sla, undefined, { id: FORGED_ID, owner: AGENT }),
    FORGED_ID,
    [200, 404, 403],
  ],
  ['a user', (url: string) => fetch(url, { method: 'PUT', headers: { from: AGENT } }), 'r3', [200, 404, 404]],
  ['a guest', (url: string) => fetch(url, { method: 'PUT' }), 'r4', [200, 200, 200]],
])('without sharedWith, a run that %s has started is closed to all but its owners', async (_, start, id, statuses) => {
  const exposure = expose(sla, {
    operations: ['start'],
    published: ['due'],
    authorizeId: () => true,
    authorize: 'everybody',
  })
  const gateway = await openApp(cluster, { ...GATEWAY, expose: [exposure] })
  onTestFinished(() => gateway.close())
  const url = `${gateway.url}/-/runs/sla/${id}`
  await start(url)
  const read = async (from: string) => (await fetch(`${url}/published/due`, { headers: { from } })).status
  await expect.poll(() => Promise.all([AGENT, STRANGER, ''].map(read))).toEqual(statuses)
})

it('no user can have the name that owns the runs of guests', async () => {
  expect(await (await request('(anonymous)', '/ticket/acme%3A1/status')).text()).toContain('another name')
})

it("a page's types have the default operations only if no part is listed", () => {
  const [bare, listed] = [
    expose(sla, { authorize: 'everybody' }),
    expose(sla, { published: ['due'], authorize: 'everybody' }),
  ]
  expectTypeOf<keyof NonNullable<typeof bare.api>['operations']>().toEqualTypeOf<'start' | 'result'>()
  expectTypeOf<keyof NonNullable<typeof listed.api>['operations']>().toBeNever()
  expect(() => app.httpHandler({ expose: [bare, listed] })).not.toThrow()
})

it('a list of null values is refused with a way to get one', () => {
  expect(() => exposeList(CarelessTicket, 'queue', { prefix: [null as never], authorize: 'everybody' })).toThrow(
    "store a value such as ''",
  )
})

describe('an attachment', () => {
  it('is downloaded as it was uploaded', async () => {
    const body = randomBytes(900_000)
    await request(CUSTOMER, '/files/acme%3A1/photo', { method: 'PUT', body })
    const response = await request(AGENT, '/files/acme%3A1/photo')
    expect(body.equals(Buffer.from(await response.arrayBuffer()))).toBe(true)
  })

  it('is closed when its download is cancelled', async () => {
    const files = cluster.db.bucket(['files'])
    await files.putStream('large', [randomBytes(900_000)])
    const file = (await files.getStream('large'))!
    await file.toReadableStream().cancel()
    await expect(file[Symbol.asyncIterator]().next()).rejects.toThrow('already read or closed')
  })

  it('over the limit is refused with a way to accept it', async () => {
    const response = await request(CUSTOMER, '/files/acme%3A1/film', { method: 'PUT', body: Buffer.alloc(3 << 20) })
    expect([response.status, await response.text()]).toEqual([413, expect.stringContaining('fromNodeHandler')])
  })

  it('over the limit is accepted in that way', async () => {
    const files = cluster.db.bucket(['files'])
    const upload = fromNodeHandler(async (request, response) => {
      await files.putStream('film', request)
      response.end()
    })
    const gateway = await openApp(cluster, { ...GATEWAY, fetch: upload })
    onTestFinished(() => gateway.close())
    const body = randomBytes(6 << 20)
    await fetch(`${gateway.url}/film`, { method: 'PUT', body })
    const stored = await new Response((await files.getStream('film'))!.toReadableStream()).arrayBuffer()
    expect(body.equals(Buffer.from(stored))).toBe(true)
  })
})

describe('a new user', () => {
  it('can leave out the fields that have a default', async () => {
    await users.in(cluster.db).insert({ id: 'u-1', email: 'cat@example.com' })
    expect((await users.in(cluster.db).get(['u-1']))?.role).toBe('customer')
  })

  it('cannot leave out other fields', async () => {
    // @ts-expect-error The email has no default.
    await expect(users.in(cluster.db).put({ id: 'u-2' })).rejects.toThrow('email')
  })

  it('does not learn who has the same email', async () => {
    const signUp = (id: string) => users.in(cluster.db).insert({ id, email: 'ann@example.com' })
    await signUp('private-id')
    const gateway = await openApp(cluster, { ...GATEWAY, fetch: () => signUp('u-3').then(() => new Response()) })
    onTestFinished(() => gateway.close())
    const response = await fetch(gateway.url!, { method: 'POST' })
    expect([response.status, await response.text()]).toEqual([409, expect.not.stringContaining('private-id')])
    expect(logs.join()).toContain('private-id')
  })
})

describe('a signal that comes after its run has ended', () => {
  it('is logged with the remedy', async () => {
    await (await app.start(sla, undefined, { id: 'ended', owner: null })).terminate()
    await app.entity(CarelessTicket, 'ended').answer()
    await expect.poll(() => logs.join(), { timeout: 10_000 }).toContain('in the onRejected of careless')
  })

  it.each(['kept', 'deleted'])('does not block an erasure if it is handled, and the run is %s', (fate) =>
    scenario({ modules: [Ticket, sla] }, async ({ app, cluster }) => {
      const ticket = app.entity(Ticket, 'acme:1')
      const run = app.getRun(sla, await ticket.open())
      await cluster.skip('2h')
      expect(await run.result()).toBe(false)
      if (fate === 'deleted') await run.delete()
      await ticket.answer()
      await expect(app.eraseHistory(Ticket, 'acme:1')).resolves.toBeUndefined()
    }),
  )
})
