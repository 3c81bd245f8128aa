import { once } from 'node:events'
import { createServer, type Server } from 'node:http'
import type { AddressInfo } from 'node:net'
import { createAdaptorServer } from '@hono/node-server'
import { toStandardJsonSchema } from '@valibot/to-json-schema'
import express from 'express'
import Fastify from 'fastify'
import { Hono } from 'hono'
import * as v from 'valibot'
import { afterAll, beforeAll, describe, expect, it, onTestFinished } from 'vitest'
import { z } from 'zod'
import {
  type AuthenticateContext,
  type Exposure,
  entity,
  expose,
  fn,
  graph,
  type HttpHandler,
  type HttpHandlerOptions,
  type RunningApp,
  task,
} from '../../../src/app/index.js'
import { type LocalCluster, startLocalCluster } from '../../../src/testing/index.js'
import { serveToClusterUser } from './cluster-users.js'
import { Cart, eventsOf, openApp, post, STREAM } from './fixtures.js'

const input = toStandardJsonSchema(v.object({ n: v.number() }))
const double = fn('double', { input, output: z.number(), shards: 1 }, (_, { n }) => {
  if (n < 0) throw new Error('the password is hunter2')
  return 2 * n
})
const signals = { verdict: z.object({ ok: z.boolean() }) }
const review = graph('review', { signals, shards: 1 }, (w) => w.waitForSignal('verdict'))
const fail = task('fail', { maxAttempts: 1 }, () => Promise.reject(new Error('the password is hunter2')))
const broken = graph('broken', { signals: { go: z.undefined() }, shards: 1 }, (w) => w.run(fail))
const echo = task('echo', (_, text: string | undefined) => text ?? 'first')
const echoing = graph('echoing', { shards: 1 }, (w) => w.run(echo, w.restartInput<string>('again')))
const queued = graph('queued', { input: z.string(), queue: (key) => key }, (w, key) => w.run(echo, key))
const CART = expose(Cart, { commands: ['add', 'whoAmI'], views: ['count'], authorize: 'everybody' })

let cluster: LocalCluster
let app: RunningApp
beforeAll(async () => {
  cluster = await startLocalCluster({ nodes: 1 })
  app = await openApp(cluster, { modules: [Cart, double, review, fail, broken, echo, echoing, queued] })
})
afterAll(async () => {
  await app.close()
  await cluster.stop()
})

async function listen(server: Server): Promise<string> {
  await once(server.listen(0, '127.0.0.1'), 'listening')
  onTestFinished(() => server.close().closeAllConnections())
  return `http://127.0.0.1:${(server.address() as AddressInfo).port}`
}

/** Each of these servers logs the user in by itself, and has a route of its own below the handler's base path. */
const logIn = (request: object) => void Object.assign(request, { user: 'ann' })

function withExpress(parser?: express.RequestHandler, mountPath = '/') {
  return (api: HttpHandler) => {
    const server = express().use((request, _, next) => next(logIn(request)))
    if (parser) server.use(parser)
    server.use(mountPath, api.node).get('/api/orders/open', (_, response) => void response.send('mine'))
    return listen(createServer(server))
  }
}

function withFastify(prefix = '') {
  return (api: HttpHandler) => {
    const server = Fastify({ forceCloseConnections: true }).addHook('preHandler', async (request) => logIn(request))
    server.register(api.fastify, { prefix }).get('/api/orders/open', () => 'mine')
    onTestFinished(() => server.close())
    return server.listen({ host: '127.0.0.1', port: 0 })
  }
}

function withHono(readsBody: boolean) {
  return (api: HttpHandler) => {
    const server = new Hono().use(async (context, next) => {
      logIn(context)
      if (readsBody && context.req.method === 'POST') await context.req.json().catch(() => {})
      await next()
    })
    server.use(api.hono).get('/api/orders/open', (context) => context.text('mine'))
    return listen(createAdaptorServer({ fetch: server.fetch, overrideGlobalObjects: false }) as Server)
  }
}

describe.each([
  ['Express', '/api', withExpress()],
  ['Express at a mount path', '', withExpress(undefined, '/api')],
  ['Express behind its JSON parser', '/api', withExpress(express.json())],
  ['Express behind its raw parser', '/api', withExpress(express.raw({ type: '*/*' }))],
  ['Fastify', '/api', withFastify()],
  ['Fastify with a prefix', '', withFastify('/api')],
  ['Hono', '/api', withHono(false)],
  ['Hono behind middleware that reads the body', '/api', withHono(true)],
])('a handler mounted in %s', (name, basePath, mount) => {
  const cors = { origins: ['https://friend.example'] }

  /** Starts a server with the handler. Each test gets a cart of its own. */
  async function serve(cartId: string) {
    const authenticate = (_: Request, { native }: AuthenticateContext<{ user: string }>) => ({
      caller: native.user,
      expiresAt: Date.now() + 3_600_000,
    })
    const api = app.httpHandler({
      basePath,
      expose: [CART, expose(double, { authorize: 'everybody' })],
      authenticate,
      cors,
    })
    onTestFinished(() => api.close())
    const url = await mount(api)
    return { api, url, cart: `${url}/api/cart/${name} ${cartId}` }
  }

  it('runs a command from its own origin, and streams the change of a view', async () => {
    const { url, cart } = await serve('streamed')
    const events = eventsOf(await fetch(`${cart}/count`, { headers: STREAM }))
    expect((await events.next()).value).toBe(0)
    expect(await (await fetch(`${cart}/add`, post([{ quantity: 2 }], { origin: url }))).json()).toBe(2)
    expect((await events.next()).value).toBe(2)
  })

  it('ends its streams when it is closed', async () => {
    const { api, cart } = await serve('closed')
    const events = eventsOf(await fetch(`${cart}/count`, { headers: STREAM }))
    await events.next()
    await api.close()
    expect((await events.next()).done).toBe(true)
  })

  it('hides the commands and views that are not exposed', async () => {
    const { cart } = await serve('hidden')
    expect((await fetch(`${cart}/credit`, post([]))).status).toBe(404)
    expect((await fetch(`${cart}/secret`)).status).toBe(404)
  })

  it('validates the body', async () => {
    const { cart } = await serve('validated')
    expect((await fetch(`${cart}/add`, post([{ quantity: 0 }]))).status).toBe(400)
  })

  it("sees the user whom the server's middleware logged in", async () => {
    const { cart } = await serve('known')
    expect(await (await fetch(`${cart}/whoAmI`, post())).json()).toBe('ann')
  })

  it("leaves the server's own routes below its base path alone", async () => {
    const { url } = await serve('unused')
    expect(await (await fetch(`${url}/api/orders/open`)).text()).toBe('mine')
  })

  it('answers a preflight request', async () => {
    const { cart } = await serve('preflight')
    const headers = { origin: cors.origins[0]!, 'access-control-request-method': 'POST' }
    expect((await fetch(`${cart}/add`, { method: 'OPTIONS', headers })).status).toBe(204)
  })

  it('gives the location at which the result of a run can be awaited', async () => {
    const { url } = await serve('unused')
    const started = await fetch(`${url}/api/-/runs/double`, post({ n: 4 }))
    expect(await (await fetch(`${url}${started.headers.get('location')}?wait=1m`)).json()).toBe(8)
  })
})

it('refuses a number that the JSON parser of Express has rounded', async () => {
  const url = await withExpress(express.json())(app.httpHandler({ expose: [CART] }))
  const response = await fetch(`${url}/cart/ann/add`, { ...post(), body: '[{"quantity":1,"sku":9007199254740993}]' })
  expect([response.status, await response.text()]).toEqual([400, expect.stringContaining('may have rounded')])
})

it('serves and authorizes a restart', async () => {
  const exposed = expose(echoing, {
    operations: ['restart'],
    authorize: ({ operation }) => operation === 'restart',
    sharedWith: 'everybody',
  })
  const run = await app.start(echoing)
  await run.result()
  const body = post({ step: 'again', value: 'second' })
  const { status } = await (await operatorOf(exposed))(`/-/runs/echoing/${run.id}/restart`, body)
  expect([status, await run.result()]).toEqual([200, 'second'])
})

/** Like `clientOf`, for a user of the cluster. */
async function operatorOf(exposure: Exposure) {
  const { url, close } = await serveToClusterUser(app, 'operator', [exposure])
  onTestFinished(close)
  return async (path: string, init?: RequestInit) => {
    const response = await fetch(url + path, init)
    return { status: response.status, json: JSON.parse(await response.text()) }
  }
}

function clientOf(options: HttpHandlerOptions) {
  const api = app.httpHandler({ authenticate: ({ headers }) => headers.get('from'), ...options })
  return async (path: string, init?: RequestInit) => {
    const response = await api.fetch(new Request(`http://shop.example${path}`, init))
    const json = JSON.parse((await response.text()) || 'null')
    return { status: response.status, json, headers: Object.fromEntries(response.headers) }
  }
}

describe('access', () => {
  it('serves nothing by default, and of a workflow only start and result', async () => {
    for (const path of ['/cart/a/count', '/-/openapi.json']) expect((await clientOf({})(path)).status).toBe(404)
    const request = clientOf({ expose: [expose(review, { authorize: 'everybody' })] })
    const { id } = await app.start(review, undefined, { owner: null })
    for (const path of ['', `/${id}`]) expect((await request(`/-/runs/review${path}`)).status).toBe(405)
    expect((await request(`/-/runs/review/${id}/history`)).status).toBe(404)
    for (const path of ['double', `review/${id}/terminate`, `review/${id}/signals/verdict`])
      expect((await request(`/-/runs/${path}`, post())).status).toBe(404)
  })

  it('asks authorize on every route', async () => {
    const operations = ['start', 'result', 'describe', 'history', 'cancel', 'terminate', 'retry'] as const
    const authorize = () => false
    const exposed = [
      expose(Cart, { commands: ['whoAmI'], views: ['count'], authorize }),
      expose(broken, { operations, signals: ['go'], authorize, authorizeId: () => true }),
    ]
    const request = clientOf({ expose: exposed, openapi: true })
    const statuses = []
    for (const [path, methods] of Object.entries<object>((await request('/-/openapi.json')).json.paths))
      for (const method of Object.keys(methods)) statuses.push((await request(path, { method })).status)
    expect(statuses).toEqual(Array(12).fill(403))
  })

  it('gives authorize the caller, the id and the parsed input', async () => {
    const seen: unknown[] = []
    const request = clientOf({
      expose: [expose(Cart, { commands: ['add'], authorize: (each) => seen.push(each) > 0 })],
    })
    expect((await request('/cart/a%20b/add', post([{}], { from: 'ann' }))).json).toBe(1)
    expect(seen).toEqual([
      {
        caller: 'ann',
        address: null,
        id: 'a b',
        operation: 'command',
        name: 'add',
        input: [{ quantity: 1 }],
      },
    ])
  })

  describe('to a run with a generated id', () => {
    const options = { operations: ['start', 'result', 'cancel'], signals: ['verdict'], authorize: 'everybody' } as const
    const isOwnerOrAdmin = expose(review, {
      authorize: 'everybody',
      sharedWith: ({ caller }) => caller === 'admin',
      authorizeId: () => true,
    })
    let run: string
    beforeAll(async () => {
      const request = clientOf({ expose: [expose(review, options)] })
      const { json } = await request('/-/runs/review', post(undefined, { from: 'ann', 'idempotency-key': 'order-1' }))
      run = `/-/runs/review/${json.id}`
    })

    it('is granted to the caller who started it', async () => {
      const request = clientOf({ expose: [expose(review, options)] })
      expect((await request(`${run}/result`, { headers: { from: 'ann' } })).status).toBe(202)
    })

    it.each([
      ['another caller', { from: 'eve' }],
      ['an anonymous caller', {}],
    ])('is denied to %s', async (_, headers) => {
      const request = clientOf({ expose: [expose(review, options)] })
      expect((await request(`${run}/result`, { headers })).status).toBe(403)
      expect((await request(`${run}/cancel`, post(undefined, headers))).status).toBe(403)
      expect((await request(`${run}/signals/verdict`, post({ ok: true }, headers))).status).toBe(403)
    })

    it.each([
      ['ann', 202],
      ['admin', 202],
      ['eve', 403],
    ])('can be widened by sharedWith: %s gets %i', async (from, status) => {
      const request = clientOf({ expose: [isOwnerOrAdmin] })
      expect((await request(`${run}/result`, { headers: { from } })).status).toBe(status)
    })

    it('never includes starting a run with that id', async () => {
      const request = clientOf({ expose: [isOwnerOrAdmin] })
      expect((await request(run, { method: 'PUT', headers: { from: 'admin' } })).status).toBe(403)
    })
  })

  it("starts runs with the exposed priority, and the caller's name as their fairness key", async () => {
    const request = clientOf({ expose: [expose(review, { priority: 2, authorize: 'everybody' })] })
    const { json } = await request('/-/runs/review', post(undefined, { from: 'ann' }))
    expect(await app.getRun(review, json.id).describe()).toMatchObject({ priority: 2, fairnessKey: 'ann' })
  })

  it('does not reveal a result through wait', async () => {
    const request = clientOf({ expose: [expose(double, { operations: ['start'], authorize: 'everybody' })] })
    expect((await request('/-/runs/double?wait=1s', post({ n: 1 }))).status).toBe(403)
  })

  it('refuses mistakes in its options', () => {
    // @ts-expect-error The compiler finds this one too.
    expect(() => expose(Cart, { commands: ['ad'], authorize: 'everybody' })).toThrow('cart has no command "ad"')
    expect(() => clientOf({ expose: [Cart as never] })).toThrow('the result of expose()')
    expect(() => clientOf({ expose: [CART, CART] })).toThrow('exposed twice')
    expect(() => clientOf({ publicOrigins: ['https://shop.example/'] })).toThrow('without a path')
    expect(() => clientOf({ cors: { origins: ['*'], credentials: true } })).toThrow('a list of sites')
  })

  const origin = 'https://other.example'
  it.each<[number, HttpHandlerOptions, Record<string, string>]>([
    [403, {}, {}],
    [200, {}, { 'sec-fetch-site': 'same-origin' }],
    [403, {}, { 'sec-fetch-site': 'same-site' }],
    [200, { publicOrigins: [origin] }, {}],
    [200, { cors: { origins: [origin], credentials: true } }, {}],
    [200, { cors: { origins: ['*'] } }, {}],
    [403, { cors: { origins: ['*'] } }, { 'content-type': 'text/plain' }],
  ])('answers %i to another origin with %j and %j', async (status, options, headers) => {
    const response = await clientOf({ expose: [CART], ...options })('/cart/a/whoAmI', post([], { origin, ...headers }))
    expect(response.status).toBe(status)
    expect(response.headers['access-control-allow-origin']).toBe(options.cors && origin)
    expect(response.headers['access-control-allow-credentials']).toBe(options.cors?.credentials?.toString())
  })
})

describe('schemas', () => {
  const exposed = [
    CART,
    expose(double, { authorize: 'everybody' }),
    expose(review, { operations: ['start', 'result'], signals: ['verdict'], authorize: 'everybody' }),
  ]
  it.each([
    ['/cart/a/add', [{ quantity: 'many' }], 'quantity'],
    ['/-/runs/double', { n: 'one' }, 'n'],
    ['/-/runs/review/a/signals/verdict', {}, 'ok'],
  ])('make bad input to %s a 400 that names the field', async (path, body, field) => {
    expect(await clientOf({ expose: exposed })(path, post(body))).toMatchObject({
      status: 400,
      json: { message: expect.stringContaining(` ${field}: `), details: { issues: [{ path: [field] }] } },
    })
  })

  it('are enforced by the host for callers that do not have them', async () => {
    const invalid = (text: string) => ({ code: 'INVALID_ARGUMENT', message: expect.stringContaining(text) })
    await expect(app.entity('cart', 'a').add!({ quantity: -1 })).rejects.toMatchObject(invalid('quantity: '))
    await expect(app.entity('cart', 'a').add!({}, 1)).rejects.toMatchObject(invalid('2 arguments'))
    await expect(app.start('double', {}, { owner: null })).rejects.toMatchObject(invalid(' n: '))
    await expect((await app.start('review', undefined, { owner: null })).signal('verdict', {})).rejects.toMatchObject(
      invalid('ok: '),
    )
  })

  it('must fit the commands', () => {
    const model = { initialState: () => ({}), events: {} }
    const commands = { add: (_: unknown, n: number) => n }
    // @ts-expect-error The command takes a number.
    entity('a', model, { commands, schemas: { add: [z.string()] } })
    // @ts-expect-error There is no such command or view.
    expect(() => entity('a', model, { commands, views: { one: () => 1 }, schemas: { ad: [] } })).toThrow(
      'the name of a command',
    )
  })

  it('appear in OpenAPI', async () => {
    const { json } = await clientOf({ expose: exposed, openapi: true, basePath: '/v1' })('/v1/-/openapi.json')
    expect(json.servers).toEqual([{ url: '/v1' }])
    expect(json.paths['/cart/{id}/add'].post.requestBody.content['application/json'].schema).toMatchObject({
      prefixItems: [{ $ref: '#/components/schemas/cart.call.add.1.input' }],
      minItems: 1,
    })
    expect(json.components.schemas).toMatchObject({
      'cart.call.add.1.input': { properties: { quantity: { type: 'integer' } } },
      'double.start.input': { required: ['n'] },
      'double.result.output': { type: 'number' },
      'review.signal.verdict.input': { required: ['ok'] },
    })
  })

  it('keep valid references in OpenAPI if they are recursive', () => {
    const tree: z.ZodType = z.array(z.lazy(() => tree))
    const api = app.httpHandler({
      expose: [
        expose(
          graph('tree', { input: tree }, () => {}),
          { authorize: 'everybody' },
        ),
      ],
    })
    const items = { $ref: '#/components/schemas/tree.start.input' }
    expect(api.openapi()).toMatchObject({ components: { schemas: { 'tree.start.input': { items } } } })
  })
})

describe('runs', () => {
  it('are started, signaled and awaited', async () => {
    const request = clientOf({
      expose: [
        expose(review, {
          operations: ['start', 'result'],
          signals: ['verdict'],
          authorize: 'everybody',
          authorizeId: () => true,
        }),
      ],
    })
    const run = '/-/runs/review/r%2F1'
    expect((await request(`${run}/result`)).status).toBe(404)
    for (const wait of ['', '?wait=5ms']) {
      expect(await request(run + wait, { method: 'PUT' })).toMatchObject({ status: 202, json: { id: 'r/1' } })
      expect((await request(`${run}/result${wait}`)).status).toBe(202)
    }
    expect((await request(`${run}/signals/verdict`, post({ ok: true }))).status).toBe(204)
    expect(await request(`${run}/result`)).toMatchObject({ status: 200, json: { ok: true } })
  })

  it('can be cancelled', async () => {
    const request = clientOf({
      expose: [expose(review, { operations: ['cancel', 'result'], authorize: 'everybody', sharedWith: 'everybody' })],
    })
    const run = `/-/runs/review/${(await app.start(review, undefined, { owner: null })).id}`
    expect((await request(`${run}/cancel`, post())).status).toBe(200)
    expect(await request(`${run}/result`)).toMatchObject({ status: 409, json: { code: 'CANCELLED' } })
  })

  it('get an id that fits the queue of their workflow, and the same for a retry', async () => {
    const request = clientOf({ expose: [expose(queued, { authorize: 'everybody' })] })
    const start = (headers = {}) => request('/-/runs/queued', post('ann', { from: 'ann', ...headers }))
    const withKey = { 'idempotency-key': 'the first message' }
    const [plain, first, retry] = [await start(), await start(withKey), await start(withKey)]
    expect(retry.json).toEqual(first.json)
    for (const { json } of [plain, first])
      expect(await request(`/-/runs/queued/${json.id}/result?wait=1m`, { headers: { from: 'ann' } })).toMatchObject({
        json: 'ann',
      })
  })

  it('start once per idempotency key and caller', async () => {
    const request = clientOf({ expose: [expose(double, { authorize: 'everybody' })] })
    const start = async (from: string, n = 1) =>
      (await request('/-/runs/double', post({ n }, { from, 'idempotency-key': 'any text é'.repeat(99) }))).json
    const { id } = await start('ann')
    expect(await start('ann')).toEqual({ id })
    expect(await start('bob')).toEqual({ id: expect.not.stringContaining(id) })
    expect(await start('ann', 2)).toMatchObject({ code: 'INVALID_ARGUMENT' })
  })

  it.each([
    ['double', 'FAILED', { n: -1 }],
    ['broken', 'STUCK', undefined],
  ])('of %s report %s without the exception', async (name, code, input) => {
    const response = await clientOf({
      expose: [expose(double, { authorize: 'everybody' }), expose(broken, { authorize: 'everybody' })],
    })(`/-/runs/${name}?wait=1m`, post(input))
    expect(response).toMatchObject({ status: 409, json: { code } })
    expect(JSON.stringify(response)).not.toContain('hunter2')
  })

  it('are listed page by page with a cursor, like the rows of a list', async () => {
    const request = await operatorOf(
      expose(double, { operations: ['list'], authorize: 'everybody', sharedWith: 'everybody' }),
    )
    const options = { labels: { batch: 'paged' } }
    await Promise.all(Array.from({ length: 101 }, () => app.invoke(double, { n: 1 }, options)))
    const path = '/-/runs/double?label=batch=paged'
    const first = (await request(path)).json
    const second = (await request(`${path}&cursor=${encodeURIComponent(first.cursor)}`)).json
    expect([first.runs.length, second.runs.length, second.cursor]).toEqual([100, 1, null])
    expect(second.runs[0].id).not.toBeOneOf(first.runs.map(({ id }: { id: string }) => id))
    expect((await request(`${path}&after=${encodeURIComponent(first.cursor)}`)).status).toBe(400)
  })

  describe('that are stuck', () => {
    async function startStuckRun() {
      const request = await operatorOf(
        expose(broken, {
          operations: ['list', 'describe', 'history', 'complete'],
          authorize: 'everybody',
          sharedWith: 'everybody',
        }),
      )
      const run = await app.start(broken, undefined, { owner: null })
      await expect(run.result()).rejects.toThrow('STUCK')
      return { request, run, path: `/-/runs/broken/${run.id}` }
    }

    it('show their status and history', async () => {
      const { request, path } = await startStuckRun()
      expect((await request(path)).json).toMatchObject({ status: 'stuck', steps: [{ name: 'fail' }] })
      const history = (await request(`${path}/history`)).json
      expect([history[0].type, history.at(-1).step]).toEqual(['started', 'fail'])
    })

    it('reject a malformed repair', async () => {
      const { request, path } = await startStuckRun()
      expect((await request(`${path}/complete`, post({ value: 7 }))).status).toBe(400)
      expect((await request(`${path}/complete`, post('fail'))).json.message).toContain('a JSON object')
    })

    it('can be completed, and are then listed as completed', async () => {
      const { request, run, path } = await startStuckRun()
      expect((await request(`${path}/complete`, post({ step: 'fail', value: 7 }))).status).toBe(200)
      expect(await run.result()).toBe(7)
      const { json } = await request('/-/runs/broken?status=completed')
      expect(json).toMatchObject({ runs: [{ id: run.id }], cursor: null })
    })
  })
})
