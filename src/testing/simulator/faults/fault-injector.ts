import { assertNever } from '../../../common/base/assert.js'
import { type ErrorCode, HoldfastError } from '../../../common/base/errors.js'
import type { Key, NodeId, RangeId } from '../../../common/base/ids.js'
import type { ClientCore } from '../../../client/core.js'
import type { SimCluster } from '../cluster.js'
import { Coverage, type CoverageTable } from '../coverage.js'
import {
  describeFault,
  type Fault,
  type FaultAction,
  type FaultPlan,
  nameOf,
  type Target,
} from '../plans/fault-plan.js'
import { rawKey } from '../workload/registers.js'
import type { SeededRandom } from '../world/random.js'
import { DiskFaults } from './disk-faults.js'
import { NetworkFaults } from './network-faults.js'
import type { Phase } from './phases.js'
import { PlacementFaults } from './placement-faults.js'
import { ProcessFaults } from './process-faults.js'
import type { Undo } from './tools.js'
import { WaitingFaults } from './waiting-faults.js'

const WAIT_MS = 3_000
const ADMIN_DEADLINE_MS = 5_000
const ILL: ReadonlySet<ErrorCode> = new Set(['UNAVAILABLE', 'DEADLINE_EXCEEDED', 'OVERLOADED', 'OUTCOME_UNKNOWN'])

/**
 * Carries out a plan on a cluster and counts which faults took effect. A fault on a node that is already down does not
 * count, but network faults are still applied unless they may wait, as the node may start meanwhile.
 */
export class FaultInjector {
  readonly #cluster: SimCluster
  readonly #plan: FaultPlan
  readonly #network: NetworkFaults
  readonly #processes: ProcessFaults
  readonly #placement: PlacementFaults
  readonly #disks: DiskFaults
  readonly #random: SeededRandom
  /** Keys at which a split was requested. */
  readonly #asked: Key[] = []
  readonly #waiting: WaitingFaults
  readonly #coverage = new Coverage()
  readonly #byKind: Record<string, number> = {}
  /** Requests splits and leadership transfers. */
  readonly #client: ClientCore
  #healedAtMs = 0
  #restarts = 0

  constructor(cluster: SimCluster, plan: FaultPlan, random: SeededRandom) {
    this.#cluster = cluster
    this.#plan = plan
    this.#random = random
    this.#client = cluster.clientCore().core
    const tools = {
      cluster,
      plan,
      random,
      resolve: (targets: readonly Target[]) => this.#resolve(targets),
      restart: (id: number) => this.#restart(id),
    }
    this.#waiting = new WaitingFaults({
      scheduler: cluster.scheduler,
      isIn: (phase) => cluster.phases.isIn(phase),
      strike: (fault) => this.#strike(fault),
    })
    this.#network = new NetworkFaults(tools)
    this.#processes = new ProcessFaults(tools)
    this.#placement = new PlacementFaults(tools, this.#client)
    this.#disks = new DiskFaults(tools)
  }

  get tookEffect(): number {
    return Object.values(this.#byKind).reduce((sum, count) => sum + count, 0)
  }

  /** Number of faults that took effect, by name. */
  get byKind(): Readonly<Record<string, number>> {
    return this.#byKind
  }

  /** The same by the phases that the cluster was in just before. */
  get coverage(): CoverageTable {
    return this.#coverage.table
  }

  get restarts(): number {
    return this.#restarts
  }

  /** Schedules the plan's faults. Their times are relative to now. */
  begin(): void {
    const { scheduler } = this.#cluster
    this.#healedAtMs = scheduler.nowMs + this.#plan.healedMs
    for (const fault of this.#plan.faults) scheduler.schedule(fault.atMs, () => this.#come(fault))
    scheduler.schedule(this.#plan.healedMs, () => this.heal())
  }

  /** Carries out a fault that is not in the plan, now. Returns a function that ends it; null: it had no effect. */
  inject(action: Exclude<FaultAction, { kind: 'split' | 'crash after' }>): (() => void) | null {
    return this.#do({ ...action, atMs: this.#cluster.scheduler.nowMs, forMs: 0 })
  }

  #come(fault: Fault): void {
    const { scheduler, trace } = this.#cluster
    trace.event(scheduler.nowMs, 'plan', describeFault(fault))
    const waitMs = waitMsOf(fault)
    if (waitMs === 0) return void this.#strike(fault)
    // A fault that would last longer than the faulty part of the run is omitted.
    this.#waiting.add(fault, Math.min(scheduler.nowMs + waitMs, this.#healedAtMs - fault.forMs))
  }

  /**
   * Returns whether the fault need not be tried again. A split counts as done when it was requested, a later crash when
   * it is scheduled.
   */
  #strike(fault: Fault): boolean {
    const { scheduler, phases } = this.#cluster
    const before = phases.now()
    if (fault.kind === 'split') {
      this.#split(fault.key, () => this.#took(fault, before))
      return true
    }
    if (fault.kind === 'crash after') return this.#crashAfter(fault)
    const hasEffect = this.#network.hasEffect(fault)
    if (!hasEffect && waitMsOf(fault) > 0) return false
    const undo = this.#do(fault)
    if (undo === null) return false
    if (hasEffect) this.#took(fault, before)
    scheduler.schedule(fault.forMs, undo)
    return true
  }

  #took(fault: Fault, phases: readonly Phase[]): void {
    const { scheduler, trace } = this.#cluster
    const name = nameOf(fault)
    trace.event(scheduler.nowMs, 'plan', name, 'took effect during', ...phases)
    this.#byKind[name] = (this.#byKind[name] ?? 0) + 1
    this.#coverage.took(name, phases)
  }

  #do(fault: Exclude<Fault, { kind: 'split' | 'crash after' }>): Undo {
    switch (fault.kind) {
      case 'crash':
      case 'kill':
      case 'off':
      case 'pause':
      case 'slow':
      case 'clock':
      case 'drift':
      case 'transfer':
      case 'drain':
        return this.#processes.do(fault)
      case 'harm':
      case 'full':
      case 'hang':
      case 'fsync':
      case 'torn tail':
      case 'logs swapped':
        return this.#disks.do(fault)
      case 'partition':
      case 'links':
      case 'link':
      case 'clog':
      case 'connections':
      case 'slow reader':
        return this.#network.do(fault)
      case 'placement':
        return this.#placement.do(fault)
      default:
        return assertNever(fault)
    }
  }

  #crashAfter(fault: Fault & { kind: 'crash after' }): boolean {
    const { phases, scheduler } = this.#cluster
    const id = this.#resolve([fault.target])[0]!
    const { disk, isUp } = this.#cluster.node(id)
    if (!isUp) return false
    disk.afterOperations(fault.operations, () => {
      const before = phases.now()
      this.#cluster.crash(id)
      this.#took(fault, before)
      scheduler.schedule(fault.forMs, () => this.#restart(id))
    })
    return true
  }

  /**
   * Transfers the new range's leadership at once, by the same client: so the client must find the range while the news
   * of the split is still spreading.
   */
  #split(key: string, done: () => void): void {
    const at = rawKey(key)
    const { bornCuts, nodes, scheduler } = this.#cluster
    this.#asked.push(at)
    // Of two splits at the same key, either may be executed first; one may be the range's own.
    const mayBeCut = () =>
      bornCuts.includes(at) ||
      this.#asked.filter((key) => key === at).length > 1 ||
      'splitBytes' in this.#cluster.limitsMet
    const to = this.#random.pick(nodes).id as NodeId
    const transfer = (range: RangeId): void => {
      done()
      this.#client.transfer({ range, to }, { timeout: ADMIN_DEADLINE_MS }).catch((error) => {
        // The voters may be changing.
        this.#judge(error, error.message.includes('holds no voter'))
      })
    }
    const ask = (): void => {
      this.#client
        .split(at, { timeout: ADMIN_DEADLINE_MS })
        .then(transfer, (error) => this.#judge(error, mayBeCut()))
    }
    scheduler.schedule(0, ask, true)
  }

  /** Failures are acceptable while the cluster has faults, and if the error correctly says that the request is impossible. */
  #judge(error: unknown, isRefusable: boolean): void {
    const code = error instanceof HoldfastError ? error.code : null
    if (code !== null && (ILL.has(code) || (code === 'INVALID_ARGUMENT' && isRefusable))) return
    this.#cluster.report(`a split, or the hand-over after it, was refused for no reason: ${error}`)
  }

  #restart(id: number): void {
    if (this.#cluster.node(id).isUp) return
    this.#restarts++
    this.#cluster.restart(id)
  }

  /** Ends all faults: links are open, disks respond, all nodes run. */
  heal(): void {
    this.#network.heal()
    this.#disks.heal()
    this.#processes.heal()
    this.#cluster.mayBuggify = false
  }

  #resolve(targets: readonly Target[]): number[] {
    const ids = targets.map((target) => (target === 'leader' ? (this.#cluster.busiestNode() ?? 1) : target))
    return [...new Set<number>(ids)]
  }
}

/**
 * How long a fault may wait to take effect. Disk damage and torn writes are rare, so they wait even if the plan does
 * not say so.
 */
function waitMsOf({ during, waitMs, forMs, kind }: Fault): number {
  if (during !== undefined || waitMs !== undefined) return waitMs ?? WAIT_MS
  return kind === 'harm' || kind === 'torn tail' ? forMs : 0
}
