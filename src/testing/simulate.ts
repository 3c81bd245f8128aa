import type { App, AppDefinitions } from '../app/model/app-types.js'
import { appLimits } from '../app/model/entity/limits.js'
import { HoldfastClient } from '../client/holdfast.js'
import type { Holdfast } from '../client/types.js'
import { type ExpectedType, expectArgument, expectOptions, invalidArgument } from '../common/base/arguments.js'
import { assert } from '../common/base/assert.js'
import { type Duration, durationMs } from '../common/base/duration.js'
import type { Instant } from '../common/base/instant.js'
import { type LimitValues, limits } from '../common/base/limits.js'
import { fromLeveledLogger, type LeveledLogger } from '../common/base/logger.js'
import { expectNodeId, type InjectedFault, type ScheduledFault, toFaultAction, toPlannedFault } from './faults.js'
import { SimCluster } from './simulator/cluster.js'
import { FaultInjector } from './simulator/faults/fault-injector.js'
import type { SimHost } from './simulator/hosts/host.js'
import { HOST_FAULTS, scheduleHostFaults } from './simulator/hosts/host-faults.js'
import { SimHosts } from './simulator/hosts/hosts.js'
import type { SimulatedAppOptions, SimulatedHost } from './simulator/hosts/types.js'
import type { FaultPlan, FaultTarget, PartitionShape } from './simulator/plans/fault-plan.js'
import { randomFaultPlan } from './simulator/plans/random-plan.js'
import { AcknowledgedWrites } from './simulator/workload/acknowledged-writes.js'
import { healthyLink } from './simulator/world/network.js'
import { SeededRandom } from './simulator/world/random.js'
import { inVirtualTime, isInVirtualTime, withoutRealTimers } from './simulator/world/timer-guard.js'
import { type VirtualClock, virtualClockOf } from './simulator/world/virtual-clock.js'
import { startTimeOf } from './start-time.js'
import { describeStuckRuns } from './stuck-runs.js'

/** The options of {@link simulate}. */
export interface SimulateOptions {
  /** The seed of all random choices. The same seed and the same calls reproduce the same run. */
  readonly seed: number | string
  /**
   * The number of nodes. As in production, each range has three replicas if there are enough nodes.
   * @defaultValue 3
   */
  readonly nodes?: number
  /**
   * The time at which the clocks start: a Date, or milliseconds since the Unix epoch, from 2002 to 2099.
   * @defaultValue 2027-01-15T08:00:00Z
   */
  readonly startAt?: Instant | number | undefined
  /**
   * Faults that occur in addition to those that you inject. `'random'` adds crashes, partitions, pauses, disk faults
   * and clock faults of nodes and hosts, chosen by the seed. An array schedules faults of your choice.
   * @defaultValue `'none'`
   */
  readonly faults?: 'none' | 'random' | readonly ScheduledFault[]
  /**
   * With `faults: 'random'`, the virtual time after which all faults have ended.
   * @defaultValue `'30s'`
   */
  readonly faultDuration?: Duration
  /**
   * The minimum number of recent events that {@link SimulatedCluster.lastEvents} retains.
   * @diagnostic
   * @defaultValue 200
   */
  readonly keepEvents?: number
  /**
   * Receives the log of all simulated nodes, and the warnings about workflow runs, such as a step that was refused in a
   * `finally` block. Each host collects its whole log in `logs`.
   *
   * @defaultValue only those warnings are logged, with `console.warn`
   */
  readonly logger?: LeveledLogger | undefined
}

/** The options of {@link SimulatedCluster.run} and {@link SimulatedCluster.verify}. */
export interface SimulatedRunOptions {
  /**
   * How much virtual time may pass before the call fails.
   * @defaultValue `'60s'` for `run`, `'30s'` for `verify`
   */
  readonly timeout?: Duration
}

/** A cluster that runs in this process on virtual time. Create one with {@link simulate}. */
export interface SimulatedCluster {
  /** A client connected to the cluster. Its calls make progress only inside `run`. */
  readonly db: Holdfast
  /** The virtual clock. Code under test must use it instead of `Date.now` and `setTimeout`. */
  readonly clock: VirtualClock
  /** The node ids, starting at 1. */
  readonly nodes: readonly number[]
  /** Creates another client in a simulated process of its own, with its own session and connections. */
  client(): Holdfast
  /**
   * Starts an app host in a simulated process of its own. Call it inside `run`. It retries while the store is
   * unreachable.
   * @throws HoldfastError `INVALID_ARGUMENT` if `createApp` rejects the options.
   */
  host(options: SimulatedAppOptions): Promise<SimulatedHost>
  /** Creates an app that only makes calls, in a process that is never crashed or paused. Call it inside `run`. */
  app(options: Omit<SimulatedAppOptions, keyof AppDefinitions>): Promise<App>
  /**
   * Calls `body`, advances virtual time until its promise settles, and returns its result. `body` may wait only for the
   * cluster and for `cluster.clock`.
   *
   * @throws RealTimeError if `body` starts a real timer.
   * @throws Error if the timeout expires, the cluster violates a guarantee, or a callback of `clock.setTimer` throws.
   * After a timeout, its message lists the stuck workflow runs with their errors.
   * @example
   * ```ts
   * const value = await cluster.run(() => cluster.db.get('greeting'), { timeout: '5m' })
   * ```
   */
  run<T>(body: () => Promise<T>, options?: SimulatedRunOptions): Promise<T>
  /**
   * Lets hours or months pass, which would take `clock.sleep` too long. Call it inside `run`, toward whose timeout it
   * does not count.
   *
   * Only the first 30 s and the last 130 s are simulated, and all wall clocks jump over the rest. Durable timers and
   * TTLs that were due meanwhile fire late, as after an outage, so skip one period of a loop at a time. The timers of
   * `clock` count only the simulated time. Skip a little more than a workflow's wait, which may not have begun yet.
   *
   * @example
   * ```ts
   * await cluster.run(() => cluster.skip('30d'))
   * ```
   */
  skip(duration: Duration): Promise<void>
  /** Crashes a node, which loses its unsynced writes. Returns the node's id, or null if it was already down. */
  crash(target: FaultTarget): number | null
  /** Starts a node that is down. Does nothing if the node is running. */
  restart(node: number): void
  /** Suspends a node until `resume`, like SIGSTOP. Returns the node's id, or null if it was already down or paused. */
  pause(target: FaultTarget): number | null
  /** Resumes a paused node, like SIGCONT. */
  resume(node: number): void
  /**
   * Partitions a node, by default from all other nodes and all clients. If the node is down, the partition applies once
   * it starts. Returns a function that ends the partition.
   */
  partition(target: FaultTarget, shape?: PartitionShape): () => void
  /**
   * Injects a fault now. Returns a function that ends it, or null if the fault cannot take effect, for example because
   * its target is down.
   *
   * @experimental
   * @throws HoldfastError `INVALID_ARGUMENT` if the fault is malformed or its target does not exist.
   * @example
   * ```ts
   * const endFault = cluster.inject({ kind: 'disk full', target: 'leader' })
   * ```
   */
  inject(fault: InjectedFault): (() => void) | null
  /**
   * Ends all current faults: restores the network and the disks, and restarts or resumes nodes and hosts. Hosts that
   * were closed stay closed.
   */
  heal(): void
  /**
   * Ends all faults, waits until every range has a leader and every replica has caught up, and checks the final state.
   * The replicas must agree and contain every acknowledged write, and the rows of every app must be consistent.
   * @throws Error if a check fails or the cluster does not recover within the timeout.
   */
  verify(options?: SimulatedRunOptions): Promise<void>
  /** A hash of all events so far. The same seed and the same calls give the same hash. @diagnostic */
  readonly hash: string
  /** The most recent events, one line each, for diagnosing a failed test. @diagnostic */
  readonly lastEvents: readonly string[]
}

/**
 * Creates a simulated cluster, which runs in this process on virtual time. Use it to test a service under crashes and
 * partitions, reproducibly from a seed. It enforces the same limits and timeouts as a production cluster. Pass
 * `cluster.db` to the service, and `cluster.clock` if the service uses time.
 *
 * @throws HoldfastError `INVALID_ARGUMENT` if an option is invalid.
 * @example
 * ```ts
 * const cluster = simulate({ seed: 1, nodes: 3 })
 * await cluster.run(async () => {
 *   await cluster.db.put('greeting', 'hello')
 *   cluster.crash('leader')
 *   expect(await cluster.db.get('greeting')).toBe('hello')
 * })
 * await cluster.verify()
 * ```
 */
export function simulate(options: SimulateOptions): SimulatedCluster {
  expectArgument('the options', options, 'an object')
  // The faults are validated when the plan is built.
  expectOptions({ ...options, faults: undefined }, expected)
  return new SimulatedClusterImpl(options)
}

const expected = {
  seed: 'a string or a number',
  nodes: 'a positive integer or undefined',
  startAt: 'a number or a Date or undefined',
  faults: 'a string or an object or undefined',
  faultDuration: 'a duration or undefined',
  keepEvents: 'a number or undefined',
  logger: 'an object with debug, info, warn and error methods or undefined',
} satisfies Readonly<Record<keyof SimulateOptions, ExpectedType>>

/**
 * Users' tests run with the limits of production, not with the small ones that Holdfast's own simulations use to reach
 * rare code paths. Only the WAL's files and the cache are smaller, which changes no result. They are allocated up front,
 * and a cache of production size would make V8 collect its whole heap for every node that starts.
 */
const USER_LIMITS: LimitValues = {
  ...limits,
  latestCacheBytes: 4 * 1024 * 1024,
  walSegmentBytes: 256 * 1024,
  walLookaheadBytes: 16 * 1024,
}
const REPLICAS = 3
const CHECK_EVERY_MS = 100
/**
 * The timeout for checking all apps. It is generous because the check needs a round trip per shard, possibly on slow
 * links.
 */
const CHECK_APPS_MS = 600_000
/** After a timeout, the search for stuck runs gets this much more virtual time. */
const FIND_STUCK_RUNS_MS = 10_000
/** Before the clocks jump, work in progress gets this long to reach its next wait. */
const BEFORE_JUMP_MS = 30_000
/** A host sets alarms up to two periods ahead, on its monotonic clock. After this time, none is left from before a jump. */
const AFTER_JUMP_MS = 2 * appLimits.timerIndexPeriodMs + 10_000
const FIRST_FAULT_MS = 1_000
const HOST_FAULTS_GAP_MS = 4_000
/** A time that is never reached, for plans that must not heal the faults that the user injects. */
const NEVER_MS = Number.MAX_SAFE_INTEGER

/** Implements the public interface on top of the internal `SimCluster`. */
class SimulatedClusterImpl implements SimulatedCluster {
  readonly db: Holdfast
  readonly clock: VirtualClock
  readonly nodes: readonly number[]
  readonly #cluster: SimCluster
  readonly #acknowledged: AcknowledgedWrites
  readonly #injector: FaultInjector
  readonly #hosts: SimHosts
  /** How long hosts get random faults, counted from the start of the cluster. */
  #hostFaultDurationMs: number
  #startedMs = 0
  /** The virtual time that `skip` has used in the current `run`, whose timeout is extended by as much. */
  #extensionMs = 0
  #started = false
  #activeCall: 'run' | 'verify' | null = null
  /** Errors thrown by callbacks of the clock that have not been reported yet. */
  readonly #thrown: unknown[] = []

  constructor(options: SimulateOptions) {
    const plan = planOf(options)
    const { seed, keepEvents = 200 } = options
    const { nodes, replicas, quality, syncMsMax, clockOffsetsMs } = plan
    this.#cluster = new SimCluster({
      seed,
      nodes,
      replicas,
      quality,
      syncMsMax,
      clockOffsetsMs,
      keepEvents,
      startAtMs: startTimeOf(options.startAt),
      limits: USER_LIMITS,
      logger: fromLeveledLogger(options.logger),
    })
    this.#acknowledged = new AcknowledgedWrites(this.#cluster.records, (violation) => this.#cluster.report(violation))
    const { core, process } = this.#clientCore()
    this.db = new HoldfastClient(core, 'msgpack')
    this.clock = virtualClockOf(process.clock, (error) => this.#thrown.push(error))
    this.nodes = this.#cluster.nodes.map(({ id }) => id)
    this.#injector = new FaultInjector(this.#cluster, plan, new SeededRandom(seed).fork('harm'))
    this.#hosts = new SimHosts(
      this.#cluster,
      (writes, result) => this.#acknowledged.onAcknowledged(writes, result),
      fromLeveledLogger(options.logger ?? console),
    )
    this.#hostFaultDurationMs = options.faults === 'random' ? plan.healedMs : 0
  }

  get hash(): string {
    return this.#cluster.trace.hash
  }

  get lastEvents(): readonly string[] {
    return this.#cluster.trace.last
  }

  client(): Holdfast {
    return new HoldfastClient(this.#clientCore().core, 'msgpack')
  }

  async host(options: SimulatedAppOptions): Promise<SimulatedHost> {
    const host = await this.#open('host', options)
    const untilMs = this.#startedMs + this.#hostFaultDurationMs
    const mayInject = () => this.#hostFaultDurationMs > 0
    scheduleHostFaults(this.#hosts, host, { untilMs, kinds: HOST_FAULTS, gapMs: HOST_FAULTS_GAP_MS, mayInject })
    return host
  }

  app(options: SimulatedAppOptions): Promise<App> {
    return this.#open('caller', options)
  }

  async run<T>(body: () => Promise<T>, options: SimulatedRunOptions = {}): Promise<T> {
    expectArgument('body', body, 'a function')
    const timeoutMs = timeoutOf(options, '60s')
    return this.#withVirtualTime('run', async () => {
      const result = inVirtualTime(async () => body())
      result.catch(() => {})
      const hasEnded = await this.#drive(result, timeoutMs)
      if (!hasEnded) throw await this.#timeoutError(timeoutMs)
      return await result
    })
  }

  async skip(duration: Duration): Promise<void> {
    const totalMs = durationMs('duration', duration)
    assert(this.#activeCall === 'run', 'cluster.skip needs virtual time to pass: call it inside cluster.run')
    const simulatedMs = Math.min(totalMs, BEFORE_JUMP_MS + AFTER_JUMP_MS)
    const beforeMs = Math.min(simulatedMs, BEFORE_JUMP_MS)
    this.#extensionMs += simulatedMs
    await this.clock.sleep(beforeMs)
    this.#cluster.scheduler.skippedMs += totalMs - simulatedMs
    await this.clock.sleep(simulatedMs - beforeMs)
  }

  crash(target: FaultTarget): number | null {
    const id = this.#resolve(target)
    if (!this.#cluster.node(id).isUp) return null
    this.#cluster.crash(id)
    return id
  }

  restart(node: number): void {
    this.#cluster.restart(expectNodeId(node, this.nodes.length))
  }

  pause(target: FaultTarget): number | null {
    const id = this.#resolve(target)
    const node = this.#cluster.node(id)
    if (!node.isUp || node.isPaused) return null
    this.#cluster.pause(id)
    return id
  }

  resume(node: number): void {
    this.#cluster.resume(expectNodeId(node, this.nodes.length))
  }

  partition(target: FaultTarget, shape: PartitionShape = 'isolate'): () => void {
    return this.inject({ kind: 'partition', shape, target }) ?? (() => {})
  }

  inject(fault: InjectedFault): (() => void) | null {
    const undo = this.#injector.inject(toFaultAction(fault, this.nodes.length))
    if (undo === null) return null
    let isOver = false
    return () => {
      if (isOver) return
      isOver = true
      undo()
    }
  }

  heal(): void {
    this.#injector.heal()
    this.#hosts.heal()
  }

  async verify(options: SimulatedRunOptions = {}): Promise<void> {
    const timeoutMs = timeoutOf(options, '30s')
    return this.#withVirtualTime('verify', async () => {
      this.#hostFaultDurationMs = 0
      this.heal()
      await this.#hosts.whilePaused(() => this.#check(timeoutMs))
    })
  }

  async #open(role: 'host' | 'caller', options: SimulatedAppOptions): Promise<SimHost> {
    expectArgument('the options', options, 'an object')
    assert(
      this.#activeCall === 'run',
      'cluster.host and cluster.app need virtual time to pass: call them inside cluster.run',
    )
    return this.#hosts.add(role, options)
  }

  async #check(timeoutMs: number): Promise<void> {
    const cluster = this.#cluster
    const recovered = await this.#runWhile(
      () => (cluster.whyNotCaughtUp ?? cluster.whyNotRecovered) !== null,
      cluster.nowMs + timeoutMs,
    )
    if (!recovered)
      throw new Error(
        `the cluster has not recovered ${timeoutMs} ms after all faults ended: ${cluster.whyNotCaughtUp ?? cluster.whyNotRecovered}`,
      )
    cluster.checkConverged()
    this.#acknowledged.checkReplicated(cluster.nodes)
    await cluster.checkStored()
    this.#throwIfFailed()
    const checked = this.#hosts.check(this.db)
    const hasEnded = await this.#drive(checked, CHECK_APPS_MS)
    if (!hasEnded)
      throw new Error(`the check of the apps' rows has not ended within ${CHECK_APPS_MS} ms of virtual time`)
    await checked
  }

  async #withVirtualTime<T>(call: 'run' | 'verify', drive: () => Promise<T>): Promise<T> {
    const other = this.#activeCall
    assert(
      other !== 'run',
      `run is in progress: ${call === 'run' ? 'do both things in one body, with Promise.all' : 'call verify when it has ended'}`,
    )
    assert(other !== 'verify', `verify is in progress: call ${call} when it has ended`)
    assert(
      !isInVirtualTime(),
      `${call} was called inside the run of another cluster: call it outside, since each cluster has its own time`,
    )
    this.#activeCall = call
    this.#extensionMs = 0
    try {
      return await withoutRealTimers(async () => {
        await this.#maybeStart()
        return await drive()
      })
    } finally {
      this.#activeCall = null
    }
  }

  #clientCore(): ReturnType<SimCluster['clientCore']> {
    return this.#cluster.clientCore((writes, result) => this.#acknowledged.onAcknowledged(writes, result))
  }

  async #maybeStart(): Promise<void> {
    if (this.#started) return
    this.#started = true
    await this.#cluster.start()
    this.#startedMs = this.#cluster.nowMs
    this.#injector.begin()
  }

  /** Advances virtual time until `result` settles, and returns whether it did so in time. */
  async #drive(result: Promise<unknown>, timeoutMs: number): Promise<boolean> {
    const cluster = this.#cluster
    let isSettled = false
    const settle = () => {
      isSettled = true
    }
    result.then(settle, settle)
    const startMs = cluster.nowMs
    const untilMs = () => startMs + timeoutMs + this.#extensionMs
    for (let atMs = startMs; !isSettled && atMs < untilMs();) {
      atMs = Math.min(atMs + CHECK_EVERY_MS, untilMs())
      await this.#runWhile(() => !isSettled, atMs)
      cluster.checkNow()
      this.#throwIfFailed()
    }
    return isSettled
  }

  async #timeoutError(timeoutMs: number): Promise<Error> {
    const problem = `run has not ended within ${timeoutMs} ms of virtual time`
    const stuckRuns = await this.#findStuckRuns()
    if (stuckRuns.length > 0) {
      const heading = `${problem}. These workflow runs are stuck until they are retried or cancelled:`
      return new Error([heading, ...stuckRuns].join('\n  '))
    }
    return new Error(
      `${problem}. Only the cluster and cluster.clock make progress in it: ` +
        'do not wait for real timers, sockets or files, and pass long waits with cluster.skip',
    )
  }

  /** Finds none if the store does not answer, because that must not hide the timeout. */
  async #findStuckRuns(): Promise<string[]> {
    const apps = new Set(this.#hosts.all.map(({ options }) => options.name))
    if (apps.size === 0) return []
    const reading = describeStuckRuns(this.db, [...apps]).catch(() => [])
    this.#extensionMs = 0
    const hasEnded = await this.#drive(reading, FIND_STUCK_RUNS_MS)
    return hasEnded ? reading : []
  }

  /** Returns whether the condition became false before `untilMs`. */
  async #runWhile(condition: () => boolean, untilMs: number): Promise<boolean> {
    const { scheduler } = this.#cluster
    const ended = await scheduler.runWhile(() => this.#thrown.length === 0 && condition(), untilMs)
    this.#throwIfFailed()
    return ended
  }

  #resolve(target: FaultTarget): number {
    return target === 'leader' ? (this.#cluster.busiestNode() ?? 1) : expectNodeId(target, this.nodes.length)
  }

  #throwIfFailed(): void {
    const { violations } = this.#cluster
    if (violations.length > 0) throw new Error(`the cluster violated a guarantee: ${violations.join('; ')}`)
    const thrown = this.#thrown.splice(0)
    if (thrown.length === 0) return
    throw new Error(`a callback of cluster.clock.setTimer threw ${thrown[0]}`, { cause: thrown[0] })
  }
}

function timeoutOf(options: SimulatedRunOptions, defaultTimeout: Duration): number {
  expectOptions(options, { timeout: 'a duration or undefined' })
  return durationMs('timeout', options.timeout ?? defaultTimeout)
}

/** Builds the fault plan for the user's options. The plan's workload, limits and rare paths are not used. */
function planOf({
  seed,
  nodes = 3,
  faults = 'none',
  faultDuration = '30s',
}: SimulateOptions): FaultPlan & { replicas: number } {
  const untilMs = Math.max(durationMs('faultDuration', faultDuration), FIRST_FAULT_MS)
  const plan = {
    ...randomFaultPlan(new SeededRandom(seed).fork('plan'), { nodes, ranges: 1, fromMs: FIRST_FAULT_MS, untilMs }),
    replicas: Math.min(nodes, REPLICAS),
  }
  // A plan's splits name keys of the built-in workload, which does not run here.
  if (faults === 'random') return { ...plan, faults: plan.faults.filter(({ kind }) => kind !== 'split') }
  if (faults !== 'none' && !Array.isArray(faults))
    throw invalidArgument('faults', faults, "'none', 'random' or an array of faults")
  const scheduled = faults === 'none' ? [] : faults.map((fault) => toPlannedFault(fault, nodes))
  return { ...plan, faults: scheduled, healedMs: NEVER_MS, clockOffsetsMs: [], quality: healthyLink, syncMsMax: 1 }
}
