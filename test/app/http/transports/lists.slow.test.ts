// Lists against each transport, with each attempt to leave a tenant. Also their indexes in the CLI and the console.
import { afterAll, beforeAll, describe, expect, it, onTestFinished } from 'vitest'
import { WebSocket } from 'ws'
import { z } from 'zod'
import { createApp, entity, expose, exposeList, type RunningApp } from '../../../../src/app/index.js'
import { connect as connectPage } from '../../../../src/browser/index.js'
import { connect } from '../../../../src/client/index.js'
import { type RunningConsole, startConsole } from '../../../../src/platform/console/console.js'
import { type LocalCluster, startLocalCluster } from '../../../../src/testing/index.js'
import { CliHarness } from '../../../cli/harness.js'
import { take, upTo } from '../../runtime/entities/fixtures.js'
import { eventsOf, openApp, STREAM } from '../fixtures.js'

const Ticket = entity(
  'ticket',
  {
    shards: 2,
    initialState: () => ({ tenant: '', rank: 0 }),
    indexes: { byRank: { on: ['tenant', 'rank'] } },
    events: { filed: (state, fields: { tenant: string; rank: number }) => void Object.assign(state, fields) },
  },
  {
    createdBy: ['file'],
    commands: { file: (ctx, tenant: string, rank: number) => ctx.emit('filed', { tenant, rank }) },
    views: { rank: ({ rank }) => rank },
  },
)

/** Its entities cannot be indexed, so an index that is added later is never ready. */
const legacyWith = (indexes: object) =>
  entity(
    'legacy',
    {
      shards: 2,
      initialState: () => ({ tag: 'x'.repeat(2_000) }),
      indexes: indexes as { byTag: { on: ['tag'] } },
      events: { made() {} },
    },
    { createdBy: ['make'], commands: { make: (ctx) => ctx.emit('made') } },
  )
const Legacy = legacyWith({ byTag: { on: ['tag'] } })

const tenantOf = (caller: string) => caller.split('@')[1]!
const EXPOSED = [
  expose(Ticket, { views: ['rank'], authorize: 'everybody' }),
  exposeList(Ticket, 'byRank', {
    name: 'own',
    prefix: ({ caller }) => [tenantOf(caller)],
    limit: 2,
    authorize: 'everybody',
  }),
  exposeList(Ticket, 'byRank', {
    name: 'last',
    prefix: ({ caller }) => [tenantOf(caller)],
    limit: 2,
    reverse: true,
    authorize: 'everybody',
  }),
  exposeList(Ticket, 'byRank', {
    name: 'sliced',
    prefix: ({ caller }) => caller.split('@').slice(1) as [string],
    authorize: 'everybody',
  }),
  exposeList(Ticket, 'byRank', {
    name: 'chosen',
    schemas: [z.string()],
    prefix: (_, tenant) => [tenant],
    authorize: ({ caller, input }) => (input as [string])[0] === tenantOf(caller ?? ''),
  }),
  exposeList(Ticket, 'byRank', {
    name: 'between',
    schemas: [z.object({ start: z.int().optional(), end: z.int().optional() })],
    prefix: ({ caller }) => [tenantOf(caller)],
    bounds: (_, range) => range as { start?: number; end?: number },
    authorize: 'everybody',
  }),
  exposeList(Ticket, 'byRank', {
    name: 'tenants',
    schemas: [z.string()],
    prefix: [],
    bounds: (_, text) => ({ startsWith: text }),
    reverse: true,
    limit: 4,
    authorize: 'everybody',
  }),
  exposeList(Ticket, 'byRank', {
    name: 'careless',
    prefix: ['acme'],
    bounds: ({ caller }) => ({ end: new Map([['boss', 3]]).get(caller)! }),
    authorize: 'everybody',
  }),
  exposeList(Legacy, 'byTag', { prefix: [], authorize: 'everybody' }),
]

let cluster: LocalCluster
let app: RunningApp
let webConsole: RunningConsole

beforeAll(async () => {
  cluster = await startLocalCluster({ nodes: 1 })
  const earlier = await openApp(cluster, { modules: [legacyWith({})] })
  await earlier.entity(Legacy, 'secret').make()
  await earlier.close()
  app = await openApp(cluster, {
    modules: [Ticket, Legacy],
    http: '127.0.0.1:0',
    expose: EXPOSED,
    queryParameters: ['user'],
    authenticate: ({ url }) => new URL(url).searchParams.get('user') || null,
  })
  for (const tenant of ['able', 'acme', 'acme\0', 'acme2'])
    await Promise.all(upTo(3).map((rank) => app.entity(Ticket, `${encodeURI(tenant)}-${rank}`).file(tenant, rank)))
  webConsole = await startConsole({ db: cluster.db, open: (name) => createApp(cluster.db, { name }) }, '127.0.0.1:0')
})
afterAll(async () => {
  webConsole.close()
  await app.close()
  await cluster.stop()
})

interface Query {
  readonly user: string
  readonly name: string
  readonly args?: unknown[]
  readonly page?: object
}

interface Page {
  readonly rows: { id: string }[]
  readonly cursor: string | null
}

async function get({ user, name, args = [], page }: Query, headers = {}): Promise<Response> {
  const query = new URLSearchParams({ user, args: JSON.stringify(args), ...page })
  const response = await fetch(`${app.url}/-/lists/ticket/${name}?${query}`, { headers })
  if (!response.ok) throw await response.json()
  return response
}

function listsOf(user: string, type = 'ticket') {
  const client = connectPage(`${app.url}/?user=${user}`, { WebSocket, timeout: '1m' })
  onTestFinished(() => client.close())
  return client.lists(type)
}

const TRANSPORTS: Record<string, (query: Query) => Promise<unknown>> = {
  'a GET': async (query) => (await get(query)).json(),
  async 'an event stream'(query) {
    const [event] = await take(1, eventsOf(await get(query, STREAM)))
    // A stream reports an error of the server as an event.
    if ('code' in Object(event)) throw event
    return event
  },
  "a socket's query": ({ user, name, args = [], page }) => listsOf(user).query(name, ...args, page),
  "a socket's watch": ({ user, name, args = [], page }) =>
    new Promise((resolve, onError) => listsOf(user).watch([name, ...args, page], resolve, { onError })),
}
const idsOf = ({ rows }: Page) => rows.map(({ id }) => id)

const FOREIGN_CURSORS = [
  ['own', 'eve@able'],
  ['last', 'eve@acme2'],
]
const readWith = (transport: string, query: Partial<Query>) =>
  TRANSPORTS[transport]!({ user: 'ann@acme', name: 'own', ...query }) as Promise<Page>

describe.each(Object.keys(TRANSPORTS))('%s', (transport) => {
  const read = (query: Partial<Query>) => readWith(transport, query)

  it('passes the arguments to prefix and authorize', async () => {
    expect((await read({ name: 'chosen', args: ['acme'] })).rows).toHaveLength(3)
  })

  it.each<[string, unknown, string[]]>([
    ['between', { start: 2 }, ['acme-2', 'acme-3']],
    ['between', { end: 2 }, ['acme-1']],
    ['between', { start: 2, end: 3 }, ['acme-2']],
    ['between', { start: 3, end: 1 }, []],
    ['between', { start: -9, end: 99 }, ['acme-1', 'acme-2', 'acme-3']],
    ['tenants', 'ab', ['able-3', 'able-2', 'able-1']],
    ['tenants', 'acme', ['acme2-3', 'acme2-2', 'acme2-1', 'acme%00-3']],
    ['tenants', 'acmf', []],
  ])('bounds the list %s by %j', async (name, argument, expected) => {
    expect(idsOf(await read({ name, args: [argument] }))).toEqual(expected)
  })

  it.each<[string, Partial<Query>, string]>([
    ['an index that is not exposed', { name: 'byRank' }, 'NOT_FOUND'],
    ['an anonymous caller', { user: '' }, 'UNAUTHENTICATED'],
    ['a caller whose tenant is undefined', { user: 'eve' }, 'COMMAND_FAILED'],
    ['a caller whose prefix is empty', { user: 'eve', name: 'sliced' }, 'COMMAND_FAILED'],
    ['a caller whose bound is undefined', { name: 'careless' }, 'COMMAND_FAILED'],
    ['a made-up cursor', { page: { cursor: 'AAAA' } }, 'INVALID_ARGUMENT'],
    ['a long cursor', { page: { cursor: 'A'.repeat(9_000) } }, 'TOO_LARGE'],
    ["the client's own prefix", { page: { prefix: [] } }, 'INVALID_ARGUMENT'],
    ["the client's own bounds", { page: { start: [] } }, 'INVALID_ARGUMENT'],
    ["the client's own limit", { page: { limit: 500 } }, 'INVALID_ARGUMENT'],
    ['an argument without a schema', { args: ['able'] }, 'INVALID_ARGUMENT'],
    ['a search for half of an emoji', { name: 'tenants', args: ['\ud83d'] }, 'INVALID_ARGUMENT'],
    ['a missing argument', { name: 'chosen' }, 'INVALID_ARGUMENT'],
    ['an argument that authorize denies', { name: 'chosen', args: ['able'] }, 'PERMISSION_DENIED'],
  ])('refuses %s', async (_what, query, code) => {
    await expect(read(query)).rejects.toMatchObject({ code })
  })
})

describe.each(['a GET', "a socket's query"])('%s', (transport) => {
  const read = (query: Partial<Query>) => readWith(transport, query)

  it.each([
    ['own', ['acme-1', 'acme-2'], ['acme-3']],
    ['last', ['acme-3', 'acme-2'], ['acme-1']],
  ])('pages through the list %s', async (name, ...expected) => {
    const first = await read({ name })
    const second = await read({ name, page: { cursor: first.cursor } })
    expect([idsOf(first), idsOf(second), second.cursor]).toEqual([...expected, null])
  })

  it.each(FOREIGN_CURSORS)('refuses the cursor that the list %s gave to %s', async (name, user) => {
    const { cursor } = await read({ name, user })
    await expect(read({ name, page: { cursor } })).rejects.toMatchObject({ code: 'INVALID_ARGUMENT' })
  })
})

it.each([
  ['an event stream', 'as through'],
  ["a socket's watch", 'call loadMore'],
])('%s refuses to start at a cursor, and says what to do', async (transport, advice) => {
  const { cursor } = await readWith('a GET', {})
  await expect(readWith(transport, { page: { cursor } })).rejects.toMatchObject({
    message: expect.stringContaining(advice),
  })
})

describe('the parameter through', () => {
  it('makes a stream keep its end while rows come and go', async () => {
    const query = { user: 'ann@grown', name: 'last' }
    const file = (rank: number, tenant = 'grown') => app.entity(Ticket, `grown-${rank}`).file(tenant, rank)
    await Promise.all(upTo(6).map((rank) => file(rank)))
    const first = await readWith('a GET', query)
    const second = await readWith('a GET', { ...query, page: { cursor: first.cursor } })
    const events = eventsOf(await get({ ...query, page: { through: second.cursor } }, STREAM))
    const nextRanks = async () =>
      idsOf((await events.next()).value as Page)
        .join('')
        .replaceAll('grown-', '')
    expect(await nextRanks()).toBe('6543')
    await file(7)
    expect(await nextRanks()).toBe('76543')
    await file(5, 'moved')
    expect(await nextRanks()).toBe('7643')
    await events.return(undefined)
  })

  it('makes a stream show all pages if it is "end"', async () => {
    expect(await readWith('an event stream', { page: { through: 'end' } })).toMatchObject({
      rows: { length: 3 },
      cursor: null,
    })
  })

  it.each(FOREIGN_CURSORS)('cannot be the cursor that the list %s gave to %s', async (name, user) => {
    const { cursor } = await readWith('a GET', { name, user })
    const refused = get({ user: 'ann@acme', name, page: { through: cursor } }, STREAM)
    await expect(refused).rejects.toMatchObject({ code: 'INVALID_ARGUMENT' })
  })

  it('is refused without a stream', async () => {
    await expect(readWith('a GET', { page: { through: 'end' } })).rejects.toMatchObject({ code: 'INVALID_ARGUMENT' })
  })
})

it('streams the new page when a list changes', async () => {
  const events = eventsOf(await get({ user: 'ann@new', name: 'own' }, STREAM))
  await events.next()
  await app.entity(Ticket, 'new-1').file('new', 1)
  expect(await take(1, events)).toMatchObject([{ rows: [expect.anything()] }])
})

it('says that an index is not ready, but not which entity holds it up', async () => {
  const errors = await Promise.all([
    fetch(`${app.url}/-/lists/legacy/byTag`).then((response) => response.json()),
    new Promise((onError) => listsOf('', 'legacy').watch('byTag', onError, { onError })),
  ])
  const expected = {
    code: 'UNAVAILABLE',
    message: expect.stringMatching(/being built; see holdfast index list legacy$/),
  }
  expect(errors).toMatchObject([expected, expected])
})

it('refuses a query parameter that a view does not take', async () => {
  const response = await fetch(`${app.url}/ticket/acme-1/rank?user=ann&cursor=a`)
  expect([response.status, await response.text()]).toEqual([400, expect.stringMatching(/cursor.*expected args;/)])
})

describe('holdfast index', () => {
  const cli = new CliHarness((options) => connect({ ...options, endpoints: cluster.endpoints }))

  it.each([
    ['list ticket', /ticket\/byRank +tenant,rank +ready\n$/],
    ['list legacy', /blocked +1 of 2 shards.*\nlegacy\/byTag waits for the entity secret/],
    ['scan ticket/byRank --prefix ["acme"] --reverse --limit 1', /^{"id":"acme-3".*}\nthere are more than 1/],
    ['count ticket/byRank --start ["able",2] --end ["acme",2]', /^3\n$/],
    ['count ticket/byRank --prefix acme', /expected a JSON array/],
    ['drop ticket/byRank', /declare/],
    ['rebuild legacy/byTag', /^rebuilding\n$/],
  ])('%s', async (line, expected) => {
    const { out, err } = await cli.run(`index ${line} --timeout 1m`.split(' '))
    expect(out + err).toMatch(expected)
  })
})

describe('the console', () => {
  async function textOf(path: string, init?: RequestInit): Promise<string> {
    const response = await fetch(`${webConsole.url}/entities/shop/${path}`, init)
    return (await response.text()).replaceAll(/(<[^>]*>|\s)+/g, ' ')
  }

  it.each([
    ['ticket', /byRank tenant, rank ready/],
    ['ticket/index?name=byRank&prefix=["acme"]&order=descending', /rank acme-3 \S+ 3 acme-2 \S+ 2 acme-1 \S+ 1 Repair/],
    ['legacy/index?name=byTag', /waits for secret.*1 of 2 shards/],
  ])('shows %s', async (path, expected) => {
    await expect.poll(() => textOf(path)).toMatch(expected)
  })

  it('rebuilds an index', async () => {
    const index = app.index(Ticket, 'byRank')
    const before = await index.status()
    await textOf('ticket/index?name=byRank', { method: 'POST', body: new URLSearchParams() })
    expect((await index.status()).id).not.toBe(before.id)
  })
})
