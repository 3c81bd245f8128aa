import type { ClientCore } from '../../../client/core.js'
import { assertNever } from '../../../common/base/assert.js'
import { type ErrorCode, HoldfastError } from '../../../common/base/errors.js'
import type { Key, NodeId, RangeId } from '../../../common/base/ids.js'
import type { SimCluster } from '../cluster.js'
import { Coverage, type CoverageTable } from '../coverage.js'
import {
  describeFault,
  type Fault,
  type FaultAction,
  type FaultPlan,
  type FaultTarget,
  faultName,
} from '../plans/fault-plan.js'
import { rawKey } from '../workload/registers.js'
import type { SeededRandom } from '../world/random.js'
import type { EndFault } from './context.js'
import { DiskFaults } from './disk-faults.js'
import { NetworkFaults } from './network-faults.js'
import type { Phase } from './phases.js'
import { PlacementFaults } from './placement-faults.js'
import { ProcessFaults } from './process-faults.js'
import { WaitingFaults } from './waiting-faults.js'

const WAIT_MS = 3_000
const ADMIN_TIMEOUT_MS = 5_000
const TRANSIENT_ERRORS: ReadonlySet<ErrorCode> = new Set([
  'UNAVAILABLE',
  'DEADLINE_EXCEEDED',
  'OVERLOADED',
  'OUTCOME_UNKNOWN',
])

/**
 * Executes a fault plan on a cluster: starts and ends each fault on schedule, and counts those that took effect. A
 * fault whose node is already down does not count. A network fault on such a node is still applied, unless the plan
 * lets it wait, because the node may restart before the fault ends.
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
  readonly #requestedSplits: Key[] = []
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
    const context = {
      cluster,
      plan,
      random,
      resolve: (targets: readonly FaultTarget[]) => this.#resolve(targets),
      restart: (id: number) => this.#restart(id),
    }
    this.#waiting = new WaitingFaults({
      scheduler: cluster.scheduler,
      isIn: (phase) => cluster.phases.isIn(phase),
      tryInject: (fault) => this.#tryInject(fault),
    })
    this.#network = new NetworkFaults(context)
    this.#processes = new ProcessFaults(context)
    this.#placement = new PlacementFaults(context, this.#client)
    this.#disks = new DiskFaults(context)
  }

  get tookEffect(): number {
    return Object.values(this.#byKind).reduce((sum, count) => sum + count, 0)
  }

  /** Number of faults that took effect, by name. */
  get byKind(): Readonly<Record<string, number>> {
    return this.#byKind
  }

  /** The number of faults that took effect, by name and by the phases that the cluster was in just before. */
  get coverage(): CoverageTable {
    return this.#coverage.table
  }

  get restarts(): number {
    return this.#restarts
  }

  /** Whether a node has lost data that the cluster has yet to restore. */
  get hasLostData(): boolean {
    return this.#disks.hasLostData
  }

  /** Schedules the plan's faults. Their times are relative to now. */
  begin(): void {
    const { scheduler } = this.#cluster
    this.#healedAtMs = scheduler.nowMs + this.#plan.healedMs
    for (const fault of this.#plan.faults) scheduler.schedule(fault.atMs, () => this.#onDue(fault))
    scheduler.schedule(this.#plan.healedMs, () => this.heal())
  }

  /** Injects a fault that is not in the plan. Returns a function that ends it, or null if it had no effect. */
  inject(action: Exclude<FaultAction, { kind: 'split' | 'crash after' }>): (() => void) | null {
    return this.#dispatch({ ...action, atMs: this.#cluster.scheduler.nowMs, forMs: 0 })
  }

  #onDue(fault: Fault): void {
    const { scheduler, trace } = this.#cluster
    trace.event(scheduler.nowMs, 'plan', describeFault(fault))
    const waitMs = waitMsOf(fault)
    if (waitMs === 0) return void this.#tryInject(fault)
    // The fault stops waiting once it could no longer end before the cluster is healed.
    this.#waiting.add(fault, Math.min(scheduler.nowMs + waitMs, this.#healedAtMs - fault.forMs))
  }

  /**
   * Tries to inject the fault, and returns false if it cannot take effect now. A split counts as injected once it is
   * requested, and a 'crash after' once it is armed.
   */
  #tryInject(fault: Fault): boolean {
    const { scheduler, phases } = this.#cluster
    const before = phases.now()
    if (fault.kind === 'split') {
      this.#split(fault.key, () => this.#recordEffect(fault, before))
      return true
    }
    if (fault.kind === 'crash after') return this.#crashAfter(fault)
    const hasEffect = this.#network.hasEffect(fault)
    if (!hasEffect && waitMsOf(fault) > 0) return false
    const undo = this.#dispatch(fault)
    if (undo === null) return false
    if (hasEffect) this.#recordEffect(fault, before)
    scheduler.schedule(fault.forMs, undo)
    return true
  }

  #recordEffect(fault: Fault, phases: readonly Phase[]): void {
    const { scheduler, trace } = this.#cluster
    const name = faultName(fault)
    trace.event(scheduler.nowMs, 'plan', name, 'took effect during', ...phases)
    this.#byKind[name] = (this.#byKind[name] ?? 0) + 1
    this.#coverage.record(name, phases)
  }

  #dispatch(fault: Exclude<Fault, { kind: 'split' | 'crash after' }>): EndFault {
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
        return this.#processes.inject(fault)
      case 'disk fault':
      case 'full':
      case 'hang':
      case 'fsync':
      case 'torn tail':
      case 'logs swapped':
        return this.#disks.inject(fault)
      case 'partition':
      case 'links':
      case 'link':
      case 'clog':
      case 'connections':
      case 'slow reader':
        return this.#network.inject(fault)
      case 'placement':
        return this.#placement.inject(fault)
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
      this.#recordEffect(fault, before)
      scheduler.schedule(fault.forMs, () => this.#restart(id))
    })
    return true
  }

  /**
   * Splits a range, and then immediately transfers the new range's leadership through the same client. This forces the
   * client to find the range before all nodes know of the split.
   */
  #split(key: string, done: () => void): void {
    const splitAt = rawKey(key)
    const { initialSplitKeys, nodes, scheduler } = this.#cluster
    this.#requestedSplits.push(splitAt)
    // The key may already be a range boundary: from the start, through another requested split, or through a size-based
    // split.
    const mayBeBoundary = () =>
      initialSplitKeys.includes(splitAt) ||
      this.#requestedSplits.filter((key) => key === splitAt).length > 1 ||
      'splitBytes' in this.#cluster.limitsHit
    const to = this.#random.pick(nodes).id as NodeId
    const transfer = (range: RangeId): void => {
      done()
      this.#client.transfer({ range, to }, { timeout: ADMIN_TIMEOUT_MS }).catch((error) => {
        // The voters may be changing.
        this.#checkAdminError(error, error.message.includes('holds no voter'))
      })
    }
    const requestSplit = (): void => {
      this.#client
        .split(splitAt, { timeout: ADMIN_TIMEOUT_MS })
        .then(transfer, (error) => this.#checkAdminError(error, mayBeBoundary()))
    }
    scheduler.schedule(0, requestSplit, true)
  }

  /**
   * Reports a failed admin call as a violation, unless the error is transient or the request may really have been
   * invalid.
   */
  #checkAdminError(error: unknown, mayBeInvalid: boolean): void {
    const code = error instanceof HoldfastError ? error.code : null
    const isRefusal = code === 'INVALID_ARGUMENT' || code === 'FAILED_PRECONDITION'
    if (code !== null && (TRANSIENT_ERRORS.has(code) || (isRefusal && mayBeInvalid))) return
    this.#cluster.report(`a split, or the leadership transfer after it, failed unexpectedly: ${error}`)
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

  #resolve(targets: readonly FaultTarget[]): number[] {
    const ids = targets.map((target) => (target === 'leader' ? (this.#cluster.busiestNode() ?? 1) : target))
    return [...new Set<number>(ids)]
  }
}

/**
 * Returns how long a fault may wait for a chance to take effect. Data loss and torn writes are rarely possible, so they
 * wait even if the plan does not say so.
 */
function waitMsOf({ during, waitMs, forMs, kind }: Fault): number {
  if (during !== undefined || waitMs !== undefined) return waitMs ?? WAIT_MS
  return kind === 'disk fault' || kind === 'torn tail' ? forMs : 0
}
