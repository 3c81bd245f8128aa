// Each operation on a run against each transport, and each guard against those that the internet reaches.
import { afterAll, beforeAll, describe, expect, it, onTestFinished } from 'vitest'
import {
  createApp,
  expose,
  type HttpAccess,
  type HttpOptions,
  RejectedError,
  type RunningApp,
} from '../../../../src/app/index.js'
import { connect } from '../../../../src/client/index.js'
import { type RunningConsole, startConsole } from '../../../../src/platform/console/console.js'
import { type LocalCluster, startLocalCluster } from '../../../../src/testing/index.js'
import { CliHarness } from '../../../cli/harness.js'
import { Visitor } from '../admission/visitor.js'
import { serveToClusterUser } from '../cluster-users.js'
import { openApp, post, STREAM } from '../fixtures.js'
import { cliDriver, consoleDriver, type Driver, httpDriver, sdkDriver, socketDriver } from './drivers.js'
import { TAB_PARTS, tab, tabConfig } from './tab.js'

const GATEWAY = {
  expose: tabConfig.expose,
  http: '127.0.0.1:0',
  authenticate: ({ headers }: Request) => headers.get('authorization')?.slice('Bearer '.length) ?? 'ann',
}
const TIP = { name: 'tip', data: 5 }

let cluster: LocalCluster
let app: RunningApp
let webConsole: RunningConsole
let forOperators: Awaited<ReturnType<typeof serveToClusterUser>>
const cli = new CliHarness((options) => connect({ ...options, endpoints: cluster.endpoints }))

beforeAll(async () => {
  cluster = await startLocalCluster({ nodes: 1 })
  app = await openApp(cluster, { ...GATEWAY, modules: [tab], openapi: true })
  forOperators = await serveToClusterUser(app, 'ann', [
    expose(tab, { operations: ['restart'], authorize: 'everybody' }),
  ])
  webConsole = await startConsole({ db: cluster.db, open: (name) => createApp(cluster.db, { name }) }, '127.0.0.1:0')
})
afterAll(async () => {
  webConsole.close()
  await forOperators.close()
  await app.close()
  await cluster.stop()
})

const TRANSPORTS = {
  'the SDK': (id) => sdkDriver(app, id),
  HTTP: (id) => ({ ...httpDriver(app.url!, id), restart: httpDriver(forOperators.url, id).restart! }),
  'a socket': (id) => socketDriver(app.url!, id),
  'the CLI': (id) => cliDriver(cli, id),
  'the console': (id) => consoleDriver(webConsole.url, id),
} satisfies Record<string, (id: string) => Driver>

/** Returns a run of Ann's with a total of 100, which waits for the answer to its first question. */
async function openTab() {
  const { id } = await app.start(tab, 100, { id: crypto.randomUUID(), owner: 'ann' })
  const run = app.getRun(tab, id)
  await run.query('total')
  return run
}

async function startGateway(options: HttpOptions): Promise<string> {
  const gateway = await openApp(cluster, { ...GATEWAY, ...options })
  onTestFinished(() => gateway.close())
  return gateway.url!
}

describe.each(Object.entries(TRANSPORTS))('%s', (transport, driverOf) => {
  it('returns the answer to an update', async () => {
    expect(await driverOf((await openTab()).id).update('add', 20)).toBe(120)
  })

  it.each([
    ["its handler's rejection", -1, /NEGATIVE/],
    ["its schema's complaint", 'many', /expected number/],
  ])('fails an update with %s', async (_, data, error) => {
    await expect(driverOf((await openTab()).id).update('add', data)).rejects.toThrow(error)
  })

  it('reads a published value, or tells that there is none', async () => {
    const driver = driverOf((await openTab()).id)
    expect([await driver.query('total'), await driver.query('unset')]).toEqual([100, undefined])
  })

  it('does not let a repeated answer approve the next question', async () => {
    const run = await openTab()
    const driver = driverOf(run.id)
    await driver.signal('approve', true, 'first')
    await run.query('answers')
    await expect(driver.signal('approve', true, 'first')).rejects.toThrow('NOT_WAITING')
    await driver.signal('approve', false, 'second')
    expect(await run.query('answers')).toEqual([true, false])
  })

  it('starts a run with a signal, and then only signals it', async () => {
    const id = crypto.randomUUID()
    for (const input of [100, 200]) await driverOf(id).start(input, TIP)
    expect(await app.getRun(tab, id).query('total')).toBe(110)
  })

  it('starts no run if its signal is invalid', async () => {
    const id = crypto.randomUUID()
    await expect(driverOf(id).start(1, { name: 'tip', data: 'many' })).rejects.toThrow('expected number')
    await expect(app.getRun(tab, id).describe()).rejects.toThrow('NOT_FOUND')
  })

  it('reuses the id of a run only once that has ended', async () => {
    const run = await openTab()
    await expect(driverOf(run.id).start(7)).rejects.toThrow('ALREADY_STARTED')
    await run.terminate()
    await driverOf(run.id).start(7)
    expect(await run.query('total')).toBe(7)
  })

  if (transport !== 'the console')
    it('watches a published value up to its last change', async () => {
      const run = await openTab()
      const values: unknown[] = []
      void driverOf(run.id).watch!('total', (value) => values.push(value))
      for (const cents of [1, 2]) await run.update('add', cents)
      await run.signal('close', true)
      await expect.poll(() => values).toContain(103)
    })

  if (transport !== 'a socket')
    it('restarts a failed run', async () => {
      const run = await openTab()
      await run.update('add', 1)
      await run.signal('close', false)
      await expect(run.result()).rejects.toThrow('UNPAID')
      await driverOf(run.id).restart!()
      expect(await run.update('add', 2)).toBe(102)
    })
})

const USES: [what: string, access: Partial<HttpAccess>, use: (driver: Driver) => Promise<unknown>][] = [
  ['an update', { operation: 'update', name: 'add', input: 1 }, (driver) => driver.update('add', 1)],
  ['a query', { operation: 'published', name: 'total' }, (driver) => driver.query('total')],
  ['a watch', { operation: 'published', name: 'total' }, (driver) => driver.watch!('total', () => {})],
  ['an answer', { operation: 'signal', question: 'first' }, (driver) => driver.signal('approve', true, 'first')],
  ['the signal of a start', { operation: 'signal', name: 'tip', input: 5 }, (driver) => driver.start(1, TIP)],
  ['a start with a signal', { operation: 'start', input: 1 }, (driver) => driver.start(1, TIP)],
]

describe.each([
  ['HTTP', httpDriver],
  ['a socket', socketDriver],
])('over %s', (_, driverOf) => {
  describe.each(USES)('%s', (_what, access, use) => {
    const isOther = (given: HttpAccess) => !expect.objectContaining(access).asymmetricMatch(given)

    it.each<[string, HttpOptions, RegExp]>([
      ['by default', { expose: [expose(tab, { authorize: 'everybody' })] }, /NOT_FOUND/],
      [
        'without a login',
        { authenticate: () => Promise.reject(new RejectedError('UNAUTHENTICATED')) },
        /UNAUTHENTICATED/,
      ],
      ["on another caller's run", { authenticate: () => 'eve' }, /is closed to eve|ALREADY_STARTED/],
      ['if authorize says so', { expose: [expose(tab, { ...TAB_PARTS, authorize: isOther })] }, /PERMISSION_DENIED/],
    ])('is refused %s', async (_when, options, error) => {
      const run = await openTab()
      await expect(use(driverOf(await startGateway(options), run.id))).rejects.toThrow(error)
      expect([await run.query('total'), await run.query('answers')]).toEqual([100, []])
    })
  })

  it.each(['update', 'query'] as const)('%s does not reach a name that is not listed', async (operation) => {
    await expect(driverOf(app.url!, (await openTab()).id)[operation]('hidden')).rejects.toThrow('NOT_FOUND')
  })

  it.each([
    ['another caller', { authenticate: () => 'eve' }],
    ['anybody by default', { expose: [expose(tab, { authorize: 'everybody', authorizeId: () => true })] }],
  ])('a run that has ended is not replaced for %s', async (_who, options) => {
    const run = await openTab()
    await run.terminate()
    await expect(driverOf(await startGateway(options), run.id).start(7)).rejects.toThrow('ALREADY_STARTED')
  })

  it("a handler's exception stays private, and may have had effects", async () => {
    const update = driverOf(app.url!, (await openTab()).id).update('crash')
    await expect(update).rejects.toThrow(/^(?!.*secret).*FAILED.*"mayHaveBeenApplied":true/)
  })
})

it("watches over both transports count toward their caller's limit", async () => {
  const { id } = await openTab()
  const visitor = new Visitor(await startGateway({ clientLimits: { perCaller: { watches: 2 } } }))
  const stream = () => visitor.stream(`/-/runs/tab/${id}/published/total`)
  const socket = () => visitor.openSocket().ask('watchRun', { type: 'tab', id, name: 'total' })
  const codes = []
  for (const watch of [stream, socket, stream, socket]) codes.push((await watch()).code)
  expect(codes).toEqual(['OK', 'OK', 'OVERLOADED', 'OVERLOADED'])
})

it.each([
  ['follows its id to the next run', true, 7],
  ['is authorized anew for the next run', false, expect.stringContaining('PERMISSION_DENIED')],
])("a second tab's watch %s", async (_, staysAllowed, next) => {
  let isAllowed = true
  const url = await startGateway({ expose: [expose(tab, { ...TAB_PARTS, authorize: () => isAllowed })] })
  const run = await openTab()
  await run.terminate()
  const seen: unknown[] = []
  socketDriver(url, run.id).watch!('total', (value) => seen.push(value)).catch((error) => seen.push(error.message))
  await expect.poll(() => seen).toEqual([100])
  isAllowed = staysAllowed
  await socketDriver(app.url!, run.id).start(7)
  await expect.poll(() => seen).toEqual([100, next])
})

describe('an HTTP client', () => {
  const KEY = { 'idempotency-key': crypto.randomUUID() }
  const request = (path: string, init: RequestInit) => fetch(`${app.url}/-/runs/tab/${path}`, init)

  it('gets a late answer by repeating its update', async () => {
    const run = await openTab()
    expect((await request(`${run.id}/updates/reach?wait=10ms`, post(101, KEY))).status).toBe(504)
    await run.update('add', 1)
    await run.signal('close', true)
    expect(await (await request(`${run.id}/updates/reach`, post(101, KEY))).json()).toBe(true)
  })

  it('does not replace its own run by repeating a start with the same key', async () => {
    const start = () => request('keyed', { ...post(1, KEY), method: 'PUT' })
    await start()
    await app.getRun(tab, 'keyed').terminate()
    expect([(await start()).status, (await app.getRun(tab, 'keyed').describe()).status]).toEqual([202, 'terminated'])
  })

  it('is told to stop reconnecting once the run has ended', async () => {
    const run = await openTab()
    const stream = await request(`${run.id}/published/total`, { headers: STREAM })
    await run.terminate()
    expect(await stream.text()).toMatch(/data: 100\n\nevent: end\nid: end\n/)
    const resumed = await request(`${run.id}/published/total`, { headers: { ...STREAM, 'last-event-id': 'end' } })
    expect(resumed.status).toBe(204)
  })

  it.each(['update.add.input', 'update.add.output', 'published.total.output', 'signalWithStart.tip.data.input'])(
    'finds the schema %s in OpenAPI',
    async (name) => {
      const document = await (await fetch(`${app.url}/-/openapi.json`)).json()
      expect(document).toMatchObject({ components: { schemas: { [`tab.${name}`]: { type: 'integer' } } } })
    },
  )
})

it("the console's outdated page of a failed run does not restart its successor", async () => {
  const { id } = await openTab()
  await expect(consoleDriver(webConsole.url, id).restart!()).rejects.toThrow('already been started again')
})

it('describe shows published values, handlers and open questions', async () => {
  const { out } = await cli.run(['workflow', 'describe', `tab/${(await openTab()).id}`])
  expect(out).toMatch(/published total: 100.*question "first".*add +handler.*takes updates/s)
})

it.each([{ updates: ['typo'] }, { published: ['typo'] }, { reuseId: 'typo' }])('expose refuses %j', (options) => {
  expect(() => expose(tab, { ...(options as object), authorize: 'everybody' })).toThrow('typo')
})
