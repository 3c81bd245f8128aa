import { createHash } from 'node:crypto'
import type { RowKey } from '../../../src/app/model/entity/rows.js'
import { HoldfastClient } from '../../../src/client/holdfast.js'
import type { Holdfast } from '../../../src/client/types.js'
import { deployKeys } from '../../../src/common/base/app-keys.js'
import type { HoldfastError } from '../../../src/common/base/errors.js'
import { APP_FORMAT, LIBRARY_VERSION } from '../../../src/common/base/library.js'
import { limits } from '../../../src/common/base/limits.js'
import type { Clock } from '../../../src/common/base/ports.js'
import { deploy } from '../../../src/platform/deploy/operations.js'
import { EMPTY_PLAN, isActive, type Plan } from '../../../src/platform/deploy/rows.js'
import { readAppStatus } from '../../../src/platform/deploy/status.js'
import type { Bundle, DeployContext, DeployOptions } from '../../../src/platform/deploy/types.js'
import type { ReleaseSource } from '../../../src/platform/runner/ports.js'
import type { RunnerOptions } from '../../../src/platform/runner/types.js'
import { SimCluster } from '../../../src/testing/simulator/cluster.js'
import type { SimClusterOptions } from '../../../src/testing/simulator/cluster-options.js'
import { SimHosts } from '../../../src/testing/simulator/hosts/hosts.js'
import type { SeededRandom } from '../../../src/testing/simulator/world/random.js'
import { chunkNames, chunksNamed } from './chunks.js'
import { type Child, Machine, type MachineWorld, type Program } from './machine.js'
import { MachineNetwork } from './network.js'

export const APP = 'shop'
export const MAX_HOSTS = 3
const PHASES = ['starting', 'ready', 'stopping', 'draining']
const RUN_MS_MAX = 2 * 3_600_000
const STORE_LIMITS = { ...limits, walSegmentBytes: 256 * 1024, walLookaheadBytes: 16 * 1024 }

/** A simulated cluster with runners. It checks every plan that a scaler writes. */
export class Platform implements MachineWorld {
  readonly cluster: SimCluster
  readonly hosts: SimHosts
  readonly random: SeededRandom
  readonly network: MachineNetwork
  readonly db: Holdfast
  readonly clock: Clock
  readonly counts: Record<string, number> = {}
  readonly plans = new Map<string, Plan>()
  /** The default of `--apps` for new machines. */
  runnerApps: readonly string[] | null = null
  readonly #machines: Machine[] = []
  readonly #programs = new Map<string, Program>()

  constructor(options: SimClusterOptions | SimCluster) {
    this.cluster =
      options instanceof SimCluster ? options : new SimCluster({ limits: STORE_LIMITS, forwarding: true, ...options })
    this.hosts = new SimHosts(this.cluster)
    this.network = new MachineNetwork(this.cluster.network)
    this.random = this.cluster.random.fork('platform')
    const { core, process } = this.cluster.clientCore()
    this.db = new HoldfastClient(core, 'msgpack')
    this.clock = process.clock
  }

  get machines(): Machine[] {
    return this.#machines.filter(({ process }) => process.isAlive)
  }

  /** Runs `body` on virtual time. Throws its error, or the first violation. */
  async run(body: (platform: Platform) => Promise<void>): Promise<void> {
    const { cluster } = this
    await cluster.start()
    this.#checkPlans().catch((error) => cluster.report(`the plans could not be followed: ${error}`))
    await cluster.run(() => body(this), RUN_MS_MAX)
    if (cluster.violations.length > 0) throw new Error(cluster.violations[0])
  }

  async addMachine(options: Partial<RunnerOptions> = {}): Promise<Machine> {
    const name = `runner ${this.#machines.length + 1}-${this.random.below(1_000)}`
    const machine = new Machine(this, {
      name,
      apps: this.runnerApps,
      memoryMb: 1_000,
      publicKey: null,
      libraryVersion: LIBRARY_VERSION,
      appFormat: APP_FORMAT,
      httpApps: [APP],
      ...options,
    })
    this.#machines.push(machine)
    await machine.started
    return machine
  }

  addCaller(app = APP) {
    return this.hosts.add('caller', { name: app, timeout: '30s' })
  }

  children(app?: string): Child[] {
    const all = this.machines.flatMap(({ children }) => [...children])
    return all.filter(({ launch }) => app === undefined || launch.app === app)
  }

  context(app = APP): DeployContext {
    return { db: this.db, clock: this.clock, app }
  }

  bundle(program: Program, bytes = 100): Bundle {
    const code = Buffer.alloc(bytes, `program ${this.#programs.size};`)
    this.#programs.set(sha256(code), program)
    return {
      code,
      chunks: chunksNamed(chunkNames(code)),
      sha256: sha256(code),
      bytes,
      libraryVersion: LIBRARY_VERSION,
      author: 'ada',
    }
  }

  deploy(program: Program, { app = APP, ...options }: DeployOptions & { app?: string } = {}) {
    return deploy(this.context(app), this.bundle(program), options)
  }

  status(app = APP) {
    return readAppStatus(this.db, app, this.clock.wallMs())
  }

  async programOf({ readCode, openChunks }: ReleaseSource): Promise<Program> {
    const code = await readCode()
    const program = this.#programs.get(sha256(code))
    this.check(program !== undefined, 'a runner has read a damaged bundle')
    const readChunks = await openChunks()
    await readChunks(chunkNames(code)).catch((error: HoldfastError) => {
      this.check(error.code !== 'DATA_LOSS', 'a release has lost a chunk')
      throw error
    })
    return program!
  }

  sleep(ms: number): Promise<void> {
    return new Promise((resolve) => this.clock.setTimer(ms, resolve))
  }

  /** Waits for a condition, and throws after `timeoutMs`. */
  async until(what: string, condition: () => unknown, timeoutMs = 30_000): Promise<void> {
    for (const untilMs = this.cluster.nowMs + timeoutMs; !(await condition()); await this.sleep(100)) {
      if (this.cluster.nowMs > untilMs)
        throw new Error(`waited ${timeoutMs} ms until ${what}; the plans are ${JSON.stringify([...this.plans])}`)
    }
  }

  untilAsleep(timeoutMs?: number): Promise<void> {
    const isAsleep = () =>
      this.children().length === 0 && [...this.plans.values()].every(({ hosts }) => hosts.length === 0)
    return this.until('no host runs', isAsleep, timeoutMs)
  }

  check(holds: boolean, violation: string): void {
    if (!holds) this.cluster.report(violation)
  }

  count(what: string): void {
    this.counts[what] = (this.counts[what] ?? 0) + 1
    this.cluster.trace.event(this.cluster.nowMs, 'plan', what)
  }

  async #checkPlans(): Promise<void> {
    for await (const { changes } of this.db.watch<Plan>({ prefix: deployKeys.state(), timeout: '2m' })) {
      for (const change of changes) {
        const [, , row, app] = change.key as RowKey
        if (row === 'plan' && !change.deleted) this.#checkPlan(app as string, change.value)
      }
    }
  }

  #checkPlan(app: string, plan: Plan): void {
    const before = this.plans.get(app) ?? EMPTY_PLAN
    const text = `${app}: ${JSON.stringify(plan)}`
    this.plans.set(app, plan)
    this.cluster.trace.event(this.cluster.nowMs, 'plan', text)
    const active = plan.hosts.filter((host) => isActive(host) && host.tasks === null)
    const starting = active.filter(({ phase, generation }) => phase === 'starting' || generation > plan.served)
    // A host that is being replaced may exceed the limit, until its replacement is ready and has proved healthy.
    const allowed = starting.length > 0 && starting.length < active.length ? MAX_HOSTS + 1 : MAX_HOSTS
    this.check(active.length <= allowed, `maxHosts is exceeded in ${text}`)
    const isWrappingAround = before.lastHostId === Number.MAX_SAFE_INTEGER
    if (isWrappingAround) return
    this.check(plan.lastHostId >= before.lastHostId, `host ids went back in ${text}`)
    for (const { id, createdAt, phase } of plan.hosts) {
      const earlier = before.hosts.find((host) => host.id === id && host.createdAt === createdAt)
      if (id > before.lastHostId) this.count('hosts')
      else
        this.check(
          earlier !== undefined && PHASES.indexOf(phase) >= PHASES.indexOf(earlier.phase),
          `host ${id} came back in ${text}`,
        )
    }
  }
}

/** Runs a test on a cluster of one node with one runner. */
export function withRunner(
  body: (platform: Platform, machine: Machine) => Promise<void>,
  options: Partial<RunnerOptions> = {},
): Promise<void> {
  return new Platform({ seed: 1, nodes: 1 }).run(async (platform) => body(platform, await platform.addMachine(options)))
}

function sha256(code: Uint8Array): string {
  return createHash('sha256').update(code).digest('hex')
}
