/** `createApp`, which gives the app runtime its real clock, network, TLS, watchdog and HTTP server. */

import { randomInt, randomUUID } from 'node:crypto'
import { connectionOf } from '../../client/connections.js'
import { realClock } from '../../client/real-ports.js'
import type { Holdfast } from '../../client/types.js'
import { AUDIT } from '../../common/access/audit.js'
import { type ExpectedType, expectOptions, invalidArgument } from '../../common/base/arguments.js'
import { type Duration, durationMs } from '../../common/base/duration.js'
import { HoldfastError } from '../../common/base/errors.js'
import { fromLeveledLogger, type LeveledLogger } from '../../common/base/logger.js'
import type { Logger, Random } from '../../common/base/ports.js'
import {
  formatAddress,
  isLoopback,
  isWildcard,
  parseAddress,
  parseDialAddress,
} from '../../common/process/addresses.js'
import { NodeLogger } from '../../common/process/node-logger.js'
import { hostModuleUrl } from '../../common/process/package.js'
import { listenOnPort, type PortRange } from '../../common/process/port-range.js'
import { gatewayAddress, HttpGateway } from '../http/gateway.js'
import { GatewayGuard } from '../http/guard.js'
import { createHandler, type HttpHandler } from '../http/handler.js'
import { checkListsBeforeStart, expectServableLists, impliedFieldsOf } from '../http/lists/fields.js'
import { HANDLER_OPTION_TYPES, HTTP_OPTION_TYPES, type HttpHandlerOptions, type HttpOptions } from '../http/options.js'
import { HttpService } from '../http/service.js'
import type { App, AppOptions } from '../model/app-types.js'
import { definitionsIn, listedDefinitions } from '../model/entity/definition.js'
import type { Deploy } from '../model/entity/deploy.js'
import type { AppLimits } from '../model/entity/limits.js'
import { schedulesIn } from '../model/schedule/schedule.js'
import { tasksIn } from '../model/workflow/api/task.js'
import { taskLabel } from '../model/workflow/api/task-label.js'
import { HostScheduler } from '../runtime/base/host-scheduler.js'
import type { HostMetrics } from '../runtime/base/metrics.js'
import { OperationStats } from '../runtime/base/operations.js'
import type { Assignment, ErrorGroupOptions } from '../runtime/base/ports.js'
import {
  APP_OPTION_TYPES,
  healthOf,
  openApp,
  pauseFollowerOf,
  registryOf,
  stopHostingOf,
  workerTimeouts,
} from '../runtime/host/app.js'
import { canDetectIdleQueues } from '../runtime/worker/functions/microtasks.js'
import { inCleanContext } from './async-context.js'
import { freeBytesOf, gatewayLimitsFor, withBrowserLimits } from './browser-limits.js'
import { refuseHostInFrameworkWorker } from './framework-worker.js'
import { hostLimits, memoryWarnings } from './host-limits.js'
import { GrpcHostNetwork } from './host-network.js'
import { openTracer } from './monitoring/opentelemetry.js'
import { HostProbes } from './monitoring/probes.js'
import { replaceHosts } from './process-hosts.js'
import { refuseHostInRelease } from './release-process.js'
import { sdkPaths } from './sdk-paths.js'
import { openSecurity } from './security.js'
import { closeOnSigterm } from './sigterm.js'
import { openSubprocessPool } from './subprocess/open.js'
import type { SubprocessPool } from './subprocess/pool.js'
import { ProcessUserCodeRunner } from './user-code.js'
import type { WatchdogOptions } from './watchdog.js'

/** The options of {@link createApp}. */
export interface CreateAppOptions extends AppOptions, HttpOptions {
  /**
   * The `host:port` on which a host accepts calls from other processes.
   *
   * @defaultValue a free port on 127.0.0.1
   */
  readonly listen?: string | undefined
  /**
   * The `host:port` that other processes dial to reach `listen`.
   *
   * @defaultValue the address that `listen` was bound to
   */
  readonly advertise?: string | undefined
  /**
   * The `host:port` on which a host serves Prometheus metrics at `/metrics`, and the probes `/livez` and `/readyz`. If the
   * client was connected with `certs`, the port uses HTTPS, and scrapes need the `monitor` permission. Otherwise a
   * non-loopback address requires `insecure`. It needs the package `prom-client`.
   *
   * If `/readyz` has last answered 200, `close()` and SIGTERM first make it fail, and keep serving while load balancers
   * notice. That takes half of `shutdownGracePeriod`, and at most five seconds.
   *
   * @defaultValue no metrics or probes
   */
  readonly metrics?: string | undefined
  /**
   * Records OpenTelemetry spans for HTTP requests, commands, messages and tasks, and passes the active trace on with
   * every call. It needs the package `@opentelemetry/api` and a registered SDK. Set it in every process of the app.
   *
   * @defaultValue false
   */
  readonly tracing?: boolean | undefined
  /**
   * Lets anyone call any entity without TLS, even on a non-loopback address. Otherwise callers need TLS and permissions
   * if `connect` was given `certs`, and the host may listen only on loopback if it was not.
   *
   * @defaultValue false
   */
  readonly insecure?: boolean | undefined
  /**
   * If a command, reducer or view runs for this long, its input is quarantined and the process is killed. A task or
   * consumer may block the event loop for at least as long; see `taskLivenessTimeout`. 0 disables the watchdog. It also
   * does nothing while the Node.js inspector is open, so breakpoints are safe.
   *
   * @defaultValue `'2s'`
   */
  readonly watchdogTimeout?: Duration | undefined
  /**
   * The path or file URL of a module that exports this host's `isolated` tasks, such as
   * `import.meta.resolve('./tasks.js')`. Their subprocesses import it, so it must not start a host itself.
   *
   * @experimental
   * @defaultValue none, which is an error if a task is isolated
   */
  readonly isolatedModule?: string | undefined
  /**
   * Whether this host replaces the earlier hosts in this process that run any of the same definitions for the same app,
   * as a development server's hot reload needs. Their apps can still make calls. Set it to false to run several hosts in
   * one process on purpose; such a host is not replaced either.
   *
   * @defaultValue true
   */
  readonly replaceHost?: boolean | undefined
  /**
   * Receives the app's log, including failed commands and the audit log. Pass `console`, or a pino or winston logger.
   * The logger given to `connect` is not inherited.
   *
   * @defaultValue warnings, errors and the audit log are written to stderr
   */
  readonly logger?: LeveledLogger | undefined
}

/** The app returned by {@link createApp}. */
export interface RunningApp extends App {
  /** The base URL of the HTTP gateway, such as `'http://127.0.0.1:7800'`. Null without the `http` option. */
  readonly url: string | null
  /** The URL to scrape, such as `'http://127.0.0.1:7901/metrics'`. Null without the `metrics` option. */
  readonly metricsUrl: string | null
  /**
   * Creates a handler that serves the exposed commands, views, workflows and functions inside your own server. It acts
   * with this process's permissions, so `authenticate` and `authorize` alone decide what a client may do.
   *
   * @throws HoldfastError `INVALID_ARGUMENT` if an option is wrong.
   * @example
   * ```ts
   * const api = app.httpHandler({ basePath: '/api', expose: [expose(Counter, { views: ['count'], authorize: 'everybody' })] })
   * express().use(api.node).listen(3000)
   * ```
   */
  httpHandler(options: HttpHandlerOptions): HttpHandler
}

const OPTION_TYPES = {
  ...APP_OPTION_TYPES,
  listen: 'a string or undefined',
  advertise: 'a string or undefined',
  isolatedModule: 'a string or undefined',
  metrics: 'a string or undefined',
  insecure: 'true or false or undefined',
  watchdogTimeout: 'a duration or undefined',
  replaceHost: 'true or false or undefined',
  logger: 'an object with debug, info, warn and error methods or undefined',
  http: 'a string or undefined',
  ...HTTP_OPTION_TYPES,
  tracing: 'true or false or undefined',
} satisfies Readonly<Record<keyof CreateAppOptions, ExpectedType>>

const WATCHDOG_MS = 2_000

/** Call ids must differ between processes, so avoid Math.random, which programs sometimes seed or replace. */
const random: Random = { next: () => randomInt(2 ** 32) / 2 ** 32 }

/** The default logger. It prints the audit log, the lines of `ctx.log`, rejected connections, warnings and errors. */
const consoleLogger: Logger = {
  log(level, message, fields = {}) {
    const { error, from, reason } = fields
    if (message === AUDIT) return console.error(JSON.stringify({ level, time: new Date(), ...fields, msg: message }))
    // The lines of `ctx.log` are the user's own, and so are wanted at the info level too.
    if ('runId' in fields && level !== 'debug') return console.error('%s', message, fields)
    if (typeof reason === 'string') return console.error(`holdfast: ${message} ${String(from)}: ${reason}`)
    const stack = error instanceof Error && !(error instanceof HoldfastError) ? `\n${error.stack}` : ''
    if (level === 'warn' || level === 'error') console.error(`holdfast: ${message}${stack}`)
  },
}

/**
 * Connects to the app with the given name, to call its entities and start its workflows. If the options list entities,
 * workflows, tasks or consumers, this process also becomes one of the hosts that run them.
 *
 * On SIGTERM, a host hands its shards over to other hosts and exits. A program with its own SIGTERM handler must call
 * `close()` there instead.
 *
 * @throws HoldfastError `INVALID_ARGUMENT` if an option is wrong, or a non-loopback address is used without TLS.
 * @throws HoldfastError `FAILED_PRECONDITION` if a type is stored with a different shard count, or if stored entities lack
 * a state field that was added without a higher `version`.
 * @throws HoldfastError `PERMISSION_DENIED` if the user lacks permissions.
 * @throws HoldfastError `UNAVAILABLE` if the cluster cannot be reached.
 * @example
 * ```ts
 * await using app = await createApp(db, { name: 'site', entities: [Counter] })
 * await app.entity(Counter, 'visits').add(1)
 * ```
 */
export function createApp(db: Holdfast, options: CreateAppOptions): Promise<RunningApp> {
  // As PID 1, a process without a listener would ignore a SIGTERM during the start, and then serve until it is killed.
  const stopListening = process.pid === 1 ? closeOnSigterm(async () => {}) : undefined
  // Listeners and timers inherit the context in which they are created, and would pass it on to HTTP handlers.
  return inCleanContext(async () => {
    const { core } = connectionOf(db)
    expectOptions(options, OPTION_TYPES)
    const names = hostedNames(listedDefinitions(options))
    if (names.length > 0) refuseHostInFrameworkWorker(options.name)
    if (names.length === 0 || options.replaceHost === false) return (await startApp(db, options, hostLimits())).app
    const cluster = core.ready().then(
      (hello) => hello.cluster,
      () => null,
    )
    const started = await replaceHosts({ app: options.name, names, cluster }, async ({ replaced, onClosed }) => {
      const what = `this host of ${options.name} replaces an earlier host in the same process`
      if (replaced.length > 0)
        loggerOf(options).log('warn', `${what}; to run both, pass replaceHost: false to createApp`)
      const host = await startApp(db, options, hostLimits())
      const { close } = host.app
      host.app.close = async () => {
        await close().finally(onClosed)
        // The replaced apps no longer host anything, but are still open for calls. After a hot reload the program has
        // usually lost its references to them, and they would keep the process alive.
        await Promise.all(replaced.map(({ app }) => app.close()))
      }
      return host
    })
    return started.app
  }).finally(stopListening)
}

function hostedNames(modules: readonly object[]): string[] {
  const schedules = schedulesIn(modules).map(({ name }) => `schedule ${name}`)
  const tasks = [...tasksIn(modules).keys()].map((id) => `task ${id}`)
  return [...definitionsIn(modules).keys(), ...tasks, ...schedules]
}

function loggerOf({ logger }: CreateAppOptions): Logger {
  return logger === undefined ? consoleLogger : fromLeveledLogger(logger)
}

interface StartedApp {
  readonly app: RunningApp
  readonly gateway: HttpGateway | null
  readonly isolation: SubprocessPool | undefined
  /** Closes the host and its listeners. The app can still make calls, also from the handlers of `httpHandler`. */
  stopHosting(): Promise<void>
}

/** Implements `createApp`. A runner's child process calls it directly, to set the limits and observe HTTP traffic. */
export async function startApp(
  db: Holdfast,
  options: CreateAppOptions,
  limits: AppLimits,
  /** Set only in a host that a runner has started. */
  deployment?: {
    readonly generation: number
    readonly deploy: Deploy | undefined
    readonly hostName: string
    readonly assignment: Assignment
    readonly requestGraceMs: number
    readonly memoryMb: number
    readonly metrics: HostMetrics | undefined
    readonly advertisedHost: string
    /** Takes the place of the ports in `listen` and `http`. */
    readonly ports: PortRange | undefined
    readonly proxyKey: string
    /** Makes the gateway refuse the visitors that it would refuse with TLS. */
    readonly isDevelopment: boolean
    readonly runnerFd: number
    readonly errorGroups: ErrorGroupOptions
  },
): Promise<StartedApp> {
  const hasTls = connectionOf(db).credentials.certs !== undefined
  expectOptions(options, OPTION_TYPES)
  const modules = listedDefinitions(options)
  if (modules.length > 0 && deployment === undefined) refuseHostInRelease()
  expectRunnableFunctions(modules)
  const { timeout, taskLivenessTimeout, shutdownGracePeriod } = options
  const queueKeysSinceMs = readQueueKeysSinceMs()
  const logger = loggerOf(options)
  const { advertisedHost, ...listening } = resolveListenAddress(options, hasTls, deployment?.advertisedHost)
  const httpAddress = gatewayAddress(options, hasTls)
  const metricsAddress = resolveMetricsAddress(options, hasTls)
  // A deployed release has been checked by its deploy.
  if (deployment === undefined) await checkListsBeforeStart(db, options.name, options.expose)
  const tracer = options.tracing ? await openTracer(options.name, logger) : undefined
  const monitoring = metricsAddress && (await loadMonitoring())
  // A deployed app is a host even if it has only routes.
  const isHost = modules.length > 0 || deployment !== undefined
  // The names that this process's certificate must cover: none if it serves only HTTP, and null if it does not listen.
  const hosts = isHost ? [advertisedHost] : httpAddress && []
  // Anyone who can reach a port can cause rejected connections, so their log lines are rate-limited.
  const throttledLogger = new NodeLogger(logger, () => null, realClock)
  const security = await openSecurity(db, {
    app: options.name,
    hosts,
    insecure: options.insecure ?? false,
    logger: throttledLogger,
  })
  const probes = new HostProbes({ app: options.name, graceMs: workerTimeouts(options).graceMs })
  const { whyNotLive, whyNotReady } = probes
  const metricsDeps = { ...security, logger: throttledLogger, whyNotLive, whyNotReady }
  const metricsServer =
    monitoring &&
    new monitoring.MetricsServer(new monitoring.PrometheusHostMetrics(options.name, realClock), metricsDeps)
  const network = new GrpcHostNetwork({
    ...listening,
    port: deployment?.ports ?? listening.port,
    ...security,
    logger: throttledLogger,
  })
  const watchdog = watchdogOptions(db, options, { isHost })
  const isolation = await openSubprocessPool(db, { ...options, modules, hostMemoryMb: deployment?.memoryMb })
  const userCode = new ProcessUserCodeRunner(watchdog && { ...watchdog, runnerFd: deployment?.runnerFd }, logger)
  const ports = {
    db,
    versions: connectionOf(db).core,
    user: security.user,
    clock: realClock,
    scheduler: new HostScheduler(realClock),
    random,
    network,
    userCode,
    logger,
    operations: new OperationStats(),
    metrics: (metricsServer ?? deployment)?.metrics,
    tracer,
    limits: withBrowserLimits(limits, deployment?.memoryMb),
    isolation,
    generation: deployment?.generation,
    deploy: deployment?.deploy,
    checksReplay: process.env.HOLDFAST_CHECK_REPLAY === '1',
    queueKeysSinceMs,
    handsOverAtOnce: deployment?.isDevelopment,
    hostName: deployment?.hostName,
    assignment: deployment?.assignment,
    errorGroups: deployment?.errorGroups ?? (isHost ? { libraryPaths: sdkPaths(), maskedTexts: [] } : undefined),
  }
  const app = await openApp(ports, {
    name: options.name,
    modules,
    timeout,
    taskLivenessTimeout,
    shutdownGracePeriod,
    memory: options.memory,
  }).catch(async (error) => {
    await isolation?.close()
    await userCode.close()
    throw error
  })
  for (const warning of memoryWarnings(options.memory, tasksIn(modules).values())) logger.log('warn', warning)
  const isGuarded = security.tls !== null || deployment?.isDevelopment === true
  const guard = isGuarded && httpAddress !== null ? new GatewayGuard(security, options, httpAddress) : null
  const httpDeps = {
    app,
    db,
    pause: pauseFollowerOf(app),
    name: options.name,
    clock: realClock,
    scheduler: ports.scheduler,
    logger,
    tracer,
    userCode,
    operations: ports.operations,
    metrics: ports.metrics,
    limits: gatewayLimitsFor(deployment?.memoryMb),
    freeBytes: () => freeBytesOf(deployment?.memoryMb),
    random,
    newRunId: randomUUID,
    graceMs: deployment?.requestGraceMs ?? workerTimeouts(options).graceMs,
  }
  const httpServices: { close(): Promise<void> }[] = []
  const httpHandler = (handlerOptions: HttpHandlerOptions) => {
    expectOptions(handlerOptions, HANDLER_OPTION_TYPES)
    const service = new HttpService(httpDeps, handlerOptions)
    httpServices.push(service)
    expectServableLists(registryOf(app), impliedFieldsOf(handlerOptions.expose))
    return createHandler(service)
  }
  const closeApp = app.close.bind(app)
  const close = async () => {
    await probes.withdraw()
    await Promise.all(httpServices.map((each) => each.close()))
    await closeApp()
    await releaseHostResources()
  }
  const releaseHostResources = async () => {
    await isolation?.close()
    metricsServer?.close()
    security.audit.flush()
    await userCode.close()
    removeSigtermHandler?.()
  }
  const removeSigtermHandler = app.host === null && httpAddress === null ? null : closeOnSigterm(close)
  try {
    if (app.host === null) await httpDeps.pause.refresh()
    const gateway = httpAddress && new HttpGateway({ ...httpDeps, guard, proxyKey: deployment?.proxyKey }, options)
    if (gateway !== null) httpServices.push(gateway)
    const httpPorts = deployment?.ports ?? httpAddress?.port ?? 0
    const url = gateway && (await listenOnPort(httpPorts, (port) => gateway.listen({ ...httpAddress!, port })))
    probes.onStarted(healthOf(app))
    const metricsUrl = (await metricsServer?.listen(metricsAddress!)) ?? null
    const stopHosting = async () => {
      await gateway?.close()
      await stopHostingOf(app)
      await releaseHostResources()
    }
    const running = Object.assign(app, { close, url, metricsUrl, httpHandler })
    return { app: running, gateway, isolation, stopHosting }
  } catch (error) {
    await close()
    throw error
  }
}

function expectRunnableFunctions(modules: readonly object[]): void {
  if (canDetectIdleQueues()) return
  const task = [...tasksIn(modules).values()].find(({ isWorkflowFunction }) => isWorkflowFunction)
  if (task === undefined) return
  const problem = `this runtime cannot host the ${taskLabel(task.id)}, because it has no async ids`
  throw new HoldfastError('FAILED_PRECONDITION', `${problem}; host it under Node or Deno, and only start it from here`)
}

/** Programs without metrics need not install, bundle or load prom-client. */
function loadMonitoring(): Promise<typeof import('./monitoring/server.js')> {
  const { href } = hostModuleUrl('app/process/monitoring/server')
  return import(/* webpackIgnore: true */ /* @vite-ignore */ href).catch((cause: unknown) => {
    throw new HoldfastError('INVALID_ARGUMENT', 'metrics needs a package: npm install prom-client', { cause })
  })
}

function resolveMetricsAddress(options: CreateAppOptions, hasTls: boolean) {
  const { metrics, insecure } = options
  if (metrics === undefined) return null
  if (listedDefinitions(options).length === 0)
    throw invalidArgument('metrics', metrics, 'undefined in a process without definitions: only hosts have metrics')
  const address = parseAddress('metrics', metrics)
  if (isLoopback(address.host) || hasTls || insecure === true) return address
  const advice = 'connect with certs, or set insecure: true if you trust the network'
  throw new HoldfastError('INVALID_ARGUMENT', `metrics ${metrics} is outside loopback; ${advice}`)
}

/** Without the option `advertise`, the bound port is advertised on `defaultHost`, or else on the host of `listen`. */
function resolveListenAddress(options: CreateAppOptions, hasTls: boolean, defaultHost?: string) {
  const { listen = '127.0.0.1:0', advertise, insecure } = options
  const { host, port } = parseAddress('listen', listen)
  if (!isLoopback(host) && !hasTls && insecure !== true) {
    const problem = `listen ${listen} is outside loopback, and anyone who reaches it can call any entity under any name`
    throw new HoldfastError(
      'INVALID_ARGUMENT',
      `${problem}; connect with certs, or set insecure: true if you trust the network`,
    )
  }
  const advertisedHost = advertise === undefined ? (defaultHost ?? host) : parseDialAddress('advertise', advertise).host
  if (isWildcard(advertisedHost)) {
    throw invalidArgument('advertise', advertise, `the host:port at which other processes can reach ${listen}`)
  }
  const addressOf = (bound: number) => advertise ?? formatAddress({ host: advertisedHost, port: bound })
  return { host, port, addressOf, advertisedHost }
}

function watchdogOptions(
  db: Holdfast,
  options: CreateAppOptions,
  { isHost }: { isHost: boolean },
): WatchdogOptions | null {
  const { name, watchdogTimeout = WATCHDOG_MS } = options
  const limitMs = durationMs('watchdogTimeout', watchdogTimeout)
  const modules = listedDefinitions(options)
  const entityTypes = [...definitionsIn(modules).keys()]
  if (!isHost || limitMs === 0) return null
  const { credentials, addresses } = connectionOf(db)
  // Leave time to record the failure before other hosts give up on this one, and run the same task themselves.
  const handlerLimitMs = Math.ceil((workerTimeouts(options).livenessMs * 2) / 3)
  return { app: name, entityTypes, cluster: { ...credentials, endpoints: addresses() }, limitMs, handlerLimitMs }
}

function readQueueKeysSinceMs(): number | undefined {
  const text = process.env.HOLDFAST_QUEUE_KEYS_SINCE
  if (!text) return undefined
  try {
    return Temporal.Instant.from(text).epochMilliseconds
  } catch {
    throw invalidArgument('HOLDFAST_QUEUE_KEYS_SINCE', text, 'a time such as 2027-01-31T12:00:00Z')
  }
}
