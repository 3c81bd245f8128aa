import { accessSync } from 'node:fs'
import { basename } from 'node:path'
import { type Command, InvalidArgumentError, Option } from 'commander'
import { HoldfastError } from '../../src/common/base/errors.js'
import { pluralize } from '../../src/common/base/placement.js'
import { expectAppFile } from '../../src/platform/deploy/bundle.js'
import { localCommand } from '../command.js'
import type { Context } from '../context.js'
import type { DevAppOptions } from '../dev/apps.js'
import { DEFAULT_DEV_FOLDER, DevDirectory, type DevNode, type DevState } from '../dev/directory.js'
import { followEvents } from '../dev/events.js'
import { withFrontend } from '../dev/frontend.js'
import { greeting } from '../dev/greeting.js'
import { checkPortsFree, choosePorts } from '../dev/ports.js'
import { waitUntilReady } from '../dev/startup.js'
import { Supervisor } from '../dev/supervisor.js'
import { appName, httpOption } from '../input/apps.js'
import { integer } from '../input/arguments.js'
import { interruptible } from '../interrupt.js'
import { HTTP_PORT_OFFSET } from '../node/start-config.js'

const DEFAULT_NODES = 3
const DEFAULT_PORT = 7400
const CONSOLE_PORT_OFFSET = 300
const APP_PORT_OFFSET = 400
const DEFAULT_INSPECT_PORT = 9229
const NODES_MAX = 9
const RANGES_MAX = 1_000
const REPLICAS_MAX = 3
const STARTUP_TIMEOUT_MS = 60_000

interface DevOptions extends DevAppOptions {
  readonly nodes?: number
  readonly ranges?: number
  readonly port?: number
  readonly dataDir: string
  readonly restart: boolean
  readonly reset?: true
  readonly run?: string
}

export function devCommand(context: Context): Command {
  return localCommand('dev', {
    details: `
Node 1 serves clients on --port, and the other nodes on the following ports. Peer ports are 100
higher, metrics ports 200 higher, and the console is 300 higher. A node that dies is restarted after
2 seconds. Each node logs to the file node.log next to its data.

The data and ports are kept for the next start. With a different --port the cluster keeps its data
but gets a new identity, so a copy of the directory can run beside the original.

With a file, it also deploys that app whenever you save it, prints its logs, and serves its HTTP
gateway on a port 400 higher. After a failed build, the previous release keeps running. If no file
has changed, the active release is kept, also at a restart.

The command of --run starts after the first deploy, with HOLDFAST_ENDPOINTS, HOLDFAST_APP and the
gateway's HOLDFAST_URL in its environment. It and the cluster stop together.

Stored entities get the new fields of their initialState without a migration. If a field is renamed
or changes its type, you are asked whether to keep the entities, with that field starting from
initialState, or to delete those of that type. Without a terminal, the change is refused.`,
    examples: [
      'holdfast dev',
      'holdfast dev app.ts --env-file .env',
      'holdfast dev backend/app.ts --run "next dev"',
      'holdfast dev --nodes 5 --ranges 8 --reset',
      'holdfast dev --port 0 --data-dir /tmp/cluster',
    ],
    json: false,
  })
    .option(
      '--nodes <n>',
      `number of nodes, each in its own process (default: ${DEFAULT_NODES})`,
      integer({ min: 1, max: NODES_MAX }),
    )
    .option(
      '--ranges <n>',
      'split the data into this many ranges once there are enough keys',
      integer({ min: 1, max: RANGES_MAX }),
    )
    .option(
      '--port <n>',
      `client port of node 1, or 0 for any free ports (default: ${DEFAULT_PORT})`,
      integer({ min: 0, max: 65_000 }),
    )
    .option('--data-dir <folder>', 'directory of the cluster', DEFAULT_DEV_FOLDER)
    .option('--no-restart', 'do not restart a node that dies')
    .option('--reset', 'delete the existing data first')
    .argument('[file]', "the file that exports an app's definitions")
    .option('--app <name>', "the name of that app (default: the name of the file's folder)", appName)
    .option('--env-file <file>', 'environment variables of that app, as lines of NAME=VALUE')
    .option('--run <command>', "a shell command to run beside that app, such as a web framework's server")
    .addOption(httpOption())
    .addOption(
      new Option('--inspect [port]', "let a debugger attach to that app's host, on 127.0.0.1")
        .preset(String(DEFAULT_INSPECT_PORT))
        .argParser(inspectPort),
    )
    .addOption(
      new Option('--on-conflict <action>', 'what to do with stored entities that no longer fit the code')
        .choices(['ask', 'keep', 'delete'])
        .default('ask'),
    )
    .action((file: string | undefined, options: DevOptions) => runDev({ ...options, file }, context))
}

/** In `dev --inspect app.ts`, which is the order that `node` takes, the file would be read as the port. */
function inspectPort(text: string): number {
  if (/^\d+$/.test(text)) return integer({ min: 0, max: 65_535 })(text)
  throw new InvalidArgumentError('Expected a port. Put the file first: `holdfast dev app.ts --inspect`.')
}

async function runDev(options: DevOptions, context: Context): Promise<void> {
  const log = (line: string) => void context.terminal.write(`${new Date().toTimeString().slice(0, 8)} ${line}\n`)
  await checkOptions(options)
  const directory = new DevDirectory(options.dataDir)
  const unlock = await directory.lock()
  try {
    if (options.reset) for (const path of directory.reset()) log(`removed ${path}`)
    const state = await prepareState(options, directory)
    const supervisor = new Supervisor({ nodes: state.nodes, directory, restart: options.restart, log })
    const serveUntil = async (stop: AbortSignal) => {
      try {
        await serve({ state, directory, supervisor, log, context }, options, stop)
      } finally {
        log('stopping all nodes')
        await supervisor.stopAll()
        log('stopped; the data is kept')
      }
    }
    await interruptible(serveUntil, () => supervisor.killAll())
  } finally {
    await unlock()
  }
}

async function checkOptions({ file, run, inspect, app, envFile }: DevOptions): Promise<void> {
  if (envFile !== undefined) accessSync(envFile)
  if (file !== undefined) return expectAppFile(file)
  if ((run ?? inspect ?? app ?? envFile) === undefined) return
  throw new HoldfastError(
    'INVALID_ARGUMENT',
    '--run, --inspect, --app and --env-file need a file: `holdfast dev app.ts`',
  )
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
  const state = {
    initialised: saved?.initialised ?? false,
    cluster: saved?.cluster,
    ranges: options.ranges ?? saved?.ranges ?? 1,
    nodes,
  }
  directory.write(state)
  return state
}

/**
 * Gives the cluster a new identity when it starts on other ports. A moved directory cannot be told from a copy whose
 * original is still running, and a new identity is safe in both cases.
 */
async function forkAll(directory: DevDirectory, nodes: readonly DevNode[]): Promise<void> {
  const { forkNode } = await import('../../src/server/offline/fork.js')
  for (const { number } of nodes) {
    await forkNode({ dataDir: directory.dataFolder(number), name: `at port ${nodes[0]!.port}` })
  }
}

function checkNodeCount(saved: DevState, options: DevOptions, directory: DevDirectory): void {
  if (options.nodes === undefined || options.nodes === saved.nodes.length) return
  throw new HoldfastError(
    'FAILED_PRECONDITION',
    `the cluster in ${directory.folder} has ${saved.nodes.length} nodes, not ${options.nodes}: omit --nodes to start it, add --reset to delete it first, or use another directory with --data-dir`,
  )
}

async function serve(
  { state, directory, supervisor, log, context }: ServeDeps,
  options: DevOptions,
  stop: AbortSignal,
): Promise<void> {
  const endpoints = state.nodes.map(({ port }) => `127.0.0.1:${port}`)
  log(`starting ${pluralize(state.nodes.length, 'node')} in ${directory.folder}`)
  await supervisor.startAll(stop)
  if (stop.aborted) return
  if (!state.initialised) {
    await context.initCluster(endpoints.slice(0, 1), { replicas: Math.min(REPLICAS_MAX, state.nodes.length) })
    directory.write({ ...state, initialised: true })
  }
  const db = await context.connect({ endpoints, timeout: STARTUP_TIMEOUT_MS, signal: stop })
  const closers: (() => unknown)[] = [() => db.close()]
  try {
    const status = await waitUntilReady(() => db.cluster.status(), {
      nodes: state.nodes.length,
      timeoutMs: STARTUP_TIMEOUT_MS,
      stop,
    })
    if (status === null) return
    const { adoptOwnApps, finalizeOwnApps } = await import('../dev/own-apps.js')
    directory.write({ ...state, initialised: true, cluster: await adoptOwnApps(db, state.cluster) })
    await finalizeOwnApps(db, log)
    const { serveConsole } = await import('../admin/apps.js')
    const [{ port, httpPort }] = state.nodes as [DevNode]
    // If the nodes use random ports, so do the console and the app: a fixed offset could collide with another cluster.
    const portAt = (offset: number) => (httpPort === port + HTTP_PORT_OFFSET ? port + offset : 0)
    const consoleServer = await serveConsole(db, `127.0.0.1:${portAt(CONSOLE_PORT_OFFSET)}`).catch(() =>
      serveConsole(db, '127.0.0.1:0'),
    )
    closers.unshift(consoleServer.close)
    const { startDevApps } = await import('../dev/apps.js')
    const { secretsKeyFile } = directory
    const input = context.terminal.inputIsTty ? process.stdin : null
    const apps = await startDevApps({ db, secretsKeyFile, httpPort: portAt(APP_PORT_OFFSET), input, log }, options)
    closers.unshift(apps.close)
    await context.terminal.write(
      greeting(status, state, { command: commandName(context), consoleUrl: consoleServer.url }),
    )
    const env = { ...context.terminal.env, ...apps.env, HOLDFAST_ENDPOINTS: endpoints.join() }
    await withFrontend({ command: options.run, env, stop }, (until, startFrontend) =>
      Promise.all([
        apps.follow(until, startFrontend),
        followEvents(status, { db, supervisor, ranges: state.ranges, log }, until),
      ]),
    )
  } finally {
    for (const close of closers) await close()
  }
}

/** The command that the user can type to run Holdfast again. */
function commandName({ terminal }: Context): string {
  // Under npx or `npm start`, the command is on the path of this process, but not on that of the user's shell.
  const isInstalled = basename(process.argv[1] ?? '') === 'holdfast' && terminal.env.npm_command === undefined
  // Without --no-install, npx would download a package of that name if the user is in another folder.
  return isInstalled ? 'holdfast' : 'npx --no-install holdfast'
}
