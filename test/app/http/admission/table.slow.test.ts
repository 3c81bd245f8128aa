// Each limit and guard against each transport. The gateways are real, but their limits run on a clock that the tests move.
import { json } from 'node:stream/consumers'
import { afterAll, beforeAll, describe, expect, it, onTestFinished } from 'vitest'
import { z } from 'zod'
import { HttpGateway } from '../../../../src/app/http/gateway.js'
import { type GatewayLimits, gatewayLimits } from '../../../../src/app/http/limits.js'
import {
  type AccessRule,
  type ClientQuota,
  entity,
  expose,
  exposeList,
  fromNodeHandler,
  type HttpOptions,
  RejectedError,
  type RunningApp,
  workflow,
} from '../../../../src/app/index.js'
import { PrometheusHostMetrics } from '../../../../src/app/process/monitoring/prometheus.js'
import { realClock } from '../../../../src/client/real-ports.js'
import { silentLogger } from '../../../../src/common/base/ports.js'
import { type LocalCluster, startLocalCluster } from '../../../../src/testing/index.js'
import { openApp } from '../fixtures.js'
import {
  type Answer,
  TRANSPORTS as ENTITY_TRANSPORTS,
  type TransportName as EntityTransportName,
  LIST_TRANSPORTS,
  Visitor,
} from './visitor.js'

let slowVisits = 0

/** Uses 25 ms of CPU time for a row that starts with `slow`. */
function visit(row: unknown): number {
  if (!String(row).startsWith('slow')) return 0
  slowVisits++
  const before = process.cpuUsage()
  const endMs = performance.now() + 25
  while (performance.now() < endMs || cpuMsSince(before) < 25);
  return 0
}

/** System time counts too, because on some machines it is most of the cost of asking. */
function cpuMsSince(before: NodeJS.CpuUsage): number {
  const { user, system } = process.cpuUsage(before)
  return (user + system) / 1_000
}

const Sheet = entity(
  'sheet',
  {
    shards: 1,
    initialState: () => ({ edits: 0, title: '' }),
    indexes: { row: { on: ['title'] } },
    events: { edited: (state) => void state.edits++ },
  },
  {
    schemas: { write: [z.unknown()], row: [z.unknown()] },
    createdBy: 'any',
    commands: { write: (_ctx, row: unknown) => void visit(row), edit: (ctx) => ctx.emit('edited') },
    views: {
      row: ({ edits }, row: unknown) => edits + visit(row),
      mine: { perCaller: ({ caller }) => caller },
      slow: ({ edits }) => edits + visit('slow'),
      large: () => 'x'.repeat(50_000),
    },
  },
)
const report = workflow(
  'report',
  { shards: 1, input: z.unknown(), signals: { go: z.unknown() } },
  async () => 'a secret',
)

const TRANSPORTS = { ...ENTITY_TRANSPORTS, ...LIST_TRANSPORTS }
type TransportName = keyof typeof TRANSPORTS

const TO_ENTITIES = Object.keys(ENTITY_TRANSPORTS) as EntityTransportName[]
const ALL = Object.keys(TRANSPORTS) as TransportName[]
const COMMANDS: TransportName[] = ['a POST', "a socket's call"]
const VIEWS = ALL.filter((name) => !COMMANDS.includes(name))
const WATCHES = ALL.filter((name) => /stream|watch/.test(name))
/** Each list counts as an entity of its own, and socket/growing-lists.slow.test.ts has the limit on its lengths. */
const ENTITY_WATCHES = WATCHES.filter((name) => name in ENTITY_TRANSPORTS)
const CONNECTIONS: TransportName[] = ALL.filter((name) => !/GET|POST/.test(name))
const PARTS = { commands: ['write', 'edit'], views: ['row', 'mine', 'slow', 'large'] } as const
const [OFFICE, HOME] = ['192.0.2.1', '192.0.2.2']
const OK = { code: 'OK' }

let cluster: LocalCluster
let app: RunningApp

beforeAll(async () => {
  cluster = await startLocalCluster({ nodes: 1 })
  app = await openApp(cluster, { modules: [Sheet, report] })
})
afterAll(async () => {
  await app.close()
  await cluster.stop()
})

function exposeSheet(authorize: AccessRule = 'everybody') {
  return [
    expose(Sheet, { ...PARTS, authorize }),
    exposeList(Sheet, 'row', {
      schemas: [z.unknown()],
      prefix: (_, row) => [String(row).slice(0, 9)],
      limit: 20,
      authorize,
    }),
  ]
}

async function startGateway(options: HttpOptions = {}, limits: Partial<GatewayLimits> = {}) {
  const time = { nowMs: 0 }
  const metrics = new PrometheusHostMetrics('shop', realClock)
  const run = <T>(_: unknown, action: () => T) => action()
  const gateway = new HttpGateway(
    {
      app,
      metrics,
      db: cluster.db,
      name: 'shop',
      graceMs: 0,
      clock: { ...realClock, monotonicMs: () => time.nowMs },
      logger: silentLogger,
      limits: { ...gatewayLimits, ...limits },
      random: { next: Math.random },
      newRunId: () => app.idempotencyKey(),
      userCode: { runEntity: run, runHandler: run },
    },
    {
      expose: exposeSheet(),
      authenticate: ({ headers }) => headers.get('from'),
      trustedProxies: ['127.0.0.1'],
      ...options,
    },
  )
  onTestFinished(() => gateway.close())
  const url = await gateway.listen({ host: '127.0.0.1', port: 0 })
  const visitor = (caller: string | null, address = OFFICE, headers = {}) =>
    new Visitor(url, { headers: { 'x-forwarded-for': address, ...(caller && { from: caller }), ...headers } })
  return { visitor, metrics, time }
}

function attempt(transport: TransportName, visitor: Visitor, argument: unknown = 0): Promise<Answer> {
  const name = COMMANDS.includes(transport) ? 'write' : 'row'
  return TRANSPORTS[transport](visitor, { type: 'sheet', id: 'a', name, args: JSON.stringify([argument]) })
}

/** Repeats a request, and returns the first answer that is not a success. */
async function firstRefusal(request: (count: number) => Promise<Answer>): Promise<Answer> {
  for (let count = 0; count < 30; count++) {
    const answer = await request(count)
    if (answer.code !== 'OK') return answer
  }
  return OK
}

const LIMITS: { limit: keyof ClientQuota; value: number; transports: TransportName[]; padding?: number }[] = [
  { limit: 'callsPerSecond', value: 2, transports: ALL, padding: 4_100 },
  { limit: 'connections', value: 2, transports: CONNECTIONS },
  { limit: 'watches', value: 2, transports: WATCHES },
  { limit: 'feedsPerEntity', value: 2, transports: ENTITY_WATCHES },
  { limit: 'memoryMb', value: 2, transports: WATCHES, padding: 8_000 },
]

/** Whom a limit applies to, how an attacker tries to get around it, and the nearest visitor that it must not affect. */
const SCOPES = [
  {
    scope: 'caller',
    option: 'perCaller',
    attacker: (n: number) => ['eve', `192.0.2.${n + 1}`],
    honest: ['ann', OFFICE],
  },
  { scope: 'anonymous', option: 'perAddress', attacker: () => [null, OFFICE], honest: ['ann', OFFICE] },
  {
    scope: 'address',
    option: 'perAddress',
    attacker: (n: number) => [`guest ${n}`, `2001:db8::${n}`],
    honest: [null, HOME],
  },
] satisfies { scope: string; option: string; attacker(n: number): Who; honest: Who }[]
type Who = [caller: string | null, address: string]

describe.each(LIMITS)('the limit $limit', ({ limit, value, transports, padding = 0 }) => {
  const argument = (count: number) => String(count).padEnd(padding, 'x')

  describe.each(SCOPES)('of the scope $scope', ({ scope, option, attacker, honest }) => {
    it.each(transports)('refuses %s of the attacker alone, and is counted', async (transport) => {
      const { visitor, metrics } = await startGateway({ clientLimits: { [option]: { [limit]: value } } })
      const refusal = await firstRefusal((n) => attempt(transport, visitor(...(attacker(n) as Who)), argument(n)))
      expect(refusal).toMatchObject({ code: 'OVERLOADED', ...(!transport.includes('socket') && { status: 429 }) })
      expect(await metrics.render()).toContain(
        `client_limit_hits_total{scope="${scope}",limit="${limit}",app="shop"} 1`,
      )
      expect(await attempt(transport, visitor(...(honest as Who)))).toMatchObject(OK)
    })
  })

  it('is shared by streams and sockets, and ends after the client has stopped', async () => {
    const { visitor, time } = await startGateway({ clientLimits: { perCaller: { [limit]: value } } })
    const eve = visitor('eve')
    await firstRefusal((n) => attempt('an event stream', eve, argument(n)))
    const watch = () => attempt("a socket's watch", eve, argument(99))
    expect((await watch()).message).toContain(`clientLimits.perCaller.${limit}`)
    const watchLater = () => {
      eve.leave()
      time.nowMs += 30_000
      return watch()
    }
    await expect.poll(watchLater).toMatchObject(OK)
  })
})

describe('the limit cpuMsPerSecond', () => {
  const perCaller = { cpuMsPerSecond: 1 }
  let offices = 0

  /** The host outlives a test, and remembers its clients. */
  function newOffice(): { address: string; eve: string; ann: string } {
    offices++
    slowVisits = 0
    return { address: `198.51.100.${offices}`, eve: `eve ${offices}`, ann: `ann ${offices}` }
  }

  it.each(TO_ENTITIES)(
    "runs only the first of a caller's burst of %s, and serves the rest of its office",
    async (transport) => {
      const { visitor } = await startGateway({ clientLimits: { perCaller, perAddress: { cpuMsPerSecond: 20 } } })
      const { address, eve, ann } = newOffice()
      const burst = Array.from({ length: 10 }, (_, n) => attempt(transport, visitor(eve, address), `slow ${eve} ${n}`))
      const refusals = (await Promise.all(burst)).filter(({ message }) => message?.includes('perCaller.cpuMsPerSecond'))
      expect(slowVisits).toBe(1)
      expect(refusals.length).toBeGreaterThanOrEqual(9)
      expect(await attempt(transport, visitor(ann, address))).toMatchObject(OK)
    },
  )

  describe.each([
    ['anonymous visitors', () => null],
    ['callers', (n: number) => `guest ${offices} ${n}`],
  ])('of an address counts all its %s', (_, nameOf) => {
    it.each(TO_ENTITIES)('for %s', async (transport) => {
      const { visitor } = await startGateway({ clientLimits: { perAddress: { cpuMsPerSecond: 1 } } })
      const { address } = newOffice()
      const refusal = await firstRefusal((n) => attempt(transport, visitor(nameOf(n), address), `slow ${address} ${n}`))
      expect(refusal).toMatchObject({ code: 'OVERLOADED', ...(!CONNECTIONS.includes(transport) && { status: 429 }) })
      expect(await attempt(transport, visitor(null, newOffice().address))).toMatchObject(OK)
    })
  })

  it.each(TO_ENTITIES.filter((name) => WATCHES.includes(name)))(
    "counts what the changes of others cost in a caller's watch through %s",
    async (transport) => {
      const { visitor } = await startGateway({ clientLimits: { perCaller: { cpuMsPerSecond: 20 } } })
      const { address, eve } = newOffice()
      await TRANSPORTS[transport](visitor(eve, address), { type: 'sheet', id: eve, name: 'row', args: '["slow"]' })
      for (let edits = 0; edits < 20; edits++) await app.entity(Sheet, eve).edit()
      expect(slowVisits).toBeGreaterThan(1)
      expect(slowVisits).toBeLessThan(10)
    },
  )

  it('serves the commands of a caller whose watch the changes of others have made expensive', async () => {
    const { visitor } = await startGateway({ clientLimits: { perCaller: { cpuMsPerSecond: 15 } } })
    const { address, ann } = newOffice()
    await TRANSPORTS["a socket's watch"](visitor(ann, address), {
      type: 'sheet',
      id: ann,
      name: 'row',
      args: '["slow"]',
    })
    await Promise.all(Array.from({ length: 20 }, () => app.entity(Sheet, ann).edit()))
    expect(await attempt('a POST', visitor(ann, address))).toMatchObject(OK)
  })

  it('charges a command for the shared views that it makes run', async () => {
    const { visitor } = await startGateway({ clientLimits: { perCaller: { cpuMsPerSecond: 5 } } })
    const { address, eve, ann } = newOffice()
    const sheet = { type: 'sheet', id: eve }
    await TRANSPORTS["a socket's watch"](visitor(ann, address), { ...sheet, name: 'slow' })
    for (let edits = 0; edits < 12; edits++)
      await TRANSPORTS['a POST'](visitor(eve, address), { ...sheet, name: 'edit' })
    expect(slowVisits).toBeGreaterThan(1)
    expect(slowVisits).toBeLessThan(8)
  })

  it('charges a watcher for the first value of a shared view', async () => {
    const { visitor } = await startGateway({ clientLimits: { perCaller } })
    const { address, eve } = newOffice()
    for (const n of [1, 2, 3])
      await TRANSPORTS["a socket's watch"](visitor(eve, address), { type: 'sheet', id: `${eve} ${n}`, name: 'slow' })
    expect(slowVisits).toBe(1)
  })

  it('keeps up the watchers who share the feed of a throttled caller', async () => {
    const { visitor } = await startGateway({ clientLimits: { perCaller } })
    const { address, eve } = newOffice()
    await TRANSPORTS['an event stream'](visitor(eve, address), { type: 'sheet', id: eve, name: 'row', args: '[1]' })
    const sheet = app.entity(Sheet, eve)
    const updates = sheet.watch(['row', 1])[Symbol.asyncIterator]()
    await updates.next()
    await attempt('a GET', visitor(eve, address), 'slow')
    await sheet.edit()
    expect((await updates.next()).value).toMatchObject({ value: 1 })
    await updates.return?.()
  })

  it('does not use up the idempotency key of a refused command', async () => {
    const { address, eve } = newOffice()
    const strict = await startGateway({ clientLimits: { perCaller } })
    const lenient = await startGateway({ clientLimits: { perCaller: false } })
    const headers = { 'idempotency-key': 'once' }
    await attempt('a GET', strict.visitor(eve, address), 'slow')
    expect(await attempt('a POST', strict.visitor(eve, address, headers))).toMatchObject({ status: 429 })
    expect(await attempt('a POST', lenient.visitor(eve, address, headers))).toMatchObject(OK)
  })
})

it.each(COMMANDS)("a large body in %s counts toward its client's memory", async (transport) => {
  const { visitor } = await startGateway({ clientLimits: { perCaller: { memoryMb: 1 } } })
  const { code } = await attempt(transport, visitor('eve'), 'x'.repeat(1_200_000))
  expect(code).toBe('OVERLOADED')
})

it("the value of a stream counts toward its client's memory", async () => {
  const { visitor } = await startGateway({ clientLimits: { perCaller: { memoryMb: 1 } } })
  const { message } = await firstRefusal(() => visitor('eve').stream('/sheet/a/large'))
  expect(message).toContain('perCaller.memoryMb')
})

it.each([
  ['ann%40acme', 'ann@acme'],
  ['room%3A1', 'room%3a1'],
  ['~ann', '%7Eann'],
  ["o'hara", 'o%27hara'],
  ['%C3%A9', '%c3%A9'],
])('middleware on the id %s cannot be passed as %s', async (id, other) => {
  const { visitor } = await startGateway()
  expect(await visitor(null).ask('GET', `/sheet/${id}/mine`)).toMatchObject(OK)
  const refusal = await visitor(null).ask('GET', `/sheet/${other}/mine`)
  expect(refusal).toMatchObject({ status: 400, message: expect.stringContaining(id) })
})

it.each(ENTITY_WATCHES)('a view per caller in %s is a feed for each guest of an address', async (transport) => {
  const { visitor } = await startGateway({ clientLimits: { perAddress: { feedsPerEntity: 2 } } })
  const watch = (n: number) => TRANSPORTS[transport](visitor(`guest ${n}`), { type: 'sheet', id: 'a', name: 'mine' })
  expect((await firstRefusal(watch)).message).toContain('perAddress.feedsPerEntity')
})

it.each(Object.keys(LIST_TRANSPORTS) as TransportName[])('%s costs six calls for 20 rows', async (transport) => {
  const { visitor } = await startGateway({ clientLimits: { perCaller: { callsPerSecond: 2 } } })
  const read = async () => (await attempt(transport, visitor('eve'))).code
  // A burst has 20 calls.
  expect([await read(), await read()]).toEqual(['OK', 'OK'])
  expect([await read(), await read()]).toContain('OVERLOADED')
})

it.each(CONNECTIONS)('a full server makes room for %s at the cost of the address with the most', async (transport) => {
  const { visitor, time } = await startGateway({}, { streamsMax: 4 })
  await firstRefusal(() => attempt(transport, visitor(null)))
  time.nowMs += 1_000
  expect(await attempt(transport, visitor(null, HOME))).toMatchObject(OK)
  expect(await attempt(transport, visitor(null))).toMatchObject({ code: 'OVERLOADED' })
})

it.each([
  ['a fetch route', '/own', () => new Response()],
  ['a node:http route', '/own', fromNodeHandler((_, response) => response.end())],
  ['a file', '/-/client.js', undefined],
])("%s counts toward its address's rate", async (_, path, fetch) => {
  const { visitor } = await startGateway({ fetch, clientLimits: { perAddress: { callsPerSecond: 1 } } })
  expect(await firstRefusal(() => visitor(null).ask('GET', path))).toMatchObject({ status: 429 })
  expect((await visitor(null).send('GET', path)).headers['retry-after']).toBe('1')
})

it('closes the connections of an address beyond its limit, although they send nothing', async () => {
  const options = { trustedProxies: [], clientLimits: { perAddress: { connections: 2 } } }
  const { visitor, metrics } = await startGateway(options, { requestConnectionsMax: 1, stallMs: 600_000 })
  const closed: number[] = []
  for (const n of [1, 2, 3, 4]) await visitor(null).openIdle(() => closed.push(n))
  await expect.poll(() => closed).toEqual([4])
  expect(await metrics.render()).toContain('{scope="address",limit="connections",app="shop"} 1')
})

interface Guard {
  readonly what: string
  readonly code: string
  readonly options?: HttpOptions
  readonly headers?: object
  readonly argument?: unknown
  readonly transports?: TransportName[]
}

const FRIEND = 'https://friend.example'
const GUARDS: Guard[] = [
  { what: 'a type that is not exposed', code: 'NOT_FOUND', options: { expose: [] } },
  {
    what: 'a refused login',
    code: 'UNAUTHENTICATED',
    options: { authenticate: () => Promise.reject(new RejectedError('UNAUTHENTICATED')) },
  },
  {
    what: 'an expired login',
    code: 'UNAUTHENTICATED',
    options: { authenticate: () => ({ caller: 'eve', expiresAt: 1 }) },
  },
  {
    what: 'a denial by authorize',
    code: 'PERMISSION_DENIED',
    options: { expose: exposeSheet(() => false) },
  },
  { what: "another site's page", code: 'PERMISSION_DENIED', headers: { origin: 'https://evil.example' } },
  { what: 'a rebound Host', code: 'PERMISSION_DENIED', headers: { host: 'evil.example' } },
  {
    what: 'a site in cors that sends cookies without a preflight',
    code: 'PERMISSION_DENIED',
    options: { cors: { origins: [FRIEND] } },
    headers: { origin: FRIEND, 'content-type': 'text/plain' },
    // A browser does not let the page read the response to a GET that had cookies.
    transports: ALL.filter((name) => !/GET|stream/.test(name)),
  },
  { what: 'an integer of 5,000 digits', code: 'INVALID_ARGUMENT', argument: { $bigint: '9'.repeat(5_000) } },
  { what: 'long arguments of a view', code: 'TOO_LARGE', argument: 'x'.repeat(9_000), transports: VIEWS },
  { what: 'too many JSON values', code: 'TOO_LARGE', argument: Array(100_001).fill(0), transports: COMMANDS },
]

describe.each(GUARDS)('$what', ({ code, options, headers, argument, transports = ALL }) => {
  it.each(transports)(`gets ${code} in %s`, async (transport) => {
    const { visitor } = await startGateway(options)
    expect(await attempt(transport, visitor('eve', OFFICE, headers), argument)).toMatchObject({ code })
  })
})

describe.each([
  ['without trusted proxies', [], '127.0.0.1'],
  ['behind a trusted proxy', ['127.0.0.0/8'], OFFICE],
])('a forged X-Forwarded-For %s', (_, trustedProxies, address) => {
  const forged = `10.6.6.6, ${OFFICE}`

  it.each(ALL)('does not deceive the hooks of %s', async (transport) => {
    const seen: unknown[] = []
    const { visitor } = await startGateway({
      trustedProxies,
      authenticate({ headers }, client) {
        seen.push(client.address, headers.get('x-forwarded-for'))
        return null
      },
      expose: exposeSheet((access) => access.address === address),
    })
    expect(await attempt(transport, visitor(null, forged))).toMatchObject(OK)
    expect(new Set(seen)).toEqual(new Set([address]))
  })

  it.each<[string, HttpOptions['fetch']]>([
    ['fetch', (_request, context) => Response.json(context.address)],
    ['node:http', fromNodeHandler(({ headers }, response) => response.end(`"${headers['x-forwarded-for']}"`))],
  ])('does not deceive a %s route', async (_kind, fetch) => {
    const { visitor } = await startGateway({ trustedProxies, fetch })
    expect(await json(await visitor(null, forged).send('GET', '/'))).toBe(address)
  })
})

describe('a run with an id that its caller has chosen', () => {
  type Use = (visitor: Visitor, id: string) => Promise<Answer>
  const route =
    (method: string, suffix: string): Use =>
    (visitor, id) =>
      visitor.ask(method, `/-/runs/report/${id}${suffix}`, method === 'PUT' ? '[]' : undefined)
  const message =
    (op: string, fields = {}): Use =>
    (visitor, id) =>
      visitor.openSocket().ask(op, { type: 'report', id, ...fields })
  const STARTS = { PUT: route('PUT', ''), 'a socket': message('start') }
  const USES = {
    'GET result': route('GET', '/result?wait=30s'),
    'GET history': route('GET', '/history'),
    'the stream of output': (visitor, id) => visitor.stream(`/-/runs/report/${id}/output`),
    'POST signal': route('POST', '/signals/go'),
    'POST cancel': route('POST', '/cancel'),
    "a socket's result": message('result'),
    "a socket's output": message('output'),
    "a socket's signal": message('signal', { name: 'go' }),
    "a socket's cancel": message('cancel', { args: 'null' }),
  } satisfies Record<string, Use>
  const options = {
    expose: [
      expose(report, {
        operations: ['start', 'result', 'output', 'history', 'cancel'],
        signals: ['go'],
        authorizeId: () => true,
        authorize: 'everybody',
      }),
    ],
  }

  describe.each(Object.entries(STARTS))('and has started with %s', (_, start) => {
    it.each(Object.entries(USES))('hides the run from everybody else, in %s', async (_use, use) => {
      const { visitor } = await startGateway(options)
      const id = crypto.randomUUID()
      await start(visitor('ann'), id)
      const answers = await Promise.all([null, 'eve', 'ann'].map((caller) => use(visitor(caller), id)))
      expect(answers.map(({ code }) => code === 'NOT_FOUND')).toEqual([true, true, false])
    })

    it('can be started again only by that caller', async () => {
      const { visitor } = await startGateway(options)
      const id = crypto.randomUUID()
      const codes = []
      for (const caller of ['ann', 'eve', null, 'ann']) codes.push((await start(visitor(caller), id)).code)
      expect(codes).toEqual(['OK', 'ALREADY_STARTED', 'ALREADY_STARTED', 'OK'])
    })
  })

  it.each(Object.entries(USES).filter(([name]) => name !== 'GET history'))(
    'hides the run from %s that was waiting for the start',
    async (_, use) => {
      const { visitor } = await startGateway(options)
      const id = crypto.randomUUID()
      const early = use(visitor('eve'), id)
      await USES['GET history'](visitor('eve'), id)
      await STARTS['a socket'](visitor('ann'), id)
      expect(await early).toMatchObject({ code: 'NOT_FOUND' })
    },
  )
})

it.each([
  ['GET', '/sheet/a/write', 'POST'],
  ['POST', '/sheet/a/row', 'GET, HEAD'],
  ['DELETE', '/sheet/a/row', 'GET, HEAD'],
  ['POST', '/-/client.js', 'GET, HEAD'],
])('%s %s gets 405, and names the right method', async (method, path, allow) => {
  const { visitor } = await startGateway()
  expect(await visitor(null).send(method, path)).toMatchObject({ statusCode: 405, headers: { allow } })
})
