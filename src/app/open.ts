import { randomInt } from 'node:crypto'
import inspector from 'node:inspector'
import { type Expected, expectOptions, wrongArgument } from '../base/arguments.js'
import { HoldfastError } from '../base/errors.js'
import type { Logger, Random } from '../base/ports.js'
import { realClock } from '../client/real-ports.js'
import type { Holdfast } from '../client/types.js'
import { definitionsIn } from '../entity/definition.js'
import { appLimits } from '../entity/limits.js'
import { Front, frontAddress, type HttpOptions } from '../front/front.js'
import { frontLimits } from '../front/limits.js'
import { DEADLINE_MS, openApp } from '../host/app.js'
import { noWatchdog } from '../host/ports.js'
import { persist } from '../host/timing.js'
import type { App, AppOptions } from '../host/types.js'
import { formatAddress, isLoopback, isUnnamed, parseAddress, parseDialled } from '../server/addresses.js'
import { GrpcHostNetwork } from '../transport/host-network.js'
import { collectSooner } from './heap.js'
import { closeOnSigterm } from './sigterm.js'
import { WatchdogThread } from './watchdog.js'

export interface OpenOptions extends AppOptions, HttpOptions {
  /** host:port at which a host takes calls of other processes. Default: a free port of 127.0.0.1. */
  readonly listen?: string | undefined
  /** host:port under which others reach `listen`. Default: the same. */
  readonly advertise?: string | undefined
  /** Permits `listen` outside loopback, where anyone who reaches it can call any entity. Default false. */
  readonly insecure?: boolean | undefined
  /**
   * If a command, reducer or view runs for this many milliseconds, its entity is parked and the process is killed.
   * 0: never. Default 2,000, but 0 if the process was started for a debugger.
   */
  readonly watchdogMs?: number | undefined
  /** Gets the failures of commands, with `error` among the fields. Default: warnings and errors go to the console. */
  readonly logger?: Logger | undefined
}

export interface OpenedApp extends App {
  /** Where `http` is served, such as 'http://127.0.0.1:7800'; null without that option. */
  readonly url: string | null
}

const expected = {
  app: 'a string',
  runs: 'an array or nothing',
  deadlineMs: 'a number or nothing',
  listen: 'a string or nothing',
  advertise: 'a string or nothing',
  insecure: 'true or false or nothing',
  watchdogMs: 'a whole number or nothing',
  logger: 'an object with a function log or nothing',
  http: 'a string or nothing',
  caller: 'a function or nothing',
  fallback: 'a function or nothing',
} satisfies Readonly<Record<keyof OpenOptions, Expected>>

const WATCHDOG_MS = 2_000

/** Not Math.random, which programs seed or replace: the ids of calls must differ between processes. */
const random: Random = { next: () => randomInt(2 ** 32) / 2 ** 32 }

const consoleLogger: Logger = {
  log(level, message, { error } = {}) {
    const stack = error instanceof Error && !(error instanceof HoldfastError) ? `\n${error.stack}` : ''
    if (level === 'warn' || level === 'error') console.error(`holdfast: ${message}${stack}`)
  },
}

/**
 * Opens an app, to call its entities. With `runs` this process also becomes one of their hosts. On SIGTERM a host hands
 * its groups on and ends; if the program has a handler of its own, that has to call `close`.
 * @throws HoldfastError INVALID_ARGUMENT, also if a kind is stored with another number of groups; NOT_PERMITTED for
 * an address outside loopback; UNAVAILABLE.
 */
export async function open(db: Holdfast, options: OpenOptions): Promise<OpenedApp> {
  if (typeof db?.batch !== 'function') throw wrongArgument('db', db, 'what connect() resolves to')
  expectOptions(options, expected)
  const { runs, deadlineMs, logger = consoleLogger } = options
  const network = networkOf(options, logger)
  const httpAddress = frontAddress(options)
  const watchdog = await startWatchdog(db, options, logger)
  const ports = {
    db,
    clock: realClock,
    random,
    network,
    watchdog: watchdog ?? noWatchdog,
    logger,
    limits: appLimits,
    onCrowded: collectSooner,
  }
  const app = await openApp(ports, { app: options.app, runs, deadlineMs }).catch(async (error) => {
    await watchdog?.close()
    throw error
  })
  const front = httpAddress && new Front({ app, clock: realClock, logger, limits: frontLimits }, options)
  const closeApp = app.close.bind(app)
  const close = async () => {
    await front?.close()
    await closeApp()
    await watchdog?.close()
    forgetSigterm?.()
  }
  const forgetSigterm = app.host === null && front === null ? null : closeOnSigterm(close)
  const url = await front?.listen(httpAddress!).catch(async (error) => {
    await close()
    throw error
  })
  return Object.assign(app, { close, url: url ?? null })
}

function networkOf({ listen = '127.0.0.1:0', advertise, insecure }: OpenOptions, logger: Logger): GrpcHostNetwork {
  const { host, port } = parseAddress('listen', listen)
  if (!isLoopback(host) && insecure !== true) {
    const problem = `listen ${listen} is outside loopback, and anyone who reaches it can call any entity under any name`
    throw new HoldfastError('NOT_PERMITTED', `${problem}; say insecure: true if you trust the network`)
  }
  if (isUnnamed(advertise === undefined ? host : parseDialled('advertise', advertise).host)) {
    throw wrongArgument('advertise', advertise, `the host:port under which others reach ${listen}`)
  }
  const addressOf = (bound: number) => advertise ?? formatAddress({ host, port: bound })
  return new GrpcHostNetwork({ host, port, addressOf, logger })
}

async function startWatchdog(db: Holdfast, options: OpenOptions, logger: Logger): Promise<WatchdogThread | null> {
  const { app, runs = [], watchdogMs = inspector.url() === undefined ? WATCHDOG_MS : 0 } = options
  const kinds = [...definitionsIn(runs).keys()]
  if (kinds.length === 0 || watchdogMs === 0) return null
  // Unlike other calls, this one gives up on nodes that are silent for half a second.
  const untilMs = realClock.monotonicMs() + (options.deadlineMs ?? DEADLINE_MS)
  const isWanted = () => realClock.monotonicMs() < untilMs
  const { nodes } = await persist({ clock: realClock }, isWanted, () => db.cluster.status())
  const endpoints = nodes.map(({ address }) => address)
  return new WatchdogThread({ app, kinds, endpoints, limitMs: watchdogMs }, logger)
}
