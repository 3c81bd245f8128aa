// Measures deployed apps on three node processes and one runner process.

import { spawn, spawnSync } from 'node:child_process'
import { once } from 'node:events'
import { readFileSync } from 'node:fs'
import { setTimeout as sleep } from 'node:timers/promises'
import { fileURLToPath } from 'node:url'
import { ProcessCluster } from '../../jepsen-like-tests/cluster/processes.js'
import { runCommand, type Scope } from '../../jepsen-like-tests/runner/command.js'
import { type App, createApp } from '../../src/app/index.js'
import { parseConfig } from '../../src/app/process/define-app.js'
import { hostLoadOf } from '../../src/app/runtime/host/app.js'
import type { Holdfast } from '../../src/client/index.js'
import { realClock as clock } from '../../src/client/real-ports.js'
import { APP_FORMAT } from '../../src/common/base/library.js'
import { silentLogger } from '../../src/common/base/ports.js'
import { bundleApp } from '../../src/platform/deploy/bundle.js'
import { manifestOf } from '../../src/platform/deploy/manifest.js'
import { deploy, updateEnv } from '../../src/platform/deploy/operations.js'
import { readAppStatus } from '../../src/platform/deploy/status.js'
import { createProbe } from '../../src/platform/runner/node/probes.js'
import type { Processes } from '../../src/platform/runner/ports.js'
import { startRunner } from '../../src/platform/runner/runner.js'
import config, { double } from '../lib/apps/serverless.js'
import { startHost } from '../lib/host-process.js'
import { measureWarmLoad, WARM_UP_CALLS, warmUp } from '../lib/load.js'
import { cpuSeconds } from '../lib/process-stats.js'
import { median, printTable } from '../lib/report.js'

const pathOf = (relative: string) => fileURLToPath(new URL(relative, import.meta.url))
const bundle = { ...(await bundleApp(pathOf('../lib/apps/serverless.js'))), author: 'bench' }
/** Time for ranges to quiesce, and for a new process to finish starting. */
const SETTLE_MS = 3_000

interface Bench {
  readonly cluster: ProcessCluster
  readonly db: Holdfast
  readonly scope: Scope
}

await runCommand(
  {
    name: 'bench -- serverless',
    about: 'Measures cold starts, the throughput of a deployed app, and the cost of sleeping apps. Needs Linux.',
    settings: {
      starts: { value: 5, min: 1, max: 100, about: 'cold starts, with and without a spare process' },
      rounds: { value: 2, min: 0, max: 20, about: 'rounds of throughput measurements; 0 skips them' },
      apps: { value: 100, min: 0, max: 1_000, about: 'sleeping apps; 0 skips this' },
      seconds: { value: 60, min: 1, max: 600, about: 'how long they are observed; each is checked once a minute' },
    },
    secondsMax: ({ starts, rounds, apps, seconds }) => 300 + 30 * (starts + rounds) + apps + 2 * seconds,
  },
  async ({ starts, rounds, apps, seconds }, scope) => {
    const cluster = await ProcessCluster.start()
    scope.defer('the cluster', () => cluster.stop())
    const db = await cluster.connect()
    scope.defer('the client', () => db.close())
    const bench = { cluster, db, scope }
    // Sleeping apps come first, before the other measurements leave garbage for the nodes to collect.
    const rows = apps > 0 ? await measureSleepingApps(bench, apps, seconds) : []
    for (const spares of [1, 0]) rows.push(await measureColdStarts(bench, spares, starts))
    if (rounds > 0) rows.push(await measureThroughput(bench, rounds))
    printTable(['', 'measured', 'compared with', 'ratio', 'target'], rows)
    return []
  },
)

async function withRunner<T>({ cluster, scope }: Bench, flags: string, action: (pid: number) => Promise<T>) {
  const args = [pathOf('../../holdfast/main.js'), 'runner', '-e', cluster.endpoints.join(), ...flags.split(' ')]
  const runner = spawn(process.execPath, args, { stdio: ['ignore', 'pipe', 'inherit'] })
  const exited = once(runner, 'exit')
  scope.defer('a runner', () => runner.kill('SIGKILL'))
  await Promise.race([once(runner.stdout, 'data'), exited])
  const result = await action(runner.pid!)
  runner.kill('SIGTERM')
  await exited
  return result
}

async function withCaller<T>(db: Holdfast, name: string, action: (app: App) => Promise<T>): Promise<T> {
  const app = await createApp(db, { name, timeout: '1m' })
  return action(app).finally(() => app.close())
}

async function call(app: App, n = 21): Promise<void> {
  const result = await app.invoke(double, n)
  if (result !== 2 * n) throw new Error(`expected double(${n}) to return ${2 * n}, got ${result}`)
}

async function untilAsleep(db: Holdfast, app: string): Promise<void> {
  while ((await readAppStatus(db, app, Date.now())).hosts.length > 0) await sleep(100)
}

async function elapsedMs(action: () => unknown): Promise<number> {
  const startMs = performance.now()
  await action()
  return performance.now() - startMs
}

/** A cold start lasts from the call of a function in a sleeping app until the caller has its result. */
async function measureColdStarts(bench: Bench, spares: number, starts: number): Promise<string[]> {
  const { db } = bench
  console.log(`measuring cold starts with --spares ${spares}`)
  const name = `cold-${spares}`
  const cold: number[] = []
  const node: number[] = []
  await withRunner(bench, `--apps ${name} --spares ${spares}`, async () => {
    await deploy({ db, clock, app: name }, bundle, { minHealthyTime: 0 })
    await withCaller(db, name, async (app) => {
      while (cold.length < starts) {
        await untilAsleep(db, name)
        node.push(await elapsedMs(() => spawnSync(process.execPath, ['-e', '0'], { env: {} })))
        cold.push(await elapsedMs(() => call(app)))
      }
    })
  })
  const [label, target] = spares > 0 ? ['with', 6] : ['without', 15]
  const figures = [`${Math.round(median(cold))} ms`, `node -e 0: ${Math.round(median(node))} ms`]
  return [`cold start ${label} a spare`, ...figures, (median(cold) / median(node)).toFixed(1), `at most ${target}`]
}

async function measureThroughput(bench: Bench, rounds: number): Promise<string[]> {
  const { db, scope } = bench
  console.log('measuring throughput')
  const { app: selfManaged } = await startHost(db, scope, { name: 'self-managed', module: 'serverless' })
  const rates = { deployed: 0, selfManaged: 0 }
  await withRunner(bench, '--apps warm --spares 0', async () => {
    await updateEnv({ db, clock, app: 'warm' }, { IDLE_MS: { value: '600000' } })
    await deploy({ db, clock, app: 'warm' }, bundle, { minHealthyTime: 0 })
    await withCaller(db, 'warm', async (deployed) => {
      const apps = { deployed, selfManaged }
      const order: (keyof typeof apps)[] = ['deployed', 'selfManaged']
      const loadOf = (name: keyof typeof apps) => ({ concurrency: 256, call: (n: number) => call(apps[name], n) })
      for (const name of order) {
        const cold = await warmUp(loadOf(name), WARM_UP_CALLS.commands)
        console.log(`${name}, cold: ${cold.perSecond} calls/s`)
      }
      for (let round = 0; round < rounds; round++, order.reverse()) {
        for (const name of order) rates[name] += (await measureWarmLoad(loadOf(name), 2)).perSecond / rounds
      }
    })
  })
  const figures = [`${Math.round(rates.deployed)} calls/s`, `self-managed: ${Math.round(rates.selfManaged)}`]
  return ['warm throughput', ...figures, (rates.deployed / rates.selfManaged).toFixed(2), 'at least 0.9']
}

async function measureSleepingApps(bench: Bench, count: number, seconds: number): Promise<string[][]> {
  const { cluster, db } = bench
  const nodes = cluster.nodes.map(({ pid }) => pid)
  const idle = await cpuMsPerSecond(nodes, Math.min(seconds, 8))
  const names = Array.from({ length: count }, (_, n) => `sleeping-${n}`)
  console.log(`deploying ${count} apps`)
  await deployInProcess(db, names)
  console.log(`observing them for ${seconds} s`)
  return withRunner(bench, '--spares 0', async (pid) => {
    const sleeping = await cpuMsPerSecond([...nodes, pid], seconds)
    const children = readFileSync(`/proc/${pid}/task/${pid}/children`, 'utf8').match(/\d+/g) ?? []
    const hosts = children.filter((child) => readFileSync(`/proc/${child}/cmdline`, 'utf8').includes('child/main.js'))
    await withCaller(db, names.at(-1)!, call)
    const figures = [`${sleeping.toFixed(1)} ms/s`, `idle nodes: ${idle.toFixed(1)} ms/s`]
    return [
      [`${count} sleeping apps: processes`, String(hosts.length), '', '', '0'],
      [`${count} sleeping apps: CPU of nodes and runner`, ...figures, (sleeping / idle).toFixed(2), 'at most 2'],
    ]
  })
}

async function cpuMsPerSecond(pids: readonly number[], seconds: number): Promise<number> {
  const total = () => pids.reduce((sum, pid) => sum + cpuSeconds(pid), 0)
  await sleep(SETTLE_MS)
  const before = total()
  await sleep(seconds * 1_000)
  return (1_000 * (total() - before)) / seconds
}

/** Deploys and calls each app, with its first host in this process. That stores the same rows, minutes sooner. */
async function deployInProcess(db: Holdfast, names: readonly string[]): Promise<void> {
  // Each host listens for the exit of the process.
  process.setMaxListeners(0)
  const processes: Processes = {
    inspect: async () => ({ manifest: manifestOf([double], parseConfig(config).settings) }),
    start({ app: name }, events) {
      const started = createApp(db, { name, workflows: [double], watchdogTimeout: 0, timeout: '1m' }).then(
        async (app) => {
          await call(app)
          events.onReady(null)
          return { app, timer: setInterval(() => events.onLoad({ ...hostLoadOf(app), utilization: 0 }), 1_000) }
        },
      )
      const stop = async () => {
        const { app, timer } = await started
        clearInterval(timer)
        await app.close()
        events.onExit('stopped')
      }
      return { stop: () => void stop(), kill: () => void stop() }
    },
  }
  const options = {
    name: 'setup',
    apps: null,
    memoryMb: 1_024 * names.length,
    publicKey: null,
    libraryVersion: bundle.libraryVersion,
    appFormat: APP_FORMAT,
  }
  const runner = await startRunner({ db, clock, logger: silentLogger, processes, probe: createProbe() }, options)
  await Promise.all(names.map((app) => deploy({ db, clock, app }, bundle, { minHealthyTime: 0 })))
  for (const app of names) await untilAsleep(db, app)
  await runner.close(10_000)
}
