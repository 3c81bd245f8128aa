// Every kind of request, on every transport, against every check.
import { once } from 'node:events'
import { createServer, type Server } from 'node:http'
import type { AddressInfo } from 'node:net'
import { createAdaptorServer } from '@hono/node-server'
import express from 'express'
import Fastify from 'fastify'
import { Hono } from 'hono'
import { afterAll, beforeAll, describe, expect, it, onTestFinished, vi } from 'vitest'
import { z } from 'zod'
import { generatedRunId } from '../../../../src/app/http/run-ids.js'
import {
  type Exposure,
  entity,
  expose,
  exposeList,
  type HttpAccess,
  type HttpHandler,
  type HttpHandlerOptions,
  RejectedError,
  type RunningApp,
  workflow,
} from '../../../../src/app/index.js'
import { type LocalCluster, startLocalCluster } from '../../../../src/testing/index.js'
import { WAIT } from '../../../support/wait.js'
import { type Answer, Visitor } from '../admission/visitor.js'
import { serveToClusterUser } from '../cluster-users.js'
import { openApp } from '../fixtures.js'

/** A rule that saw the client's text instead of the parsed number would refuse everybody. */
const Amount = z.string().regex(/^\d$/).transform(Number)

const Room = entity(
  'room',
  { shards: 1, initialState: () => ({ size: 1 }), events: {}, indexes: { bySize: { on: ['size'] } } },
  {
    createdBy: ['open'],
    schemas: { book: [Amount], fits: [Amount] },
    commands: { book(_, _guests: number) {}, open() {} },
    views: { fits: ({ size }, guests: number) => guests <= size, size: ({ size }) => size },
    presence: { onConnect() {} },
    live: {
      input: z.int(),
      initialState: () => ({}),
      tick() {},
      schemas: { near: [Amount] },
      views: { near: (_, meters: number) => meters },
    },
  },
)

const trip = workflow(
  'trip',
  { shards: 1, input: Amount, signals: { tip: Amount }, updates: { extend: { input: Amount }, ping: {} } },
  async (ctx) => {
    ctx.publish('stage', 'booked')
    ctx.onUpdate('extend', () => {})
    ctx.onUpdate('ping', () => {})
    await ctx.condition(() => false)
  },
)
const wakeUp = workflow('wake-up', { shards: 1 }, async () => {})

/** The caller `banned` passes every check except this one. */
function authorize({ caller, input }: HttpAccess): boolean {
  return caller !== 'banned' && [input].flat().every((value) => typeof value !== 'string')
}

const EXPOSED: Exposure[] = [
  expose(Room, {
    commands: ['book', 'open'],
    views: ['fits', 'size'],
    live: { views: ['near'], input: true },
    authorize,
  }),
  exposeList(Room, 'bySize', { schemas: [Amount], prefix: (_, size) => [size], authorize }),
  expose(trip, {
    operations: ['start', 'result', 'output', 'describe', 'history', 'journal', 'cancel', 'terminate', 'retry'],
    signals: ['tip'],
    updates: ['extend', 'ping'],
    published: ['stage'],
    authorize,
    sharedWith: ({ caller }) => caller === 'support' || caller === 'banned',
    authorizeId: ({ id }) => id !== 'forbidden',
  }),
  expose(wakeUp, { authorize }),
]

function authenticate({ headers }: Request): string | null {
  if (headers.get('from') === 'expired') throw new RejectedError('UNAUTHENTICATED')
  return headers.get('from')
}

/** `body` is JSON text. */
type Send = (visitor: Visitor, id: string, body: string | undefined) => Promise<Answer>

interface Kind {
  /** What the id is: that of an entity, of an existing run or of a new one. A list and a plain start have none. */
  readonly id: 'entity' | 'run' | 'newRun' | 'none'
  readonly valid?: string
  /** Bodies that a schema refuses, or that have no schema. */
  readonly invalid?: readonly string[]
  readonly transports: Readonly<Record<string, Send>>
}

const withBody =
  (method: string, path: string): Send =>
  (visitor, id, body) =>
    visitor.ask(method, path.replace(':id', id), body)
const urlOf = (path: string, id: string, args: string | undefined) =>
  path.replace(':id', id) + (args === undefined ? '' : `?args=${encodeURIComponent(args)}`)
const get =
  (path: string): Send =>
  (visitor, id, args) =>
    visitor.ask('GET', urlOf(path, id, args))
const stream =
  (path: string): Send =>
  (visitor, id, args) =>
    visitor.stream(urlOf(path, id, args))
const socket =
  (op: string, type: string, name?: string): Send =>
  (visitor, id, body) => {
    const takesArguments = /^(call|query|watch|live)/.test(op)
    const args = body ?? (takesArguments ? '[]' : 'null')
    return visitor.openSocket().ask(op, { type, args, ...(name && { name }), ...(id && { id }) })
  }
const reads = (path: string, [query, watch]: readonly [string, string], type: string, name: string) => ({
  HTTP: get(path),
  'an event stream': stream(path),
  "a socket's query": socket(query, type, name),
  "a socket's watch": socket(watch, type, name),
})
const changes = (path: string, op: string, type: string, name?: string) => ({
  HTTP: withBody('POST', path),
  'a socket': socket(op, type, name),
})

const ARGUMENT = { valid: '["1"]', invalid: ['[{"$number":"NaN"}]', '["1","1"]'] }
const VALUE = { valid: '"1"', invalid: ['{"$number":"NaN"}'] }
const RUN = '/-/runs/trip/:id'

const KINDS: Record<string, Kind> = {
  'a command': { id: 'entity', ...ARGUMENT, transports: changes('/room/:id/book', 'call', 'room', 'book') },
  'a command without parameters': {
    id: 'entity',
    invalid: ['[1]'],
    transports: changes('/room/:id/open', 'call', 'room', 'open'),
  },
  'a view': { id: 'entity', ...ARGUMENT, transports: reads('/room/:id/fits', ['query', 'watch'], 'room', 'fits') },
  'a view without parameters': {
    id: 'entity',
    invalid: ['[1]'],
    transports: reads('/room/:id/size', ['query', 'watch'], 'room', 'size'),
  },
  'a live view': { id: 'entity', ...ARGUMENT, transports: { 'a socket': socket('live', 'room', 'near') } },
  'a live input': { id: 'entity', valid: '1', transports: { 'a socket': socket('input', 'room') } },
  'a list': {
    id: 'none',
    ...ARGUMENT,
    transports: reads('/-/lists/room/bySize', ['queryList', 'watchList'], 'room', 'bySize'),
  },
  'a start': { id: 'none', ...VALUE, transports: changes('/-/runs/trip', 'start', 'trip') },
  'a start without input': { id: 'none', invalid: ['1'], transports: changes('/-/runs/wake-up', 'start', 'wake-up') },
  'a start under a chosen id': {
    id: 'newRun',
    ...VALUE,
    transports: { HTTP: withBody('PUT', RUN), 'a socket': socket('start', 'trip') },
  },
  'a start with a signal': {
    id: 'newRun',
    valid: '{"input":"1","data":"1"}',
    invalid: ['{"input":1,"data":"1"}', '{"input":"1","data":1}', '{"input":"1","data":"1","owner":"bob"}'],
    transports: changes(`${RUN}/signal-with-start/tip`, 'signalWithStart', 'trip', 'tip'),
  },
  'a signal': { id: 'run', ...VALUE, transports: changes(`${RUN}/signals/tip`, 'signal', 'trip', 'tip') },
  'an update': { id: 'run', ...VALUE, transports: changes(`${RUN}/updates/extend`, 'update', 'trip', 'extend') },
  'an update without data': {
    id: 'run',
    invalid: ['1'],
    transports: changes(`${RUN}/updates/ping`, 'update', 'trip', 'ping'),
  },
  'a published value': {
    id: 'run',
    invalid: ['[1]'],
    transports: reads(`${RUN}/published/stage`, ['queryRun', 'watchRun'], 'trip', 'stage'),
  },
  'a cancel': { id: 'run', invalid: ['{"step":"a"}'], transports: changes(`${RUN}/cancel`, 'cancel', 'trip') },
  'a terminate': { id: 'run', invalid: ['{"step":"a"}'], transports: { HTTP: withBody('POST', `${RUN}/terminate`) } },
  'a retry': { id: 'run', invalid: ['{"value":1}'], transports: { HTTP: withBody('POST', `${RUN}/retry`) } },
  'a graph': { id: 'run', transports: { HTTP: get(RUN) } },
  'a history': { id: 'run', transports: { HTTP: get(`${RUN}/history`) } },
  'a journal': { id: 'run', transports: { HTTP: get(`${RUN}/journal`) } },
  'a result': { id: 'run', transports: { HTTP: get(`${RUN}/result`), 'a socket': socket('result', 'trip') } },
  'an output': { id: 'run', transports: { HTTP: stream(`${RUN}/output`), 'a socket': socket('output', 'trip') } },
}

const REQUESTS = Object.entries(KINDS).flatMap(([title, kind]) =>
  Object.entries(kind.transports).map(([transport, send]) => ({ title: `${title} over ${transport}`, kind, send })),
)

interface Refusal {
  readonly why: string
  readonly caller: string | null
  readonly id: string
  readonly body: string | undefined
  readonly code: string
}

function refusalsOf(title: string, { id: idKind, valid, invalid = [] }: Kind): Refusal[] {
  // Only an entity that exists has presence. A command that got through would create the other one.
  const id = { entity: title.includes('command') ? 'new' : 'hall', run: 'anns', newRun: 'new', none: '' }[idKind]
  const ann = { caller: 'ann', id, body: valid, code: 'PERMISSION_DENIED' }
  const byOwnership = [
    { ...ann, why: "the run is not the caller's", caller: 'eve', code: 'NOT_FOUND' },
    { ...ann, why: 'the caller is anonymous', caller: null, code: 'NOT_FOUND' },
    { ...ann, why: 'the run has no owner', id: 'apps', code: 'NOT_FOUND' },
  ]
  const byId = [
    { ...ann, why: 'authorizeId says so', id: 'forbidden' },
    {
      ...ann,
      why: "the id has another's run, although that is shared",
      caller: 'support',
      id: 'anns',
      code: 'ALREADY_STARTED',
    },
    { ...ann, why: "the id has the app's run", id: 'apps', code: 'ALREADY_STARTED' },
  ]
  return [
    { ...ann, why: 'authenticate says so', caller: 'expired', code: 'UNAUTHENTICATED' },
    { ...ann, why: 'authorize says so', caller: 'banned' },
    ...invalid.map((body) => ({ ...ann, why: `it sends ${body}`, body, code: 'INVALID_ARGUMENT' })),
    ...(idKind === 'run' ? byOwnership : []),
    ...(idKind === 'newRun' ? byId : []),
  ]
}

let cluster: LocalCluster
let app: RunningApp

beforeAll(async () => {
  cluster = await startLocalCluster({ nodes: 1 })
  app = await openApp(cluster, { modules: [Room, trip, wakeUp] })
  await app.entity(Room, 'hall').open()
  await startTrip({ id: 'anns', owner: 'ann' })
  await startTrip({ id: 'apps', owner: null })
  await app.invoke(wakeUp)
  await vi.waitFor(() => app.index(Room, 'bySize').scanPage({}), WAIT)
})
afterAll(async () => {
  await app.close()
  await cluster.stop()
})

async function startTrip(options: { id: string; owner: string | null }) {
  const run = await app.start(trip, '1', options)
  await run.query('stage')
  return run
}

/** Returns the keys of all rows of entities and runs. Any commit, index entry or idempotency key adds one. */
async function storedKeys(): Promise<string[]> {
  const found: string[] = []
  for (const type of ['room', 'trip', 'wake-up']) {
    for await (const { key } of cluster.db.scan({ prefix: [['$app', 'shop', type, 0]] })) found.push(String(key))
  }
  return found
}

interface Served {
  readonly url: string
  close(): Promise<unknown>
}

function mountedIn(serverOf: (api: HttpHandler) => Server | Promise<Server>) {
  return async (options: HttpHandlerOptions): Promise<Served> => {
    const api = app.httpHandler(options)
    const server = await serverOf(api)
    api.attach(server, { bypassRouteMiddleware: [Room, trip, wakeUp] })
    await once(server.listen(0, '127.0.0.1'), 'listening')
    const close = () => api.close().then(() => server.close().closeAllConnections())
    return { url: `http://127.0.0.1:${(server.address() as AddressInfo).port}`, close }
  }
}

/** A deployed app runs the same gateway. */
async function openGateway(options: HttpHandlerOptions): Promise<Served> {
  const gateway = await openApp(cluster, { ...options, http: '127.0.0.1:0' })
  return { url: gateway.url!, close: () => gateway.close() }
}

const SERVERS = {
  'the gateway': openGateway,
  Express: mountedIn((api) => createServer(express().use(api.node))),
  Fastify: mountedIn(async (api) => {
    const fastify = Fastify()
    await fastify.register(api.fastify).ready()
    return fastify.server
  }),
  Hono: mountedIn((api) => {
    const { fetch } = new Hono().use(api.hono)
    return createAdaptorServer({ fetch, overrideGlobalObjects: false }) as Server
  }),
}

function visit({ url }: Served, caller: string | null): Visitor {
  const headers = { 'idempotency-key': crypto.randomUUID(), ...(caller !== null && { from: caller }) }
  return new Visitor(url, { headers })
}

describe.each(Object.entries(SERVERS))('%s refuses', (_, serve) => {
  let server: Served
  let keysBefore: string[]
  beforeAll(async () => {
    server = await serve({ expose: EXPOSED, authenticate })
    keysBefore = await storedKeys()
  })
  afterAll(() => server.close())

  describe.each(REQUESTS)('$title', ({ title, kind, send }) => {
    it.each(refusalsOf(title, kind))('if $why', async ({ caller, id, body, code }) => {
      expect(await send(visit(server, caller), id, body)).toMatchObject({ code })
    })
  })

  it('all of these without storing anything', async () => {
    expect(keysBefore).toContainEqual(expect.stringContaining('anns'))
    expect(await storedKeys()).toEqual(keysBefore)
  })
})

describe.each(['authorize', 'sharedWith', 'authorizeId'] as const)('an exposure that has lost its %s', (option) => {
  const applies = ({ id }: Kind) =>
    ({ authorize: true, sharedWith: id === 'run', authorizeId: id === 'newRun' })[option]
  let server: Served
  beforeAll(async () => {
    server = await openGateway({ expose: EXPOSED.map((each) => ({ ...each, [option]: undefined })), authenticate })
  })
  afterAll(() => server.close())

  it.each(REQUESTS.filter(({ kind }) => applies(kind)))('refuses $title', async ({ kind, send }) => {
    const id = { entity: 'hall', run: 'anns', newRun: 'new', none: '' }[kind.id]
    const code = option === 'sharedWith' ? 'NOT_FOUND' : 'PERMISSION_DENIED'
    expect(await send(visit(server, 'support'), id, kind.valid)).toMatchObject({ code })
  })
})

describe('a stranger cannot tell whether there is', () => {
  const GENERATED = generatedRunId('ann', 'x')
  let server: Served
  beforeAll(async () => {
    await startTrip({ id: GENERATED, owner: 'ann' })
    await startTrip({ id: 'a/cart:trip~1', owner: 'ann' })
    server = await openGateway({ expose: EXPOSED, authenticate })
  })
  afterAll(() => server.close())

  /** The answers about a missing run take seconds, so all requests are made at once. */
  function answersAbout(idKind: Kind['id'], caller: string | null, id: string): Promise<string[]> {
    const answers = REQUESTS.filter(({ kind }) => kind.id === idKind).map(async ({ title, kind, send }) => {
      const sent = title.endsWith('HTTP') ? encodeURIComponent(id) : id
      const { status, code, message } = await send(visit(server, caller), sent, kind.valid)
      return `${title}: ${status} ${code} ${message?.replaceAll(id, 'ID')}`
    })
    return Promise.all(answers)
  }

  it.each([
    ["another's run", 'run', 'eve', 'anns', 'nobodys', 'NOT_FOUND'],
    ['a run without an owner', 'run', null, 'apps', 'nobodys', 'NOT_FOUND'],
    ["a run under another's generated id", 'run', 'eve', GENERATED, `${GENERATED}y`, 'PERMISSION_DENIED'],
    ['a run that authorize refuses', 'run', 'banned', 'anns', 'nobodys', 'PERMISSION_DENIED'],
    [
      'a run under a scoped id, by starting one',
      'newRun',
      'eve',
      'a/cart:trip~1',
      'a/cart:trip~2',
      'PERMISSION_DENIED',
    ],
    ['an entity that authorize refuses', 'entity', 'banned', 'hall', 'nowhere', 'PERMISSION_DENIED'],
  ] as const)('%s', async (_, idKind, caller, existing, missing, code) => {
    const [ofExisting, ofMissing] = await Promise.all([existing, missing].map((id) => answersAbout(idKind, caller, id)))
    expect(ofExisting).toEqual(ofMissing)
    expect(ofExisting!.filter((answer) => !answer.includes(code))).toEqual([])
  })
})

describe('the gateway admits', () => {
  let server: Served
  beforeAll(async () => {
    server = await openGateway({ expose: EXPOSED, authenticate })
  })
  afterAll(() => server.close())

  /** A result and an output answer only once the run has ended. */
  async function idFor(title: string, kind: Kind): Promise<string> {
    if (kind.id === 'none') return ''
    if (kind.id === 'entity') return 'hall'
    const id = crypto.randomUUID()
    if (kind.id === 'newRun') return id
    const run = await startTrip({ id, owner: 'ann' })
    if (/result|output/.test(title)) await run.terminate()
    return id
  }

  describe.each(REQUESTS)('$title', ({ title, kind, send }) => {
    it.each(kind.id === 'run' ? ['ann', 'support'] : ['ann'])('from %s', async (caller) => {
      const { code } = await send(visit(server, caller), await idFor(title, kind), kind.valid)
      expect(code).toBe(title.includes('result') ? 'TERMINATED' : 'OK')
    })
  })
})

describe.each([
  ['list', get('/-/runs/trip'), undefined],
  ['override', withBody('POST', `${RUN}/override`), '{"step":"a","value":1}'],
  ['complete', withBody('POST', `${RUN}/complete`), '{"step":"a","value":1}'],
  ['restart', withBody('POST', `${RUN}/restart`), '{"step":"a"}'],
] as const)("the operators' operation %s", (operation, send, body) => {
  const exposure = expose(trip, { operations: [operation], authorize: 'everybody', sharedWith: 'everybody' })

  async function codeFrom(opening: Promise<Served>): Promise<string> {
    const server = await opening
    onTestFinished(async () => void (await server.close()))
    return (await send(visit(server, null), 'apps', body)).code
  }

  it('cannot be exposed in an app with visitors', () => {
    expect(() => app.httpHandler({ expose: [exposure], authenticate })).toThrow('only for users of the cluster')
  })

  it('is refused to a client that the cluster has not authenticated', async () => {
    expect(await codeFrom(openGateway({ expose: [exposure] }))).toBe('PERMISSION_DENIED')
  })

  it('is served to a user of the cluster', async () => {
    const code = await codeFrom(serveToClusterUser(app, 'operator', [exposure]))
    expect(code).toMatch(operation === 'list' ? /^OK$/ : /^(UNKNOWN_NAME|INVALID_STATE)$/)
  })

  it('is refused to a user of the cluster whom authorize refuses', async () => {
    expect(await codeFrom(serveToClusterUser(app, 'banned', [{ ...exposure, authorize }]))).toBe('PERMISSION_DENIED')
  })
})
