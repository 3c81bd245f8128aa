import { readdirSync, readFileSync, statSync } from 'node:fs'
import { join } from 'node:path'
import { afterAll, beforeAll, describe, expect, it, onTestFinished, vi } from 'vitest'
import * as shop from '../../../examples/shop/app.js'
import { ProcessCluster } from '../../../jepsen-like-tests/cluster/processes.js'
import { createApp, entity } from '../../../src/app/index.js'
import { keys } from '../../../src/app/model/entity/rows.js'
import { connect, type Holdfast } from '../../../src/client/index.js'
import { guide } from '../../deploy/lifecycle/guides.js'
import { ProjectFolder } from '../../support/project-folder.js'
import { WAIT } from '../../support/wait.js'
import { CliProcess } from '../cli-process.js'
import { CliHarness } from '../harness.js'
import { queryFolder, queryOfGuide } from './duckdb.js'

const PASSWORD = 'a secret of the analyst'
const home = new ProjectFolder()
const folder = join(home.path, 'shop-export')
let cluster: ProcessCluster
let db: Holdfast
let hostDb: Holdfast
let progress: string

const certsOf = (holder: string) => join(cluster.certs!, holder)
const asRoot = () => ({ HOLDFAST_CERTS: certsOf('user-root') })
const asAnalyst = () => ({ HOLDFAST_CERTS: certsOf('client'), HOLDFAST_USER: 'analyst', HOLDFAST_PASSWORD: PASSWORD })
const query = (sql: string) => queryFolder(folder, sql)
const manifestOf = (path: string) => JSON.parse(readFileSync(join(path, 'manifest.json'), 'utf8'))

function holdfast(line: string, env = asRoot()) {
  const cli = new CliHarness(connect)
  cli.env = env
  return cli.run([...line.split(' '), '-e', cluster.endpoints.join()])
}

function emptyFolder(): string {
  const created = new ProjectFolder()
  onTestFinished(() => created.remove())
  return created.path
}

/** Leaves three confirmed orders and an open one, and no host. */
async function runShop(): Promise<void> {
  await shop.migrate(db)
  const app = await createApp(hostDb, { name: 'shop', modules: [shop], timeout: '1m' })
  const place = (customer: string, id: string) =>
    app.start(shop.checkout, { customer, address: 'Grünstraße 1', lines: [{ sku: 'mug', quantity: 1 }] }, { id })
  const buy = async (customer: string, id: string) => {
    const run = await place(customer, id)
    await run.signal('confirm', { acceptTerms: true })
    await run.result()
  }
  const open = await place('cy', 'cy/1')
  await Promise.all([buy('ann', 'ann/1'), buy('ann', 'ann/2'), buy('bob', 'bob/1')])
  await vi.waitUntil(async () => (await open.describe()).steps.some(({ type }) => type === 'signal'), WAIT)
  await app.close()
}

/** Registers an app with one entity type, and no entities. */
async function register(app: string, type: string, shards = 1): Promise<void> {
  await db.put(keys.apps(app), null)
  await db.put(keys.entityTypes(app, type), { category: 'entity', shards, schemaVersion: 1, members: [] })
}

beforeAll(async () => {
  cluster = await ProcessCluster.start({ nodes: 1, hasTls: true })
  db = await cluster.connect({ timeout: '1m' })
  await db.auth.putRole('analyst', ['inspect:shop/*', 'read:["$table","orders",*]'])
  await db.auth.putUser('analyst', { roles: ['analyst'], password: PASSWORD })
  await new CliHarness().run(['cert', 'create', cluster.certs!, '--apps', '*', '--host', 'shop=127.0.0.1'])
  await db.auth.putRole('shop', ['host:shop', 'host:damaged', 'host:bank', 'read:["$table",*]', 'write:["$table",*]'])
  await db.auth.putUser('shop', { roles: ['shop'] })
  hostDb = await cluster.connect({ certs: certsOf('host-shop'), timeout: '1m' })
  await runShop()
  const { exit, err } = await holdfast(
    guide('export', 'Exporting an app').block('export', { 'holdfast ': '', '~': home.path }),
  )
  expect(exit, err).toBe(0)
  progress = err
})
afterAll(async () => {
  await db?.close()
  await hostDb?.close()
  await cluster?.stop()
  home.remove()
})

describe('the export of the shop', () => {
  it("answers the guide's query in DuckDB", async () => {
    expect(await query(queryOfGuide())).toEqual([
      { customer: 'ann', spent: 3_600n, credit: 6_400n },
      { customer: 'bob', spent: 1_800n, credit: 8_200n },
    ])
  })

  it('has the events of an account, with times that DuckDB recognizes', async () => {
    const event = { name: 'changed', data: -1_800n, time: expect.any(Date) }
    expect(await query(`from 'events/account.jsonl' where id = 'ann'`)).toMatchObject([event, event])
  })

  it('has the input and the result of each completed checkout', async () => {
    const runs = await query(`
      select runs.input.address from 'runs/checkout.jsonl' as runs
      join 'tables/orders.jsonl' as orders on orders.runId = runs.id and orders.trackingNumbers = runs.result`)
    expect(runs).toEqual(Array(3).fill({ address: 'Grünstraße 1' }))
  })

  it('shows what an open run waits for', async () => {
    const waiting = await query(`from 'steps/checkout.jsonl' where dueAt is not null`)
    expect(waiting).toMatchObject([{ run: 'cy/1', name: expect.stringContaining('confirm') }])
  })

  it.each(['states', 'events', 'runs', 'steps'])('has the fields in %s that the guide lists', async (section) => {
    const [first] = await query(`from read_json('${section}/*.jsonl', maximum_depth = 1) limit 1`)
    const fields = Object.keys(first!).map((name) => `\`${name}\``)
    expect(guide('export', 'Exporting an app').text).toContain(`| ${fields.join(', ')} |`)
  })

  it('lists each file with its number of lines in the manifest', () => {
    const paths = readdirSync(folder, { recursive: true, encoding: 'utf8' }).filter((path) => path.includes('/'))
    const counts = paths.map((path) => [path, readFileSync(join(folder, path), 'utf8').split('\n').length - 1])
    expect(manifestOf(folder).files).toEqual(Object.fromEntries(counts))
    expect(manifestOf(folder).files).toMatchObject({ 'tables/orders.jsonl': 4, 'tables/customers.jsonl': 0 })
  })

  it('reports its progress', () => {
    expect(progress).toMatch(/^\[1\/\d+] 4 in states\/account.jsonl, 7 in events\/account.jsonl$/m)
  })

  it('can be read only by its owner', () => {
    expect(statSync(folder).mode & 0o777).toBe(0o700)
  })

  it('is not overwritten by another', async () => {
    expect((await holdfast(`export --app shop -o ${folder}`)).err).toContain('exists already')
  })
})

describe('the export of a type whose states have two versions', () => {
  const code = (version: number, migrations = '{ 1: ({ cents }) => ({ euros: cents / 100 }) }') => `
    import { entity } from '${new URL('../../../src/app/index.js', import.meta.url).href}'
    const field = '${version === 1 ? 'cents' : 'euros'}'
    const events = { paid(state, amount) { state[field] += amount } }
    const commands = { pay: (ctx, amount) => ctx.emit('paid', amount) }
    const versions = { version: ${version}, migrations: ${migrations} }
    const initialState = () => ({ [field]: 0 })
    export const Wallet = entity('wallet', { ...versions, initialState, events, shards: 1 }, { commands })
    export const Purse = entity('purse', { ...versions, initialState, events, shards: 1 }, { commands })`
  const [first, second] = [home.write('v1.mjs', code(1, '{}')), home.write('v2.mjs', code(2))]

  async function pay(file: string, payments: [type: string, id: string, amount: number][]): Promise<void> {
    await using app = await createApp(hostDb, { name: 'bank', modules: [await import(file)], timeout: '1m' })
    for (const [type, id, amount] of payments) await app.entity(type, id).pay!(amount)
  }

  async function exportBank(flags: string) {
    const path = join(emptyFolder(), 'out')
    return { path, ...(await holdfast(`export --app bank --tables= ${flags} -o ${path}`)) }
  }

  beforeAll(async () => {
    await pay(first, [
      ['wallet', 'idle', 500],
      ['wallet', 'active', 500],
      ['purse', 'idle', 100],
    ])
    await pay(second, [['wallet', 'active', 1]])
  })

  it('warns of each file that has states of an earlier version', async () => {
    const { path, err } = await exportBank('--no-events')
    expect(err).toMatch(/^warning: states\/wallet.jsonl holds 1 of version 1, 1 of version 2; .*--migrate/m)
    expect(err).toMatch(/^warning: states\/purse.jsonl holds 1 of version 1; to write them as version 2/m)
    expect(manifestOf(path).versions['states/wallet.jsonl']).toEqual({ 1: 1, 2: 1 })
  })

  it('has only the selected files, with all states in the current shape', async () => {
    const { path, err } = await exportBank(`--types wallet --no-events --migrate ${second}`)
    expect(manifestOf(path).files).toEqual({ 'states/wallet.jsonl': 2 })
    expect(await queryFolder(path, "select id, version, state from 'states/wallet.jsonl' order by id")).toEqual([
      { id: 'active', version: 2n, state: { euros: 6n } },
      { id: 'idle', version: 2n, state: { euros: 5n } },
    ])
    expect(err).not.toContain('warning')
  })

  it('ends although the code has started a timer', async () => {
    const file = home.write('timer.mjs', `${code(2)}\nsetInterval(() => {}, 1000)`)
    const argv = ['export', '--app', 'bank', '--migrate', file, '-o', `${emptyFolder()}/out`]
    const running = new CliProcess([...argv, '-e', cluster.endpoints.join()], { env: asRoot() })
    onTestFinished(async () => void (await running.stop('SIGKILL')))
    expect(await running.ended, running.err).toMatchObject({ code: 0 })
  })

  it.each([
    ['is older than a state', code(1, '{}'), /cannot load wallet\/active: its stored version is 2/],
    ['has lost a migration', code(2, '{}'), /cannot load \w+\/idle: the app has had migrations\[1]/],
    [
      'has a migration that throws',
      code(2, '{ 1() { throw new Error("oops") } }'),
      /cannot load \w+\/idle: Error: oops/,
    ],
    ['has a migration that loses a value', code(2, '{ 1: (old) => ({ euros: old.cent / 100 }) }'), /\/idle: .*euros/],
    ['lacks a type', code(2).replace('export const Purse', 'const Purse'), /exports the entity type purse/],
  ])('is refused if the code %s', async (title, text, message) => {
    const { exit, err } = await exportBank(`--migrate ${home.write(`${title.replaceAll(' ', '-')}.mjs`, text)}`)
    expect(err).toMatch(message)
    expect(exit).not.toBe(0)
  })
})

describe("a user with the guide's permissions", () => {
  it.each([
    ['orders', ['tables/orders.jsonl']],
    ['', []],
  ])("can export with --tables '%s'", async (tables, expected) => {
    const path = join(emptyFolder(), 'out')
    expect(await holdfast(`export --app shop --tables ${tables} -o ${path}`, asAnalyst())).toMatchObject({ exit: 0 })
    expect(Object.keys(manifestOf(path).files).filter((file) => file.startsWith('tables/'))).toEqual(expected)
  })

  it('is told to choose tables', async () => {
    const { err } = await holdfast(`export --app shop -o ${emptyFolder()}/out`, asAnalyst())
    expect(err).toMatch(/--tables.*PERMISSION_DENIED/)
  })
})

describe('an export that cannot be completed', () => {
  beforeAll(async () => {
    await register('hostile', '../../escaped')
    await register('endless', 'note', 65_536)
    await register('deleted', 'note')
    await db.put(keys.incarnation('deleted'), { isDeleting: true })

    const Note = entity('note', { initialState: () => ({}), events: {}, shards: 1 }, { commands: { touch() {} } })
    const app = await createApp(hostDb, { name: 'damaged', modules: [Note], timeout: '1m' })
    for (const _ of [1, 2, 3]) await app.entity(Note, 'a').touch()
    await app.close()
    await db.delete(keys.commit({ shard: { app: 'damaged', type: 'note', number: 0 }, id: 'a' }, 2))
  })

  it.each([
    ['--app shob', /the app is .shob/],
    ['--app shop --tables order', /the table is .order/],
    ['--app shop --key-type raw', /cannot be used with/],
    ['--tables orders', /--tables needs --app/],
    ['--types account', /--types needs --app/],
    ['--no-events', /--no-events needs --app/],
    ['--migrate app.ts', /--migrate needs --app/],
    ['--app shop --types acount', /the type is .acount.*account/],
    ['--app shop --migrate missing.js', /cannot load missing.js from --migrate/],
    ['--app hostile', /the stored name/],
    ['--app deleted', /partly deleted/],
    ['--app damaged', /note\/a has a gap/],
  ])('fails for %s, and leaves nothing', async (flags, message) => {
    const parent = emptyFolder()
    const { exit, err } = await holdfast(`export ${flags} -o ${parent}/out`)
    expect(err).toMatch(message)
    expect(exit).not.toBe(0)
    expect(readdirSync(parent)).toEqual([])
  })

  it.each([
    ['SIGINT', 'nothing', []],
    ['SIGKILL', 'only a folder that is marked as partial', [expect.stringMatching(/^out\.\w+\.part$/)]],
  ] as const)('after %s leaves %s', async (signal, _, expected) => {
    const parent = emptyFolder()
    const argv = ['export', '--app', 'endless', '-o', `${parent}/out`, '-e', cluster.endpoints.join()]
    const running = new CliProcess(argv, { env: asRoot() })
    onTestFinished(async () => void (await running.stop('SIGKILL')))
    await expect.poll(() => readdirSync(parent, { recursive: true }).join()).toContain('events/note.jsonl')
    await running.stop(signal)
    expect(readdirSync(parent)).toEqual(expected)
  })
})
