// Session middleware runs once for a socket or stream, which must still lose its login when the session ends.
import { once } from 'node:events'
import type { Server } from 'node:http'
import type { AddressInfo } from 'node:net'
import { promisify } from 'node:util'
import Fastify from 'fastify'
import { afterAll, beforeAll, describe, expect, it, onTestFinished, vi } from 'vitest'
import { createServer } from '../../../../docs/snippets/adapters/express-session.js'
import { addSessions } from '../../../../docs/snippets/adapters/fastify-session.js'
import { gatewayLimits } from '../../../../src/app/http/limits.js'
import { type AuthenticateContext, expose, type HttpHandler, type RunningApp } from '../../../../src/app/index.js'
import { type LocalCluster, startLocalCluster } from '../../../../src/testing/index.js'
import { Cart, openApp, STREAM } from '../fixtures.js'
import { connectPage, LONG } from '../socket-suite.js'

const SECRET = 'a secret of at least 32 characters'
const { reauthenticateMs } = gatewayLimits

interface Native {
  session: { user?: string; visits?: number } & Record<'destroy' | 'regenerate', (done: () => void) => void>
  user?: string | undefined
  account?: string | undefined
  readonly url: string
}

const ACTIONS: Record<string, (request: Native) => unknown> = {
  login: ({ session }) => Object.assign(session, { user: 'ann' }),
  visit: ({ session }) => Object.assign(session, { visits: (session.visits ?? 0) + 1 }),
  destroy: ({ session }) => promisify(session.destroy).call(session),
  regenerate: ({ session }) => promisify(session.regenerate).call(session),
  clear: ({ session }) => delete session.user,
  switch: ({ session }) => Object.assign(session, { user: 'bob' }),
}

let cluster: LocalCluster
let app: RunningApp
/** The requests that have passed the middleware, where a rate limiter would have counted them. */
let passes = 0

beforeAll(async () => {
  gatewayLimits.reauthenticateMs = 250
  cluster = await startLocalCluster({ nodes: 1 })
  app = await openApp(cluster, { entities: [Cart] })
})
afterAll(async () => {
  gatewayLimits.reauthenticateMs = reauthenticateMs
  await app.close()
  await cluster.stop()
})

/** Leaves the user on the request, as Passport does. */
async function middleware(native: unknown): Promise<void> {
  const request = native as Native
  passes++
  await ACTIONS[new URLSearchParams(request.url.split('?')[1]).get('do') ?? '']?.(request)
  request.user = request.session?.user
  request.account = request.user
}

const FRAMEWORKS: Record<string, (api: HttpHandler) => Promise<Server>> = {
  async Express(api) {
    const server = createServer(cluster.db, SECRET)
      .use((request, _, next) => void middleware(request).then(() => next()))
      .use(api.node)
      .get('/', (_, response) => void response.send('ok'))
      .listen(0, '127.0.0.1')
    await once(server, 'listening')
    return server
  },
  async Fastify(api) {
    const server = Fastify()
    await addSessions(server, cluster.db, SECRET)
    await server.addHook('preHandler', middleware).register(api.fastify)
    await server.get('/', async () => 'ok').listen({ host: '127.0.0.1', port: 0 })
    return server.server
  },
}

const SOURCES: Record<string, (native: Native) => string | undefined> = {
  'native.session': (native) => native.session.user,
  'native.user': (native) => native.user,
  'a part of the name': (native) => native.account && `${native.account}@example.com`,
  'a name that the session lacks': (native) => native.user?.toUpperCase(),
  'both native.session and native.user': (native) => native.session && native.user,
}

async function serve(framework: string, source: string) {
  const authenticate = vi.fn((_: Request, { native }: AuthenticateContext<Native>) => SOURCES[source]!(native) ?? null)
  const exposed = expose(Cart, { commands: ['whoAmI'], views: ['count'], authorize: 'everybody' })
  const api = app.httpHandler({ authenticate, expose: [exposed] })
  const server = await FRAMEWORKS[framework]!(api)
  api.attach(server, { bypassRouteMiddleware: [Cart] })
  onTestFinished(() => api.close().finally(() => server.close()))
  return { url: `http://127.0.0.1:${(server.address() as AddressInfo).port}`, authenticate }
}

async function logIn(framework: string, source: string) {
  const { url, authenticate } = await serve(framework, source)
  const login = await fetch(`${url}/?do=login`)
  // Express has saved the session only when the response has ended.
  await login.text()
  const headers = { cookie: login.headers.get('set-cookie')!.split(';')[0]! }
  const page = connectPage(url, { headers })
  expect(await page.whoAmI()).toMatch(/^ann/i)
  const act = async (action: string) => (await fetch(`${url}/?do=${action}`, { headers })).text()
  const openStream = () => fetch(`${url}/cart/shared/count`, { headers: { ...headers, ...STREAM } })
  return { ...page, authenticate, act, openStream }
}

const setupsOf = (sources: string[]) =>
  Object.keys(FRAMEWORKS).flatMap((name) => sources.map((source) => [name, source] as const))

describe.each(setupsOf(Object.keys(SOURCES)))('in %s, a login from %s', (framework, source) => {
  const LOGOUTS = ['destroy', 'regenerate', 'clear', 'switch']

  it.each(LOGOUTS)('no longer runs the commands of a socket after "%s"', async (action) => {
    const { whoAmI, act } = await logIn(framework, source)
    await act(action)
    await expect(whoAmI()).rejects.toMatchObject({ code: 'UNAUTHENTICATED' })
  })
})

describe.each(setupsOf(['native.session', 'native.user']))('in %s, a login from %s', (framework, source) => {
  it.each(['destroy', 'clear'])('loses its watches and event streams after "%s"', async (action) => {
    const { client, act, openStream } = await logIn(framework, source)
    await new Promise((resolve) => client.entity('cart', 'shared').watch('count', resolve, { onError() {} }))
    const stream = await openStream()
    await act(action)
    await expect.poll(() => client.caller, LONG).toBeNull()
    expect(await stream.text()).toContain('UNAUTHENTICATED')
  })

  it('outlasts other changes, and its checks neither renew the session nor pass the middleware', async () => {
    await cluster.db.deleteRange({ prefix: ['sessions'] })
    const { client, whoAmI, sockets, authenticate, act, openStream } = await logIn(framework, source)
    const expiry = async () => (await cluster.db.scanPage({ prefix: ['sessions'] })).entries[0]!.expiresAt
    await new Promise((resolve) => client.entity('cart', 'shared').watch('count', resolve))
    const stream = await openStream()
    await act('visit')
    const before = { expiresAt: await expiry(), passes, caller: 'ann', sockets: 1 }
    authenticate.mockClear()
    await expect.poll(() => authenticate.mock.calls.length, LONG).toBeGreaterThan(4)
    expect({ caller: await whoAmI(), expiresAt: await expiry(), passes, sockets: sockets.length }).toEqual(before)
    await stream.body!.cancel()
  })
})

it.each(Object.keys(FRAMEWORKS))('in %s, a login that middleware gives to the handshake itself works', async (name) => {
  const { url } = await serve(name, 'native.session')
  const { whoAmI } = connectPage(`${url}/?do=login`)
  expect([await whoAmI(), await whoAmI()]).toEqual(['ann', 'ann'])
})

it('a session that has begun with the handshake can be ended too', async () => {
  const { url } = await serve('Express', 'native.session')
  const { whoAmI } = connectPage(`${url}/?do=login`)
  await whoAmI()
  await cluster.db.deleteRange({ prefix: ['sessions'] })
  // The middleware logs the next handshake in again.
  const before = passes
  await whoAmI()
  expect(passes).toBe(before + 1)
})
