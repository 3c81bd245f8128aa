import { cpSync, readdirSync, readFileSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { afterAll, beforeAll, describe, expect, it, onTestFinished } from 'vitest'
import { z } from 'zod'
import type { CreateAppOptions } from '../../src/app/index.js'
import type { Holdfast } from '../../src/client/index.js'
import { COPY_VERSION } from '../../src/common/base/brand.js'
import type { LocalCluster } from '../../src/testing/index.js'
import { CliProcess } from '../cli/cli-process.js'
import { importFrom, loadCopy, type Sdk } from './programs/load-copy.js'
import { projects } from './projects.js'

const { sdkOnly, npm } = projects
const ONE_SHARD = { shards: 1 }

/** The copy that connects and hosts, which is also the one that the server uses. */
let own: Sdk
/** The copy that a library of the program would have. */
let other: Sdk
let testing: typeof import('../../src/testing/index.js')
let cluster: LocalCluster
let db: Holdfast
let apps = 0

async function host(options: Omit<CreateAppOptions, 'name'>, client = db) {
  apps += 1
  const app = await own.createApp(client, { name: `app-${apps}`, timeout: '1m', watchdogTimeout: 0, ...options })
  onTestFinished(() => app.close())
  return app
}

async function connectWith(sdk: Sdk): Promise<Holdfast> {
  const client = await sdk.connect({ endpoints: cluster.endpoints, timeout: '1m' })
  onTestFinished(() => client.close())
  return client
}

function counterOf({ entity, RejectedError, cloneValue }: Sdk) {
  return entity(
    'counter',
    {
      ...ONE_SHARD,
      initialState: () => ({ count: 0, tags: new Set(['new']) }),
      events: { added: (state, by: number) => (state.count += by) },
    },
    {
      commands: {
        add(ctx, by: number) {
          if (by < 1) throw new RejectedError('NOT_POSITIVE')
          ctx.emit('added', by)
          return ctx.state.count
        },
        copy: (ctx) => cloneValue(ctx.state),
      },
      views: { count: (state) => state.count },
    },
  )
}

const doubleOf = ({ fn }: Sdk) => fn('double', { ...ONE_SHARD, input: z.number() }, (_, n) => 2 * n)

function usersOf({ table }: Sdk, name: string) {
  return table<{ id: number; email: string }>()(name, {
    key: ['id'],
    indexes: { byEmail: { on: ['email'], unique: true } },
  })
}

export function copiesSuite(): void {
  beforeAll(async () => {
    own = await loadCopy(npm.path)
    other = await loadCopy(sdkOnly.path)
    expect(other.connect).not.toBe(own.connect)
    testing = await importFrom(npm.path, 'holdfast-server/testing')
    cluster = await testing.startLocalCluster({ nodes: 1 })
    db = await own.connect({ endpoints: cluster.endpoints, timeout: '1m' })
  })

  afterAll(async () => {
    await db.close()
    await cluster.stop()
  })

  describe("a host runs the other copy's", definitionTests)
  describe("the other copy's table", tableTests)
  describe("the other copy's errors", errorTests)
  describe('of different minor versions', incompatibleTests)

  it("createApp and check accept the other copy's client", async () => {
    const Counter = counterOf(own)
    const client = await other.connect({ endpoints: cluster.endpoints, timeout: '1m' })
    onTestFinished(() => client.close())
    await (await host({ entities: [Counter] }, client)).entity(Counter, 'a').add(1)
    expect(await own.checkApp(client, `app-${apps}`, { entities: [Counter] })).toMatchObject({ problems: [] })
  })

  it("a transaction rejects a call of the other copy's client", async () => {
    const client = await connectWith(other)
    await expect(db.transaction(() => client.put('bypass', 1))).rejects.toThrow('inside the callback of a transaction')
  })

  it("testEntity runs the other copy's entity", () => {
    expect(testing.testEntity(counterOf(other)).call.add(2)).toBe(2)
  })

  it("simulate runs the other copy's function and table", async () => {
    const simulation = testing.simulate({ seed: 1, nodes: 1 })
    const double = doubleOf(other)
    const users = usersOf(other, 'users')
    await simulation.run(async () => {
      await simulation.host({ name: 'site', workflows: [double] })
      const id = await (await simulation.app({ name: 'site' })).invoke(double, 2)
      await users.migrate(simulation.db)
      await users.in(simulation.db).insert({ id, email: 'ann' })
      expect(await users.in(simulation.db).get([4])).toEqual({ id: 4, email: 'ann' })
    })
  })

  it('SIGTERM closes the hosts of both copies', async () => {
    const env = { HOLDFAST_ENDPOINTS: cluster.endpoints.join() }
    const program = new CliProcess([npm.path, sdkOnly.path], { env }, join(npm.path, 'two-hosts.js'))
    onTestFinished(() => void program.child.kill('SIGKILL'))
    await program.until(/is busy.*is busy/s)
    expect(await program.stop('SIGTERM')).toBe(143)
    expect(program.out.match(/host \d stops/g)?.sort()).toEqual(['host 0 stops', 'host 1 stops'])
  })
}

function definitionTests(): void {
  it('entity', async () => {
    const Counter = counterOf(other)
    const counter = (await host({ entities: [Counter] })).entity(Counter, 'a')
    await counter.add(2)
    expect(await counter.copy()).toEqual({ count: 2, tags: new Set(['new']) })
  })

  it('function', async () => {
    const double = doubleOf(other)
    expect(await (await host({ workflows: [double] })).invoke(double, 21)).toBe(42)
  })

  it('isolated function', async () => {
    const isolatedModule = join(sdkOnly.path, 'isolated.js')
    const { square } = await importFrom<typeof import('./programs/isolated.js')>(sdkOnly.path, isolatedModule)
    expect(await (await host({ workflows: [square], isolatedModule })).invoke(square, 7)).toBe(49)
  })

  it('workflow, whose task, child and entity come from both copies', async () => {
    const [Counter, double] = [counterOf(own), doubleOf(own)]
    const increment = other.task('increment', (_, n: number) => n + 1)
    const order = other.graph('order', ONE_SHARD, (w, n: number) => {
      const doubled = w.child(double, w.run(increment, n))
      return w.call(Counter, 'a').add(doubled)
    })
    const app = await host({ modules: [Counter, double, increment, order] })
    expect(await (await app.start(order, 2)).result()).toBe(6)
  })

  it('consumer', async () => {
    const Counter = counterOf(own)
    const totals = other.consumer('totals', { source: Counter }, (batch, ctx) => {
      const events = batch.filter(({ id }) => id !== 'all').flatMap((commit) => commit.events)
      for (const [, by] of events) ctx.send(Counter, 'all').add(by)
    })
    const app = await host({ entities: [Counter], consumers: [totals] })
    await app.entity(Counter, 'a').add(3)
    await expect.poll(() => app.entity(Counter, 'all').query('count'), { timeout: 60_000 }).toBe(3)
  })

  it('schedule', async () => {
    const double = doubleOf(other)
    const nightly = other.schedule('nightly', { cron: '0 0 1 1 *', input: 4 }, double)
    const app = await host({ workflows: [double], schedules: [nightly] })
    const { id } = await app.schedule(nightly).trigger()
    await expect.poll(() => app.getRun(double, id).result(), { timeout: 60_000 }).toBe(8)
  })

  it('HTTP routes, with the issues that their schemas find', async () => {
    const double = doubleOf(other)
    const api = (await host({ workflows: [double] })).httpHandler({
      expose: [other.expose(double, { authorize: 'everybody' })],
    })
    const request = { method: 'POST', headers: { 'content-type': 'application/json' }, body: '"text"' }
    const response = await api.fetch(new Request('http://localhost/-/runs/double', request))
    expect(await response.json()).toMatchObject({ code: 'INVALID_ARGUMENT', details: { issues: [{ path: [] }] } })
  })
}

function tableTests(): void {
  const ann = { id: 1, email: 'ann' }
  let users: ReturnType<typeof usersOf>

  beforeAll(async () => {
    users = usersOf(other, 'users')
    await users.migrate(db)
    await users.in(db).insert(ann)
  })

  it('works with a client', async () => {
    expect(await users.in(db).index.byEmail.get(['ann'])).toEqual(ann)
  })

  it('works in a snapshot', async () => {
    expect(await db.snapshot(users.span, (snapshot) => users.in(snapshot).get([1]))).toEqual(ann)
  })

  it('keeps an index unique when both copies insert concurrently in one transaction', async () => {
    const insertTwice = db.transaction((tx) => {
      const inserts = [users, usersOf(own, 'users')].map((each, at) => each.in(tx).insert({ id: 2 + at, email: 'bob' }))
      return Promise.all(inserts)
    })
    await expect(insertTwice).rejects.toBeInstanceOf(own.UniqueViolationError)
  })
}

function errorTests(): void {
  it('reject a command', async () => {
    const Counter = counterOf(other)
    const app = await host({ entities: [Counter] })
    const error = await app
      .entity(Counter, 'a')
      .add(0)
      .catch((rejection: unknown) => rejection)
    expect(error).toBeInstanceOf(other.RejectedError)
    expect(error).toMatchObject({ code: 'NOT_POSITIVE' })
  })

  it('report a failed condition', async () => {
    const put = db.put('absent', 1, { ifVersion: 1 })
    await expect(put).rejects.toBeInstanceOf(other.ConditionFailedError)
    await expect(put).rejects.toBeInstanceOf(other.HoldfastError)
  })

  it.each([
    { name: 'NonRetryableError', create: () => new other.NonRetryableError('no'), attempts: 1 },
    { name: 'SkipBranch', create: () => new other.SkipBranch(), attempts: 1 },
    // Without its delay, the second attempt would come after an hour.
    { name: 'RetryAfter', create: () => new other.RetryAfter(1), attempts: 2 },
  ])('decide how often a task runs: $name', async ({ create, attempts }) => {
    let calls = 0
    const fail = own.fn('fail', { ...ONE_SHARD, maxAttempts: 2, backoff: { initial: '1h' } }, () => {
      calls += 1
      if (calls === 1) throw create()
    })
    await Promise.allSettled([(await host({ workflows: [fail] })).invoke(fail, undefined)])
    expect(calls).toBe(attempts)
  })
}

function incompatibleTests(): void {
  let newer: Sdk

  beforeAll(async () => {
    const folder = join(sdkOnly.path, 'newer')
    cpSync(join(sdkOnly.path, 'node_modules/holdfast'), join(folder, 'node_modules/holdfast'), { recursive: true })
    // The bundler has copied the constant into several chunks.
    const chunks = join(folder, 'node_modules/holdfast/dist/src/chunks')
    for (const file of readdirSync(chunks).map((name) => join(chunks, name)))
      writeFileSync(file, readFileSync(file, 'utf8').replaceAll(`"${COPY_VERSION}"`, '"9.9"'))
    sdkOnly.write('newer/package.json', '{}')
    newer = await loadCopy(folder)
  })

  it.each<[string, () => Promise<unknown>]>([
    ['an entity', () => host({ entities: [counterOf(newer)] })],
    ['a workflow', () => host({ modules: [{ order: newer.graph('order', () => {}) }] })],
    ['a task', () => host({ tasks: [newer.task('step', () => {})] })],
    ['a consumer', () => host({ consumers: [newer.consumer('all', { source: counterOf(newer) }, () => {})] })],
    ['a schedule', () => host({ schedules: [newer.schedule('s', { cron: '* * * * *', input: 1 }, doubleOf(newer))] })],
    ['a definition in testEntity', async () => testing.testEntity(counterOf(newer))],
    ['a definition in expose', async () => own.expose(doubleOf(newer), { authorize: 'everybody' })],
    ['a client in createApp', async () => host({}, await connectWith(newer))],
    ['a client in migrate', async () => usersOf(own, 'users').migrate(await connectWith(newer))],
    [
      'a transaction',
      async () => (await connectWith(newer)).transaction((tx) => usersOf(own, 'users').in(tx).get([1])),
    ],
  ])('refuse %s of the other, and name both versions', async (_, use) => {
    await expect(use()).rejects.toThrow(`from holdfast 9.9.x was passed to holdfast ${COPY_VERSION}.x`)
  })

  it('work side by side as long as they exchange nothing', async () => {
    await (await connectWith(newer)).put('greeting', 'hello')
    expect(await db.get('greeting')).toBe('hello')
  })
}
