import { existsSync, mkdirSync, readdirSync } from 'node:fs'
import { join } from 'node:path'
import { setTimeout as sleep } from 'node:timers/promises'
import { afterAll, beforeAll, describe, expect, it, vi } from 'vitest'
import { type App, createApp } from '../../src/app/index.js'
import { connect, type Holdfast } from '../../src/client/index.js'
import { startLocalCluster } from '../../src/testing/index.js'
import { descendantsOf, haveEnded } from '../support/process-table.js'
import { ProjectFolder } from '../support/project-folder.js'
import { WAIT } from '../support/wait.js'
import { CliProcess } from './cli-process.js'
import { CliHarness } from './harness.js'

const DEPLOYS = 10
const SECRET = 'correct-horse-battery'

const shopSource = (label: string, { version = 1, idleTimeout = '5m' } = {}) => `
import { defineApp, entity, fn } from 'holdfast/app'
import shout from 'shout'
export const fail = fn('fail', (): never => { throw new Error('out of stock') })
export const greet = fn('greet', (_, name: string) => shout(name) + ' ${label}')
export const env = fn('env', () => { console.log('the key is', process.env.API_KEY); return Object.keys(process.env) })
export const Counter = entity(
  'counter',
  { version: ${version}, shards: 2, initialState: () => ({ n: 0 }), events: { added: (state) => void state.n++ } },
  { commands: { add: (ctx) => (ctx.emit('added'), ctx.state.n) } },
)
export default defineApp({ maxHosts: 1, idleTimeout: '${idleTimeout}', fetch: () => new Response('${label}') })`

/** Its accidents start from HTTP requests, which unlike tasks are not repeated on the next host. */
const ROGUE = `
import { spawn } from 'node:child_process'
import { defineApp, fn, fromNodeHandler } from 'holdfast/app'
export const nothing = fn('nothing', () => {})
const leaked = []
const accidents = {
  '/flood': () => { for (let n = 0; n < 20_000; n++) console.log('flood '.repeat(50)) },
  '/leak': () => setInterval(() => leaked.length < 64 && leaked.push(Buffer.alloc(8 << 20, 1)), 20),
  '/loop': () => { spawn('sleep', ['600']); console.log('looping'); for (;;); },
}
export default defineApp({ memoryMb: 256, fetch: fromNodeHandler(({ url }, response) => response.end(accidents[url])) })`

let project: ProjectFolder
let cluster: Awaited<ReturnType<typeof startLocalCluster>>
let db: Holdfast
let shop: App
let runner: CliProcess
let ready: { http: { shop: string; rogue: string }; metrics: string }

beforeAll(async () => {
  project = new ProjectFolder()
  project.write('node_modules/shout/index.js', "module.exports = (text) => require('util').format('%s!', text)")
  mkdirSync(join(project.path, 'tmp'))
  cluster = await startLocalCluster({ nodes: 1 })
  db = await connect({ endpoints: cluster.endpoints, timeout: '1m' })
  shop = await createApp(db, { name: 'shop', timeout: '1m' })
})

afterAll(async () => {
  await runner?.stop('SIGKILL')
  await shop?.close()
  await db?.close()
  await cluster?.stop()
  project.remove()
})

/** Starts a command in the project's folder. */
function inProject(line: string): CliProcess {
  const env = { HOLDFAST_ENDPOINTS: cluster.endpoints.join(), TMPDIR: join(project.path, 'tmp'), OF_THE_RUNNER: '1' }
  return new CliProcess(line.split(' '), { cwd: project.path, env })
}

async function succeeds(line: string): Promise<string> {
  const command = inProject(line)
  expect((await command.ended).code, command.err).toBe(0)
  return command.out
}

/** Runs a command in this process, which is much cheaper. */
const cli = (line: string, input?: string) =>
  new CliHarness(connect).run([...line.split(' '), '-e', cluster.endpoints.join(), '--timeout', '1m'], input)
const deploy = (source: string, file = 'app.ts') =>
  cli(`deploy ${project.write(file, source)} --app shop --min-healthy-time 0`)
const prints = (line: string, pattern: RegExp) =>
  vi.waitFor(
    async () => {
      const { out } = await cli(line)
      expect(out).toMatch(pattern)
      return pattern.exec(out)!
    },
    { ...WAIT, interval: 200 },
  )
const page = async (url: string) => (await fetch(url, { method: 'POST' })).text()

/** Calls a function, an entity and the HTTP port of the shop during `action`, and expects every call to succeed. */
async function underLoad(action: () => Promise<void>): Promise<void> {
  const counter = shop.entity('counter', expect.getState().currentTestName!.slice(-40))
  const failures: unknown[] = []
  let adds = 0
  let isDone = false
  const loops = [
    async () => expect(await shop.invoke('greet', 'Ada')).toMatch(/^Ada! v\d+$/),
    async () => expect(await counter.add!()).toBe(++adds),
    async () => expect(await page(ready.http.shop)).toMatch(/^v\d+$/),
  ].map(async (call) => {
    for (; !isDone; await sleep(5)) await call().catch((error) => failures.push(error))
  })
  await action().finally(() => {
    isDone = true
  })
  await Promise.all(loops)
  expect(failures).toEqual([])
  expect(adds).toBeGreaterThan(0)
}

/** Each test continues where the previous one ended. */
describe('a runner and a project in an empty folder', () => {
  it('says how to start a runner if there is none', async () => {
    expect(await deploy(shopSource('v0'))).toMatchObject({ exit: 3, err: expect.stringContaining('`holdfast runner`') })
  })

  it('deploys a file with an npm dependency, and invokes it', async () => {
    await succeeds('env create-key secrets.key')
    runner = inProject(
      'runner --secrets-key secrets.key --memory 4GiB --http shop=0 --http rogue=0 --metrics 127.0.0.1:0',
    )
    ready = JSON.parse((await runner.until(/.*"msg":"ready".*/))[0])
    expect(await cli('env set shop API_KEY --secret', `${SECRET}\n`)).toMatchObject({ exit: 0 })
    expect(await cli('env set shop REGION=eu=1')).toMatchObject({ exit: 0 })
    expect(await succeeds('deploy app.ts --app shop')).toBe(
      `release 1 of shop is active: counter, env, fail, greet\nHTTP: ${ready.http.shop}\n`,
    )
    expect(await succeeds('invoke greet "Ada" --app shop --timeout 1m')).toBe('"Ada! v0"\n')
    expect((await cli('app list')).out).toMatch(/^shop +awake +1 +1 /m)
    expect(await (await fetch(ready.metrics)).text()).toContain(`holdfast_runner_memory_wanted_bytes ${512 * 2 ** 20}`)
  })

  it('logs stack traces that point to the source', async () => {
    expect((await cli('invoke fail')).exit).toBe(5)
    expect((await prints('logs shop', /Error: out of stock\n +at .*/))[0]).toContain(`${project.path}/app.ts:4:`)
  })

  it("gives hosts their secrets but not the runner's environment, and stores no secret in the clear", async () => {
    const [names] = (await cli('invoke env --id e1')).json
    expect(names).toContain('REGION')
    expect(names).not.toContain('OF_THE_RUNNER')
    expect((await prints('logs shop --run env/e1', /host-.*/))[0]).toBe(
      'host-1 INFO [env/e1 env@1] the key is [secret]',
    )
    expect((await cli('env list shop')).out).toMatch(/API_KEY +\[secret\]\nREGION +eu=1/)
    let stored = ''
    for await (const { value } of db.scan<Uint8Array>({ keyType: 'all', includeInternal: true, raw: true })) {
      stored += Buffer.from(value).toString()
    }
    expect([stored.includes('eu=1'), stored.includes(SECRET)]).toEqual([true, false])
  })

  it(`fails no call during ${DEPLOYS} deploys and a rollback`, () =>
    underLoad(async () => {
      const served = () => Promise.all([shop.invoke('greet', 'Ada'), page(ready.http.shop)])
      for (let n = 1; n <= DEPLOYS; n++) {
        project.write('app.ts', shopSource(`v${n}`))
        await succeeds('deploy app.ts --app shop --min-healthy-time 0')
        expect(await served()).toEqual([`Ada! v${n}`, `v${n}`])
      }
      await succeeds('rollback shop')
      expect(await served()).toEqual([`Ada! v${DEPLOYS - 1}`, `v${DEPLOYS - 1}`])
      expect((await cli('release list shop')).out).toMatch(new RegExp(`^${DEPLOYS} +active `, 'm'))
    }))

  it.each<readonly [string, string, RegExp]>([
    ['a syntax error', 'export const = 1', /cannot be bundled.*app\.ts:1:/s],
    ['code that throws at load', "\nthrow new Error('no config')", /failed to load.*no config\n.*app\.ts:2:/],
    ['a higher entity version', shopSource('v99', { version: 2 }), /counter.*--raise-version/],
  ])('refuses %s, and keeps serving', async (_, source, message) => {
    expect((await deploy(source)).err).toMatch(message)
    expect(await shop.invoke('greet', 'Ada')).toBe(`Ada! v${DEPLOYS - 1}`)
  })

  it('keeps serving after a deploy is killed, and lets the later of two deploys win', async () => {
    const slow = (label: string) => `console.log('${label}'); await new Promise(() => {});${shopSource('v99')}`
    project.write('killed.ts', slow('to be killed'))
    const killed = inProject('deploy killed.ts --app shop')
    await prints('logs shop', /to be killed/)
    await killed.stop('SIGKILL')
    expect(await shop.invoke('greet', 'Ada')).toBe(`Ada! v${DEPLOYS - 1}`)

    const earlier = deploy(slow('to be superseded'), 'earlier.ts')
    await prints('logs shop', /to be superseded/)
    expect(await deploy(shopSource('v20', { idleTimeout: '2s' }))).toMatchObject({ exit: 0 })
    expect((await earlier).err).toContain('another deploy has started since')
    expect(await shop.invoke('greet', 'Ada')).toBe('Ada! v20')
  })

  it('scales to zero, and wakes for an HTTP request', async () => {
    await prints('app list', /^shop +asleep +\d+ +0 /m)
    const pids = [...(await cli('logs shop')).out.matchAll(/as process (\d+)/g)].map(([, pid]) => Number(pid))
    expect([pids.length > DEPLOYS, haveEnded(pids)]).toEqual([true, true])
    expect(await page(ready.http.shop)).toBe('v20')
  })

  it('serves one app during a log flood, a memory leak and an endless loop in another', () =>
    underLoad(async () => {
      expect(await cli(`deploy ${project.write('rogue.ts', ROGUE)} --app rogue --min-healthy-time 0`)).toMatchObject({
        exit: 0,
      })
      await page(`${ready.http.rogue}/flood`)
      await prints('logs rogue --tail 5', /\d{3,} lines were dropped/)
      await page(`${ready.http.rogue}/leak`)
      await prints('logs rogue --tail 5', /above its limit of 256 MiB/)
      await page(`${ready.http.rogue}/loop`)
      await prints('logs rogue --tail 5', /looping/)
      expect(await shop.invoke('greet', 'Ada')).toBe('Ada! v20')
    }))

  it('leaves no process or file behind when the runner is killed, even with a host in an endless loop', async () => {
    const pids = descendantsOf(runner.pid)
    const [cache] = readdirSync(join(project.path, 'tmp'))
    expect([pids.length > 4, cache]).toEqual([true, expect.stringContaining('holdfast-runner-')])
    await runner.stop('SIGKILL')
    await expect.poll(() => haveEnded(pids)).toBe(true)
    expect(existsSync(join(project.path, 'tmp', cache!))).toBe(false)
  })
})
