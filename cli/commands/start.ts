import { existsSync } from 'node:fs'
import { isIP } from 'node:net'
import { type Command, Option } from 'commander'
import { errorCatalogue, HoldfastError } from '../../src/common/base/errors.js'
import { toLeveledLogger } from '../../src/common/base/logger.js'
import type { LogLevel } from '../../src/common/base/ports.js'
import { keepHeapHeadroom } from '../../src/common/process/heap-headroom.js'
import { killProcess } from '../../src/common/process/kill-process.js'
import type { RunningNode } from '../../src/server/index.js'
import { localCommand } from '../command.js'
import type { Context } from '../context.js'
import { address, addressList, addressOrOff, commaList, integer, size, splitAddress } from '../input/arguments.js'
import { type ProcessLogger, processLogger } from '../node/logging.js'
import {
  CONFIG_FILE,
  expectNoMisnamedConfig,
  HTTP_PORT_OFFSET,
  logLevels,
  readStartSettings,
  SIZE_SETTING_MIN,
  type StartSettings,
  settingNames,
  unknownVariables,
  variableOf,
} from '../node/start-config.js'
import { STOP_MS_MAX, stopWithTimeout } from '../node/stop.js'
import { notifyParent, watchParent } from '../node/supervised.js'

const DEFAULTS = {
  dataDir: 'holdfast-data',
  listen: '127.0.0.1:7400',
  peerListen: '127.0.0.1:7500',
  logLevel: 'info',
} as const

/** Offset of the peer port if only the client port is given. */
const PEER_PORT_OFFSET = 100
const PORT_MAX = 65_535

interface StartFlags {
  readonly config?: string
  readonly port?: number
  readonly dataDir?: string
  readonly listen?: string
  readonly peerListen?: string
  readonly http?: string
  readonly advertise?: string
  readonly peerAdvertise?: string
  readonly join?: readonly string[]
  readonly moved?: true
  readonly certs?: string
  readonly insecure?: true
  readonly locality?: string[]
  readonly diskReserve?: number
  readonly rangeMaxSize?: number
  readonly cacheSize?: number
  readonly logLevel?: (typeof logLevels)[number]
}

export function startCommand(context: Context): Command {
  return localCommand('start', {
    details: `
Each setting can be given in the configuration file, in the environment, or as a flag. Flags override
the environment, which overrides the file:

${namesTable()}

After starting the nodes of a new cluster, run "holdfast init" once. Nodes that start later join the
cluster by themselves. The node logs JSON to standard output. SIGTERM or Ctrl-C stops it; if that
takes more than 15 seconds, it exits with 3.`,
    examples: [
      'holdfast start --data-dir /var/lib/holdfast',
      'holdfast start --data-dir n2 --port 7401 --join 127.0.0.1:7500',
      'holdfast start --config /etc/holdfast.yaml --log-level warn',
    ],
    json: false,
  })
    .option('--data-dir <folder>', `data directory (default: ${DEFAULTS.dataDir})`)
    .option('--listen <host:port>', `address for clients (default: ${DEFAULTS.listen})`, address)
    .option('--peer-listen <host:port>', `address for other nodes (default: ${DEFAULTS.peerListen})`, address)
    .option(
      '--http <host:port>',
      `address for /livez, /readyz and /metrics, or "off" (default: loopback, client port + ${HTTP_PORT_OFFSET})`,
      addressOrOff,
    )
    .option('--advertise <host:port>', 'address that clients connect to (default: --listen)', address)
    .option('--peer-advertise <host:port>', 'address that other nodes connect to (default: --peer-listen)', address)
    .option('--join <host:port,…>', 'peer addresses of other nodes', addressList)
    .addOption(
      new Option(
        '--port <n>',
        `listen on loopback with this client port and a peer port ${PEER_PORT_OFFSET} higher; 0 picks free ports`,
      )
        .argParser(integer({ min: 0, max: PORT_MAX - HTTP_PORT_OFFSET }))
        .conflicts(['listen', 'peerListen']),
    )
    .option('--moved', 'confirm that the node has moved here from another peer address, and no longer runs there')
    .option(
      '--certs <folder>',
      'require TLS and enforce permissions, using a node certificate from `holdfast cert create`',
    )
    .option('--insecure', 'let anyone read and change everything without TLS, even outside loopback and with --certs')
    .option(
      '--locality <name=value,…>',
      'failure domains of this node, widest first, as in region=eu,zone=a (default: the host)',
      commaList,
    )
    .option(
      '--disk-reserve <size>',
      'reject puts below this much free disk space (default: 5% of the disk, from 256MiB to 2GiB)',
      size({ min: SIZE_SETTING_MIN }),
    )
    .option(
      '--range-max-size <size>',
      'split a range once it takes this much disk space (default: a quarter of the disk reserve, from 64MiB to 256MiB)',
      size({ min: SIZE_SETTING_MIN }),
    )
    .option(
      '--cache-size <size>',
      'memory for caches, 16MiB to 4GiB (default: an eighth of the memory of the machine or container)',
      size({ min: SIZE_SETTING_MIN }),
    )
    .addOption(
      new Option('--log-level <level>', `minimum level of log messages (default: ${DEFAULTS.logLevel})`).choices(
        logLevels,
      ),
    )
    .option('--config <file>', `YAML configuration file (default: ${CONFIG_FILE}, if it exists)`)
    .action(async (flags: StartFlags) => {
      context.exitCode = await runNode(await settingsOf(flags, context), unknownVariables(context.terminal.env))
    })
}

/** Lists each setting's name in the configuration file, in the environment and as a flag. */
function namesTable(): string {
  return settingNames.map((name) => `  ${name.padEnd(16)}${variableOf(name).padEnd(26)}--${name}`).join('\n')
}

interface NodeSettings {
  readonly dataDir: string
  readonly listen: string
  readonly peerListen: string
  /** The address of the monitoring endpoints, or null if they are turned off. */
  readonly http: string | null
  readonly advertise: string | undefined
  readonly peerAdvertise: string | undefined
  readonly join: readonly string[]
  readonly moved: boolean
  readonly certs: string | undefined
  readonly insecure: boolean
  readonly locality: readonly string[] | undefined
  readonly diskReserveBytes: number | undefined
  readonly rangeMaxBytes: number | undefined
  readonly cacheBytes: number | undefined
  readonly logLevel: LogLevel
}

async function settingsOf(flags: StartFlags, context: Context): Promise<NodeSettings> {
  const file = flags.config ?? (existsSync(CONFIG_FILE) ? CONFIG_FILE : null)
  const settings = await readStartSettings({ file, env: context.terminal.env, flags: settingsOfFlags(flags) })
  const dataDir = settings['data-dir'] ?? DEFAULTS.dataDir
  if (flags.config === undefined) expectNoMisnamedConfig(dataDir)
  const listen = settings.listen ?? DEFAULTS.listen
  const http = settings.http ?? defaultHttpAddress(listen)
  return {
    dataDir,
    listen,
    peerListen: settings['peer-listen'] ?? DEFAULTS.peerListen,
    http: http === 'off' ? null : http,
    advertise: settings.advertise,
    peerAdvertise: settings['peer-advertise'],
    join: settings.join ?? [],
    moved: settings.moved ?? false,
    certs: settings.certs,
    insecure: settings.insecure ?? false,
    locality: settings.locality,
    diskReserveBytes: settings['disk-reserve'],
    rangeMaxBytes: settings['range-max-size'],
    cacheBytes: settings['cache-size'],
    logLevel: settings['log-level'] ?? DEFAULTS.logLevel,
  }
}

/** The default HTTP address. It depends on the client port, so that several nodes on one machine do not conflict. */
function defaultHttpAddress(listen: string): string {
  const { port } = splitAddress(listen)
  const http = port === 0 ? 0 : port + HTTP_PORT_OFFSET
  return `127.0.0.1:${http > PORT_MAX ? 0 : http}`
}

function settingsOfFlags(flags: StartFlags): StartSettings {
  const settings: StartSettings = {
    'data-dir': flags.dataDir,
    listen: flags.port === undefined ? flags.listen : `127.0.0.1:${flags.port}`,
    'peer-listen':
      flags.port === undefined ? flags.peerListen : `127.0.0.1:${flags.port === 0 ? 0 : flags.port + PEER_PORT_OFFSET}`,
    http: flags.http,
    advertise: flags.advertise,
    'peer-advertise': flags.peerAdvertise,
    join: flags.join === undefined ? undefined : [...flags.join],
    moved: flags.moved,
    certs: flags.certs,
    insecure: flags.insecure,
    locality: flags.locality,
    'disk-reserve': flags.diskReserve,
    'range-max-size': flags.rangeMaxSize,
    'cache-size': flags.cacheSize,
    'log-level': flags.logLevel,
  }
  return Object.fromEntries(Object.entries(settings).filter(([, value]) => value !== undefined))
}

/** Runs the node until it has stopped, and returns the exit code. */
async function runNode(settings: NodeSettings, ignoredVariables: readonly string[]): Promise<number> {
  const logger = processLogger(settings.logLevel)
  for (const name of ignoredVariables)
    logger.log(
      'warn',
      `the variable ${name} is unknown and has no effect; \`holdfast start --help\` lists the settings`,
    )
  exitOnUncaughtError(logger)
  const stopRequested = waitForStop(logger)
  try {
    const node = await openNode(settings, logger)
    keepHeapHeadroom()
    const { clientAddress, peerAddress, httpAddress } = node
    // The node may still have to catch up, so only /readyz can say that it is ready.
    logger.log('info', 'listening', {
      clientAddress,
      peerAddress,
      httpAddress,
      node: node.node,
      data: settings.dataDir,
    })
    if (node.node === null) logger.log('info', 'waiting to join a cluster; to create a new one, run `holdfast init`')
    notifyParent({ kind: 'ready', clientAddress, peerAddress, node: node.node })
    const ended = await Promise.race([stopRequested, node.closed])
    await stop(node, logger)
    return ended === undefined ? 0 : errorCatalogue[ended.code].exit
  } catch (error) {
    const message = error instanceof Error ? error.message : String(error)
    logger.log('error', `did not start: ${message}`, error instanceof HoldfastError ? { code: error.code } : {})
    notifyParent({ kind: 'failed', message })
    throw error
  } finally {
    logger.flush()
  }
}

async function openNode(settings: NodeSettings, logger: ProcessLogger): Promise<RunningNode> {
  if (settings.listen === settings.peerListen && splitAddress(settings.listen).port !== 0) {
    throw new HoldfastError(
      'INVALID_ARGUMENT',
      `--listen and --peer-listen are both ${settings.listen}: they must differ`,
    )
  }
  // Loaded on demand, to keep the other commands small and quick.
  const { startNode } = await import('../../src/server/index.js')
  try {
    const { dataDir, http, advertise, peerAdvertise, logLevel: _, ...options } = settings
    return await startNode({
      ...options,
      dataDir,
      ...(http === null ? {} : { http }),
      ...(advertise === undefined ? {} : { advertise }),
      ...(peerAdvertise === undefined ? {} : { peerAdvertise }),
      logger: toLeveledLogger(logger),
    })
  } catch (error) {
    throw explainListenError(error, settings)
  }
}

const LISTEN_PROBLEMS: Readonly<Record<string, string>> = {
  EADDRINUSE: 'is in use by another process',
  EACCES: 'may not be opened by this user',
  EADDRNOTAVAIL: 'is not an address of this machine',
  ENOTFOUND: 'is not a name of this machine',
}

/** If `error` is a failure to listen on an address, returns an error that names the flag which sets that address. */
function explainListenError(error: unknown, { listen, peerListen, http }: NodeSettings): unknown {
  if (!isListenError(error)) return error
  const problem = LISTEN_PROBLEMS[error.code]
  if (problem === undefined) return error
  const all = [
    { flag: '--listen', value: listen },
    { flag: '--peer-listen', value: peerListen },
    ...(http === null ? [] : [{ flag: '--http', value: http }]),
  ]
  const failedHost = error.address ?? error.hostname
  const matchesError = ({ host, port }: { host: string; port: number }) =>
    // If the host is a name, the error contains only the resolved address.
    (host === failedHost || (failedHost === error.address && isIP(host) === 0)) && (error.port ?? port) === port
  const { flag, value } = all.find((each) => matchesError(splitAddress(each.value))) ?? all[0]!
  return new HoldfastError('UNAVAILABLE', `${value} ${problem}: choose another address with ${flag}`, { cause: error })
}

interface ListenError extends Error {
  readonly code: string
  readonly port?: number
  readonly address?: string
  readonly hostname?: string
}

/** Checks the system call rather than the error code, because file errors can also have the code EACCES. */
function isListenError(error: unknown): error is ListenError {
  return (
    error instanceof Error && 'syscall' in error && ['listen', 'bind', 'getaddrinfo'].includes(String(error.syscall))
  )
}

/** Logs any uncaught error and kills the process, whose state can no longer be trusted. */
function exitOnUncaughtError(logger: ProcessLogger): void {
  const end = (kind: string) => (cause: unknown) => {
    logger.log('error', `${kind}: this node is exiting`, {
      cause: cause instanceof Error ? cause.stack : String(cause),
    })
    killProcess()
  }
  process.on('uncaughtException', end('uncaught exception'))
  process.on('unhandledRejection', end('unhandled rejection'))
}

/** Resolves on a signal, or when the supervising parent process has ended. */
function waitForStop(logger: ProcessLogger): Promise<void> {
  return new Promise((resolve) => {
    let isStopping = false
    const stop = (reason: string) => {
      if (isStopping) return
      isStopping = true
      logger.log('info', 'stopping', { reason })
      resolve()
    }
    for (const signal of ['SIGINT', 'SIGTERM', 'SIGHUP'] as const) process.on(signal, () => stop(signal))
    watchParent(() => stop('the parent process ended'))
  })
}

/** Stops the node. If it takes too long, ends the process. */
async function stop(node: RunningNode, logger: ProcessLogger): Promise<void> {
  const code = await stopWithTimeout(STOP_MS_MAX, node)
  if (code === 0) {
    logger.log('info', 'stopped')
    // An open IPC channel would keep the process alive.
    if (process.connected) process.disconnect?.()
    return
  }
  logger.log('warn', 'the node did not stop in time: ending the process', { afterMs: STOP_MS_MAX })
  logger.flush()
  process.exit(code)
}
