// Deploys the recipe of docs/guides/export.md with the guide's commands. Each test continues where the one before it ended.
import { execFileSync } from 'node:child_process'
import { cpSync, readFileSync } from 'node:fs'
import { join } from 'node:path'
import type { Sql } from 'postgres'
import { afterAll, beforeAll, describe, expect, it, vi } from 'vitest'
import { findPostgres, type PostgresServers, startPostgres } from '../../bench/lib/postgres-server.js'
import { Customer } from '../../docs/snippets/postgres/customer.js'
import { NodeProcess, ProcessCluster } from '../../jepsen-like-tests/cluster/processes.js'
import { Scope } from '../../jepsen-like-tests/runner/command.js'
import { type App, createApp } from '../../src/app/index.js'
import type { ConsumerDefinition } from '../../src/app/model/consumer/consumer.js'
import { readRegistry } from '../../src/app/runtime/routing/registry.js'
import { connect, type Holdfast } from '../../src/client/index.js'
import { freePorts } from '../../src/common/process/free-ports.js'
import { CliProcess } from '../cli/cli-process.js'
import { CliHarness } from '../cli/harness.js'
import { root } from '../conventions/project.js'
import { descendantsOf } from '../support/process-table.js'
import { ProjectFolder } from '../support/project-folder.js'
import { WAIT } from '../support/wait.js'
import { guide, replaceIn } from './lifecycle/guides.js'

const programs = findPostgres()
const RECIPE = join(root, 'docs/snippets/postgres')
const IDS = Array.from({ length: 30 }, (_, number) => `c-${number}`)

const scope = new Scope()
/** Holds what is lost with the first cluster. */
const site = new Scope()
let home: ProjectFolder
let server: PostgresServers
let sql: Sql
let cluster: ProcessCluster
let runner: CliProcess
let db: Holdfast
let app: App
let copy = 'reports_1'
/** What the source must hold, according to the calls that it has acknowledged. */
let model = new Map<string, { name: string; cents: number }>()

/** Runs lines of `holdfast` commands in this process, which is faster than a shell. */
async function run(script: string): Promise<void> {
  for (const line of script.replaceAll('~', home.path).split('\n')) {
    const [command, inputFile] = line.split(' < ')
    const cli = new CliHarness(connect)
    cli.env = { HOLDFAST_ENDPOINTS: cluster.endpoints.join() }
    const { exit, err } = await cli.run(command!.split(' ').slice(1), inputFile && readFileSync(inputFile, 'utf8'))
    expect(exit, `${line}: ${err}`).toBe(0)
  }
}

const steps = (heading: string) =>
  guide('export', heading, { 'deploy app.ts': 'deploy ~/crm/app.ts --min-healthy-time 0' })
const shell = (script: string) =>
  execFileSync('sh', ['-ec', script], { env: { ...process.env, HOME: home.path }, encoding: 'utf8', stdio: 'pipe' })

async function connectAndStartRunner(): Promise<void> {
  db = await cluster.connect({ timeout: '1m' })
  site.defer('the client', () => db.close())
  const argv = ['runner', '--memory', '4GiB', '--secrets-key', 'secrets.key', '-e', cluster.endpoints.join()]
  runner = new CliProcess(argv, { cwd: home.path })
  site.defer('the runner', () => runner.stop('SIGKILL'))
  await runner.until(/"msg":"ready"/)
}

async function openApp(modules?: object[]): Promise<void> {
  app = await createApp(db, { name: 'crm', timeout: '1m', ...(modules && { modules }) })
  site.defer('the app', () => app.close())
}

async function restoreCluster(): Promise<void> {
  await site.close()
  const [listen, peerListen] = (await freePorts(2)).map((port) => `127.0.0.1:${port}`) as [string, string]
  const directory = join(home.path, 'restored')
  await run(`holdfast backup restore ~/backups --backup-key none --data-dir ${directory} --peers ${peerListen}`)
  const addresses = { listen, peerListen, http: 'off' }
  const node = new NodeProcess({ addresses, directory, logFile: `${directory}.log`, join: [peerListen] })
  cluster = new ProcessCluster([node])
  site.defer('the cluster', () => cluster.stop())
  node.start()
  await connectAndStartRunner()
  await openApp()
  await run('holdfast app resume crm --yes --timeout 1m')
}

async function pay(id: string, cents = 1_999): Promise<void> {
  await app.entity(Customer, id).pay(cents)
  const before = model.get(id) ?? { name: '', cents: 0 }
  model.set(id, { ...before, cents: before.cents + cents })
}

async function remove(id: string): Promise<void> {
  await app.deleteEntity(Customer, id)
  model.delete(id)
}

async function expectEqualCopy(): Promise<void> {
  await expect.poll(() => app.consumer(copy).status()).toMatchObject({ lag: 0, deadLetters: [] })
  const rows = await sql`select id, name, cents::int from ${sql(copy)}.customers`
  expect(new Map(rows.map(({ id, ...state }) => [id, state]))).toEqual(model)
}

async function expectRefusal(): Promise<void> {
  const deadLetter = { error: expect.stringContaining(`was restored: rebuild ${copy}`) }
  await expect.poll(() => app.consumer(copy).status()).toMatchObject({ deadLetters: [deadLetter] })
}

/** Makes changes, and calls `crash` while the consumer is in the middle of the transaction that copies them. */
async function crashDuringBatch(deletedId: string, crash: () => Promise<unknown> | unknown): Promise<void> {
  const blocker = server.connect(1)
  await blocker.unsafe(`begin; lock table ${copy}.customers`)
  await Promise.all([remove(deletedId), ...IDS.slice(-5).map((id) => pay(id))])
  await expect.poll(() => sql`select from pg_locks where not granted`).not.toHaveLength(0)
  await crash()
  await blocker.end({ timeout: 0 })
}

describe.skipIf(programs === undefined)('a copy in PostgreSQL (needs its server)', () => {
  const hostNames = async () => [...(await readRegistry(db, 'crm')).hosts.keys()]
  const countBatches = async () => (await sql`select batches::int from ${sql(copy)}.progress`)[0]!.batches as number

  beforeAll(async () => {
    home = new ProjectFolder()
    scope.defer('the files', () => home.remove())
    server = await startPostgres(programs!, { standbys: 0, isolation: 'read committed' }, scope)
    sql = server.connect(1)
    home.write('database-url.txt', `${server.url}\n`)
    home.write('crm/package.json', JSON.stringify({ type: 'module', dependencies: { postgres: '*' } }))
    cpSync(RECIPE, join(home.path, 'crm'), { recursive: true })
    cpSync(join(root, 'node_modules/postgres'), join(home.path, 'crm/node_modules/postgres'), { recursive: true })
    cluster = await ProcessCluster.start({
      nodes: 1,
      onCreated: (made) => site.defer('the cluster', () => made.stop()),
    })
    await run('holdfast env create-key ~/secrets.key')
    await connectAndStartRunner()
  })
  afterAll(async () => {
    await site.close()
    await scope.close()
  })

  it('starts from existing entities, even if their events are gone', async () => {
    await openApp([Customer])
    await Promise.all(IDS.map((id, index) => pay(id, 100 * index)))
    await app.eraseHistory(Customer, 'c-10')
    await remove('c-0')
    await app.close()
    await run(steps('Keeping a copy in PostgreSQL').block('deploy'))
    await openApp()
    await expectEqualCopy()
  })

  it('takes quotes, emoji and U+0000', async () => {
    await app.entity(Customer, "o'brien").rename('Seán 🍀\0"); drop table customers')
    model.set("o'brien", { name: 'Seán 🍀\ufffd"); drop table customers', cents: 0 })
    await expectEqualCopy()
  })

  it('has nothing of a customer as soon as her erasure returns', async () => {
    await pay('zenobia')
    await expectEqualCopy()
    await remove('zenobia')
    await app.eraseHistory(Customer, 'zenobia')
    const dump = shell(`pg_dump ${server.url}`)
    expect(dump).toContain("o'brien")
    expect(dump).not.toContain('zenobia')
  })

  it('ignores a delayed attempt that would bring her back', async () => {
    vi.stubEnv('DATABASE_URL', `${server.url}?idle_timeout=1`)
    const { handler } = (await import('../../docs/snippets/postgres/app.js')).reports as ConsumerDefinition
    const batches = await countBatches()
    const commit = { id: 'zenobia', revision: 1, state: { name: '', cents: 1_999 } }
    await handler([commit], { restoredAt: 0, get: async () => batches - 1, put() {} })
    await expectEqualCopy()
  })

  it('follows a new customer with an erased id', async () => {
    await pay('zenobia', 5)
    await expectEqualCopy()
  })

  it('catches up after a crash of PostgreSQL, which the host survives', async () => {
    const hosts = await hostNames()
    await crashDuringBatch('c-1', server.crash)
    await expect.poll(async () => (await app.consumer(copy).status()).deadLetters).not.toEqual([])
    await server.restart()
    await expectEqualCopy()
    expect(hosts).toEqual(expect.arrayContaining(await hostNames()))
  })

  it('catches up after a crash of the node and the host, just after PostgreSQL has committed', async () => {
    const node = cluster.nodes[0]!
    const batches = await countBatches()
    await crashDuringBatch('c-2', () => node.kill('SIGKILL'))
    await expect.poll(countBatches).toBe(batches + 1)
    for (const pid of descendantsOf(runner.pid)) process.kill(pid, 'SIGKILL')
    node.start()
    await expectEqualCopy()
  })

  it('refuses to go on after a restore, even if that has lost only one batch', async () => {
    await run('holdfast backup create ~/backups --backup-key none')
    const saved = new Map(model)
    await pay('lost')
    await expectEqualCopy()
    await restoreCluster()
    model = saved
    await remove('c-3')
    await expectRefusal()
  })

  it('equals the restored source once it is rebuilt', async () => {
    copy = 'reports_2'
    home.write('crm/app.ts', replaceIn(readFileSync(join(RECIPE, 'app.ts'), 'utf8'), { reports_1: copy }))
    await run(steps('Rebuilding the copy').block('deploy'))
    await expectEqualCopy()
  })

  it('erases again once the old copy is dropped', async () => {
    shell(steps('Rebuilding the copy').command('psql'))
    await vi.waitFor(() => run(steps('Rebuilding the copy').command('consumer delete')), WAIT)
    await remove('zenobia')
    await app.eraseHistory(Customer, 'zenobia')
    expect(shell(`pg_dump ${server.url}`)).not.toContain('zenobia')
  })

  it('refuses to go on after a restore of PostgreSQL', async () => {
    shell(`pg_dump --clean ${server.url} > ~/dump.sql`)
    await pay('c-4')
    await expectEqualCopy()
    shell(`psql ${server.url} < ~/dump.sql`)
    await pay('c-5')
    await expectRefusal()
  })
})
