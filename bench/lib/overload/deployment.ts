import { execFile, execFileSync } from 'node:child_process'
import { existsSync, readFileSync } from 'node:fs'
import { availableParallelism } from 'node:os'
import { fileURLToPath } from 'node:url'
import { promisify } from 'node:util'
import { THIS_BUILD } from '../../../jepsen-like-tests/cluster/builds.js'
import { ProcessCluster } from '../../../jepsen-like-tests/cluster/processes.js'
import type { Scope } from '../../../jepsen-like-tests/runner/command.js'
import { type App, createApp } from '../../../src/app/index.js'
import { connect } from '../../../src/client/index.js'
import { freePorts } from '../../../src/common/process/free-ports.js'
import { startProgram } from '../deployed/servers.js'
import { withChildren } from '../process-stats.js'

/** Read before this process is pinned. */
const CORES = availableParallelism()

export interface Deployment {
  /** A caller in this process. */
  readonly app: App
  readonly url: string
  /** Deploys another module of bench/lib/apps as a new release. */
  deploy(module: string): Promise<void>
  readLogs(): Promise<string>
  /** Deploys the same code again, which replaces the hosts. */
  redeploy(): Promise<unknown>
  hostPids(): number[]
  /** Counts the hosts that have started and ended. A process that only checks a release is not a host. */
  countEndedHosts(): Promise<number>
}

interface DeployOptions {
  /** The name of a module in bench/lib/apps. */
  readonly module: string
  readonly isScaled: boolean
}

/**
 * Deploys an app. This process and the one node run on core 0. The runner and a single host share core
 * 1, and with the default scaling they get all cores except 0.
 */
export async function deployApp({ module, isScaled }: DeployOptions, scope: Scope): Promise<Deployment> {
  const name = isScaled ? 'scaled' : 'single'
  pin(process.pid, '0')
  const onCreated = (created: ProcessCluster) => scope.defer('a cluster', () => created.stop())
  const { endpoints } = await ProcessCluster.start({ nodes: 1, onCreated })
  const cli = (...args: string[]) => [THIS_BUILD.cliPath, ...args, '--endpoints', endpoints.join()]
  const [port] = await freePorts(1)
  const runner = await startProgram(cli('runner', '--spares', '0', '--http', `${name}=${port}`), scope)
  pin(runner.pid, isScaled ? `1-${CORES - 1}` : '1')
  const runCli = (...args: string[]) => promisify(execFile)(process.execPath, cli(...args), { maxBuffer: Infinity })
  const fileOf = (release: string) => fileURLToPath(new URL(`../apps/${release}.js`, import.meta.url))
  const deploy = async (release: string) => {
    await runCli('deploy', fileOf(release), '--app', name, '--min-healthy-time', '0s')
  }
  const redeploy = () => runCli('deploy', fileOf(module), '--app', name)
  const readLogs = async () => (await runCli('logs', name, '--since', '24h')).stdout
  await deploy(module)
  const db = await connect({ endpoints })
  scope.defer('a client', () => db.close())
  const app = await createApp(db, { name, timeout: '1m' })
  scope.defer('a caller', () => app.close())
  const hostPids = () => withChildren([runner.pid]).filter(isHost)
  const countEndedHosts = async () => {
    const starts = [...(await readLogs()).matchAll(/the host started release \d+ as process (\d+)/g)]
    return starts.filter(([, pid]) => !existsSync(`/proc/${pid}`)).length
  }
  return { app, url: `http://127.0.0.1:${port}`, deploy, redeploy, readLogs, hostPids, countEndedHosts }
}

/** The children that the process starts later inherit its cores. */
function pin(pid: number, cores: string): void {
  execFileSync('taskset', ['--all-tasks', '--cpu-list', '--pid', cores, String(pid)])
}

function isHost(pid: number): boolean {
  try {
    return readFileSync(`/proc/${pid}/cmdline`, 'utf8').includes('child/main.js')
  } catch {
    // The process has just ended.
    return false
  }
}
