import { afterAll, beforeAll, expect, it, onTestFinished, vi } from 'vitest'
import { createApp } from '../../../src/app/index.js'
import { readHosts } from '../../../src/app/runtime/storage/inspect/lists.js'
import { connect, type Holdfast } from '../../../src/client/index.js'
import { realClock } from '../../../src/client/real-ports.js'
import { silentLogger } from '../../../src/common/base/ports.js'
import type { LogLine } from '../../../src/platform/deploy/logs.js'
import { encryptSecret, generateSecretsKey, SecretsKey } from '../../../src/platform/deploy/secrets.js'
import { mergeMetrics } from '../../../src/platform/runner/node/metrics.js'
import { NodeProcesses } from '../../../src/platform/runner/node/processes.js'
import { startLocalCluster } from '../../../src/testing/index.js'
import { haveEnded } from '../../support/process-table.js'
import { ProjectFolder } from '../../support/project-folder.js'
import { releaseSourceOf } from '../../support/release-source.js'
import { WAIT } from '../../support/wait.js'

const APP = "import { fn, task } from 'holdfast/app'\nexport const a = fn('a', () => 1), b = fn('b', () => 2)\n"
const project = new ProjectFolder()
let db: Holdfast

beforeAll(async () => {
  const cluster = await startLocalCluster({ nodes: 1 })
  db = await connect({ endpoints: cluster.endpoints, timeout: '1m' })
  return () => db.close().then(() => cluster.stop())
})
afterAll(() => project.remove())

function setUp(timeouts = {}, memoryMb = 192, extras = {}) {
  const lines: LogLine[] = []
  const logs = { append: async (_: string, batch: readonly LogLine[]) => void lines.push(...batch) }
  const options = { listen: '127.0.0.1', insecure: false, spares: 0, memoryMb }
  const processes = new NodeProcesses(
    { ...options, db, clock: realClock, logger: silentLogger, logs, ...extras },
    { loadMs: 60_000, heartbeatMs: 60_000, ...timeouts },
  )
  onTestFinished(() => processes.close())
  return { processes, lines }
}

const sourceOf = (text: string) => releaseSourceOf(project.write('app.ts', text))

it('loads a release with its packages and NODE_OPTIONS, and warns of a task that is not exported', async () => {
  project.write('node_modules/native/index.js', 'module.exports = process.title')
  const source = await sourceOf(`${APP}import name from 'native'\ntask(name, () => {})`)
  expect(
    await setUp().processes.inspect({ ...source, env: { NODE_OPTIONS: { value: '--title=hidden' } } }),
  ).toMatchObject({
    manifest: {
      tasks: [{ id: 'a@1' }, { id: 'b@1' }],
      warnings: [expect.stringContaining('hidden@1 is defined but not')],
    },
  })
})

it('reports the lists that do not name their fields, for the deploy to check', async () => {
  const source = await sourceOf(`import { defineApp, entity, exposeList } from 'holdfast/app'
    const model = { initialState: () => ({ team: '' }), events: {}, indexes: { byTeam: { on: ['team'] } } }
    export const User = entity('user', model, { createdBy: 'any', commands: {} })
    const list = (options) => exposeList(User, 'byTeam', { prefix: [], authorize: 'everybody', ...options })
    export default defineApp({ expose: [list({ name: 'all' }), list({ name: 'named', fields: ['team'] })] })`)
  expect(await setUp().processes.inspect(source)).toMatchObject({
    manifest: { lists: [{ type: 'user', index: 'byTeam', list: 'all', fields: ['team'] }] },
  })
})

it.each([
  [{ loadMs: 200 }, 'did not finish loading within 0.2 s; move slow top-level code'],
  [{ heartbeatMs: 1_000 }, 'did not respond for 1 s and was killed'],
])('kills code that hangs, with the timeout %j', async (timeouts, message) => {
  const result = await setUp(timeouts).processes.inspect(await sourceOf('for (;;);'))
  expect(result).toEqual({ error: expect.stringContaining(message) })
})

it('refuses a release that starts a host of its own', async () => {
  const imports = "import { connect } from 'holdfast'\nimport { createApp } from 'holdfast/app'\n"
  const source = await sourceOf(`${imports}${APP}await createApp(await connect(), { name: 'shop', workflows: [a] })`)
  expect(await setUp().processes.inspect(source)).toEqual({ error: expect.stringContaining('a host of its own') })
})

it('kills a process whose memory outside the heap exceeds the limit', async () => {
  const source = await sourceOf('export const leak = Buffer.alloc(200 << 20, 1)\nawait new Promise(() => {})')
  const result = await setUp({ loadMs: 20_000 }).processes.inspect(source)
  expect(result).toEqual({ error: expect.stringContaining('above its limit of 192 MiB') })
})

it.each([
  ["{ basePath: 'api' }", "a path such as '/api'"],
  ['{ memoryMb: 128 }', 'above its limit of 128 MiB; raise memoryMb'],
])('refuses a release with %s, which loads but whose hosts could not run', async (config, message) => {
  const source = await sourceOf(`${APP}import { defineApp } from 'holdfast/app'
    export const table = Buffer.alloc(100 << 20, 1)
    export default defineApp(${config})`)
  expect(await setUp({}, 512).processes.inspect(source)).toEqual({ error: expect.stringContaining(message) })
})

it('warns of a migrate function that is exported, but not passed to defineApp', async () => {
  const result = await setUp().processes.inspect(await sourceOf(`${APP}export async function migrate() {}`))
  expect(result).toMatchObject({ manifest: { warnings: [expect.stringContaining('defineApp({ migrate })')] } })
})

it('lets a migration outlast the load timeout, and ends it with its deploy', async () => {
  const source = await sourceOf(`${APP}import { defineApp } from 'holdfast/app'
    export default defineApp({ migrate: () => new Promise(() => {}) })`)
  const loadTimers = new Set<() => void>()
  const setTimer = (ms: number, fire: () => void) => {
    if (ms !== 12_345) return realClock.setTimer(ms, fire)
    loadTimers.add(fire)
    return () => loadTimers.delete(fire)
  }
  const { processes } = setUp({ loadMs: 12_345 }, 512, { clock: { ...realClock, setTimer } })
  let heartbeats = 0
  const result = await processes.inspect(source, () => {
    for (const fire of loadTimers) fire()
    return ++heartbeats < 2
  })
  expect(result).toEqual({ error: 'its migrate hook was interrupted, because the deploy has ended' })
})

it.each([
  ['production', 'by default', {}, {}],
  ['development', 'on a runner for development', { isDevelopment: true }, {}],
  ['staging', 'if the app sets it', { isDevelopment: true, spares: 1 }, { NODE_ENV: { value: 'staging' } }],
])('NODE_ENV is %s %s, in a release and in its subprocesses', async (expected, _, options, env) => {
  const source = await sourceOf(`import { execSync } from 'node:child_process'
    throw process.env.NODE_ENV + ' ' + execSync('printf %s "$NODE_ENV"')`)
  const result = await setUp({}, 192, options).processes.inspect({ ...source, env })
  expect(result).toEqual({ error: `the app failed: '${expected} ${expected}'` })
})

it("does not pass on the runner's environment", async () => {
  const result = await setUp().processes.inspect(await sourceOf('throw process.env.VITEST ?? "not inherited"'))
  expect([process.env.VITEST, result]).toEqual(['true', { error: "the app failed: 'not inherited'" }])
})

it.each([
  ['half a bundle', { readCode: async () => Buffer.from('import') }, 'does not match its checksum', 'DATA_LOSS'],
  ['a bundle for 0.6.0', { libraryVersion: '0.6.0' }, 'deploy it again', 'FAILED_PRECONDITION'],
  ['a bundle for a newer library', { libraryVersion: '100.0.0' }, 'upgrade the runners', 'FAILED_PRECONDITION'],
  [
    'a secret without a key',
    { env: { KEY: { secret: '…' } } },
    'start the runner with --secrets-key',
    'FAILED_PRECONDITION',
  ],
])('refuses %s', async (_, change, message, code) => {
  const result = await setUp().processes.inspect({ ...(await sourceOf(APP)), ...change })
  expect(result).toEqual({ error: expect.stringContaining(message), code })
})

it('runs only the named tasks of an old release; after a crash, keeps its last lines and ends its subprocesses', async () => {
  const { processes, lines } = setUp()
  const source = await sourceOf(`${APP}import { spawn } from 'node:child_process'
    process.on('SIGUSR2', () => { console.log('spawned', spawn('sleep', ['600']).pid); throw new Error('boom') })`)
  const exited = new Promise((onExit) => {
    const launch = { ...source, id: 1, generation: 1, memoryMb: 512, tasks: ['b@1'], graceMs: 0 }
    processes.start(launch, { onReady() {}, onLoad() {}, onExit })
  })
  const loggedPid = async (pattern: RegExp) =>
    Number((await vi.waitUntil(() => pattern.exec(JSON.stringify(lines)), WAIT))[1])
  const pid = await loggedPid(/as process (\d+)/)
  const [host] = await readHosts(db, ['shop'], Date.now())
  expect([host!.entityTypes, Object.keys(host!.tasks)]).toEqual([[], ['b@1']])

  process.kill(pid, 'SIGUSR2')
  expect(await exited).toMatch(/Error: boom\n.*app\.ts:4:/)
  const subprocess = await loggedPid(/spawned (\d+)/)
  await expect.poll(() => haveEnded([pid, subprocess])).toBe(true)
})

it('a host survives the calls that steps have not awaited, and no step fails for those of another', async () => {
  const { processes, lines } = setUp({}, 1_024)
  // As in ioredis, a call's promise is rejected by the connection's callback, in the context of whoever has opened that.
  const source = await sourceOf(`import { fn } from 'holdfast/app'
    import { setTimeout as sleep } from 'node:timers/promises'
    function open() {
      const calls = []
      setInterval(() => calls.splice(0).forEach((reject) => reject(new Error('no redis'))), 5)
      return { set: () => new Promise((_, reject) => calls.push(reject)) }
    }
    const atLoad = open()
    let lazy, hasFailed = false
    const options = { shards: 1, maxAttempts: 1 }
    export const forgets = fn('forgets', options, async () => { atLoad.set(); await sleep(100) })
    export const opens = fn('opens', options, async () => {
      for (lazy = open(); !hasFailed; ) await sleep(5)
      return 'innocent'
    })
    export const shares = fn('shares', options, async () => {
      while (lazy === undefined) await sleep(5)
      lazy.set()
      await sleep(100)
      hasFailed = true
    })
    export const leaves = fn('leaves', options, () => void setTimeout(atLoad.set, 100))
    let rejectLeftover
    export const isolated = fn('isolated', { ...options, isolated: true }, async (_, action) => {
      if (action === 'leave') return void new Promise((_, reject) => (rejectLeftover = reject))
      if (action === 'own') atLoad.set()
      else rejectLeftover(new Error('of an earlier attempt'))
      return sleep(100, 'innocent')
    })`)
  await new Promise((onReady, onExit) => {
    const launch = { ...source, app: 'careless', id: 1, generation: 1, memoryMb: 1_024, tasks: null, graceMs: 0 }
    processes.start(launch, { onReady, onExit, onLoad() {} })
  })
  const app = await createApp(db, { name: 'careless', timeout: '1m' })
  onTestFinished(() => app.close())
  const outcomeOf = (name: string, input?: string) => app.invoke(name, input).catch(String)
  const failure = expect.stringContaining('no redis')

  await app.invoke('leaves')
  await expect.poll(() => JSON.stringify(lines)).toContain('did not await a promise that was rejected: Error: no redis')
  expect(await outcomeOf('forgets')).toEqual(failure)
  expect(await Promise.all([outcomeOf('opens'), outcomeOf('shares')])).toEqual(['innocent', failure])
  await app.invoke('isolated', 'leave')
  expect(await outcomeOf('isolated', 'next')).toBe('innocent')
  expect(await outcomeOf('isolated', 'own')).toEqual(failure)
})

it("a host's workflows know the same Date as the modules that have kept or extended it", async () => {
  const { processes } = setUp({}, 1_024)
  const source = await sourceOf(`import { workflow } from 'holdfast/app'
    const cloners = new Map([[Date, (date) => new Date(date)]])
    class Day extends Date {}
    export const dates = workflow('dates', { shards: 1 }, async (ctx) => {
      const copy = cloners.get(new Date().constructor)?.(new Date())
      return [copy, new Day(), structuredClone(copy)].map((date) => date - ctx.nowMs)
    })`)
  await new Promise((onReady, onExit) => {
    const launch = { ...source, app: 'dates', id: 1, generation: 1, memoryMb: 1_024, tasks: null, graceMs: 0 }
    processes.start(launch, { onReady, onExit, onLoad() {} })
  })
  const app = await createApp(db, { name: 'dates', timeout: '1m' })
  onTestFinished(() => app.close())
  expect(await app.invoke('dates')).toEqual([0, 0, 0])
})

it('a host whose live objects take half of its memory is not killed for its garbage', async () => {
  const { processes, lines } = setUp({}, 512)
  const source = await sourceOf(`${APP}const kept = []
    let round = 0
    const timer = setInterval(() => {
      kept[round++ % 2_200] = new Array(12_500).fill(0.5)
      if (round < 7_000) return
      clearInterval(timer)
      console.log('survived')
    }, 1)`)
  const exited = new Promise((onExit) => {
    const launch = { ...source, app: 'churn', id: 1, generation: 1, memoryMb: 512, tasks: null, graceMs: 0 }
    processes.start(launch, { onReady() {}, onLoad() {}, onExit })
  })
  const survived = vi.waitUntil(() => /survived/.exec(JSON.stringify(lines))?.[0], WAIT)
  expect(await Promise.race([exited, survived])).toBe('survived')
})

it('the young generation of a host takes at most 32 MiB, however large the machine is', async () => {
  const { processes, lines } = setUp({}, 512)
  const source = await sourceOf(`${APP}const kept = []
    for (let n = 0; n < 10_000_000; n++) kept[n % 200_000] = { n, list: [n] }
    const spaces = process.getBuiltinModule('node:v8').getHeapSpaceStatistics()
    console.log('young MiB', spaces.find((space) => space.space_name === 'new_space').space_size / 2 ** 20)`)
  const launch = { ...source, app: 'young', id: 1, generation: 1, memoryMb: 512, tasks: null, graceMs: 0 }
  processes.start(launch, { onReady() {}, onLoad() {}, onExit() {} })
  const megabytes = await vi.waitUntil(() => /young MiB (\d+)/.exec(JSON.stringify(lines))?.[1], WAIT)
  expect(Number(megabytes)).toBeLessThanOrEqual(32)
})

it('a host advertises a name without listening on it', async () => {
  const { processes } = setUp({}, 512, { advertise: 'runner.invalid' })
  const source = { ...(await sourceOf(APP)), app: 'moved' }
  const httpAddress = await new Promise((onReady, onExit) => {
    const launch = { ...source, id: 1, generation: 1, memoryMb: 512, tasks: null, graceMs: 0 }
    processes.start(launch, { onReady, onExit, onLoad() {} })
  })
  const [host] = await readHosts(db, ['moved'], Date.now())
  const advertised = expect.stringMatching(/^runner\.invalid:[1-9]\d+$/)
  expect([httpAddress, host!.address]).toEqual([advertised, advertised])
})

it('masks secrets in errors, and reports the metrics of a host and the memory of its subprocesses', async () => {
  const secretsKey = new SecretsKey(generateSecretsKey(), 'key')
  const { processes } = setUp({}, 512, { secretsKey, hasMetrics: true })
  const secret = await encryptSecret(secretsKey.publicKey, { app: 'vault', name: 'KEY' }, 'hunter2'.repeat(2_000))
  const withSecret = async (text: string) => ({ ...(await sourceOf(text)), app: 'vault', env: { KEY: { secret } } })
  // The secret is longer than a stored error, so it has to be masked before the error is truncated.
  const fail = "throw new Error('bad ' + process.env.KEY, { cause: process.env.KEY })"
  expect(await processes.inspect(await withSecret(fail))).toEqual({ error: expect.stringContaining('bad [secret]') })

  const source = await withSecret(`import { fn, NonRetryableError as Error } from 'holdfast/app'
    export const plain = fn('plain', { shards: 1 }, () => { ${fail} })
    export const isolated = fn('isolated', { shards: 1, isolated: true }, () => { ${fail} })`)
  let subprocessMb = 0
  await new Promise((onReady, onExit) => {
    const launch = { ...source, id: 1, generation: 1, memoryMb: 512, tasks: null, graceMs: 0 }
    processes.start(launch, {
      onReady,
      onExit,
      onLoad: (load) => {
        subprocessMb = load.subprocessMb!
      },
    })
  })
  const app = await createApp(db, { name: 'vault', timeout: '1m' })
  onTestFinished(() => app.close())
  for (const name of ['plain', 'isolated']) {
    const run = await app.start(name)
    await expect(run.result()).rejects.toThrow('bad [secret]')
    expect(JSON.stringify([await run.describe(), await run.history()])).not.toContain('hunter2')
  }
  await expect.poll(() => subprocessMb).toBeGreaterThan(20)

  const [text] = await processes.scrapeHosts()
  const merged = mergeMetrics([text!, '', text!.replaceAll('host-1', 'host-2')])
  expect(merged).toContain('task_attempts_total{task="plain@1",outcome="failed",app="vault",host="host-1"} 1\n')
  expect(merged).toMatch(/TYPE holdfast_host_store_up gauge\n.*"host-1"} 1\n.*"host-2"} 1\n# HELP/)
})
