import { type Duration, durationMs } from '../common/base/duration.js'
import { randomInt } from 'node:crypto'
import inspector from 'node:inspector'
import { AUDIT } from '../common/access/audit.js'
import { type ExpectedType, expectOptions, invalidArgument } from '../common/base/arguments.js'
import { HoldfastError } from '../common/base/errors.js'
import type { Logger, Random } from '../common/base/ports.js'
import { connectionOf } from '../client/connections.js'
import { realClock } from '../client/real-ports.js'
import type { Holdfast } from '../client/types.js'
import { definitionsIn, listedDefinitions } from './entity/definition.js'
import { appLimits } from './entity/limits.js'
import { HttpGateway, gatewayAddress, type HttpOptions } from './http/gateway.js'
import { GatewayGuard } from './http/guard.js'
import { gatewayLimits } from './http/limits.js'
import { APP_OPTION_TYPES, openApp } from './host/app.js'
import { noWatchdog } from './host/ports.js'
import type { App, AppOptions } from './host/types.js'
import { formatAddress, isLoopback, isUnnamed, parseAddress, parseDialled } from '../common/process/addresses.js'
import { NodeLogger } from '../common/process/node-logger.js'
import { GrpcHostNetwork } from './host-network.js'
import { openSecurity } from './security.js'
import { closeOnSigterm } from './sigterm.js'
import { WatchdogThread } from './watchdog.js'

export interface CreateAppOptions extends AppOptions, HttpOptions {
  /** host:port at which a host takes calls of other processes. Default: a free port of 127.0.0.1. */
  readonly listen?: string | undefined
  /** host:port under which others reach `listen`. Default: the same. */
  readonly advertise?: string | undefined
  /**
   * Lets anybody call any entity without TLS, also outside loopback. Default false: with `certs` in `connect`, callers
   * need TLS and rights; without, only loopback is allowed.
   */
  readonly insecure?: boolean | undefined
  /**
   * If a command, reducer or view runs for this many milliseconds, its entity is parked and the process is killed.
   * 0: never. Default 2,000, but 0 if the process was started for a debugger.
   */
  readonly watchdogTimeout?: Duration | undefined
  /** Gets the failures of commands, with `error` among the fields. Default: warnings, errors and the audit go to the console. */
  readonly logger?: Logger | undefined
}

export interface RunningApp extends App {
  /** Where `http` is served, such as 'http://127.0.0.1:7800'; null without that option. */
  readonly url: string | null
}

const OPTION_TYPES = {
  ...APP_OPTION_TYPES,
  listen: 'a string or nothing',
  advertise: 'a string or nothing',
  insecure: 'true or false or nothing',
  watchdogTimeout: 'a duration or nothing',
  logger: 'an object with a function log or nothing',
  http: 'a string or nothing',
  authenticate: 'a function or nothing',
  fallback: 'a function or nothing',
} satisfies Readonly<Record<keyof CreateAppOptions, ExpectedType>>

const WATCHDOG_MS = 2_000

/** Not Math.random, which programs seed or replace: the ids of calls must differ between processes. */
const random: Random = { next: () => randomInt(2 ** 32) / 2 ** 32 }

const consoleLogger: Logger = {
  log(level, message, fields = {}) {
    const { error, from, reason } = fields
    if (message === AUDIT) return console.error(JSON.stringify({ level, time: new Date(), ...fields, msg: message }))
    if (typeof reason === 'string') return console.error(`holdfast: ${message} ${String(from)}: ${reason}`)
    const stack = error instanceof Error && !(error instanceof HoldfastError) ? `\n${error.stack}` : ''
    if (level === 'warn' || level === 'error') console.error(`holdfast: ${message}${stack}`)
  },
}

/**
 * Opens an app, to call its entities. With `runs` this process also becomes one of their hosts. On SIGTERM a host hands
 * its groups on and ends; if the program has a handler of its own, that has to call `close`.
 * @throws HoldfastError INVALID_ARGUMENT, also if a kind is stored with another number of groups; PERMISSION_DENIED for
 * an address outside loopback, or for a host of an app that was restored and not resumed; UNAVAILABLE.
 */
export async function createApp(db: Holdfast, options: CreateAppOptions): Promise<RunningApp> {
  const hasTls = connectionOf(db).credentials.certs !== undefined
  expectOptions(options, OPTION_TYPES)
  const modules = listedDefinitions(options)
  const { timeout, logger = consoleLogger } = options
  const { advertisedHost, ...listening } = resolveListenAddress(options, hasTls)
  const httpAddress = gatewayAddress(options, hasTls)
  const hosts = modules.length > 0 ? [advertisedHost] : httpAddress && []
  // Anybody who reaches a port can cause a refusal.
  const throttledLogger = new NodeLogger(logger, () => null, realClock)
  const security = await openSecurity(db, {
    app: options.name,
    hosts,
    insecure: options.insecure ?? false,
    logger: throttledLogger,
  })
  const network = new GrpcHostNetwork({ ...listening, ...security, logger: throttledLogger })
  const watchdog = startWatchdog(db, options, logger)
  const ports = {
    db,
    versions: connectionOf(db).core,
    user: security.user,
    clock: realClock,
    random,
    network,
    watchdog: watchdog ?? noWatchdog,
    logger,
    limits: appLimits,
  }
  const app = await openApp(ports, { name: options.name, modules, timeout }).catch(async (error) => {
    await watchdog?.close()
    throw error
  })
  const guard = security.tls && httpAddress && new GatewayGuard({ ...security, tls: security.tls }, options, httpAddress)
  const gateway = httpAddress && new HttpGateway({ app, guard, clock: realClock, logger, limits: gatewayLimits }, options)
  const closeApp = app.close.bind(app)
  const close = async () => {
    await gateway?.close()
    await closeApp()
    await watchdog?.close()
    removeSigtermHandler?.()
  }
  const removeSigtermHandler = app.host === null && gateway === null ? null : closeOnSigterm(close)
  const url = await gateway?.listen(httpAddress!).catch(async (error) => {
    await close()
    throw error
  })
  return Object.assign(app, { close, url: url ?? null })
}

function resolveListenAddress({ listen = '127.0.0.1:0', advertise, insecure }: CreateAppOptions, hasTls: boolean) {
  const { host, port } = parseAddress('listen', listen)
  if (!isLoopback(host) && !hasTls && insecure !== true) {
    const problem = `listen ${listen} is outside loopback, and anyone who reaches it can call any entity under any name`
    throw new HoldfastError(
      'PERMISSION_DENIED',
      `${problem}; connect with certs, or say insecure: true if you trust the network`,
    )
  }
  const advertisedHost = advertise === undefined ? host : parseDialled('advertise', advertise).host
  if (isUnnamed(advertisedHost)) {
    throw invalidArgument('advertise', advertise, `the host:port under which others reach ${listen}`)
  }
  const addressOf = (bound: number) => advertise ?? formatAddress({ host, port: bound })
  return { host, port, addressOf, advertisedHost }
}

function startWatchdog(db: Holdfast, options: CreateAppOptions, logger: Logger): WatchdogThread | null {
  const { name, watchdogTimeout = inspector.url() === undefined ? WATCHDOG_MS : 0 } = options
  const limitMs = durationMs('watchdogTimeout', watchdogTimeout)
  const entityTypes = [...definitionsIn(listedDefinitions(options)).keys()]
  if (entityTypes.length === 0 || limitMs === 0) return null
  const { credentials, addresses } = connectionOf(db)
  return new WatchdogThread(
    { app: name, entityTypes, cluster: { ...credentials, endpoints: addresses() }, limitMs },
    logger,
  )
}
