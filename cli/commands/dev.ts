import { basename } from 'node:path'
import { setTimeout as sleep } from 'node:timers/promises'
import { Command, Option } from 'commander'
import { HoldfastError } from '../../src/common/base/errors.js'
import type { ClusterStatus, Holdfast } from '../../src/client/index.js'
import { integer } from '../input/arguments.js'
import { type Context, ignoreUnavailable } from '../context.js'
import { followEvents } from '../dev/events.js'
import { greeting } from '../dev/greeting.js'
import { type DevNode, type DevState, DevDirectory } from '../dev/directory.js'
import { lockFolder } from '../dev/lock.js'
import { choosePorts, checkPortsFree } from '../dev/ports.js'
import { Supervisor } from '../dev/supervisor.js'
import { isServing } from '../dev/status-changes.js'
import { HTTP_PORT_OFFSET } from '../node/start-config.js'

const DEFAULT_NODES = 3
const DEFAULT_PORT = 7400
const CONSOLE_PORT_OFFSET = 300
const NODES_MAX = 9
const RANGES_MAX = 1_000
const REPLICAS_MAX = 3
const STARTUP_TIMEOUT_MS = 60_000
const POLL_MS = 100
/** A Ctrl-C may arrive twice, from the terminal and from npm: signals within this time count as one. */
const SAME_SIGNAL_MS = 1_000

interface DevOptions {
  readonly nodes?: number
  readonly ranges?: number
  readonly port?: number
  readonly data: string
  readonly restart: boolean
  readonly reset?: true
}

export function devCommand(context: Context): Command {
  return new Command('dev')
    .description('run a whole cluster on this machine, in the foreground')
    .addOption(
      new Option('--nodes <n>', `number of nodes, a process each (default: ${DEFAULT_NODES})`).argParser(
        integer({ min: 1, max: NODES_MAX }),
      ),
    )
    .addOption(
      new Option('--ranges <n>', 'split the data into this many ranges once there are enough keys').argParser(
        integer({ min: 1, max: RANGES_MAX }),
      ),
    )
    .addOption(
      new Option(
        '--port <n>',
        `client port of node 1; the others use the next ports. Ports for peers are 100 higher, for metrics 200, for the console 300. 0: any free ports (default: ${DEFAULT_PORT})`,
      ).argParser(integer({ min: 0, max: 65_000 })),
    )
    .addOption(new Option('--data <folder>', 'directory of the cluster').default('.holdfast'))
    .addOption(new Option('--no-restart', 'do not restart a node that died'))
    .addOption(new Option('--reset', 'delete existing data first'))
    .addHelpText(
      'after',
      `
Data and ports are kept for the next start. With another --port the cluster becomes a new one with
the same data, so a copy of the directory can run beside the original. A node that dies is restarted
after 2 seconds. The log of each node is the file node.log next to its data.

Examples:
  holdfast dev
  holdfast dev --nodes 5 --ranges 8 --reset
  holdfast dev --port 0 --data /tmp/cluster`,
    )
    .action((options: DevOptions) => runDev(options, context))
}

async function runDev(options: DevOptions, context: Context): Promise<void> {
  const log = (line: string) => void context.terminal.write(`${new Date().toTimeString().slice(0, 8)} ${line}\n`)
  const directory = new DevDirectory(options.data)
  const unlock = lockFolder(directory)
  try {
    if (options.reset) for (const path of directory.reset()) log(`removed ${path}`)
    const state = await prepareState(options, directory)
    const supervisor = new Supervisor({ nodes: state.nodes, directory, restart: options.restart, log })
    const stop = stopSignal(supervisor)
    try {
      await serve({ state, directory, supervisor, log, context }, stop)
    } finally {
      log('stopping all nodes')
      await supervisor.stopAll()
      log('stopped; the data is kept')
    }
  } finally {
    unlock()
  }
}

interface ServeDeps {
  readonly state: Omit<DevState, 'format'>
  readonly directory: DevDirectory
  readonly supervisor: Supervisor
  readonly log: (line: string) => void
  readonly context: Context
}

/** Loads the saved state of the cluster, or creates it, applies the flags to it, and saves it. */
async function prepareState(options: DevOptions, directory: DevDirectory): Promise<Omit<DevState, 'format'>> {
  const saved = directory.read()
  if (saved !== null) checkNodeCount(saved, options, directory)
  const savedPort = saved?.nodes[0]?.port ?? DEFAULT_PORT
  const { port = savedPort } = options
  const keepsPorts = saved !== null && (port === 0 || port === savedPort)
  const nodes = keepsPorts
    ? saved.nodes
    : await choosePorts({ nodes: saved?.nodes.length ?? options.nodes ?? DEFAULT_NODES, port })
  const advice =
    saved === null ? 'choose others with --port N, or --port 0 for any free ports' : 'choose others with --port N'
  await checkPortsFree(nodes, advice)
  if (saved?.initialised && !keepsPorts) await forkAll(directory, nodes)
  directory.prepare(nodes)
  const state = { initialised: saved?.initialised ?? false, ranges: options.ranges ?? saved?.ranges ?? 1, nodes }
  directory.write(state)
  return state
}

/**
 * Gives the cluster a new identity when it starts on other ports. A moved directory cannot be told from a copy whose
 * original is still running, and a new identity is safe in both cases.
 */
async function forkAll(directory: DevDirectory, nodes: readonly DevNode[]): Promise<void> {
  const { forkNode } = await import('../../src/server/index.js')
  for (const { number } of nodes) {
    await forkNode({ dataDirectory: directory.dataFolder(number), name: `at port ${nodes[0]!.port}` })
  }
}

function checkNodeCount(saved: DevState, options: DevOptions, directory: DevDirectory): void {
  if (options.nodes === undefined || options.nodes === saved.nodes.length) return
  throw new HoldfastError(
    'PERMISSION_DENIED',
    `the cluster in ${directory.folder} has ${saved.nodes.length} nodes, not ${options.nodes}: omit --nodes to start it, add --reset to delete it first, or use another directory with --data`,
  )
}

async function serve({ state, directory, supervisor, log, context }: ServeDeps, stop: AbortSignal): Promise<void> {
  const endpoints = state.nodes.map(({ port }) => `127.0.0.1:${port}`)
  log(`starting ${state.nodes.length} nodes in ${directory.folder}`)
  await supervisor.startAll(stop)
  if (stop.aborted) return
  if (!state.initialised) {
    await context.initCluster(endpoints.slice(0, 1), { replicas: Math.min(REPLICAS_MAX, state.nodes.length) })
    directory.write({ ...state, initialised: true })
  }
  const db = await context.connect({ endpoints, timeout: STARTUP_TIMEOUT_MS, signal: stop })
  try {
    const status = await waitUntilServing(db, state.nodes.length, stop)
    if (status === null) return
    const { serveConsole } = await import('../admin/apps.js')
    const [{ port, httpPort }] = state.nodes as [DevNode]
    // If the nodes use random ports, so does the console: a fixed offset could collide with another cluster.
    const consolePort = httpPort === port + HTTP_PORT_OFFSET ? port + CONSOLE_PORT_OFFSET : 0
    const consoleServer = await serveConsole(db, `127.0.0.1:${consolePort}`).catch(() => serveConsole(db, '127.0.0.1:0'))
    await context.terminal.write(greeting(status, state, { command: commandName(context), consoleUrl: consoleServer.url }))
    await followEvents(status, { db, supervisor, ranges: state.ranges, log }, stop).finally(consoleServer.close)
  } finally {
    await db.close()
  }
}

async function waitUntilServing(db: Holdfast, nodes: number, stop: AbortSignal): Promise<ClusterStatus | null> {
  const until = performance.now() + STARTUP_TIMEOUT_MS
  for (;;) {
    const status = await ignoreUnavailable(() => db.cluster.status())
    if (stop.aborted) return null
    if (status !== null && isServing(status, nodes)) return status
    if (performance.now() > until) {
      throw new HoldfastError(
        'UNAVAILABLE',
        `the cluster is not ready after ${STARTUP_TIMEOUT_MS / 1000} s; see the node.log of each node`,
      )
    }
    await sleep(POLL_MS)
  }
}

/** Returns a signal that the first Ctrl-C aborts. A second Ctrl-C kills the nodes immediately. */
function stopSignal(supervisor: Supervisor): AbortSignal {
  const controller = new AbortController()
  let firstAt = Number.POSITIVE_INFINITY
  const onSignal = () => {
    const now = performance.now()
    if (controller.signal.aborted && now - firstAt > SAME_SIGNAL_MS) supervisor.killAll()
    if (controller.signal.aborted) return
    firstAt = now
    controller.abort()
  }
  for (const signal of ['SIGINT', 'SIGTERM', 'SIGHUP'] as const) process.on(signal, onSignal)
  return controller.signal
}

/** The command that the user can type to run Holdfast again. */
function commandName({ terminal }: Context): string {
  const isInstalled = basename(process.argv[1] ?? '') === 'holdfast' && terminal.env.npm_command !== 'exec'
  return isInstalled ? 'holdfast' : 'npx holdfast'
}
