import type { App, AppDefinitions } from '../../../app/model/app-types.js'
import { DEFINITION_OPTION_TYPES } from '../../../app/model/entity/definition.js'
import { appLimits } from '../../../app/model/entity/limits.js'
import { inCleanContext } from '../../../app/process/async-context.js'
import { HostScheduler } from '../../../app/runtime/base/host-scheduler.js'
import type { EntityAddress } from '../../../app/runtime/base/messages.js'
import { OperationStats } from '../../../app/runtime/base/operations.js'
import type { AppPorts } from '../../../app/runtime/base/ports.js'
import { retryTransient } from '../../../app/runtime/base/timing.js'
import {
  entityRestorerOf,
  hostLoadOf,
  leasesOf,
  openApp,
  readOperationsOf,
  registryOf,
  repairsUpToOf,
  viewPollerOf,
} from '../../../app/runtime/host/app.js'
import { HoldfastClient } from '../../../client/holdfast.js'
import type { Holdfast } from '../../../client/types.js'
import { expectOptions } from '../../../common/base/arguments.js'
import type { Duration } from '../../../common/base/duration.js'
import type { Logger, LogLevel } from '../../../common/base/ports.js'
import type { SimCluster } from '../cluster.js'
import type { OnAcknowledged } from '../workload/observed-core.js'
import type { SimEndpoint } from '../world/network.js'
import type { SimProcess } from '../world/process.js'
import { inVirtualTime } from '../world/timer-guard.js'
import { signedDurationMs } from '../world/virtual-clock.js'
import type { SimHostNetwork } from './network.js'
import type { PartitionedFrom, SimulatedAppOptions, SimulatedHost } from './types.js'

/** What all hosts of a cluster share. `SimHosts` provides it. */
interface SimHostDeps {
  readonly cluster: SimCluster
  readonly network: SimHostNetwork
  readonly onAcknowledged: OnAcknowledged | undefined
  readonly runWarnings: Logger
  partition(host: SimHost, from: PartitionedFrom): () => void
}

/**
 * A simulated machine that runs an app, either as a host, which executes entities and workflows, or as a caller, which
 * only sends requests to hosts. Each restart creates a new process at the same address.
 */
export class SimHost implements SimulatedHost {
  readonly endpoint: SimEndpoint
  readonly logs: string[] = []
  options: SimulatedAppOptions
  state: 'starting' | 'up' | 'stopping' | 'stopped' | 'crashed' = 'stopped'
  /** The most recently started process. */
  process!: SimProcess
  db!: Holdfast
  scheduler!: HostScheduler
  operations!: OperationStats
  #app!: App
  readonly #deps: SimHostDeps
  #starts = 0
  #skewMs = 0
  /**
   * Resolves when the current process ends. Waits race against it, because the promises of an ended process never
   * settle.
   */
  #ended = Promise.withResolvers<void>()

  constructor(deps: SimHostDeps, endpoint: SimEndpoint, options: SimulatedAppOptions) {
    this.#deps = deps
    this.endpoint = endpoint
    this.options = options
  }

  get host(): string | null {
    return this.#app.host
  }

  /** Lets `leasesOf` treat this object like the app that it stands for. */
  get leases(): ReturnType<typeof leasesOf> {
    return leasesOf(this.#app)
  }

  get entityRestorer(): ReturnType<typeof entityRestorerOf> {
    return entityRestorerOf(this.#app)
  }

  repairsUpTo(address: EntityAddress, revision: number | undefined): ReturnType<typeof repairsUpToOf> {
    return repairsUpToOf(this.#app, address, revision)
  }

  get directory(): ReturnType<typeof registryOf> {
    return registryOf(this.#app)
  }

  get viewPoller(): ReturnType<typeof viewPollerOf> {
    return viewPollerOf(this.#app)
  }

  readonly entity: App['entity'] = (...args: unknown[]) => this.#app.entity(...(args as [string, string])) as never

  readonly start: App['start'] = (of: unknown, input?: unknown, options?: object) =>
    this.#app.start(of as string, input, options) as never
  readonly invoke: App['invoke'] = (of: unknown, input?: unknown, options?: object) =>
    this.#app.invoke(of as string, input, options) as never
  readonly getRun: App['getRun'] = (...args: unknown[]) => this.#app.getRun(...(args as [string, string])) as never
  readonly listRuns: App['listRuns'] = (filter) => this.#app.listRuns(filter)
  readonly index: App['index'] = (...args: unknown[]) => this.#app.index(...(args as [string, string])) as never
  readonly consumer: App['consumer'] = (of) => this.#app.consumer(of)
  readonly schedule: App['schedule'] = (of) => this.#app.schedule(of)
  readonly listSchedules: App['listSchedules'] = () => this.#app.listSchedules()
  readonly listEntities: App['listEntities'] = (of, options) => this.#app.listEntities(of, options)
  readonly rebuildEntity: App['rebuildEntity'] = (of, id, options) => this.#app.rebuildEntity(of, id, options)
  readonly deleteEntity: App['deleteEntity'] = (...args) => this.#app.deleteEntity(...args)
  readonly eraseHistory: App['eraseHistory'] = (...args) => this.#app.eraseHistory(...args)
  readonly listDeadLetters: App['listDeadLetters'] = (of, options) => this.#app.listDeadLetters(of, options)
  readonly resendDeadLetter: App['resendDeadLetter'] = (id, options) => this.#app.resendDeadLetter(id, options)
  readonly discardDeadLetter: App['discardDeadLetter'] = (id) => this.#app.discardDeadLetter(id)
  readonly listWaitingMessages: App['listWaitingMessages'] = (of, id) => this.#app.listWaitingMessages(of, id)
  readonly discardWaitingMessages: App['discardWaitingMessages'] = (...args) =>
    this.#app.discardWaitingMessages(...args)
  readonly resumeEntity: App['resumeEntity'] = (of, id) => this.#app.resumeEntity(of, id)

  nowMs(): number {
    return this.#app.nowMs()
  }

  sampleLoad(): ReturnType<typeof hostLoadOf> {
    return hostLoadOf(this.#app)
  }

  readOperations(): ReturnType<typeof readOperationsOf> {
    return readOperationsOf(this.#app)
  }

  idempotencyKey(): string {
    return this.#app.idempotencyKey()
  }

  [Symbol.asyncDispose](): Promise<void> {
    return this.close()
  }

  async close(): Promise<void> {
    if (this.state === 'stopping') return this.#ended.promise
    if (this.state !== 'up') return void this.#end('stopped')
    const { process } = this
    this.#setState('stopping')
    await Promise.race([this.#ended.promise, new Promise((resolve) => process.enter(() => resolve(this.#app.close())))])
    if (process.isAlive && this.#end('stopped') > 0) this.#deps.cluster.report(`${this.endpoint} left connections open`)
  }

  crash(): void {
    if (this.state !== 'stopped') this.#end('crashed')
  }

  async restart(changed: AppDefinitions = {}): Promise<void> {
    expectOptions(changed, DEFINITION_OPTION_TYPES)
    this.crash()
    if (Object.values(changed).some((list) => list !== undefined)) {
      const emptied = Object.fromEntries(Object.keys(DEFINITION_OPTION_TYPES).map((list) => [list, []]))
      this.options = { ...this.options, ...emptied, ...changed }
    }
    const { limits: _, generation, deploy, assign, queueKeysSinceMs, checkReplay = true, ...options } = this.options
    const spawned = this.#spawn()
    const ports = {
      ...spawned,
      generation,
      deploy,
      assignment: assign?.(spawned),
      queueKeysSinceMs,
      checksReplay: checkReplay,
    }
    const { process } = this
    const open = async () => {
      const isAlive = () => process.isAlive
      // Retry while the store is unreachable, as a process supervisor would.
      this.#app = await retryTransient(ports, isAlive, () => openApp(ports, options))
      if (isAlive()) this.#setState('up')
    }
    await Promise.race([this.#ended.promise, open()]).catch((error) => {
      this.#end('stopped')
      throw error
    })
  }

  pause(): void {
    this.#trace('pause')
    this.process.pause()
  }

  resume(): void {
    this.#trace('resume')
    this.process.resume()
  }

  partition(from: PartitionedFrom = 'everything'): () => void {
    return this.#deps.partition(this, from)
  }

  skewClock(offset: Duration): void {
    this.#skewMs = this.process.wallOffsetMs = signedDurationMs('offset', offset)
  }

  #spawn(): AppPorts {
    const { cluster, network, onAcknowledged } = this.#deps
    const { core, process } = cluster.clientCore(onAcknowledged, this.endpoint)
    process.wallOffsetMs = this.#skewMs
    this.process = process
    this.scheduler = new HostScheduler(process.clock)
    this.operations = new OperationStats()
    this.db = new HoldfastClient(core, 'msgpack')
    this.#ended = Promise.withResolvers()
    this.#setState('starting')
    return {
      db: this.db,
      versions: core,
      clock: process.clock,
      scheduler: this.scheduler,
      operations: this.operations,
      random: cluster.random.fork(`${this.endpoint} ${++this.#starts}`),
      network: network.forProcess(this.endpoint, process),
      // The context is clean, as in production. Unhandled rejections are left to the test runner, which reports them.
      userCode: {
        runEntity: (_, action) => inCleanContext(() => inVirtualTime(action)),
        runHandler: ({ asyncContext }, action) => inCleanContext(() => inVirtualTime(action), asyncContext),
      },
      logger: { log: (level, message, fields) => this.#log(level, message, fields) },
      limits: { ...appLimits, ...this.options.limits },
    }
  }

  /** Ends the process, and returns the number of its connections that were still open. */
  #end(state: 'stopped' | 'crashed'): number {
    this.#setState(state)
    this.process.end()
    this.#ended.resolve()
    return this.#deps.network.closeAll(this.process)
  }

  #setState(state: SimHost['state']): void {
    this.state = state
    this.#trace(state)
  }

  #log(level: LogLevel, message: string, fields: Record<string, unknown> = {}): void {
    if (level === 'warn' && 'runId' in fields) this.#deps.runWarnings.log(level, message)
    this.logs.push(`${level}: ${message}`)
    this.#trace(`${level}: ${message}`)
  }

  #trace(what: string): void {
    const { trace, nowMs } = this.#deps.cluster
    trace.event(nowMs, this.endpoint, what)
  }
}
