import { once } from 'node:events'
import { createServer, type ServerResponse } from 'node:http'
import type { AddressInfo } from 'node:net'
import { afterAll, beforeAll, expect, it, onTestFinished } from 'vitest'
import { z } from 'zod'
import {
  createApp,
  defineApp,
  entity,
  expose,
  exposeList,
  RejectedError,
  type RunningApp,
  workflow,
} from '../../src/app/index.js'
import { connect, preloadView } from '../../src/browser/index.js'
import { type LocalCluster, startLocalCluster } from '../../src/testing/index.js'

const ODD_ID = 'a/b?c#%é'
const DATE = new Date(1_000)

const Note = entity(
  'note',
  {
    shards: 1,
    initialState: () => ({ author: '' }),
    events: { written: (state, author: string) => Object.assign(state, { author }) },
    indexes: { mine: { on: ['author'] } },
  },
  {
    schemas: { echo: [z.unknown()] },
    createdBy: 'any',
    commands: { write: (ctx, author: string) => ctx.emit('written', author) },
    views: {
      echo: (_, value: unknown) => value,
      author({ author }) {
        if (author === '') throw new RejectedError('EMPTY', DATE)
        return author
      },
    },
  },
)
const job = workflow('job', { shards: 1, published: { done: z.number(), never: z.number() } }, async (ctx) => {
  ctx.publish('done', 7)
})
const config = defineApp({
  authenticate: (request) => request.headers.get('cookie'),
  expose: [
    expose(Note, { views: ['echo', 'author'], authorize: ({ caller }) => caller === 'ann' }),
    exposeList(Note, 'mine', { prefix: ({ caller }) => [caller], limit: 1, authorize: 'everybody' }),
    expose(job, { published: ['done', 'never'], authorize: 'everybody', sharedWith: 'everybody' }),
  ],
})
const client = connect<typeof config>('/')
const note = client.entity('note', ODD_ID)

let cluster: LocalCluster
let app: RunningApp
const as = (cookie?: string) => ({ url: app.url!, headers: { cookie } })

beforeAll(async () => {
  cluster = await startLocalCluster({ nodes: 1 })
  app = await createApp(cluster.db, {
    name: 'notes',
    modules: [{ Note, job }],
    http: '127.0.0.1:0',
    watchdogTimeout: 0,
    ...config,
  })
  for (const id of [ODD_ID, 'b']) await app.entity(Note, id).write('ann')
  await app.invoke(job, undefined, { id: 'a' })
})

afterAll(async () => {
  await app.close()
  await cluster.stop()
})

it.each<[string, () => Promise<{ value: unknown }>, unknown]>([
  ['a view', () => preloadView(note, 'author', as('ann')), 'ann'],
  [
    'values that JSON lacks',
    () => preloadView(note, ['echo', new Map([[1n, DATE]])], as('ann')),
    new Map([[1n, DATE]]),
  ],
  ['a published value', () => preloadView(client.getRun('job', 'a'), 'done', as()), 7],
  ['a value that is not published', () => preloadView(client.getRun('job', 'a'), 'never', as()), undefined],
  ["only the visitor's rows", () => preloadView(client.lists('note'), 'mine', as('bob')), { rows: [], cursor: null }],
])('preloads %s', async (_, preload, expected) => {
  expect((await preload()).value).toEqual(expected)
})

it('keeps concurrent visitors of one client apart', async () => {
  const visitors = Array.from({ length: 20 }, (_, at) => (at % 2 === 0 ? 'ann' : 'bob'))
  const results = await Promise.all(visitors.map((name) => preloadView(client.lists('note'), 'mine', as(name))))
  expect(results.map(({ value }) => value.rows.length)).toEqual(visitors.map((name) => (name === 'ann' ? 1 : 0)))
})

it("limits each visitor's address on its own if the rendering server is trusted", async () => {
  const clientLimits = { perAddress: { callsPerSecond: 1 } }
  const options = { name: 'notes', http: '127.0.0.1:0', trustedProxies: ['127.0.0.1'], clientLimits }
  const gateway = await createApp(cluster.db, { ...config, ...options })
  onTestFinished(() => gateway.close())
  const from = (address: string) =>
    preloadView(note, 'author', { url: gateway.url!, headers: { cookie: 'ann', 'x-forwarded-for': address } })
  const flood = await Promise.allSettled(Array.from({ length: 40 }, (_, at) => from(`10.6.6.${at}, 192.0.2.1`)))
  expect(flood).toContainEqual({ status: 'rejected', reason: expect.objectContaining({ code: 'OVERLOADED' }) })
  expect(await from('192.0.2.2')).toHaveProperty('value', 'ann')
})

it.each<[string, (response: ServerResponse) => unknown, number]>([
  ['asks again after a lost connection', (response) => response.destroy(), 2],
  ['asks again after a host has stopped', (response) => response.writeHead(503).end('{"code":"UNAVAILABLE"}'), 2],
  ['does not repeat a request over a limit', (response) => response.writeHead(429).end('{"code":"OVERLOADED"}'), 1],
])('%s', async (_, fail, expected) => {
  let requests = 0
  const server = createServer((_, response) => {
    requests++
    if (requests === 1) fail(response)
    else response.end('"ann"')
  })
  await once(server.listen(0, '127.0.0.1'), 'listening')
  onTestFinished(() => void server.close())
  const url = `http://127.0.0.1:${(server.address() as AddressInfo).port}`
  await Promise.allSettled([preloadView(note, 'author', { url })])
  expect(requests).toBe(expected)
})

it('preloads a later page of a list', async () => {
  const { cursor } = (await preloadView(client.lists('note'), 'mine', as('ann'))).value
  const { rows } = (await preloadView(client.lists('note'), ['mine', { cursor }], as('ann'))).value
  expect(rows).toEqual([{ id: 'b', author: 'ann' }])
})

it.each([
  ['accept', 'text/event-stream'],
  ['origin', 'https://shop.example.com'],
  ['transfer-encoding', 'chunked'],
  ['connection', 'upgrade'],
])("does not forward the page's header %s", async (name, value) => {
  const headers = new Headers({ cookie: 'ann', [name]: value })
  expect(await preloadView(note, 'author', { url: app.url!, headers })).toHaveProperty('value', 'ann')
})

it.each<[string, () => Promise<unknown>, object]>([
  ['another visitor', () => preloadView(note, 'author', as('bob')), { code: 'PERMISSION_DENIED', isRejection: false }],
  ['no login', () => preloadView(client.lists('note'), 'mine', as()), { code: 'UNAUTHENTICATED' }],
  [
    'a rejection',
    () => preloadView(client.entity('note', 'new'), 'author', as('ann')),
    { code: 'EMPTY', isRejection: true, details: DATE },
  ],
  ['the id ..', () => preloadView(client.entity('note', '..'), 'author', as('ann')), { code: 'INVALID_ARGUMENT' }],
  ['a live view', () => preloadView(connect().entity('note', 'b').live, 'author', as()), { code: 'INVALID_ARGUMENT' }],
  ['a command', () => preloadView(connect().entity('note', 'b'), ['write', 'eve'], as('ann')), { code: 'NOT_FOUND' }],
  ['a relative URL', () => preloadView(note, 'author', { url: '/' }), { code: 'INVALID_ARGUMENT' }],
  ['no server', () => preloadView(note, 'author', { url: 'http://127.0.0.1:2' }), { code: 'UNAVAILABLE' }],
])('fails for %s', async (_, preload, expected) => {
  await expect(preload()).rejects.toMatchObject(expected)
})
