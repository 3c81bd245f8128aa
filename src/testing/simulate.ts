import { type ExpectedType, expectArgument, expectOptions, invalidArgument } from '../common/base/arguments.js'
import { assert } from '../common/base/assert.js'
import { HoldfastClient } from '../client/holdfast.js'
import type { Holdfast } from '../client/types.js'
import type { App } from '../app/host/types.js'
import { SimCluster } from './simulator/cluster.js'
import { FaultInjector } from './simulator/faults/fault-injector.js'
import type { SimHost } from './simulator/hosts/host.js'
import { afflict, HOST_FAULTS } from './simulator/hosts/host-faults.js'
import { SimHosts } from './simulator/hosts/hosts.js'
import type { SimulatedAppOptions, SimulatedHost } from './simulator/hosts/types.js'
import { drawFaultPlan } from './simulator/plans/draw-plan.js'
import type { FaultAction, FaultPlan, Target } from './simulator/plans/fault-plan.js'
import { expectAction, expectPlan, targetsOf } from './simulator/plans/plan-file.js'
import { Acknowledged } from './simulator/workload/acknowledged.js'
import { calmLink } from './simulator/world/network.js'
import { SeededRandom } from './simulator/world/random.js'
import { inVirtualTime, isInVirtualTime, withoutRealTimers } from './simulator/world/timer-guard.js'
import { type VirtualClock, virtualClockOf } from './simulator/world/virtual-clock.js'

export interface SimulateOptions {
  /** Seed of all random choices: the same seed and the same calls give the same run. */
  readonly seed: number | string
  /** Default: 3, or the number of nodes in the plan. */
  readonly nodes?: number
  /**
   * Faults in addition to those that you inject: 'none' (the default); 'drawn': random crashes, partitions, pauses and
   * so on, of nodes and hosts, determined by the seed; or a plan of your own. Its times count from the first `run`.
   */
  readonly faults?: 'none' | 'drawn' | FaultPlan
  /** For 'drawn': when the last fault ends, in virtual milliseconds. Default 30,000. */
  readonly faultyMs?: number
  /** How many events `lastEvents` keeps. Default 200. */
  readonly keepEvents?: number
}

/** A fault that can be injected: like a fault of a plan, without its time. */
export type Injected = Exclude<FaultAction, { readonly kind: 'split' | 'crash after' }>

export interface SimulatedCluster {
  /** A client with the interface of the SDK. Its calls make progress only inside `run`. */
  readonly db: Holdfast
  readonly clock: VirtualClock
  /** Ids of the nodes, from 1. */
  readonly nodes: readonly number[]
  /** Creates another client, as in another process: with its own session, connections and place in the network. */
  client(): Holdfast
  /**
   * Inside `run`: starts a process that hosts the entities in `runs`. Waits while the store can't be reached.
   * @throws HoldfastError INVALID_ARGUMENT, as `open` does.
   */
  host(options: SimulatedAppOptions): Promise<SimulatedHost>
  /** Inside `run`: opens an app in a process that only calls, and that is never crashed or paused. */
  app(options: Omit<SimulatedAppOptions, 'runs'>): Promise<App>
  /**
   * Runs `body` and lets virtual time pass until it settles; returns its result. `body` may wait only for the cluster
   * and its clock: starting a real timer throws a RealTimeError, and waiting for anything else from outside fails after
   * `limitMs` of virtual time (default 60,000). Also throws if the cluster violated one of its guarantees, or if a
   * callback of `clock.setTimer` threw.
   */
  run<T>(body: () => Promise<T>, options?: { readonly limitMs?: number }): Promise<T>
  /**
   * Simulates a power failure of a node: unsynced data is lost. 'leader': the node that leads most ranges. Returns its
   * id; null if it was down.
   */
  crash(target: Target): number | null
  restart(node: number): void
  /** Suspends a process until `resume`. Returns the id of the node; null if it was down or paused already. */
  pause(target: Target): number | null
  resume(node: number): void
  /**
   * Partitions a node from all others and the clients ('isolate', the default), from the other nodes, in one direction,
   * ... Also affects a node that is down, once it starts. Returns a function that ends the partition.
   */
  partition(target: Target, shape?: (Injected & { readonly kind: 'partition' })['shape']): () => void
  /** Injects any other fault. Returns a function that ends it; null if it can't take effect now. */
  inject(fault: Injected): (() => void) | null
  /** Ends all faults: the network works, disks respond, all nodes run, and all hosts that were not closed. */
  heal(): void
  /**
   * Ends all faults, waits until every range has a leader and every replica is up to date, and checks the final state:
   * replicas are equal, and contain everything acknowledged to `db` and every `client()`; the rows of every app pass
   * `check`. Throws if a check fails, or after `limitMs` of virtual time (default 30,000).
   */
  verify(limitMs?: number): Promise<void>
  /** Hash of all events: equal for the same seed and the same calls. */
  readonly hash: string
  /** Descriptions of the last events, for error messages. */
  readonly lastEvents: readonly string[]
}

/**
 * A cluster on virtual time in this process, to test a service with crashes and partitions, reproducible from one seed.
 * Pass `cluster.db` to the service, and `cluster.clock` if it uses time:
 *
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
  expectOptions(options, expected)
  const { faults = 'none' } = options
  if (typeof faults !== 'string') expectPlan(faults)
  else if (faults !== 'none' && faults !== 'drawn') throw invalidArgument('faults', faults, "'none', 'drawn' or a plan")
  return new Simulated(options)
}

const expected = {
  seed: 'a string or a number',
  nodes: 'a whole number from 1 or nothing',
  faults: 'a string or an object or nothing',
  faultyMs: 'a number or nothing',
  keepEvents: 'a number or nothing',
} satisfies Readonly<Record<keyof SimulateOptions, ExpectedType>>

const CHECK_EVERY_MS = 100
/** Reading all rows of an app takes a round trip per group, also on slow links. */
const CHECK_APPS_MS = 600_000
const FROM_MS = 1_000
const HOST_FAULTS_GAP_MS = 4_000
/** Far enough in the future that no fault is ended by itself. */
const NEVER_MS = Number.MAX_SAFE_INTEGER

class Simulated implements SimulatedCluster {
  readonly db: Holdfast
  readonly clock: VirtualClock
  readonly nodes: readonly number[]
  readonly #cluster: SimCluster
  readonly #acknowledged: Acknowledged
  readonly #injector: FaultInjector
  readonly #hosts: SimHosts
  /** For how long after the start hosts get random faults. */
  #hostsFaultyMs: number
  #startedMs = 0
  #started = false
  #underWay: 'run' | 'verify' | null = null
  /** Errors thrown by callbacks of the clock that have not been reported yet. */
  readonly #thrown: unknown[] = []

  constructor(options: SimulateOptions) {
    const plan = planOf(options)
    const { seed, keepEvents = 200 } = options
    const { nodes, replicas = nodes, quality, syncMsMax, clockOffsetsMs, limits = {}, rare = {} } = plan
    const parts = { replicas, quality, syncMsMax, clockOffsetsMs, limits, rare }
    this.#cluster = new SimCluster({ seed, nodes, keepEvents, ...parts })
    this.#acknowledged = new Acknowledged(this.#cluster.records, (violation) => this.#cluster.report(violation))
    const { core, process } = this.#clientCore()
    this.db = new HoldfastClient(core, 'msgpack')
    this.clock = virtualClockOf(process.clock, (error) => this.#thrown.push(error))
    this.nodes = this.#cluster.nodes.map(({ id }) => id)
    this.#injector = new FaultInjector(this.#cluster, plan, new SeededRandom(seed).fork('harm'))
    this.#hosts = new SimHosts(this.#cluster, (writes, result) => this.#acknowledged.wrote(writes, result))
    this.#hostsFaultyMs = options.faults === 'drawn' ? plan.healedMs : 0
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
    const untilMs = this.#startedMs + this.#hostsFaultyMs
    const mayStrike = () => this.#hostsFaultyMs > 0
    afflict(this.#hosts, host, { untilMs, kinds: HOST_FAULTS, gapMs: HOST_FAULTS_GAP_MS, mayStrike })
    return host
  }

  app(options: SimulatedAppOptions): Promise<App> {
    return this.#open('caller', options)
  }

  async run<T>(body: () => Promise<T>, options: { readonly limitMs?: number } = {}): Promise<T> {
    expectArgument('body', body, 'a function')
    expectOptions(options, { limitMs: 'a number or nothing' })
    const { limitMs = 60_000 } = options
    return this.#letTimePass('run', async () => {
      const result = inVirtualTime(async () => body())
      result.catch(() => {})
      await this.#drive(result, limitMs)
      return await result
    })
  }

  crash(target: Target): number | null {
    const id = this.#resolve(target)
    if (!this.#cluster.node(id).isUp) return null
    this.#cluster.crash(id)
    return id
  }

  restart(node: number): void {
    this.#cluster.restart(this.#known(node))
  }

  pause(target: Target): number | null {
    const id = this.#resolve(target)
    const node = this.#cluster.node(id)
    if (!node.isUp || node.isPaused) return null
    this.#cluster.pause(id)
    return id
  }

  resume(node: number): void {
    this.#cluster.resume(this.#known(node))
  }

  partition(target: Target, shape: (Injected & { readonly kind: 'partition' })['shape'] = 'isolate'): () => void {
    return this.inject({ kind: 'partition', shape, targets: [target] }) ?? (() => {})
  }

  inject(fault: Injected): (() => void) | null {
    expectAction(fault)
    for (const target of targetsOf(fault)) if (target !== 'leader') this.#known(target)
    const undo = this.#injector.inject(fault)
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

  async verify(limitMs = 30_000): Promise<void> {
    expectArgument('limitMs', limitMs, 'a number')
    return this.#letTimePass('verify', async () => {
      this.#hostsFaultyMs = 0
      this.heal()
      await this.#hosts.whilePaused(() => this.#check(limitMs))
    })
  }

  async #open(role: 'host' | 'caller', options: SimulatedAppOptions): Promise<SimHost> {
    expectArgument('the options', options, 'an object')
    assert(this.#underWay === 'run', 'opening an app takes virtual time: do it inside run')
    return this.#hosts.add(role, options)
  }

  async #check(limitMs: number): Promise<void> {
    const cluster = this.#cluster
    const whole = await this.#runWhile(() => (cluster.unrest ?? cluster.lack) !== null, cluster.nowMs + limitMs)
    if (!whole) throw new Error(`${limitMs} ms after all faults ended ${cluster.unrest ?? cluster.lack}`)
    cluster.checkQuiet()
    this.#acknowledged.checkHeld(cluster.nodes)
    await cluster.checkStored()
    this.#throwFound()
    const checked = this.#hosts.check(this.db)
    await this.#drive(checked, CHECK_APPS_MS)
    await checked
  }

  async #letTimePass<T>(what: 'run' | 'verify', drive: () => Promise<T>): Promise<T> {
    const other = this.#underWay
    assert(
      other !== 'run',
      `run is in progress: ${what === 'run' ? 'do both things in one body, with Promise.all' : 'call verify when it has ended'}`,
    )
    assert(other !== 'verify', `verify is in progress: call ${what} when it has ended`)
    assert(
      !isInVirtualTime(),
      `${what} was called inside the run of another cluster: call it outside, since each cluster has its own time`,
    )
    this.#underWay = what
    try {
      return await withoutRealTimers(async () => {
        await this.#maybeStart()
        return await drive()
      })
    } finally {
      this.#underWay = null
    }
  }

  #clientCore(): ReturnType<SimCluster['clientCore']> {
    return this.#cluster.clientCore((writes, result) => this.#acknowledged.wrote(writes, result))
  }

  async #maybeStart(): Promise<void> {
    if (this.#started) return
    this.#started = true
    await this.#cluster.start()
    this.#startedMs = this.#cluster.nowMs
    this.#injector.begin()
  }

  async #drive(result: Promise<unknown>, limitMs: number): Promise<void> {
    const cluster = this.#cluster
    let isSettled = false
    const settle = () => {
      isSettled = true
    }
    result.then(settle, settle)
    const untilMs = cluster.nowMs + limitMs
    for (let atMs = cluster.nowMs; !isSettled && atMs < untilMs; ) {
      atMs = Math.min(atMs + CHECK_EVERY_MS, untilMs)
      await this.#runWhile(() => !isSettled, atMs)
      cluster.checkNow()
      this.#throwFound()
    }
    if (isSettled) return
    throw new Error(
      `run has not ended within ${limitMs} ms of virtual time. Only the cluster and cluster.clock make progress in it: ` +
        'do not wait for real timers, sockets or files',
    )
  }

  /** Returns whether the condition became false before `untilMs`. */
  async #runWhile(condition: () => boolean, untilMs: number): Promise<boolean> {
    const { scheduler } = this.#cluster
    const ended = await scheduler.runWhile(() => this.#thrown.length === 0 && condition(), untilMs)
    this.#throwFound()
    return ended
  }

  #resolve(target: Target): number {
    return target === 'leader' ? (this.#cluster.busiestNode() ?? 1) : this.#known(target)
  }

  #known(node: number): number {
    if (this.nodes.includes(node)) return node
    throw invalidArgument('the node', node, `one of ${this.nodes.join(', ')}, or 'leader' for a fault`)
  }

  #throwFound(): void {
    const { violations } = this.#cluster
    if (violations.length > 0) throw new Error(`the cluster violated a guarantee: ${violations.join('; ')}`)
    const thrown = this.#thrown.splice(0)
    if (thrown.length === 0) return
    throw new Error(`a callback of cluster.clock.setTimer threw ${thrown[0]}`, { cause: thrown[0] })
  }
}

function planOf({ seed, nodes, faults = 'none', faultyMs = 30_000 }: SimulateOptions): FaultPlan {
  if (typeof faults !== 'string') {
    if (nodes === undefined || nodes === faults.nodes) return faults
    throw invalidArgument('nodes', nodes, `${faults.nodes}, as in the plan`)
  }
  const bounds = {
    fromMs: FROM_MS,
    untilMs: Math.max(faultyMs, FROM_MS),
    ranges: 1,
    ...(nodes === undefined ? {} : { nodes }),
  }
  const drawn = drawFaultPlan(new SeededRandom(seed).fork('plan'), bounds)
  if (faults === 'drawn') return { ...drawn, faults: drawn.faults.filter(({ kind }) => kind !== 'split') }
  const clockOffsetsMs = drawn.clockOffsetsMs.map(() => 0)
  return { ...drawn, faults: [], healedMs: NEVER_MS, clockOffsetsMs, quality: calmLink, syncMsMax: 1 }
}
