import { messageOf } from '../../../src/app/model/entity/calls/outcome.js'
import { onlyTasks } from '../../../src/app/model/workflow/api/task.js'
import type { ScalingSettings } from '../../../src/app/process/define-app.js'
import { retryTransient } from '../../../src/app/runtime/base/timing.js'
import type { ShownFields } from '../../../src/app/runtime/host/list-check.js'
import { HoldfastClient } from '../../../src/client/holdfast.js'
import type { Holdfast } from '../../../src/client/types.js'
import { deployOfHost, PlanFollower } from '../../../src/platform/deploy/assignment.js'
import { manifestOf } from '../../../src/platform/deploy/manifest.js'
import { hasFunctions, replayOpenRuns } from '../../../src/platform/deploy/replay-check.js'
import type { Env, ManifestRow } from '../../../src/platform/deploy/rows.js'
import type {
  HostLaunch,
  HostProcess,
  InspectOptions,
  Probe,
  ProcessEvents,
  Processes,
  ReleaseSource,
} from '../../../src/platform/runner/ports.js'
import { startRunner } from '../../../src/platform/runner/runner.js'
import type { Runner, RunnerOptions } from '../../../src/platform/runner/types.js'
import type { SimHost } from '../../../src/testing/simulator/hosts/host.js'
import type { SimHosts } from '../../../src/testing/simulator/hosts/hosts.js'
import type { SimProcess } from '../../../src/testing/simulator/world/process.js'
import type { SeededRandom } from '../../../src/testing/simulator/world/random.js'

/** With the default of a minute, apps would wake that much earlier, which only makes simulations longer. */
export const HOST_LIMITS = { timerIndexPeriodMs: 5_000 }

const HUNG_MS = 30_000

/** What simulated user code can use of its process. */
export interface Runtime {
  readonly release: number
  readonly env: Env
  /** Never resolves once the process has ended. */
  sleep(ms: number): Promise<void>
  /** The process of a host. It is missing while the release is only being checked. */
  readonly child?: Child
}

/** Stands for the code in a bundle. */
export interface Program {
  readonly settings: ScalingSettings
  /** How long its `migrate` hook takes, if it has one. */
  readonly migrateMs?: number
  readonly lists?: readonly ShownFields[]
  load(runtime: Runtime): object[]
}

export interface MachineWorld {
  readonly hosts: SimHosts
  readonly random: SeededRandom
  readonly network: {
    readonly machines: Map<string, Machine>
    readonly gateways: Map<string, Child>
    applyCuts(): void
    probe(from: Machine, ...args: Parameters<Probe>): void
  }
  programOf(source: ReleaseSource): Promise<Program>
}

/** Wraps a client, and calls `before` ahead of each of its methods. A promise from `before` delays the call. */
export function intercept(db: Holdfast, before: (method: string, argument: unknown) => unknown): Holdfast {
  return new Proxy(db, {
    get(target, method: 'get') {
      // The client's brand and internals are not calls to the store.
      const member: unknown = Reflect.get(target, method)
      if (typeof member !== 'function') return member
      return (...args: Parameters<Holdfast['get']>) => {
        const delay = typeof method === 'string' && before(method, args[0])
        return delay instanceof Promise ? delay.then(() => target[method](...args)) : target[method](...args)
      }
    },
  })
}

/** A simulated machine with a runner, whose child processes are simulated hosts. */
export class Machine implements Processes {
  readonly name: string
  readonly process: SimProcess
  readonly started: Promise<Runner>
  readonly children = new Set<Child>()
  /** The virtual times at which hosts were started. */
  readonly starts: number[] = []
  readonly migrations = { started: 0, running: 0 }
  /** What the runner measures. By default it cannot tell. */
  idleCores: number | undefined
  /** Whether another version of Holdfast has been installed over the runner's. */
  isReplaced = false
  /** What its hosts report about their event loops. */
  utilization = 0
  /** Called before each use of the store by the runner. See `intercept`. */
  beforeCall: Parameters<typeof intercept>[1] = () => {}
  /** The endpoint of the node on this machine, if it has one. */
  node: string | null = null
  readonly world: MachineWorld
  readonly #db: Holdfast

  constructor(world: MachineWorld, options: RunnerOptions) {
    const { cluster } = world.hosts
    const { core, process } = cluster.clientCore(undefined, options.name)
    this.name = options.name
    this.world = world
    this.process = process
    world.network.machines.set(this.name, this)
    const ports = {
      db: intercept(new HoldfastClient(core, 'msgpack'), (method, argument) => this.beforeCall(method, argument)),
      clock: process.clock,
      logger: { log: (level: string, text: string) => cluster.trace.event(cluster.nowMs, this.name, level, text) },
      processes: this,
      probe: this.#probe,
      idleCores: () => this.idleCores,
      isReplaced: () => this.isReplaced,
    }
    this.#db = ports.db
    this.started = retryTransient(
      ports,
      () => true,
      () => startRunner(ports, { ...options, probeAddress: this.name }),
    )
  }

  readonly #probe: Probe = (address, onAccepted) => {
    let isWanted = true
    this.world.network.probe(this, address, () => this.process.enter(() => isWanted && onAccepted()))
    return () => {
      isWanted = false
    }
  }

  async inspect(
    source: ReleaseSource,
    isWanted: () => boolean,
    { mayMigrate, replays }: InspectOptions,
  ): Promise<ManifestRow> {
    const { load, settings, migrateMs, lists = [] } = await this.world.programOf(source)
    try {
      const modules = load({ ...source, sleep: async () => {} })
      const manifest = { ...manifestOf(modules, settings), lists }
      const context = { db: this.#db, clock: this.process.clock, app: source.app }
      const replayed = replays && hasFunctions(modules) && { replay: await replayOpenRuns(context, modules, replays) }
      if (migrateMs === undefined) return { manifest, ...replayed }
      if (!mayMigrate) return { manifest, ...replayed, needsMigration: true }
      await this.#migrate(migrateMs, isWanted)
      return { manifest }
    } catch (error) {
      return { error: messageOf(error) }
    }
  }

  async #migrate(durationMs: number, isWanted: () => boolean): Promise<void> {
    this.migrations.started++
    this.migrations.running++
    let leftMs = durationMs
    for (; leftMs > 0 && isWanted(); leftMs -= 1_000)
      await new Promise<void>((resolve) => this.process.clock.setTimer(1_000, resolve))
    this.migrations.running--
    if (leftMs > 0) throw new Error('its migrate hook was interrupted')
  }

  start(launch: HostLaunch, events: ProcessEvents): HostProcess {
    this.starts.push(this.world.hosts.cluster.nowMs)
    const child = new Child(this, launch, events)
    this.children.add(child)
    return child
  }

  crash(): void {
    this.process.end()
    for (const child of this.children) child.kill('its runner has died')
  }

  async close(): Promise<void> {
    await (await this.started).close(30_000)
    this.crash()
  }

  /** Cuts the runner, but not its hosts, off from the store. Returns a function that heals this. */
  partition(): () => void {
    const { network, nodes } = this.world.hosts.cluster
    const links = nodes.flatMap(({ endpoint }) => [[endpoint, this.name] as const, [this.name, endpoint] as const])
    for (const link of links) network.block(...link)
    return () => {
      for (const link of links) network.unblock(...link)
    }
  }
}

/** A host process, which takes a random time to boot and to react to a stop. */
export class Child implements HostProcess {
  readonly machine: Machine
  readonly launch: HostLaunch
  host: SimHost | null = null
  isStopping = false
  /** A fault: the host keeps serving although the plan has dropped it. */
  ignoresPlan = false
  /** A program sets this to act once its host has opened. */
  onReady = () => {}
  readonly #events: ProcessEvents
  #hasExited = false

  constructor(machine: Machine, launch: HostLaunch, events: ProcessEvents) {
    this.machine = machine
    this.launch = launch
    this.#events = events
    const boot = () => void this.#run().catch((error) => this.kill(messageOf(error)))
    machine.process.clock.setTimer(machine.world.random.between(20, 600), boot)
  }

  stop(): void {
    this.isStopping = true
    void this.#sleep(this.machine.world.random.between(0, 200)).then(() => this.#close())
  }

  /** Blocks the event loop for ever. The runner kills the process after a while, as a real one does. */
  hang(): void {
    this.host!.pause()
    this.machine.process.clock.setTimer(HUNG_MS, () => this.kill('did not respond for 30 s and was killed'))
  }

  kill(reason: string, cause?: { isCausedByInput: boolean }): void {
    this.#emit(() => this.#events.onExit(reason, cause))
    this.#hasExited = true
    this.host?.crash()
    this.machine.children.delete(this)
  }

  async #close(): Promise<void> {
    this.isStopping = true
    await this.host!.close()
    this.kill('it was stopped')
  }

  async #run(): Promise<void> {
    const { world } = this.machine
    const { app, tasks, graceMs, id, generation } = this.launch
    const all = (await world.programOf(this.launch)).load({
      ...this.launch,
      child: this,
      sleep: (ms) => this.#sleep(ms),
    })
    if (this.#hasExited) return
    const modules = tasks === null ? all : onlyTasks(all, tasks)
    let follower!: PlanFollower
    const opened = world.hosts.add('host', {
      name: app,
      modules,
      generation,
      deploy: deployOfHost(this.launch),
      assign: (ports) => {
        follower = new PlanFollower(ports, this.launch)
        return {
          id,
          hasLease: () => this.ignoresPlan || follower.hasLease(),
          isPlanned: async () => this.ignoresPlan || follower.isPlanned(),
        }
      },
      shutdownGracePeriod: graceMs,
      limits: HOST_LIMITS,
    })
    this.host = world.hosts.all.at(-1)!
    world.network.applyCuts()
    world.network.gateways.set(`${app}:${id}`, this)
    await opened
    void follower.dismissed.then(() => (this.ignoresPlan ? undefined : this.#close()))
    this.onReady()
    this.#emit(() => this.#events.onReady(tasks === null ? `${app}:${id}` : null))
    while (!this.#hasExited) {
      const load = { ...this.host.sampleLoad(), utilization: this.machine.utilization }
      this.#emit(() => this.#events.onLoad(load))
      await this.#sleep(1_000)
    }
  }

  #emit(event: () => void): void {
    if (!this.#hasExited) this.machine.process.clock.defer(event)
  }

  #sleep(ms: number): Promise<void> {
    return new Promise((resolve) => this.host!.process.clock.setTimer(ms, resolve))
  }
}
