import { createHmac, randomBytes } from 'node:crypto'
import { once } from 'node:events'
import { createServer, get, type IncomingMessage, type Server } from 'node:http'
import type { AddressInfo } from 'node:net'
import { join } from 'node:path'
import { buffer } from 'node:stream/consumers'
import { pathToFileURL } from 'node:url'
import { gunzipSync } from 'node:zlib'
import { createAdaptorServer } from '@hono/node-server'
import express from 'express'
import Fastify from 'fastify'
import { Hono } from 'hono'
import { afterAll, beforeAll, describe, expect, it, onTestFinished, vi } from 'vitest'
import * as webhook from '../../../docs/snippets/http/webhook.js'
import { defineApp, expose, type HttpOptions, RejectedError, type RunningApp } from '../../../src/app/index.js'
import { type LocalCluster, startLocalCluster } from '../../../src/testing/index.js'
import { ProjectFolder } from '../../support/project-folder.js'
import { Cart, openApp, post } from './fixtures.js'

const SCRIPT = 'console.log(1)\n'.repeat(200)
const VIDEO = randomBytes(300_000)
const project = new ProjectFolder()
const assets = pathToFileURL(join(project.path, 'public'))
let cluster: LocalCluster
let app: RunningApp

beforeAll(async () => {
  const files = { 'index.html': 'home', 'docs/index.html': 'docs', 'a b.js': SCRIPT, 'a.mp4': VIDEO, empty: '' }
  for (const [name, content] of Object.entries(files)) project.write(`public/${name}`, content)
  for (const name of ['public/.well-known/a.txt', 'public/bare/a', 'public/.env', 'public/.git/a', 'secret'])
    project.write(name, 'text')
  project.link('public/outside', '../secret')
  project.link('public/hidden', '.env')
  cluster = await startLocalCluster({ nodes: 1 })
  app = await openApp(cluster, { modules: [Cart, webhook], http: '127.0.0.1:0', assets, ...webhook.default })
})
afterAll(async () => {
  await app.close()
  await cluster.stop()
  project.remove()
})

/** Unlike `fetch`, this neither normalizes the path nor decompresses the body. */
async function getRaw(url: string, path: string, headers = {}) {
  const [response] = (await once(get(url, { path, headers, agent: false }), 'response')) as [IncomingMessage]
  return { status: response.statusCode, headers: response.headers, body: await buffer(response) }
}

const handler = () => app.httpHandler({ basePath: '/api', assets })
const SERVERS: [name: string, mountPath: string, create: () => Promise<Server | null>][] = [
  ['the gateway', '', async () => null],
  ['node:http', '', async () => createServer(handler().node)],
  ['Express', '/site', async () => createServer(express().use('/site', handler().node))],
  [
    'Fastify',
    '/site',
    async () => {
      const fastify = Fastify()
      await fastify.register(handler().fastify, { prefix: '/site' })
      await fastify.ready()
      return fastify.server
    },
  ],
  [
    'Hono',
    '',
    async () =>
      createAdaptorServer({ fetch: new Hono().use(handler().hono).fetch, overrideGlobalObjects: false }) as Server,
  ],
]

describe.each(SERVERS)('assets in %s', (_, mountPath, create) => {
  let server: Server | null
  let url: string
  const load = (path: string, headers = {}) => getRaw(url, mountPath + path, headers)

  beforeAll(async () => {
    server = await create()
    if (server !== null) await once(server.listen(0, '127.0.0.1'), 'listening')
    url = server === null ? app.url! : `http://127.0.0.1:${(server.address() as AddressInfo).port}`
  })
  afterAll(() => server?.close().closeAllConnections())

  it.each([
    ['/', 'text/html; charset=utf-8', 'home'],
    ['/docs/?a=1', 'text/html; charset=utf-8', 'docs'],
    ['/a%20b.js', 'text/javascript; charset=utf-8', SCRIPT],
    ['/.well-known/a.txt', 'text/plain; charset=utf-8', 'text'],
    ['/empty', 'application/octet-stream', ''],
  ])('serves %s as %s', async (path, type, content) => {
    const { status, headers, body } = await load(path)
    expect([status, headers['content-type'], body.toString()]).toEqual([200, type, content])
  })

  it('serves nothing that is hidden, outside the folder or missing', async () => {
    const hidden = ['/.env', '/%2eenv', '/.git/a', '/hidden']
    const outside = ['/../secret', '/%2e%2e/secret', '/docs/..%2f..%2fsecret', '/outside']
    for (const path of [...hidden, ...outside, '/bare', '/bare/', '/docs%2findex.html', '/a.mp4%00', '/a.mp4/'])
      expect([path, (await load(path)).status]).toEqual([path, expect.toBeOneOf([400, 404])])
  })

  it('redirects a folder to its path with a slash', async () => {
    expect(await load('/docs?a=1')).toMatchObject({ status: 302, headers: { location: './docs/?a=1' } })
  })

  it('compresses text for a client that accepts gzip', async () => {
    expect(gunzipSync((await load('/a%20b.js', { 'accept-encoding': 'br, gzip' })).body).toString()).toBe(SCRIPT)
    expect((await load('/a%20b.js', { 'accept-encoding': 'gzip;q=0' })).body.toString()).toBe(SCRIPT)
  })

  it('answers 304 until the content changes', async () => {
    project.write('public/news.txt', 'old')
    const cached = { 'if-none-match': (await load('/news.txt')).headers.etag }
    project.write('public/news.txt', 'old')
    expect((await load('/news.txt', cached)).status).toBe(304)
    project.write('public/news.txt', 'newer')
    expect((await load('/news.txt', cached)).body.toString()).toBe('newer')
  })

  it.each([
    [{ range: 'bytes=10-99999' }, 206, 10, 100_000],
    [{ range: 'bytes=299990-999999' }, 206, 299_990, 300_000],
    [{ range: 'bytes=-5' }, 206, 299_995, 300_000],
    [{ range: 'bytes=300000-' }, 416, 0, 0],
    [{ range: 'bytes=0-1,5-6' }, 200, 0, 300_000],
    [{ range: 'bytes=10-', 'if-range': '"older"' }, 200, 0, 300_000],
  ])('answers %j with %i', async (headers, status, start, end) => {
    const response = await load('/a.mp4', headers)
    expect([response.status, response.body.equals(VIDEO.subarray(start, end))]).toEqual([status, true])
  })

  it('answers HEAD with the length', async () => {
    const response = await fetch(`${url}${mountPath}/a.mp4`, { method: 'HEAD' })
    expect(response.headers.get('content-length')).toBe('300000')
  })
})

it.each([
  ['is missing', () => join(project.path, 'dist'), /existing folder.*\.holdfastignore/],
  ['is a project', () => join(project.write('package.json', '{}'), '..'), /all its files become public/],
])('refuses a folder of assets that %s', (_, folder, message) => {
  expect(() => app.httpHandler({ assets: folder() })).toThrow(message)
})

describe('fetch', () => {
  async function serve(fetch: HttpOptions['fetch'], options: HttpOptions = {}) {
    const logs: string[] = []
    const log = (...parts: unknown[]) => void logs.push(parts.filter((part) => typeof part === 'string').join())
    const logger = { debug: log, info: log, warn: log, error: log }
    const gateway = await openApp(cluster, { http: '127.0.0.1:0', logger, fetch, ...options })
    onTestFinished(() => gateway.close())
    return { url: gateway.url!, logs }
  }

  it('gets the app and the store', async () => {
    const { url } = await serve(async (request, { app, db }) => {
      await db.put('note', await request.text())
      return Response.json(await app.entity(Cart, 'own').add({ quantity: 2 }), { status: 201 })
    })
    const response = await fetch(url, { method: 'PUT', body: 'hello' })
    expect([response.status, await response.json(), await cluster.db.get('note')]).toEqual([201, 2, 'hello'])
  })

  it('shares its context with authenticate, which can look up an API key', async () => {
    await cluster.db.put(['api-key', 'k1'], 'ann')
    const { url } = await serve(async (_, { authenticate }) => Response.json(await authenticate()), {
      async authenticate({ headers }, { app, db, address }) {
        const user = await db.get<string>(['api-key', headers.get('api-key')!])
        return `${user} at ${address} with ${await app.entity(Cart, user!).query('count')}`
      },
    })
    expect(await (await fetch(url, { headers: { 'api-key': 'k1' } })).json()).toBe('ann at 127.0.0.1 with 0')
    // @ts-expect-error: the second argument is not the framework's request
    defineApp({ authenticate: (_, request: { user?: { id: string } }) => request.user?.id ?? null })
  })

  it('gets only what no exposed route or asset matches', async () => {
    const { url } = await serve(() => new Response('own'), {
      assets,
      expose: [expose(Cart, { views: ['count'], authorize: 'everybody' })],
    })
    const responses = await Promise.all([fetch(url), fetch(`${url}/cart/b/count`), fetch(url, post())])
    expect(await Promise.all(responses.map((each) => each.text()))).toEqual(['home', '0\n', 'own'])
  })

  it.each([
    ['/me', 'ann', 200, '"ann"'],
    ['/me', 'expired', 401, 'UNAUTHENTICATED'],
    ['/me', 'banned', 403, 'BANNED'],
    ['/login', 'banned', 200, 'anybody'],
  ])('authenticates only on demand: %s as %s gets %i', async (path, from, status, text) => {
    const { url } = await serve(
      async ({ url }, { authenticate }) => Response.json(url.endsWith('/me') ? await authenticate() : 'anybody'),
      {
        authenticate({ headers }) {
          if (headers.get('from') === 'banned') throw new RejectedError('BANNED')
          return { caller: 'ann', expiresAt: headers.get('from') === 'expired' ? 0 : Number.POSITIVE_INFINITY }
        },
      },
    )
    const response = await fetch(url + path, { headers: { from } })
    expect([response.status, await response.text()]).toEqual([status, expect.stringContaining(text)])
  })

  it('sends each cookie, and its own headers in place of the defaults', async () => {
    const own = new Headers({ 'Set-Cookie': 'a=1', 'Cache-Control': 'max-age=5', Vary: 'Cookie' })
    own.append('Set-Cookie', 'b=2')
    const { url } = await serve(() => new Response(null, { headers: own }), { cors: { origins: ['*'] } })
    const expected = { 'set-cookie': ['a=1', 'b=2'], 'cache-control': 'max-age=5', vary: 'Cookie, Origin' }
    expect((await getRaw(url, '/')).headers).toMatchObject(expected)
  })

  it("can pass on another server's compressed response", async () => {
    const { url } = await serve(() => fetch(`${app.url}/a%20b.js`))
    expect(await (await fetch(url)).text()).toBe(SCRIPT)
  })

  it('streams a response, and cancels it when the client leaves', async () => {
    const cancel = vi.fn()
    const start = (controller: ReadableStreamDefaultController) => controller.enqueue(Buffer.from('first'))
    const { url } = await serve(() => new Response(new ReadableStream({ start, cancel })))
    const reader = (await fetch(url)).body!.getReader()
    expect(Buffer.from((await reader.read()).value).toString()).toBe('first')
    await reader.cancel()
    await vi.waitFor(() => expect(cancel).toHaveBeenCalled(), 60_000)
  })

  it('sends the status and headers before the first chunk of the body', async () => {
    const { readable, writable } = new TransformStream()
    const { url } = await serve(() => new Response(readable, { status: 201, headers: { 'x-name': 'é' } }))
    const response = await fetch(url, { signal: AbortSignal.timeout(10_000) })
    expect([response.status, response.headers.get('x-name')]).toEqual([201, 'é'])
    await new Blob(['late']).stream().pipeTo(writable)
    expect(await response.text()).toBe('late')
  })

  it('breaks the connection if the body fails', async () => {
    const { url } = await serve(
      () => new Response(new ReadableStream({ pull: (each) => each.enqueue('text' as never) })),
    )
    await expect(fetch(url).then((response) => response.text())).rejects.toThrow()
  })

  it.each([
    ['throws', () => Promise.reject(new Error('the password')), 'the password'],
    ['returns no Response', () => 'the password' as never, 'return a Response'],
  ])('responds with 500, and logs why, if it %s', async (_, handler, logged) => {
    const { url, logs } = await serve(handler)
    const response = await fetch(url)
    expect([response.status, await response.text()]).toEqual([500, expect.not.stringContaining('password')])
    expect(logs.join()).toContain(logged)
  })

  it.each([
    ['a page of another site', post([], { origin: 'https://evil.example' }), 403],
    ['a body over the limit', post('x'.repeat(3 << 20)), 413],
  ])('is not called for %s', async (_, init, status) => {
    const handler = vi.fn(() => new Response())
    const { url } = await serve(handler)
    expect([(await fetch(url, init)).status, handler.mock.calls]).toEqual([status, []])
  })

  it.each([
    [{ method: 'TRACE' }, 405],
    [{ path: 'http://evil.example/' }, 400],
  ])('refuses %j, which no Request can stand for', async (options, status) => {
    const { url, logs } = await serve(() => new Response())
    const [response] = await once(get(url, { ...options, agent: false }), 'response')
    expect([response.resume().statusCode, logs]).toEqual([status, []])
  })

  it('cannot be an object that merely has such a method', async () => {
    const fetch = { fetch: () => new Response() } as never
    expect(() => defineApp({ fetch })).toThrow('or the result of fromNodeHandler()')
    await expect(serve(fetch)).rejects.toThrow('or the result of fromNodeHandler()')
  })
})

describe('the webhook example', () => {
  const SECRET = randomBytes(24)

  function deliver(id: string, { ageSeconds = 0, secret = SECRET, tamper = (body: string) => body } = {}) {
    vi.stubEnv('WEBHOOK_SECRET', `whsec_${SECRET.toString('base64')}`)
    const body = `{ "cents":  500, "account": "${id}" }`
    const timestamp = String(Math.floor(Date.now() / 1_000) - ageSeconds)
    const signature = createHmac('sha256', secret).update(`${id}.${timestamp}.${body}`).digest('base64')
    const headers = { 'webhook-id': id, 'webhook-timestamp': timestamp, 'webhook-signature': `v1,old v1,${signature}` }
    return fetch(`${app.url}/webhooks/payment`, { method: 'POST', headers, body: tamper(body) })
  }

  it('credits a payment once, however often it is delivered', async () => {
    const responses = await Promise.all([deliver('ann'), deliver('ann')])
    await app.getRun(webhook.creditPayment, 'ann').result()
    responses.push(await deliver('ann', { ageSeconds: 5 }))
    expect(responses.map(({ status }) => status)).toEqual([204, 204, 204])
    expect(await app.entity(webhook.Account, 'ann').query('cents')).toBe(500)
  })

  it.each([
    ['another secret', { secret: randomBytes(24) }],
    ['a changed body', { tamper: (body: string) => body.replace('500', '900') }],
    ['an old timestamp', { ageSeconds: 600 }],
  ])('refuses a delivery with %s', async (_, options) => {
    expect((await deliver('bob', options)).status).toBe(401)
  })
})
