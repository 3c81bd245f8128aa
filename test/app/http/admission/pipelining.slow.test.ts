// One packet can hold thousands of requests. Each kind of server must do little work for them, and serve other visitors.
import { subscribe, unsubscribe } from 'node:diagnostics_channel'
import { once } from 'node:events'
import { createServer, type Server } from 'node:http'
import type { AddressInfo } from 'node:net'
import { getRequestListener } from '@hono/node-server'
import Fastify from 'fastify'
import { afterAll, beforeAll, describe, expect, it, onTestFinished, vi } from 'vitest'
import { PIPELINED_REQUESTS_MAX } from '../../../../src/app/http/admission/pipelining.js'
import { expose, type HttpHandlerOptions, type RunningApp } from '../../../../src/app/index.js'
import { type LocalCluster, startLocalCluster } from '../../../../src/testing/index.js'
import { upTo } from '../../runtime/entities/fixtures.js'
import { Cart, openApp } from '../fixtures.js'
import { Visitor } from './visitor.js'

const CONNECTIONS = 20
const LAST = { extra: 'connection: close\r\n' }
const STREAM = { extra: 'accept: text/event-stream\r\n' }

let cluster: LocalCluster
let app: RunningApp

beforeAll(async () => {
  cluster = await startLocalCluster({ nodes: 1 })
  app = await openApp(cluster, { modules: [Cart] })
})
afterAll(async () => {
  await app.close()
  await cluster.stop()
})

async function listen(server: Server): Promise<string> {
  if (!server.listening) await once(server.listen(0, '127.0.0.1'), 'listening')
  onTestFinished(() => void server.close().closeAllConnections())
  return `http://127.0.0.1:${(server.address() as AddressInfo).port}`
}

const SERVERS = {
  async 'the gateway'(options) {
    const gateway = await openApp(cluster, { ...options, http: '127.0.0.1:0' })
    onTestFinished(() => gateway.close())
    return gateway.url!
  },
  'node:http': (options) => listen(createServer(app.httpHandler(options).node)),
  'a fetch handler': (options) => {
    const listener = getRequestListener(app.httpHandler(options).fetch, { overrideGlobalObjects: false })
    return listen(createServer((request, response) => void listener(request, response)))
  },
  async Fastify(options) {
    const fastify = Fastify()
    await fastify.register(app.httpHandler(options).fastify).ready()
    return listen(fastify.server)
  },
} satisfies Record<string, (options: HttpHandlerOptions) => Promise<string>>

/** Counts the requests that any server of this process parses, until the test ends. */
function countParsedRequests(): { count: number } {
  const parsed = { count: 0 }
  const onRequest = () => void parsed.count++
  subscribe('http.server.request.start', onRequest)
  onTestFinished(() => void unsubscribe('http.server.request.start', onRequest))
  return parsed
}

const FLOODS: Record<string, (eve: Visitor) => string> = {
  GETs: (eve) => eve.textOf('GET', '/cart/a/count').repeat(5_000),
  POSTs: (eve) => eve.textOf('POST', '/cart/a/add', { body: '[{}]' }).repeat(5_000),
  'POSTs of 1 KB': (eve) => eve.textOf('POST', '/cart/a/add', { body: '[{}]'.padEnd(1_000) }).repeat(500),
  'event streams': (eve) => eve.textOf('GET', '/cart/a/count', STREAM).repeat(5_000),
  'requests for a file': (eve) => eve.textOf('GET', '/-/client.js').repeat(5_000),
  'requests with a wrong method': (eve) => eve.textOf('DELETE', '/cart/a/count').repeat(5_000),
  preflights: (eve) =>
    eve.textOf('OPTIONS', '/cart/a/count', { extra: 'access-control-request-method: GET\r\n' }).repeat(5_000),
}

describe.each(Object.entries(SERVERS))('%s', (_, start) => {
  async function startServer(options: HttpHandlerOptions = {}) {
    const authenticate = vi.fn(() => null)
    const exposure = expose(Cart, { commands: ['add'], views: ['count'], authorize: 'everybody' })
    const url = await start({ expose: [exposure], authenticate, trustedProxies: ['127.0.0.1'], ...options })
    const from = (address: string) => new Visitor(url, { headers: { 'x-forwarded-for': address } })
    return { authenticate, eve: from('192.0.2.1'), ann: from('192.0.2.2') }
  }

  it.each(Object.entries(FLOODS))(
    'stops parsing a flood of pipelined %s, and serves another visitor',
    async (_, flood) => {
      const { eve, ann, authenticate } = await startServer()
      const parsed = countParsedRequests()
      const closed = Promise.all(upTo(CONNECTIONS).map(() => eve.sendRaw(flood(eve))))
      expect(await ann.ask('GET', '/cart/b/count')).toMatchObject({ code: 'OK' })
      await closed
      expect(parsed.count).toBeLessThanOrEqual(1 + CONNECTIONS * (PIPELINED_REQUESTS_MAX + 2))
      expect(authenticate.mock.calls.length).toBeLessThanOrEqual(1 + CONNECTIONS)
    },
  )

  it('serves a pipeline within the limit, one request after the other', async () => {
    const { ann } = await startServer()
    const path = `/cart/${crypto.randomUUID()}`
    const pair = ann.textOf('POST', `${path}/add`, { body: '[{}]' }) + ann.textOf('GET', `${path}/count`)
    const pairs = PIPELINED_REQUESTS_MAX / 2
    const received = await ann.sendRaw(pair.repeat(pairs) + ann.textOf('GET', `${path}/count`, LAST))
    const bodies = received.match(/^\d+$/gm)!.map(Number)
    expect(bodies).toEqual([...upTo(pairs).flatMap((n) => [n, n]), pairs])
  })

  it("closes a pipeline beyond its address's rate, instead of refusing each request", async () => {
    const { eve } = await startServer({ clientLimits: { perAddress: { callsPerSecond: 1 } } })
    expect(await eve.sendRaw(eve.textOf('GET', '/-/client.js').repeat(30))).not.toContain('HTTP/1.1 429')
  })

  it('counts the requests that wait behind an event stream toward the memory of their address', async () => {
    const { eve, ann } = await startServer({ clientLimits: { perAddress: { memoryMb: 1 } } })
    const text = eve.textOf('GET', '/cart/a/count', STREAM) + eve.textOf('GET', '/cart/a/count').repeat(30)
    const closed: number[] = []
    for (const n of upTo(CONNECTIONS)) void eve.sendRaw(text).then(() => closed.push(n))
    // A request counts as 8 KiB, so there is room for four of these connections.
    await expect.poll(() => closed.length).toBeGreaterThanOrEqual(CONNECTIONS - 4)
    expect(await ann.ask('GET', '/cart/b/count')).toMatchObject({ code: 'OK' })
  })
})
