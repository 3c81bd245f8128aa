import { execFile, spawn } from 'node:child_process'
import { once } from 'node:events'
import { existsSync } from 'node:fs'
import { readFile, writeFile } from 'node:fs/promises'
import { setTimeout as sleep } from 'node:timers/promises'
import { fileURLToPath } from 'node:url'
import { promisify } from 'node:util'
import { ProcessCluster, waitUntil } from '../../../jepsen-like-tests/cluster/processes.js'
import type { Scope } from '../../../jepsen-like-tests/runner/command.js'
import { freePorts } from '../../../src/common/process/free-ports.js'
import { startPostgres } from '../postgres-server.js'
import { AppClient, USER_COUNT, userAt } from './client.js'
import type { Project } from './project.js'

const TIMEOUT_MS = 60_000
/** Time for old hosts to end, and for new spare processes to load. */
export const SETTLE_MS = 4_000
/** More frequent requests would take much of the CPU time that the save needs. */
const SAVE_POLL_MS = 50

/** A system that serves the app over HTTP. */
export interface AppServer {
  readonly name: string
  readonly client: AppClient
  /** The process that runs the app's code. */
  readonly hostPid: number
  /** These and their children are all the processes of the system. */
  readonly pids: readonly number[]
  /** Times a command for which a process has to start. The database is running. */
  timeColdStart(): Promise<number>
}

/** Starts three nodes and a runner, and deploys the app, all with the project's own command line tool. */
export async function startDeployed({ name, folder, appFile, server }: Project, scope: Scope): Promise<AppServer> {
  const onCreated = (created: ProcessCluster) => scope.defer('a cluster', () => created.stop())
  const cluster = await ProcessCluster.start({ build: server, onCreated })
  const cli = (...args: string[]) => [server.cliPath, ...args, '--endpoints', cluster.endpoints.join()]
  const deploy = (app: string) =>
    promisify(execFile)(process.execPath, cli('deploy', appFile, '--app', app, '--min-healthy-time', '0s'), {
      cwd: folder,
    })
  const [port, sleepingPort] = (await freePorts(2)) as [number, number]
  const runner = await startProgram(
    cli('runner', '--http', `awake=${port}`, '--http', `sleeping=${sleepingPort}`),
    scope,
  )
  await deploy('awake')
  const client = new AppClient(port, { keepAlive: true })
  const sleeping = new AppClient(sleepingPort, { keepAlive: false })
  let deployed: Promise<unknown> | undefined
  const untilAsleep = async () => {
    const pid = await sleeping.ask('pid')
    await waitUntil('the app sleeps', TIMEOUT_MS, async () => !existsSync(`/proc/${pid}`))
  }
  return {
    name,
    client,
    hostPid: await client.ask('pid'),
    pids: [runner.pid, ...cluster.nodes.map(({ pid }) => pid)],
    async timeColdStart() {
      deployed ??= deploy('sleeping').then(untilAsleep)
      await deployed
      await sleep(SETTLE_MS / 2)
      const startMs = performance.now()
      await sleeping.add(0)
      const elapsedMs = performance.now() - startMs
      await untilAsleep()
      return elapsedMs
    },
  }
}

/** Starts Hono, and PostgreSQL with two standbys. `programs` comes from `findPostgres`. */
export async function startHono(programs: string, scope: Scope): Promise<AppServer> {
  const database = await startPostgres(programs, { standbys: 2, isolation: 'read committed' }, scope)
  const sql = database.connect(1)
  const rows = Array.from({ length: USER_COUNT }, (_, n) => ({ id: userAt(n), count: 0 }))
  await sql`create table counters (id text primary key, count integer not null)`
  await sql`insert into counters ${sql(rows)}`
  const main = fileURLToPath(new URL('./hono-main.js', import.meta.url))
  const [port, coldPort] = (await freePorts(2)) as [number, number]
  const { pid } = await startProgram([main, database.url, String(port)], scope)
  const client = new AppClient(port, { keepAlive: true })
  await client.add(0)
  return {
    name: 'Hono, PostgreSQL',
    client,
    hostPid: pid,
    pids: [pid, ...database.pids],
    async timeColdStart() {
      const startMs = performance.now()
      const { stop } = await startProgram([main, database.url, String(coldPort)], scope)
      await new AppClient(coldPort, { keepAlive: false }).add(0)
      const elapsedMs = performance.now() - startMs
      await stop()
      return elapsedMs
    },
  }
}

/** Starts `holdfast dev`. Returns a function that changes the app's file, and times how long the old code answers. */
export async function startDev({ folder, appFile, server }: Project, scope: Scope): Promise<() => Promise<number>> {
  const [port] = (await freePorts(1)) as [number]
  const flags = ['--port', '0', '--app', 'edited', '--http', `edited=${port}`]
  await startProgram([server.cliPath, 'dev', appFile, ...flags], scope, folder)
  const client = new AppClient(port, { keepAlive: false })
  await waitUntil('the first deploy', TIMEOUT_MS, () => client.ask('pid'))
  const source = await readFile(appFile, 'utf8')
  let edition = 0
  return async () => {
    await sleep(SETTLE_MS)
    edition++
    const startMs = performance.now()
    await writeFile(appFile, source.replace(/EDITION = \d+/, `EDITION = ${edition}`))
    while ((await client.ask('edition')) !== edition) await sleep(SAVE_POLL_MS)
    return performance.now() - startMs
  }
}

/** Runs Node.js with these arguments, and waits for its first output. */
export async function startProgram(args: readonly string[], scope: Scope, cwd?: string) {
  const child = spawn(process.execPath, args, { cwd, stdio: ['ignore', 'pipe', 'inherit'] })
  const exited = once(child, 'exit')
  const stop = async () => {
    child.kill('SIGTERM')
    await exited
  }
  scope.defer(args.join(' '), stop)
  await Promise.race([once(child.stdout, 'data'), exited])
  if (child.exitCode !== null) throw new Error(`${args.join(' ')} exited with code ${child.exitCode}`)
  return { pid: child.pid!, stop }
}
