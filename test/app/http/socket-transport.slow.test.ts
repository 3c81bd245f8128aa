import { once } from 'node:events'
import { createServer, type Server } from 'node:http'
import { type AddressInfo, createConnection } from 'node:net'
import { createAdaptorServer } from '@hono/node-server'
import express from 'express'
import Fastify from 'fastify'
import { Hono } from 'hono'
import { createServer as createViteServer } from 'vite'
import { afterAll, beforeAll, describe, expect, it, onTestFinished, vi } from 'vitest'
import { WebSocket, WebSocketServer } from 'ws'
import { gatewayLimits } from '../../../src/app/http/limits.js'
import {
  type AuthenticateContext,
  expose,
  type HttpHandler,
  type HttpHandlerOptions,
  type RunningApp,
} from '../../../src/app/index.js'
import { PROTOCOL } from '../../../src/browser/protocol.js'
import { realClock } from '../../../src/client/real-ports.js'
import { type LocalCluster, startLocalCluster } from '../../../src/testing/index.js'
import { ProjectFolder } from '../../support/project-folder.js'
import { Cart, openApp } from './fixtures.js'
import { authenticate, connectPage, FRIEND, LONG, openRaw, socketSuite } from './socket-suite.js'

const OPTIONS = {
  expose: [expose(Cart, { commands: ['add', 'whoAmI'], views: ['count'], authorize: 'everybody' })],
  authenticate,
  cors: { origins: [FRIEND], sockets: true },
}
const ATTACH = { bypassRouteMiddleware: [Cart] }
const errors: string[] = []
let cluster: LocalCluster
let app: RunningApp

beforeAll(async () => {
  const logger = { debug() {}, info() {}, warn() {}, error: (...parts: unknown[]) => void errors.push(parts.join()) }
  cluster = await startLocalCluster({ nodes: 1 })
  app = await openApp(cluster, { entities: [Cart], http: '127.0.0.1:0', metrics: '127.0.0.1:0', logger, ...OPTIONS })
})
afterAll(async () => {
  await app.close()
  await cluster.stop()
})

async function listen(server: Server): Promise<string> {
  await once(server.listen(0, '127.0.0.1'), 'listening')
  return `http://127.0.0.1:${(server.address() as AddressInfo).port}`
}

/** Middleware that logs a user in on the framework's own object, or returns the status with which to refuse. */
type Middleware = (native: object, header: (name: string) => unknown) => Promise<number | undefined>

const FRAMEWORKS: Record<string, (api: HttpHandler, middleware: Middleware) => Promise<Server>> = {
  'node:http': async (api, middleware) =>
    createServer((request, response) => {
      void middleware(request, (name) => request.headers[name]).then((status) => {
        if (status === undefined) api.node(request, response)
        else response.writeHead(status).end()
      })
    }),
  async Express(api, middleware) {
    const server = express().use(express.json(), async (request, response, next) => {
      const status = await middleware(request, (name) => request.get(name))
      if (status === undefined) next()
      else response.sendStatus(status)
    })
    return createServer(server.use('/api', api.node))
  },
  async Fastify(api, middleware) {
    const server = Fastify().addHook('preHandler', async (request, reply) => {
      const status = await middleware(request, (name) => request.headers[name])
      return status === undefined ? undefined : reply.code(status).send()
    })
    await server.register(api.fastify, { prefix: '/api' })
    await server.ready()
    return server.server
  },
  async Hono(api, middleware) {
    const server = new Hono().use(async (context, next) => {
      const status = await middleware(context, (name) => context.req.header(name))
      return status === undefined ? next() : new Response(null, { status })
    })
    return createAdaptorServer({ fetch: server.use(api.hono).fetch, overrideGlobalObjects: false }) as Server
  },
}

describe('the gateway', () => {
  socketSuite('gateway', () => app.url!)

  it('refuses a Host that may have been rebound to this machine', async () => {
    const { whoAmI } = connectPage(app.url!, { origin: 'http://evil.example', headers: { host: 'evil.example' } })
    await expect(whoAmI()).rejects.toThrow('the Host "evil.example" is not allowed')
  })

  it("is reached through the proxy of Vite's development server, as the guide says", async () => {
    const proxy = { '/-/socket': { target: app.url!.replace('http', 'ws'), ws: true } }
    const project = new ProjectFolder()
    const server = { host: '127.0.0.1', port: 0, proxy, watch: null }
    const vite = await createViteServer({ root: project.path, configFile: false, logLevel: 'silent', server })
    onTestFinished(() => vite.close().finally(() => project.remove()))
    const { origin } = new URL((await vite.listen()).resolvedUrls!.local[0]!)
    expect(await connectPage(origin, { origin, headers: { cookie: 'ann' } }).whoAmI()).toBe('ann')
  })

  it('refuses another version of the protocol', async () => {
    expect((await openRaw(app.url!, 'holdfast.v99')).greeting).toMatchObject({ error: { code: 'FAILED_PRECONDITION' } })
  })

  it('answers a ping, but drops a client that floods it with them', async () => {
    const { socket } = await openRaw(app.url!)
    socket.ping()
    await once(socket, 'pong')
    for (let count = 0; count < 100; count++) socket.ping()
    expect((await once(socket, 'close'))[0]).toBe(1006)
  })

  const handshake = 'Connection: Upgrade\r\nUpgrade: websocket\r\nSec-WebSocket-Version: 13\r\n'
  const key = 'Sec-WebSocket-Key: AAAAAAAAAAAAAAAAAAAAAA==\r\n'
  const ordinary = 'GET /cart/a/count HTTP/1.1\r\nHost: localhost\r\n'
  it.each([
    ['has no key', `GET /-/socket HTTP/1.1\r\nHost: localhost\r\n${handshake}\r\n`],
    ['has a malformed Host', `GET /-/socket HTTP/1.1\r\nHost: localhost:99999\r\n${handshake}${key}\r\n`],
    ['is followed by garbage', `GET /-/socket HTTP/1.1\r\nHost: localhost\r\n${handshake}${key}\r\n\xff\xff\xff`],
    [
      'has too many headers',
      `GET /-/socket HTTP/1.1\r\nHost: localhost\r\n${'a: b\r\n'.repeat(2_000)}${handshake}${key}\r\n`,
    ],
    ['has half a body', `GET /-/socket HTTP/1.1\r\nHost: localhost\r\n${handshake}${key}Content-Length: 9\r\n\r\nabc`],
    [
      'has a malformed body',
      `GET /-/socket HTTP/1.1\r\nHost: localhost\r\n${handshake}${key}Transfer-Encoding: chunked\r\n\r\nzz\r\n`,
    ],
    ['asks for HTTP/2', 'GET /-/socket HTTP/1.1\r\nHost: localhost\r\nConnection: Upgrade\r\nUpgrade: h2c\r\n\r\n'],
    ['is followed by reserved bits', `GET /-/socket HTTP/1.1\r\nHost: localhost\r\n${handshake}${key}\r\n\xb1\x80abcd`],
    ['is pipelined', `${ordinary}\r\nGET /-/socket HTTP/1.1\r\nHost: localhost\r\n${handshake}${key}\r\n`],
    ['is pipelined for another path', `${ordinary}\r\n${ordinary}${handshake}\r\n`],
  ])('keeps serving after a handshake that %s, and a reset', async (_, bytes) => {
    const socket = createConnection(Number(new URL(app.url!).port), '127.0.0.1').on('error', () => {})
    socket.write(bytes, 'latin1')
    await once(socket, 'data')
    socket.resetAndDestroy()
    expect(await connectPage(app.url!).whoAmI()).toBeNull()
  })

  it('reports the number of open sockets', async () => {
    const reports = (count: number) =>
      expect
        .poll(async () => (await fetch(app.metricsUrl!)).text(), LONG)
        .toContain(`holdfast_host_sockets{app="shop"} ${count}\n`)
    const { socket } = await openRaw(app.url!)
    await reports(1)
    socket.terminate()
    await reports(0)
  })
})

describe.each(Object.keys(FRAMEWORKS))('a handler in %s', (name) => {
  const seen: unknown[] = []
  const statuses: number[] = []
  let server: Server
  let url: string

  beforeAll(async () => {
    const api = app.httpHandler({
      ...OPTIONS,
      basePath: ['Express', 'Fastify'].includes(name) ? '' : '/api',
      authenticate: async (request, context: AuthenticateContext<{ user?: string }>) => {
        const key = request.headers.get('api-key')
        if (key !== null)
          return `${await context.db.get(['api-key', key])} ${await context.app.entity(Cart, key).query('count')}`
        if (request.headers.has('from')) return context.address
        const authorization = request.headers.get('authorization')
        if (authorization === 'Bearer session') return context.native.user!
        if (authorization !== 'Bearer signed') return authenticate(request)
        return { caller: context.native.user!, expiresAt: Date.now() + 3_600_000 }
      },
    })
    server = await FRAMEWORKS[name]!(api, async (native, header) => {
      seen.push(header('cookie'))
      if (header('authorization') !== undefined) Object.assign(native, { user: 'known to the middleware' })
      return statuses.shift()
    })
    api.attach(server, ATTACH)
    url = `${await listen(server)}/api`
  })
  afterAll(() => server.close().closeAllConnections())

  socketSuite(name, () => url)

  it('sees the user whom the middleware has logged in with a token that expires', async () => {
    expect(await connectPage(url, {}, { token: () => 'signed' }).whoAmI()).toBe('known to the middleware')
  })

  it('serves a login whose end only the middleware would see, but not on a socket or stream', async () => {
    const headers = { authorization: 'Bearer session' }
    const get = (accept: string) => fetch(`${url}/cart/shared/count`, { headers: { ...headers, accept } })
    errors.length = 0
    expect((await get('application/json')).status).toBe(200)
    expect(await (await get('text/event-stream')).text()).toContain('UNAVAILABLE')
    const socket = new WebSocket(`${url}/-/socket`, PROTOCOL, { headers })
    onTestFinished(() => socket.terminate())
    expect(String((await once(socket, 'message'))[0])).toMatch(/"refused".*UNAVAILABLE/)
    expect(errors.splice(0).join()).toContain('would outlive a logout')
  })

  it.each([
    [401, 'UNAUTHENTICATED'],
    [302, 'UNAUTHENTICATED'],
    [403, 'PERMISSION_DENIED'],
    [200, 'NOT_FOUND'],
  ])("turns the middleware's status %i into the refusal %s", async (status, code) => {
    statuses.push(status)
    await expect(connectPage(url).whoAmI()).rejects.toMatchObject({ code })
  })

  it('answers a wrong method with 405', async () => {
    expect((await fetch(`${url}/cart/a/add`, { method: 'DELETE' })).status).toBe(405)
  })

  it('lets authenticate ask the store and an entity, for a socket and for a request', async () => {
    await cluster.db.put(['api-key', 'k1'], 'ann')
    const headers = { 'api-key': 'k1' }
    const response = await fetch(`${url}/cart/a/whoAmI`, { method: 'POST', headers })
    expect([await connectPage(url, { headers }).whoAmI(), await response.json()]).toEqual(['ann 0', 'ann 0'])
  })

  it("tells authenticate the client's address", async () => {
    expect(await connectPage(url, { headers: { from: 'address' } }).whoAmI()).toBe('127.0.0.1')
  })

  it('lets the page try again after a server error of the middleware', async () => {
    statuses.push(503)
    const { whoAmI, sockets } = connectPage(url)
    expect([await whoAmI(), sockets.length]).toEqual([null, 2])
  })

  it.each([
    [FRIEND, [undefined]],
    ['https://evil.example', []],
  ])('shows the middleware no cookie from %s', async (origin, expected) => {
    seen.length = 0
    await Promise.allSettled([connectPage(url, { origin, headers: { cookie: 'ann' } }).whoAmI()])
    expect(seen).toEqual(expected)
  })
})

describe('the cookies that middleware sets during a handshake', () => {
  const COOKIES = ['session=renewed; HttpOnly', 'theme=dark']
  const SERVERS: Record<string, (api: HttpHandler) => Promise<Server>> = {
    async 'Express, as late as possible'(api) {
      const server = express().use((_, response, next) => {
        const writeHead = response.writeHead.bind(response) as (...args: unknown[]) => typeof response
        response.writeHead = (...args: unknown[]) => response.setHeader('set-cookie', COOKIES) && writeHead(...args)
        next()
      })
      return createServer(server.use(api.node))
    },
    async Fastify(api) {
      const server = Fastify().addHook('onRequest', async (_, reply) => void reply.header('set-cookie', COOKIES))
      await server.register(api.fastify)
      await server.ready()
      return server.server
    },
    async 'Hono, after the route'(api) {
      const server = new Hono().use(async (context, next) => {
        await next()
        for (const cookie of COOKIES) context.header('set-cookie', cookie, { append: true })
      })
      return createAdaptorServer({ fetch: server.use(api.hono).fetch, overrideGlobalObjects: false }) as Server
    },
  }

  it.each(Object.keys(SERVERS))('reach its own page, but not one without credentials: %s', async (name) => {
    const api = app.httpHandler(OPTIONS)
    const server = await SERVERS[name]!(api)
    onTestFinished(() => server.close().closeAllConnections())
    api.attach(server, ATTACH)
    const url = await listen(server)
    const cookiesFor = async (origin: string) => {
      const socket = new WebSocket(`${url}/-/socket`, PROTOCOL, { origin })
      const [[response]] = await Promise.all([once(socket, 'upgrade'), once(socket, 'open')])
      socket.terminate()
      return response.headers['set-cookie']
    }
    expect([await cookiesFor(url), await cookiesFor(FRIEND)]).toEqual([COOKIES, undefined])
  })
})

describe('middleware on a path', () => {
  async function serveGuarded(path: string) {
    const api = app.httpHandler({ ...OPTIONS, basePath: '/api' })
    const guarded = express().use(path, (_, response) => response.sendStatus(403))
    const server = createServer(guarded.use(api.node))
    onTestFinished(() => server.close().closeAllConnections())
    return { api, server, url: `${await listen(server)}/api` }
  }

  it('is not bypassed by a socket, unless attach lists the type', async () => {
    const { api, server, url } = await serveGuarded('/api/cart')
    expect(() => api.attach(server, undefined as never)).toThrow('bypassRouteMiddleware')
    api.attach(server, { bypassRouteMiddleware: [] })
    await expect(connectPage(url).whoAmI()).rejects.toMatchObject({ code: 'PERMISSION_DENIED' })
  })

  it.each(['cart/boss', 'cart/%62oss', '%63art/boss', '/cart/boss', 'cart//boss'])(
    'is not bypassed by %s',
    async (path) => {
      const { url } = await serveGuarded('/api/cart/boss')
      expect((await fetch(`${url}/${path}/count`)).ok).toBe(false)
    },
  )
})

describe('attach', () => {
  async function serve(...mounted: [path: string, options?: HttpHandlerOptions][]) {
    const framework = express()
    const apis = mounted.map(([path, options]) => {
      const api = app.httpHandler({ ...OPTIONS, ...options })
      framework.use(path, api.node)
      return api
    })
    const server = createServer(framework)
    onTestFinished(() => server.close().closeAllConnections())
    return { api: apis[0]!, apis, server, url: await listen(server) }
  }

  it.each(['before', 'after'])('coexists with a listener that takes every upgrade, and is added %s', async (order) => {
    const { api, server, url } = await serve(['/'])
    if (order === 'after') api.attach(server, ATTACH)
    new WebSocketServer({ server }).on('connection', (socket) => socket.close(4321))
    api.attach(server, ATTACH)
    expect(await connectPage(url, {}, { token: () => 'ann' }).whoAmI()).toBe('ann')
    expect((await once(new WebSocket(`${url}/hmr`), 'close'))[0]).toBe(4321)
  })

  it('applies the origin policy of the handler whose path the socket names', async () => {
    const { apis, server, url } = await serve(
      ['/open', { cors: { origins: [FRIEND], credentials: true } }],
      ['/closed', { cors: undefined }],
    )
    for (const api of apis) api.attach(server, ATTACH)
    const whoAmI = (path: string) => connectPage(url + path, { origin: FRIEND, headers: { cookie: 'ann' } }).whoAmI()
    expect(await whoAmI('/open')).toBe('ann')
    await expect(whoAmI('/closed')).rejects.toMatchObject({ code: 'PERMISSION_DENIED' })
  })

  it("hides a login proxy's headers in all of Node's copies, from a site without credentials", async () => {
    const { api, server, url } = await serve(['/'])
    api.attach(server, ATTACH)
    const headers = { 'Cf-Access-Jwt-Assertion': 'secret', 'Remote-User': 'secret', 'X-Forwarded-For': '192.0.2.1' }
    const [[request]] = await Promise.all([
      once(server, 'request'),
      connectPage(url, { origin: FRIEND, headers }).whoAmI(),
    ])
    for (const copy of [request.headers, request.headersDistinct, request.rawHeaders])
      expect(JSON.stringify(copy).match(/secret|192\.0\.2\.1/g)).toEqual(['192.0.2.1'])
  })

  it('lets Fastify have two handlers at one path', async () => {
    const fastify = Fastify()
    for (const options of [OPTIONS, { openapi: true }])
      await fastify.register(app.httpHandler(options).fastify, { prefix: '/a' })
    expect((await fastify.inject('/a/-/client.js')).statusCode).toBe(200)
  })

  it('tells the page to try again if the middleware takes too long, and ignores its late verdict', async () => {
    const api = app.httpHandler(OPTIONS)
    const server = createServer()
    onTestFinished(() => server.close().closeAllConnections())
    api.attach(server, ATTACH)
    const setTimer = vi.spyOn(realClock, 'setTimer')
    const opened = openRaw(await listen(server))
    const [request, response] = await once(server, 'request')
    const [, onTimeout] = setTimer.mock.calls.findLast(([delayMs]) => delayMs === gatewayLimits.hookMs)!
    setTimer.mockRestore()
    onTimeout()
    expect((await opened).greeting).toMatchObject({ op: 'refused', error: { code: 'UNAVAILABLE', isRetryable: true } })
    errors.length = 0
    api.node(request, response)
    await api.close()
    expect(errors).toEqual([])
  })

  it('is named in the log if it was forgotten', async () => {
    const { url } = await serve(['/'])
    await expect(openRaw(url)).rejects.toThrow('400')
    expect(errors.join()).toContain('call api.attach(httpServer')
  })

  it('is not missed by a handler that is closing, as in a deploy', async () => {
    const { api, server, url } = await serve(['/'])
    api.attach(server, ATTACH)
    await api.close()
    errors.length = 0
    await expect(openRaw(url)).rejects.toThrow('503')
    expect(errors).toEqual([])
  })

  it('is named to the page if it was forgotten, and another listener swallows the handshake', async () => {
    const { server, url } = await serve(['/'])
    server.on('upgrade', (_, socket) => socket.destroy())
    await expect(connectPage(url, {}, { timeout: 100 }).whoAmI()).rejects.toThrow('lack api.attach')
  })

  it("refuses a framework's object in place of its server", () => {
    expect(() => app.httpHandler({}).attach(express() as never, ATTACH)).toThrow('expected an http.Server')
  })

  it('closes the sockets with the handler, so that the server can close', async () => {
    const { api, server, url } = await serve(['/'])
    api.attach(server, ATTACH)
    const { socket } = await openRaw(url)
    await api.close()
    await once(server.close(), 'close')
    await vi.waitFor(() => expect(socket.readyState).toBe(WebSocket.CLOSED), LONG)
  })
})
