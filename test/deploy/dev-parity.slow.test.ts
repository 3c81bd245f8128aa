// Whatever a cluster with TLS and the roles of the Compose file refuses, `holdfast dev` refuses too. The tests of each
// place continue where the one before ended.
import { join } from 'node:path'
import { afterAll, beforeAll, describe, expect, it } from 'vitest'
import { connect } from '../../src/client/index.js'
import { CliProcess } from '../cli/cli-process.js'
import { CliHarness, type CommandResult } from '../cli/harness.js'
import { root } from '../conventions/project.js'
import { ProjectFolder } from '../support/project-folder.js'
import { ProductionFixture } from './production.js'

const APPS = ['probe', 'shop']
const bothVerbs = (keys: string) => `'read:${keys}', 'write:${keys}'`

/** What an app may try, and what `holdfast dev` tells its author to add to `permissions`. */
const DECLARABLE = [
  ['reading a key', "db.get(['price', 'pen'])", `'read:["price",*]'`],
  ['writing a key', "db.put('visit/1', 1)", bothVerbs('visit/*')],
  ['a scan', "db.scanPage({ prefix: ['stock'] })", `'read:["stock",*]'`],
  ['a condition', "db.batch([{ check: ['flag', 1], ifVersion: 0 }])", `'read:["flag",*]'`],
  ['a transaction', "db.transaction((tx) => tx.get(['seat', 1]))", `'read:["seat",*]'`],
  ['a lock', "db.lock(['jobs', 'report']).then((lock) => lock.release())", bothVerbs('["jobs",*]')],
  ['a bucket', "db.bucket(['files']).put('a', 1)", bothVerbs('["files",*]')],
  ['a table that is defined late', 'lateTable().migrate(db)', `'read:["$table","late",*]'`],
  ['a client of its own', "ownClient.get(['session', 1])", `'read:["session",*]'`],
  ['an isolated task', 'app.invoke(readIsolated)', `'read:["model",*]'`],
  ['another app', "createApp(db, { name: 'shop' }).then((shop) => shop.close())", "'call:shop/*', 'view:shop/*'"],
  ["the cluster's status", 'db.cluster.status()', "'monitor'"],
] as const

/** What an app may try, but can never declare. */
const UNDECLARABLE = [
  ['a scan of all keys', 'db.scanPage({})', 'use only keys under a prefix'],
  ['a split', "db.cluster.split(['probe', 5])", 'a program with a user of its own'],
  ['listing users', 'db.auth.list()', 'a program with a user of its own'],
] as const

const ATTEMPTS = [...DECLARABLE, ...UNDECLARABLE]

/** An app that makes the attempt that a request's path names, and answers with the outcome. */
const probe = (options = '') => `
  import { connect } from 'holdfast'
  import { createApp, defineApp, expose, fn } from 'holdfast/app'
  import { table } from 'holdfast/tables'

  const ownClient = await connect()
  const lateTable = () => table()('late', { key: ['id'] })
  export const readIsolated = fn('read-isolated', { isolated: true, shards: 1 }, ({ db }) =>
    db.get(['model', 1]).then(() => {}, ({ code, message }) => ({ refusal: code + ': ' + message })))
  export const ping = fn('ping', { shards: 1 }, () => 'pong')
  const attempts = [${ATTEMPTS.map(([, code]) => `async ({ db, app }) => ${code}`)}]

  export default defineApp({
    expose: [expose(ping, { operations: ['start', 'result'], authorize: 'everybody' })],
    async fetch(request, context) {
      const path = new URL(request.url).pathname.slice(1)
      if (path === 'who') return Response.json(await context.authenticate())
      if (path === 'uncaught') await context.db.get(['secret', 1])
      const outcome = await attempts[path](context).then(
        (result) => result?.refusal ?? 'allowed',
        ({ code, message }) => code + ': ' + message)
      return new Response(outcome)
    },
    ${options}
  })`

const HEAD = `
  import { connect } from 'holdfast'
  import { defineApp, expose, fn } from 'holdfast/app'
  import { table } from 'holdfast/tables'`

/** Files whose deploy must fail, with words of the error. */
const REFUSED_FILES = [
  [
    'top-level code that reads an undeclared key',
    "await (await connect()).get(['config', 1]); export const a = fn('a', () => 1)",
    'read:["config",*]',
  ],
  [
    'a migration that writes an undeclared key',
    "export default defineApp({ migrate: (db) => db.put(['config', 1], 1) })",
    'write:["config",*]',
  ],
  [
    'a definition that is exposed but not exported',
    "export default defineApp({ expose: [expose(fn('hidden', () => 1), { authorize: 'everybody' })] })",
    'exposes hidden without exporting it',
  ],
  ['routes outside defineApp', 'export default { fetch: () => new Response() }', 'export default defineApp({ fetch })'],
] as const

/** Apps that export no definition, with the answer to a request for `/`. */
const WITHOUT_DEFINITIONS = [
  [
    'routes and a table',
    `const notes = table()('notes', { key: ['id'] })
    export default defineApp({
      migrate: (db) => notes.migrate(db),
      fetch: async (_, { db }) => new Response(String(await notes.in(db).get([1]))),
    })`,
    'undefined',
  ],
  ['files', "export default defineApp({ assets: new URL('public', import.meta.url) })", 'a page'],
  ['a migration', 'export default defineApp({ migrate: async () => {} })', 'NOT_FOUND'],
] as const

interface Place {
  cli(line: string): Promise<CommandResult>
  urlOf(app: string): Promise<string>
  /** Runs the `holdfast user grant` command that a failed deploy has printed. */
  followAdvice(error: string): Promise<void>
  close(): Promise<unknown>
}

const project = new ProjectFolder()
afterAll(() => project.remove())

async function startDevelopment(): Promise<Place> {
  const ports = APPS.flatMap((app) => ['--http', `${app}=0`])
  const dev = new CliProcess(['dev', '--nodes', '1', '--port', '0', ...ports], { cwd: project.path })
  const [, endpoint] = await dev.until(/-e (127\.0\.0\.1:\d+)/)
  return {
    cli: (line) => new CliHarness(connect).run([...line.split(' '), '-e', endpoint!, '--timeout', '1m']),
    urlOf: async (app) => (await dev.until(new RegExp(`${app} serves HTTP at (\\S+)`)))[1]!,
    followAdvice: (error) => expect.unreachable(error),
    close: () => dev.stop('SIGINT'),
  }
}

async function startProduction(): Promise<Place> {
  const fixture = new ProductionFixture()
  await fixture.up(APPS)
  const runner = await fixture.startRunner()
  return {
    cli: (line) => fixture.cli('user-root', line),
    // On loopback, a gateway checks plain HTTP like HTTPS.
    urlOf: async (app) => runner.urls.get(app)!.replace('https', 'http'),
    followAdvice: (error) => fixture.shell(/`(holdfast user grant .*?)`/.exec(error)?.[1] ?? expect.unreachable(error)),
    close: () => fixture.clear(),
  }
}

describe.each([
  ['holdfast dev', startDevelopment],
  ['a cluster with TLS', startProduction],
])('%s', (_, start) => {
  const isDevelopment = start === startDevelopment
  let place: Place

  const deployFile = (file: string, app: string, flags = '') =>
    place.cli(`deploy ${file} --app ${app} --min-healthy-time 0 ${flags}`.trim())
  const deploy = (source: string, flags?: string) => deployFile(project.write('app/app.ts', source), 'probe', flags)
  const visit = async (app: string, path: string, init?: RequestInit) => fetch((await place.urlOf(app)) + path, init)
  const attempt = async (name: string) =>
    (await visit('probe', `/${ATTEMPTS.findIndex(([each]) => each === name)}`)).text()

  async function deployAsAdvised(source: string, flags?: string): Promise<void> {
    let result = await deploy(source, flags)
    if (result.exit !== 0) {
      await place.followAdvice(result.err)
      result = await deploy(source, flags)
    }
    expect(result).toMatchObject({ exit: 0, err: '' })
  }

  beforeAll(async () => {
    place = await start()
    return () => place.close()
  })

  it("deploys the tutorial's file without a grant or a warning, and completes a visitor's order", async () => {
    expect(await deployFile(join(root, 'docs/snippets/tutorial/app.ts'), 'shop')).toMatchObject({ exit: 0, err: '' })
    await place.cli('put ["shop","price","lamp"] 40 --codec json')
    await place.cli('entity call product/lamp restock 1 --app shop')
    const order = await (await visit('shop', '/product/lamp/buy', { method: 'POST' })).json()
    const ship = () => place.cli(`workflow signal order/${order} shipped "TRACK-1" --wait --app shop`)
    await expect.poll(async () => (await ship()).out).toContain('paid $40, shipped as TRACK-1')
  })

  it.each(REFUSED_FILES)('refuses to deploy %s', async (_name, source, words) => {
    expect((await deploy(`${HEAD}\n${source}`)).err).toContain(words)
  })

  describe('for an app that declares nothing', () => {
    it('warns at the deploy that visitors are refused', async () => {
      expect(await deploy(probe())).toMatchObject({ exit: 0, err: expect.stringContaining('authenticate: () => null') })
    })

    it.each([
      ['an exposed route', '/-/runs/ping', { method: 'POST' }],
      [
        'an exposed route, with a token of its own',
        '/-/runs/ping',
        { method: 'POST', headers: { authorization: 'Bearer x' } },
      ],
      ['a route that asks who is calling', '/who', {}],
    ])('refuses a visitor of %s', async (_name, path, init) => {
      expect((await visit('probe', path, init)).status).toBe(401)
    })

    it.each(ATTEMPTS)('refuses %s', async (name, _code, advice) => {
      const outcome = await attempt(name)
      expect(outcome).toMatch(/^PERMISSION_DENIED: /)
      if (isDevelopment) expect(outcome).toContain(advice)
    })

    it('tells a visitor nothing about a refused key', async () => {
      const response = await visit('probe', '/uncaught')
      expect([response.status, await response.text()]).toEqual([500, expect.not.stringContaining('secret')])
    })
  })

  describe('for an app that has followed the advice of holdfast dev', () => {
    beforeAll(() => {
      // A migration writes too, which the author is told once it may read.
      const permissions = [...DECLARABLE.map(([, , advice]) => advice), `'write:["$table","late",*]'`]
      return deployAsAdvised(probe(`authenticate: () => null, permissions: [${permissions}]`))
    })

    it('serves a visitor', async () => {
      expect(await (await visit('probe', '/-/runs/ping?wait=1m', { method: 'POST' })).json()).toBe('pong')
    })

    it.each(DECLARABLE)('allows %s', async (name) => {
      expect(await attempt(name)).toBe('allowed')
    })
  })

  describe('for an app without definitions', () => {
    beforeAll(() => void project.write('app/public/index.html', 'a page'))

    it.each(WITHOUT_DEFINITIONS)('deploys one that has only %s', async (_name, source, answer) => {
      await deployAsAdvised(`${HEAD}\n${source}`, '--drop ping,read-isolated')
      expect(await (await visit('probe', '/')).text()).toContain(answer)
    })

    it('shows its status', async () => {
      expect((await place.cli('app status probe')).out).toMatch(/State: +awake/)
    })

    it('pauses it', async () => {
      expect(await place.cli('app pause probe')).toMatchObject({ exit: 0 })
      expect((await visit('probe', '/')).status).toBe(503)
    })
  })
})
