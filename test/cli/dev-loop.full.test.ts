// Edits and debugs an app under a real `holdfast dev`. Each test continues where the previous one ended.
import { once } from 'node:events'
import { get } from 'node:http'
import { join } from 'node:path'
import { setTimeout as sleep } from 'node:timers/promises'
import { afterAll, beforeAll, expect, it, vi } from 'vitest'
import { choosePorts } from '../../cli/dev/ports.js'
import { type App, createApp } from '../../src/app/index.js'
import { readHome, registerApp } from '../../src/app/runtime/routing/home.js'
import { connect, type Holdfast } from '../../src/client/index.js'
import { deployKeys } from '../../src/common/base/app-keys.js'
import { ProjectFolder } from '../support/project-folder.js'
import { WAIT } from '../support/wait.js'
import { CliProcess } from './cli-process.js'
import { attachDebugger } from './debugger-client.js'
import { CliHarness } from './harness.js'

/** Longer than a runner waits for a heartbeat, and than a node keeps a silent connection. */
const PAUSE_MS = 55_000

const source = (version: string) => `import { defineApp, entity, fn } from 'holdfast/app'
type Answer = { version: string; pid: number; attempt: number }
export const work = fn('work', { timeout: '5s' }, async (ctx): Promise<Answer> => {
  const { attempt } = ctx
  await ctx.db.get('key')
  return { version: '${version}', pid: process.pid, attempt }
})
export const Alarm = entity('alarm', { initialState: () => ({}), events: {} }, {
  commands: {
    arm: (ctx) => ctx.setTimer('ring', 1),
    version() {
      return '${version}'
    },
  },
  timers: { ring() { throw new Error('no bell') } },
})
export default defineApp({ permissions: ['read:key'] })`
const LINES = { task: 3, command: 11 }

const project = new ProjectFolder()
const file = join(project.path, 'app.ts')
let dev: CliProcess
let endpoint: string
let db: Holdfast
let app: App

async function start(flags: string): Promise<void> {
  dev = new CliProcess(`dev ${flags} --app shop --nodes 1`.split(' '), { cwd: project.path })
  expect((await dev.until(/is active|error: .*/))[0]).toBe('is active')
  endpoint = /-e (127\.0\.0\.1:\d+)/.exec(dev.out)![1]!
  db = await connect({ endpoints: [endpoint] })
  app = await createApp(db, { name: 'shop', timeout: '2m' })
}

async function stop(): Promise<void> {
  await app.close()
  await db.close()
  await dev.stop('SIGINT')
}

const call = async (command: string) =>
  (
    await new CliHarness(connect).run(
      `entity call alarm/a ${command} --app shop -e ${endpoint} --timeout 1m`.split(' '),
    )
  ).out
const inspectorAddress = () => /can attach to shop at (\S+)/.exec(dev.out)![1]!
const breakAt = (line: number) => attachDebugger(inspectorAddress(), { file, line })

beforeAll(async () => {
  project.write('package.json', '{"name":"shop","type":"module"}')
  project.write('app.ts', source('first'))
  await start('app.ts --port 0 --inspect=0')
})
afterAll(async () => {
  await stop()
  project.remove()
})

it.each([
  ['answers a local debugger', 'localhost', 200],
  ['refuses a website whose name resolves to loopback', 'evil.example.com', 400],
])('the inspector %s', async (_, host, status) => {
  const request = get(`http://${inspectorAddress()}/json/list`, { headers: { host }, agent: false })
  const [response] = await once(request, 'response')
  expect(response.resume().statusCode).toBe(status)
})

it('a long pause in a task costs neither the host nor the attempt', async () => {
  const before = await app.invoke('work', null)
  const session = await breakAt(LINES.task)
  const result = app.invoke('work', null)
  await session.paused
  await sleep(PAUSE_MS)
  await session.send('Debugger.disable')
  expect(await result).toEqual(before)
  session.detach()
}, 120_000)

it('a save at a breakpoint lets the command finish, and replaces the host', async () => {
  const session = await breakAt(LINES.command)
  const result = call('version')
  await session.paused
  // The watchdog would have killed the host by then.
  await sleep(4_000)
  project.write('app.ts', source('second'))
  await dev.until(/release 2 of shop is active/)
  expect(await result).toMatch(/first|second/)
  expect((await dev.until(/the host (stopped|ended)/))[1]).toBe('stopped')
})

it('the same breakpoint works at the same address after a reload', async () => {
  const session = await breakAt(LINES.command)
  const result = call('version')
  await session.paused
  session.detach()
  expect(await result).toContain('second')
})

it("a failing timer shows only the app's frames, and only once", async () => {
  await call('arm')
  await dev.until(/(?:(?:WARN|ERROR) [^\n]*no bell.*){2}/s)
  expect(dev.out.match(/^ +at .*/gm)).toEqual([expect.stringContaining(`${file}:15`)])
})

it('a file that is written again with the same content costs neither a release nor the host', async () => {
  const before = await app.invoke('work', null)
  project.write('app.ts', source('second'))
  await dev.until(/no file has changed.*release 2 of shop is active/s)
  expect(await app.invoke('work', null)).toEqual(before)
})

it('a change of port pauses only the apps that came from another cluster', async () => {
  await registerApp(db, 'restored')
  await db.put(deployKeys.home('restored'), { cluster: 'production' }, { codec: 'msgpack' })
  await stop()
  // Another process may use a port next to the free one.
  await vi.waitFor(async () => start(`app.ts --port ${(await choosePorts({ nodes: 1, port: 0 }))[0]!.port}`), WAIT)
  expect((await readHome(db, 'shop')).pause).toBeNull()
  expect((await readHome(db, 'restored')).pause).toEqual({ reason: 'copy', from: 'production' })
  expect(await app.invoke('work', null)).toMatchObject({ version: 'second' })
})

it('nothing is deployed while the env file is refused', async () => {
  await stop()
  project.write('.env', '\ufeffVERSION=marked\r\n')
  project.write('app.ts', source("' + process.env.VERSION + '"))
  await start('app.ts --port 0 --env-file .env')
  expect(await app.invoke('work', null)).toMatchObject({ version: 'marked' })
  project.write('.env', 'VERSION="cut\\"off"')
  const [, outcome] = await dev.until(/line 1 of \S*\.env is not.*?(waiting for changes|is active)/s)
  expect(outcome).toBe('waiting for changes')
  project.write('.env', 'VERSION=mended')
  await expect.poll(() => app.invoke('work', null), WAIT).toMatchObject({ version: 'mended' })
})

it.each([
  ['a.cjs', "module.exports = { run: fn('run', { isolated: true }, () => 'ran') }"],
  ['b.cjs', "exports.__esModule = true\nexports.run = fn('run', () => 'ran')\nexports.default = defineApp({})"],
  ['c.cts', "export = { run: fn('run', (): string => 'ran') }"],
])('the CommonJS entry %s runs', async (name, code) => {
  const entry = project.write(name, `const { defineApp, fn } = require('holdfast/app')\n${code}`)
  const argv = `deploy ${entry} --app ${name} --min-healthy-time 0 -e ${endpoint}`.split(' ')
  expect(await new CliHarness(connect).run(argv)).toMatchObject({
    exit: 0,
    err: expect.not.stringMatching(/error|warning/),
  })
  const deployed = await createApp(db, { name })
  expect(await deployed.invoke('run', null).finally(() => deployed.close())).toBe('ran')
})

it('a worker of a CommonJS project runs without a warning', async () => {
  project.write('old/package.json', '{"name":"old","type":"commonjs"}')
  project.write('old/worker.ts', "import { parentPort } from 'node:worker_threads'\nparentPort!.postMessage('ran')")
  const entry = project.write(
    'old/app.ts',
    `import { once } from 'node:events'
    import { text } from 'node:stream/consumers'
    import { Worker } from 'node:worker_threads'
    import { fn } from 'holdfast/app'
    export const run = fn('run', { isolated: true }, () => {
      const worker = new Worker(__dirname + '/worker.js', { stderr: true })
      return Promise.all([once(worker, 'message'), text(worker.stderr)])
    })`,
  )
  const argv = `deploy ${entry} --app old --min-healthy-time 0 -e ${endpoint}`.split(' ')
  expect(await new CliHarness(connect).run(argv)).toMatchObject({ exit: 0 })
  const deployed = await createApp(db, { name: 'old' })
  expect(await deployed.invoke('run', null).finally(() => deployed.close())).toEqual([['ran'], ''])
})
