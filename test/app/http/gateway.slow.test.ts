import { once } from 'node:events'
import { Agent, type IncomingMessage, request } from 'node:http'
import { text } from 'node:stream/consumers'
import { afterAll, beforeAll, describe, expect, it, onTestFinished, vi } from 'vitest'
import { z } from 'zod'
import { HttpGateway } from '../../../src/app/http/gateway.js'
import { type GatewayLimits, gatewayLimits } from '../../../src/app/http/limits.js'
import { fromNodeHandler, type NodeHandler } from '../../../src/app/http/node-handler.js'
import {
  type App,
  createApp,
  entity,
  expose,
  type HttpOptions,
  RejectedError,
  type RunningApp,
} from '../../../src/app/index.js'
import { RESERVED_NAMES } from '../../../src/app/model/entity/definition.js'
import { ProcessUserCodeRunner } from '../../../src/app/process/user-code.js'
import { realClock } from '../../../src/client/real-ports.js'
import { type ErrorCode, HoldfastError } from '../../../src/common/base/errors.js'
import { toLeveledLogger } from '../../../src/common/base/logger.js'
import { silentLogger } from '../../../src/common/base/ports.js'
import { type LocalCluster, startLocalCluster } from '../../../src/testing/index.js'

const Box = entity(
  'box',
  {
    initialState: () => ({ value: null as unknown, count: 0 }),
    events: { set: (s, value: unknown) => void Object.assign(s, { value, count: s.count + 1 }) },
    shards: 1,
  },
  {
    commands: {
      set(ctx, value: unknown) {
        ctx.emit('set', value)
        return [ctx.caller, ctx.state.count]
      },
      reject() {
        throw new RejectedError('NO', { max: 1n })
      },
      crash() {
        throw new Error('a bug')
      },
    },
    views: {
      value(s) {
        if (s.value === 'secret') throw new RejectedError('HIDDEN')
        return s.value
      },
      echo: { perCaller: ({ caller }, text: string) => [caller, text] },
    },
    schemas: { set: [z.unknown()], echo: [z.string()] },
  },
)

const EXPOSED = [
  expose(Box, { commands: ['set', 'reject', 'crash'], views: ['value', 'echo'], authorize: 'everybody' }),
]
const Fake = entity(
  'a',
  { initialState: () => ({}), events: {} },
  { schemas: { fail: [z.string()] }, commands: { fail(_, _code: string) {}, slow() {} }, views: { c: () => 0 } },
)

const LONG = { timeout: 60_000, interval: 5 }
const NATIVE_GLOBALS = [Request, Response]
const STREAM = { accept: 'text/event-stream' }
let cluster: LocalCluster
let app: RunningApp

beforeAll(async () => {
  cluster = await startLocalCluster({ nodes: 1 })
  app = await createApp(cluster.db, {
    name: 'gateway',
    modules: [Box],
    http: '127.0.0.1:0',
    timeout: LONG.timeout,
    watchdogTimeout: 0,
    logger: toLeveledLogger(silentLogger),
    expose: EXPOSED,
    async authenticate({ headers }) {
      const from = headers.get('from')
      if (from === 'banned') throw new RejectedError('BANNED')
      if (from === 'bug') throw new Error('a bug')
      return from
    },
    fetch: fromNodeHandler(({ url }, response) =>
      url === '/bug' ? Promise.reject(new Error('a bug')) : response.end(`"${url}"`),
    ),
  })
})
afterAll(async () => {
  await app.close()
  await cluster.stop()
})

interface RequestOptions {
  readonly url?: string | null
  readonly body?: string | Buffer
  readonly headers?: Record<string, string>
}

async function send(
  line: string,
  { url = app.url, body, headers = {} }: RequestOptions = {},
): Promise<IncomingMessage> {
  const [method, path] = line.split(' ')
  const options = { method, path, headers: { connection: 'keep-alive', ...headers }, agent: false }
  return (await once(request(url!, options).end(body), 'response'))[0]
}

async function fetchJson(line: string, options?: RequestOptions) {
  const response = await send(line, options)
  return { status: response.statusCode, json: JSON.parse(await text(response)), headers: response.headers }
}

async function listen(path: string, headers = {}) {
  const response = await send(`GET ${path}`, { headers: { ...STREAM, ...headers } })
  let all = ''
  response.on('data', (chunk) => {
    all += chunk
  })
  const events = () => [...all.matchAll(/id: ?(.*)\ndata: (.*)\n\n/g)].map(([, id, data]) => [id, JSON.parse(data!)])
  return (count: number) => vi.waitUntil(() => events().length >= count && events(), LONG)
}

const GRACE_MS = 60_000

/** Starts a gateway whose app has one fake entity handle, and whose timers fire only when the test calls them. */
async function fakeGateway(methods: object, limits: Partial<GatewayLimits> = {}, options: HttpOptions = {}) {
  const handle: object = { as: () => handle, withOptions: () => handle, query: async () => 0, ...methods }
  const timers = new Map<() => void, number>()
  const setTimer = (delayMs: number, action: () => void) => {
    timers.set(action, delayMs)
    return () => void timers.delete(action)
  }
  const logs: string[] = []
  const time = { nowMs: 0 }
  const clock = { ...realClock, setTimer, monotonicMs: () => time.nowMs }
  const ports = {
    clock,
    logger: { log: (_: string, line: string) => logs.push(line) },
    limits: { ...gatewayLimits, ...limits },
  }
  const userCode = new ProcessUserCodeRunner(null, silentLogger)
  onTestFinished(() => userCode.close())
  const gateway = new HttpGateway(
    {
      ...ports,
      userCode,
      db: cluster.db,
      name: 'fake',
      graceMs: GRACE_MS,
      random: { next: Math.random },
      newRunId: () => '',
      app: { entity: () => handle, nowMs: () => 0 } as unknown as App,
    },
    { expose: [expose(Fake, { commands: ['fail', 'slow'], views: ['c'], authorize: 'everybody' })], ...options },
  )
  onTestFinished(() => gateway.close())
  const fire = (delayMs: number) => {
    for (const [action, ms] of [...timers]) if (ms === delayMs && timers.delete(action)) action()
  }
  return { gateway, timers, fire, logs, time, url: await gateway.listen({ host: '127.0.0.1', port: 0 }) }
}

async function* silence(_view: unknown, { signal }: { signal: AbortSignal }) {
  yield { revision: 1, value: 0 }
  if (!signal.aborted) await once(signal, 'abort')
}

describe('commands and views over HTTP', () => {
  it('runs a call once per idempotency key and caller', async () => {
    const key = 'order@99999999999999'
    const set = async (from: string) => {
      return (
        await fetchJson('POST /box/a%2Fb/set', { body: '[7]', headers: { from, 'idempotency-key': key } })
      ).json.join()
    }
    expect([await set('ann'), await set('ann'), await set('bob')]).toEqual(['ann,1', 'ann,1', 'bob,2'])
    expect(await app.entity(Box, 'a/b').query('value')).toBe(7)
  })

  it('puts the caller before the arguments of a view', async () => {
    expect((await fetchJson('GET /box/a/echo?args=["bob"]', { headers: { from: 'ann' } })).json).toEqual(['ann', 'bob'])
    expect((await fetchJson('GET /box/a/echo?args=["bob"]')).json).toEqual([null, 'bob'])
  })

  it('round-trips values that JSON cannot represent', async () => {
    await fetchJson('POST /box/odd/set', { body: '[[9007199254740993, {"$bytes":"AQ=="}, {"$number":"Infinity"}]]' })
    const { json } = await fetchJson('GET /box/odd/value')
    expect(json).toEqual([{ $bigint: '9007199254740993' }, { $bytes: 'AQ==' }, { $number: 'Infinity' }])
    expect((await fetchJson('POST /box/odd/reject')).json).toMatchObject({
      code: 'NO',
      details: { max: { $bigint: '1' } },
    })
  })

  it('hides exception messages from the client', async () => {
    expect((await fetchJson('POST /box/a/crash')).json).toMatchObject({
      code: 'COMMAND_FAILED',
      message: "see the server's log",
    })
  })

  it('does not replace the global Request and Response', () => {
    expect([Request, Response]).toEqual(NATIVE_GLOBALS)
  })

  it('decodes an id exactly once, and serves HEAD', async () => {
    await fetchJson('POST /box/x%252F.y/set', { body: '[1]' })
    expect(await app.entity(Box, 'x%2F.y').query('value')).toBe(1)
    expect((await send('HEAD /box/x%252F.y/value')).resume().statusCode).toBe(200)
  })

  it.each([...RESERVED_NAMES, '$add', '__proto__'])('does not serve %s as a command', async (name) => {
    expect((await fetchJson(`POST /box/a/${name}`)).json).toBe(`/box/a/${name}`)
  })

  it('does not resolve a path to another entity than the one that authenticate saw', async () => {
    expect((await fetchJson('POST /box/ann/../bob/set')).json).toBe('/box/ann/../bob/set')
    for (const id of ['.', '..', '%2E%2e', 'ann#', 'ann\\..\\bob']) {
      expect((await send(`POST /box/${id}/set`)).resume().statusCode).toBe(400)
    }
  })

  it('leaves other paths to the node:http handler', async () => {
    expect((await fetchJson('GET /assets/images/a.png')).json).toBe('/assets/images/a.png')
    expect((await fetchJson('GET /bug')).status).toBe(500)
    expect((await fetchJson('GET /', await fakeGateway({}))).status).toBe(404)
  })

  type Case = [status: number, line: string, options?: RequestOptions]
  const SET = 'POST /box/bad/set'
  const bodies = ['5', '[', '[0.12345678901234567890123]', '[{"a":1,"a":2}]', Buffer.from('["\xff"]', 'latin1')]
  const hugeBodies = ['['.repeat(5e4) + ']'.repeat(5e4), `[${'0,'.repeat(5e4)}0]`, `[1.${'0'.repeat(1e6)}1]`]
  it.each<Case>([
    ...[...bodies, ...hugeBodies].map((body): Case => [400, SET, { body }]),
    [400, 'GET /box/%zz/value'],
    [400, 'GET /box/bad/echo?args=["%ff"]'],
    [400, 'GET /box/bad/value?mode=events', { headers: STREAM }],
    [400, 'GET /box/bad/value', { headers: { from: 'box/other' } }],
    [403, SET, { headers: { from: 'banned' } }],
    [403, SET, { headers: { origin: 'http://127.0.0.1:1' } }],
    [403, SET, { headers: { origin: 'null' } }],
    [403, 'GET /', { headers: { host: '127.0.0.1.example.com' } }],
    [409, 'POST /box/bad/reject'],
    [413, SET, { body: '[1]'.padEnd(gatewayLimits.bodyBytesMax + 1) }],
    [500, 'POST /box/bad/crash'],
    [503, SET, { headers: { from: 'bug' } }],
  ])('answers %i to %s (%#)', async (...[status, line, options]) => {
    expect(await fetchJson(line, options)).toMatchObject({ status, json: { mayHaveBeenApplied: false } })
    expect((await app.entity(Box, 'bad').stateAt()).state.count).toBe(0)
  })

  it('distinguishes an unknown outcome from a definite failure', async () => {
    const { url } = await fakeGateway({ fail: (code: ErrorCode) => Promise.reject(new HoldfastError(code, '')) })
    const fail = (code: ErrorCode) => fetchJson('POST /a/b/fail', { url, body: `["${code}"]` })
    expect(await fail('OUTCOME_UNKNOWN')).toMatchObject({ status: 504, json: { mayHaveBeenApplied: true } })
    expect(await fail('DEADLINE_EXCEEDED')).toMatchObject({ status: 503, json: { mayHaveBeenApplied: false } })
  })

  it('listens only on a free loopback address, and ends its streams when the app closes', async () => {
    const at = (http: string) => createApp(cluster.db, { name: 'gateway', http, expose: EXPOSED })
    await expect(at('0.0.0.0:0')).rejects.toMatchObject({ code: 'INVALID_ARGUMENT' })
    await expect(at(new URL(app.url!).host)).rejects.toThrow('EADDRINUSE')
    const gateway = await at('127.0.0.1:0')
    const stream = await send('GET /box/a/value', { url: gateway.url, headers: STREAM })
    await gateway.close()
    expect(await text(stream)).toMatch(/^retry/)
  })
})

describe('server-sent events', () => {
  it('resume with the current value', async () => {
    const first = await listen('/box/resumed/value')
    expect(await first(1)).toEqual([['0', null]])
    for (const value of 'abc') await app.entity(Box, 'resumed').set(value)
    const second = await listen('/box/resumed/value', { 'last-event-id': '1' })
    expect(await second(1)).toEqual([['3', 'c']])
  })

  it('begin with the current value if nothing was missed, because a deploy may have changed the view', async () => {
    await app.entity(Box, 'current').set('a')
    const events = await listen('/box/current/value', { 'last-event-id': '1' })
    expect(await events(1)).toEqual([['1', 'a']])
  })

  it('resume from a revision that a restore of the cluster has lost', async () => {
    await app.entity(Box, 'restored').set('a')
    const events = await listen('/box/restored/value', { 'last-event-id': '9' })
    expect(await events(1)).toEqual([['1', 'a']])
  })

  it('end with a failure event that clears the id, so that reconnecting gets the error status', async () => {
    const events = await listen('/box/hidden/value')
    await events(1)
    await app.entity(Box, 'hidden').set('secret')
    expect((await events(2))[1]).toMatchObject(['', { code: 'HIDDEN' }])
    expect((await fetchJson('GET /box/hidden/value', { headers: STREAM })).status).toBe(409)
  })

  it('report server errors with status 200, so that browsers reconnect', async () => {
    const { url } = await fakeGateway({ query: () => Promise.reject(new HoldfastError('UNAVAILABLE', '')) })
    const response = await send('GET /a/b/c', { url, headers: STREAM })
    expect([response.statusCode, await text(response)]).toEqual([200, expect.stringContaining('event: failure')])
  })
})

describe('a stream ends', () => {
  const failure = (code: string) => `event: failure\nid:\ndata: {"code":"${code}"`
  it.each([
    ['logs out', () => null, 'UNAUTHENTICATED'],
    ['becomes another user', () => 'bob', 'UNAUTHENTICATED'],
    ['is banned', () => Promise.reject(new RejectedError('BANNED')), 'PERMISSION_DENIED'],
    ['has an expired session', () => ({ caller: 'ann', expiresAt: 0 }), 'UNAUTHENTICATED'],
    ['cannot be checked', () => new Promise<never>(() => {}), 'UNAVAILABLE'],
  ])('if its caller %s, even though the view does not change', async (_, later, code) => {
    const authenticate = vi.fn<NonNullable<HttpOptions['authenticate']>>(later).mockReturnValueOnce('ann')
    const { url, fire } = await fakeGateway({ watch: silence }, {}, { authenticate })
    const stream = await send('GET /a/b/c', { url, headers: STREAM })
    fire(gatewayLimits.reauthenticateMs)
    if (code === 'UNAVAILABLE') fire(gatewayLimits.reauthenticateMs)
    expect(await text(stream)).toContain(failure(code))
  })

  it('if its caller is no longer authorized', async () => {
    const authorize = vi.fn(() => false).mockReturnValueOnce(true)
    const { url, fire } = await fakeGateway(
      { watch: silence },
      {},
      { expose: [expose(Fake, { views: ['c'], authorize })] },
    )
    const stream = await send('GET /a/b/c', { url, headers: STREAM })
    fire(gatewayLimits.reauthenticateMs)
    expect(await text(stream)).toContain(failure('PERMISSION_DENIED'))
  })

  it('without a failure after maxStreamDuration, so that the browser resumes it', async () => {
    const { url, fire } = await fakeGateway({ watch: silence }, {}, { maxStreamDuration: '7s' })
    const stream = await send('GET /a/b/c', { url, headers: STREAM })
    fire(gatewayLimits.reauthenticateMs)
    fire(7_000)
    expect(await text(stream)).toBe('retry: 500\n\nid: 1\ndata: 0\n\n')
  })
})

describe('gateway limits', () => {
  it('stops pulling updates for a stalled client, and then disconnects it', async () => {
    let taken = 0
    const { url, timers, fire } = await fakeGateway({
      async *watch(_view: unknown, { signal }: { signal: AbortSignal }) {
        while (!signal.aborted && taken < 100) yield { revision: ++taken, value: 'x'.repeat(1e6) }
      },
    })
    await send('GET /a/b/c', { url, headers: STREAM })
    await vi.waitUntil(() => {
      fire(gatewayLimits.stallMs)
      return timers.size === 0
    }, LONG)
    expect(taken).toBeLessThan(100)
  })

  it.each([
    [{ heldBytesMax: gatewayLimits.requestBytes * 1.5 }, 'OVERLOADED'],
    [{ connectionsMax: 1 }, 'closed'],
  ])('rejects requests beyond %o until a stream is closed', async (limits, rejection) => {
    const { url } = await fakeGateway({ watch: silence }, limits)
    const query = async () => (await fetchJson('GET /a/b/c', { url }).catch(() => ({ json: { code: 'closed' } }))).json
    const stream = await send('GET /a/b/c', { url, headers: STREAM })
    expect((await query()).code).toBe(rejection)
    stream.destroy()
    await vi.waitUntil(async () => (await query()) === 0, LONG)
  })

  describe('with cors, a route of a node:http handler', () => {
    const origin = 'https://friend.example'
    const cors = { origins: [origin] }
    const handler: NodeHandler = ({ url }, response) =>
      url === '/bug' ? Promise.reject(new Error('a bug')) : response.end()
    async function fetchOwn(line: string, headers: Record<string, string>, options: HttpOptions = { cors }) {
      const { url } = await fakeGateway({}, {}, { ...options, fetch: fromNodeHandler(handler) })
      const [method, path] = line.split(' ') as [string, string]
      return fetch(url + path, { method, headers })
    }

    it.each<[number, string, Record<string, string>, HttpOptions?]>([
      [200, 'GET /page', {}],
      [200, 'GET /page', {}, { cors: { origins: ['*'] } }],
      [200, 'DELETE /page', {}],
      [200, 'OPTIONS /page', {}],
      [500, 'GET /bug', {}],
      [200, 'POST /page', { 'content-type': 'image/png' }],
      [403, 'POST /page', {}],
      [403, 'POST /page', { 'content-type': 'Text/Plain; a=application/json' }],
      [403, 'POST /page', { 'content-type': 'multipart/form-data' }],
      [200, 'POST /page', { 'content-type': 'multipart/form-data' }, { cors: { ...cors, credentials: true } }],
    ])('gives a listed site a readable %i for %s %j %j', async (status, line, headers, options = { cors }) => {
      const response = await fetchOwn(line, { origin, ...headers }, options)
      expect([response.status, response.headers.get('access-control-allow-origin')]).toEqual([status, origin])
    })

    it('has its preflight answered, for any method', async () => {
      const { status, headers } = await fetchOwn('OPTIONS /bug', { origin, 'access-control-request-method': 'PATCH' })
      expect([status, headers.get('access-control-allow-methods')]).toEqual([204, 'PATCH'])
    })

    it('refuses a site that is not listed', async () => {
      const { status, headers } = await fetchOwn('GET /page', { origin: 'https://evil.example' })
      expect([status, headers.get('access-control-allow-origin')]).toEqual([403, null])
    })

    it('tells caches that it varies by origin, even if the request has none', async () => {
      expect((await fetchOwn('GET /page', {})).headers.get('vary')).toBe('Origin')
    })
  })

  it('frees the memory of a request whose node:http handler never returns, once its client has left', async () => {
    const handler: NodeHandler = (_, response) => new Promise(() => response.flushHeaders())
    const { url } = await fakeGateway(
      {},
      { heldBytesMax: gatewayLimits.requestBytes * 1.5 },
      { fetch: fromNodeHandler(handler) },
    )
    const hanging = await send('GET /page', { url })
    expect((await fetchJson('GET /a/b/c', { url })).status).toBe(503)
    hanging.destroy()
    await vi.waitUntil(async () => (await fetchJson('GET /a/b/c', { url })).status === 200, LONG)
  })

  it('finishes calls in flight when it closes, including one whose body is still arriving', async () => {
    const replies: ((value: number) => void)[] = []
    const { url, gateway } = await fakeGateway({ slow: () => new Promise((resolve) => replies.push(resolve)) })
    const unfinished = request(`${url}/a/b/slow`, { method: 'POST', headers: { expect: '100-continue' } })
    await once(unfinished, 'continue')
    const answer = fetchJson('POST /a/b/slow', { url })
    await vi.waitUntil(() => replies.length === 1, LONG)
    const closed = gateway.close()
    const uploaded = once(unfinished.end('[]'), 'response')
    await vi.waitUntil(() => replies.length === 2, LONG)
    for (const reply of replies) reply(7)
    expect((await uploaded)[0]).toMatchObject({ statusCode: 200, headers: { connection: 'close' } })
    expect(await answer).toMatchObject({ json: 7, headers: { connection: 'close' } })
    await closed
  })

  it('gives streamed responses the grace period when it closes, and logs those that it cuts off', async () => {
    const responses: { end(text: string): unknown }[] = []
    const handler: NodeHandler = (_, response) => {
      response.write('first ')
      responses.push(response)
    }
    const { url, gateway, fire, logs } = await fakeGateway({}, {}, { fetch: fromNodeHandler(handler) })
    const finishing = await send('GET /page', { url })
    const endless = await send('GET /page', { url })
    const closed = gateway.close()
    fire(gatewayLimits.stallMs)
    responses[0]!.end('last')
    expect(await text(finishing)).toBe('first last')
    fire(GRACE_MS)
    await expect(text(endless)).rejects.toThrow('aborted')
    expect(logs).toEqual(['1 HTTP request was cut off at shutdown, after the grace period of 60 s'])
    await closed
  })

  it.each([
    ['its own route', '/page', 'page'],
    ['a command', '/a/b/slow', '7\n'],
  ])('serves a last request for %s on a connection whose stream outlived the close', async (_, path, answer) => {
    const streams: { end(): unknown }[] = []
    const handler: NodeHandler = ({ url }, response) => {
      if (url === '/page') return void response.end('page')
      response.write('first')
      streams.push(response)
    }
    const { url, gateway } = await fakeGateway({ slow: () => 7 }, {}, { fetch: fromNodeHandler(handler) })
    const agent = new Agent({ keepAlive: true, maxSockets: 1 })
    const [stream] = await once(request(`${url}/stream`, { agent }).end(), 'response')
    const closed = gateway.close()
    const next = once(request(url + path, { agent, method: 'POST' }).end(), 'response')
    stream.resume()
    streams[0]!.end()
    const [last] = await next
    expect([await text(last), last.headers.connection]).toEqual([answer, 'close'])
    await closed
  })

  it('drops a slow upload to make room for other requests', async () => {
    const heldBytesMax = gatewayLimits.requestBytes * 2 + 1_000
    const { url, time } = await fakeGateway({ slow: () => 7 }, { heldBytesMax })
    const hog = request(`${url}/a/b/slow`, { method: 'POST', headers: { 'content-length': 3_000 } })
    const refused = once(hog, 'response')
    hog.write(' '.repeat(2_000))
    const status = async () => (await fetchJson('POST /a/b/slow', { url })).status
    await vi.waitUntil(async () => (await status()) === 503, LONG)
    time.nowMs += 1_000
    expect(await status()).toBe(200)
    expect((await refused)[0].statusCode).toBe(503)
    hog.destroy()
  })
})
