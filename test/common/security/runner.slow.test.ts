import { once } from 'node:events'
import { cpSync } from 'node:fs'
import { writeFile } from 'node:fs/promises'
import { get } from 'node:https'
import { join } from 'node:path'
import { text } from 'node:stream/consumers'
import { afterAll, beforeAll, describe, expect, it, vi } from 'vitest'
import { issueCertificates } from '../../../cli/admin/cert-folder.js'
import { startRunnerService } from '../../../src/platform/runner/node/service.js'
import { WAIT } from '../../support/wait.js'
import { TlsFixture } from './fixture.js'

const SOURCE = `
import { defineApp, fn } from 'holdfast/app'
export const who = fn('who', async ({ db }) => (await db.auth.whoAmI()).user)
export default defineApp({ idleTimeout: '2s', fetch: ({ url }, { address }) => new Response(url.endsWith('/address') ? address : 'page') })`

const tablesSource = ({ indexes = '', migrate = 'users.migrate(db)' }) => `
import { connect } from 'holdfast'
import { defineApp, fn } from 'holdfast/app'
import { table, UniqueViolationError } from 'holdfast/tables'
const users = table()('users', { key: ['id'], indexes: { byEmail: { on: ['email'], unique: true }, ${indexes} } })
export const join = fn('join', { shards: 1 }, async ({ db }, id) => {
  await using lock = await db.lock(['own', 'lock'])
  return await db.transaction(async (tx) => {
    tx.check(lock.guard)
    await users.in(tx).insert({ id, email: 'ann@example.com', city: 'Pune' })
    tx.put(['own', 'login'], id, { ttl: '1h' })
    return 'joined'
  }).catch((error) => error instanceof UniqueViolationError ? error.index : error.message)
})
const db = await connect()
export default defineApp({
  migrate: (db) => ${migrate},
  async fetch() {
    const { rows } = await db.snapshot(users.span, (view) => users.in(view).index.byCity.scanPage())
    return new Response(rows.map(({ id }) => id).join())
  },
})`

const fixture = new TlsFixture()

async function startRunner() {
  const users = { runner: ['runner:app'], ci: ['deploy:app'], ann: ['call:app/*', 'view:app/*'], scraper: ['monitor'] }
  await fixture.start(1, users)
  await issueCertificates(fixture.certs(), {
    subjects: [{ kind: 'host', name: 'runner', hosts: ['127.0.0.1'] }],
    days: 1,
  })
  const appCerts = await fixture.folder()
  const db = await fixture.as('host-runner')
  const options = {
    apps: ['app'],
    appCerts,
    listen: '127.0.0.1',
    http: new Map([['app', 0]]),
    metrics: { host: '127.0.0.1', port: 0 },
    insecure: false,
    memoryMb: 1_024,
    spares: 0,
    logger: fixture.hostLines,
  }
  const runner = await startRunnerService(db, options)
  fixture.onCleanup(() => runner.close(0))
  return { db, options, appCerts, runner }
}

// Each test continues where the one before it ended.
describe('a deployed app with tables', () => {
  let started: Awaited<ReturnType<typeof startRunner>>
  beforeAll(async () => {
    started = await startRunner()
    cpSync(fixture.certs('host-app'), join(started.appCerts, 'app'), { recursive: true })
  })
  afterAll(() => fixture.clear())

  const deploy = async (options = {}) => {
    const { appCerts } = started
    await writeFile(join(appCerts, 'app.ts'), tablesSource(options))
    return fixture.cli('user-ci', `deploy ${appCerts}/app.ts --app app --migrate-timeout 1h --min-healthy-time 0`)
  }

  it('is not activated if its own user may not migrate them', async () => {
    expect((await deploy()).err).toMatch(/not activated.*user grant app 'read:\["\$table","users",\*\]'/s)
  })

  it('is activated once it may, even if the migration of an earlier deploy hangs', async () => {
    const grants = ['["$table","users",*]', '["own",*]'].map((keys) => `read:${keys} write:${keys}`)
    expect(await fixture.cli('user-root', `role put app host:app ${grants.join(' ')}`)).toMatchObject({ exit: 0 })
    await fixture.root.cluster.split(['own'])
    const hanging = deploy({ migrate: "db.put(['own', 'hangs'], true).then(() => new Promise(() => {}))" })
    await expect.poll(() => fixture.root.get(['own', 'hangs'])).toBe(true)
    expect(await deploy()).toMatchObject({ exit: 0, err: '' })
    expect((await hanging).err).toContain('another deploy has started')
  })

  it('uses them with transactions, TTLs and locks', async () => {
    expect(await fixture.cli('user-ann', 'invoke join 1 --app app')).toMatchObject({ json: ['joined'] })
    expect(await fixture.cli('user-ann', 'invoke join 2 --app app')).toMatchObject({ json: ['byEmail'] })
    expect(await fixture.root.getEntry(['own', 'login'])).toMatchObject({ value: 1, expiresAt: expect.any(Number) })
  })

  it('reads an index that a later release adds', async () => {
    expect(await deploy({ indexes: "byCity: { on: ['city'] }" })).toMatchObject({ exit: 0, err: '' })
    expect(await fixture.https('client', started.runner.urls.get('app')!)).toMatchObject({ body: '1' })
  })
})

// Each test continues where the one before it ended.
describe('with TLS and only their own permissions', () => {
  let started: Awaited<ReturnType<typeof startRunner>>
  beforeAll(async () => {
    started = await startRunner()
    await writeFile(join(started.appCerts, 'app.ts'), SOURCE)
  })
  afterAll(() => fixture.clear())

  const deployAs = (certName: string) =>
    fixture.cli(certName, `deploy ${join(started.appCerts, 'app.ts')} --app app --min-healthy-time 0`)

  it('a runner cannot serve all apps', async () => {
    const { db, options } = started
    await expect(startRunnerService(db, { ...options, apps: null })).rejects.toThrow('pass --apps')
  })

  it('a runner needs certificates for its apps', async () => {
    const { db, options } = started
    await expect(startRunnerService(db, { ...options, appCerts: undefined })).rejects.toThrow('--app-certs')
  })

  it.each([
    ['0.0.0.0', undefined, 'unless --advertise names one'],
    ['10.0.0.5', '::', 'an address at which callers reach this machine'],
    ['0.0.0.0', 'localhost', 'an address outside loopback'],
    ['127.0.0.1', 'runner.example', 'an address on loopback'],
  ])('a runner cannot listen on %s and advertise %s', async (listen, advertise, message) => {
    const { db, options } = started
    await expect(startRunnerService(db, { ...options, listen, advertise })).rejects.toThrow(message)
  })

  it('an app cannot deploy itself', async () => {
    expect((await deployAs('host-app')).err).toContain('lacks the permission "deploy:app"')
  })

  it('a deploy fails while the runner has no certificate for the app', async () => {
    expect((await deployAs('user-ci')).err).toContain('the runner has no certificate for app')
  })

  it('a deployer deploys, and is recorded as the author of the release', async () => {
    cpSync(fixture.certs('host-app'), join(started.appCerts, 'app'), { recursive: true })
    expect(await deployAs('user-ci')).toMatchObject({ exit: 0, err: '' })
    expect((await fixture.cli('user-ci', 'release list app')).out).toMatch(/ active .* ci /)
  })

  it('a caller wakes the app, which acts as its own user', async () => {
    await expect
      .poll(async () => (await fixture.cli('user-ci', 'logs app')).out, { interval: 500 })
      .toContain('the host stopped')
    expect(await fixture.cli('user-ann', 'invoke who --app app')).toMatchObject({ json: ['app'] })
  })

  it('a client without a user gets the pages of the app', async () => {
    expect(await fixture.https('client', started.runner.urls.get('app')!)).toMatchObject({ body: 'page' })
  })

  // Only Linux has more than one address on loopback by default.
  it.runIf(process.platform === 'linux')("the app sees a visitor's address through the runner", async () => {
    const options = { localAddress: '127.0.1.1', rejectUnauthorized: false, agent: false }
    const [response] = await once(get(`${started.runner.urls.get('app')}/address`, options), 'response')
    expect(await text(response)).toBe('127.0.1.1')
  })

  it('a caller can read neither logs nor metrics', async () => {
    expect((await fixture.cli('user-ann', 'logs app')).err).toContain('lacks the permission "inspect:app/*"')
    expect(await fixture.https('user-ann', started.runner.metricsUrl!)).toMatchObject({ status: 403 })
  })

  it('a monitoring user reads the metrics of the runner and its hosts', async () => {
    // On a slow machine, the app can fall asleep between a call and the scrape.
    const body = await vi.waitFor(async () => {
      await fixture.cli('user-ann', 'invoke who --app app')
      const response = await fixture.https('user-scraper', started.runner.metricsUrl!)
      expect(response.body).toContain('holdfast_host_')
      return response.body
    }, WAIT)
    expect(body).toContain('holdfast_runner_hosts{app="app"}')
    expect(body).toContain('holdfast_host_task_attempts_total{task="who@1"')
  })

  it('the audit log names the deployer and the caller', () => {
    const audit = fixture.logged('audit')
    expect(audit).toContainEqual(expect.objectContaining({ user: 'ci', action: 'deploy', app: 'app', outcome: 'OK' }))
    expect(audit).toContainEqual(expect.objectContaining({ user: 'ann', app: 'app', type: 'who' }))
  })

  it('the runner, the deployer and the app are never denied access by a node', () => {
    expect(JSON.stringify(fixture.logged('access denied'))).not.toMatch(/the user (runner|ci|app) /)
  })
})
