import type { Generation, NodeId, RangeId } from '../../../../common/base/ids.js'
import { describeOperation, isRepair } from '../../../../common/base/placement.js'
import type { Logger } from '../../../../common/base/ports.js'
import {
  type AllocatorOperation,
  isBeingRemoved,
  isLive,
  type NodeView,
  type RangeView,
  whyIneligible,
} from '../../../placement/cluster-view.js'

/** An operation that shows no effect for this long is aborted. */
const TIMEOUT_MS = { move: 30_000, transfer: 10_000, split: 60_000 }
/**
 * A move is late after its timeout plus the time to copy the range at this fraction of the snapshot rate, which it
 * shares with other moves. The size at the start counts, or the move of a growing range would never be late.
 */
const LATE_RATE_FRACTION = 1 / 16
/** A move whose learner already exists is aborted only after this long, plus the time to copy the range at this rate. */
const STARTED_MOVE = { timeoutMs: 600_000, bytesPerMs: 4 }
const PINNED_MS = 600_000
const EXCLUDED_MS = 30_000
const FAILED_MS = 3_600_000
const HISTORY_MAX = 50

/** The current state of a range and of the nodes, against which an operation's progress is checked. */
export interface RangeObservation {
  readonly range: RangeView
  readonly generation: Generation
  node(id: NodeId): NodeView
}

interface RunningOperation {
  readonly operation: AllocatorOperation
  readonly before: Omit<RangeObservation, 'node'>
  readonly startedAtMs: number
}

interface Cooldown {
  readonly kind: 'replicaPinned' | 'leaderPinned' | 'excluded' | 'failed'
  readonly node: NodeId
  readonly untilMs: number
}

type Cooldowns = Pick<RangeView, 'pinnedNodes' | 'isLeaderPinned' | 'excludedNodes' | 'failedNodes'>
const NO_COOLDOWNS: Cooldowns = { pinnedNodes: [], isLeaderPinned: false, excludedNodes: [], failedNodes: [] }
const COOLDOWN_MS = { replicaPinned: PINNED_MS, leaderPinned: PINNED_MS, excluded: EXCLUDED_MS, failed: FAILED_MS }

/**
 * Tracks the allocator's operations (replica moves, leadership transfers and splits), at most one per range. Each ends
 * by completing, by timing out, or by being withdrawn because the cluster has changed.
 *
 * An operation can leave a cooldown on its range. A rebalanced replica or leader is "pinned" to its new node, so that
 * it does not move back and forth. The target node of an operation that timed out is "excluded", so that another is
 * tried. A move can take longer to fail than that lasts, so its target also counts as "failed", and is tried last.
 */
export class OperationTracker {
  readonly #logger: Logger
  readonly #nowMs: () => number
  readonly #snapshotBytesPerSecond: () => number
  readonly #running = new Map<RangeId, RunningOperation>()
  readonly #cooldowns = new Map<RangeId, readonly Cooldown[]>()
  /** The most recently completed operations, newest first. */
  completed: readonly AllocatorOperation[] = []
  /** Incremented when an operation ends or becomes late, or a cooldown expires. */
  revision = 0

  constructor(logger: Logger, nowMs: () => number, snapshotBytesPerSecond: () => number) {
    this.#snapshotBytesPerSecond = snapshotBytesPerSecond
    this.#logger = logger
    this.#nowMs = nowMs
  }

  get running(): AllocatorOperation[] {
    return [...this.#running.values()].map(({ operation }) => operation)
  }

  cooldownsOf(range: RangeId): Cooldowns {
    const cooldowns = this.#cooldowns.get(range)
    if (cooldowns === undefined) return NO_COOLDOWNS
    const nodes = (of: Cooldown['kind']) => cooldowns.filter(({ kind }) => kind === of).map(({ node }) => node)
    return {
      pinnedNodes: nodes('replicaPinned'),
      isLeaderPinned: nodes('leaderPinned').length > 0,
      excludedNodes: nodes('excluded'),
      failedNodes: nodes('failed'),
    }
  }

  start(operation: AllocatorOperation, before: RangeObservation): void {
    this.#running.set(operation.range, { operation, before, startedAtMs: this.#nowMs() })
    this.#log('placement operation started', operation)
  }

  checkProgress(observe: (range: RangeId) => RangeObservation): void {
    for (const [range, running] of this.#running) {
      const current = observe(range)
      if (isDone(running, current)) this.#complete(running.operation)
      else if (!isStillWanted(running, current)) this.withdraw(running.operation)
      else this.#checkAge(running, current)
    }
  }

  withdraw(operation: AllocatorOperation): void {
    this.#end('placement operation withdrawn', operation)
  }

  expireCooldowns(): void {
    const nowMs = this.#nowMs()
    for (const [range, cooldowns] of this.#cooldowns) {
      const remaining = cooldowns.filter(({ untilMs }) => untilMs > nowMs)
      if (remaining.length < cooldowns.length) this.revision++
      if (remaining.length > 0) this.#cooldowns.set(range, remaining)
      else this.#cooldowns.delete(range)
    }
  }

  #checkAge(running: RunningOperation, { range }: RangeObservation): void {
    const { kind, to, bytes, reason, isLate } = running.operation
    const ageMs = this.#nowMs() - running.startedAtMs
    const hasBegun = kind === 'move' && (range.isJoint || (to !== null && range.learners.includes(to)))
    if (isStuck(running.operation, range, ageMs)) return this.#abort(running.operation)
    const startedTimeoutMs = STARTED_MOVE.timeoutMs + Math.max(bytes, range.bytes ?? 0) / STARTED_MOVE.bytesPerMs
    if (ageMs > (hasBegun ? startedTimeoutMs : TIMEOUT_MS[kind])) return this.#abort(running.operation)
    const lateMs = TIMEOUT_MS[kind] + (1_000 * bytes) / (LATE_RATE_FRACTION * this.#snapshotBytesPerSecond())
    if (isLate || ageMs <= lateMs) return
    const operation = {
      ...running.operation,
      isLate: true,
      reason: `${reason}; running late: check the logs of the range's leader and the target node`,
    }
    this.#running.set(operation.range, { ...running, operation })
    this.revision++
    this.#log('placement operation late', operation)
  }

  #complete(operation: AllocatorOperation): void {
    const { range, kind, rule, to } = operation
    if (to !== null && !isRepair(rule) && rule !== 'drain')
      this.#addCooldown(range, kind === 'move' ? 'replicaPinned' : 'leaderPinned', to)
    this.completed = [operation, ...this.completed].slice(0, HISTORY_MAX)
    this.#end('placement operation completed', operation)
  }

  #abort(operation: AllocatorOperation): void {
    if (operation.kind === 'split') this.#addCooldown(operation.range, 'leaderPinned', operation.from!)
    else if (operation.to !== null) this.#addCooldown(operation.range, 'excluded', operation.to)
    if (operation.kind === 'move' && operation.to !== null) this.#addCooldown(operation.range, 'failed', operation.to)
    this.#end('placement operation aborted', operation)
  }

  #addCooldown(range: RangeId, kind: Cooldown['kind'], node: NodeId): void {
    const untilMs = this.#nowMs() + COOLDOWN_MS[kind]
    const others = (this.#cooldowns.get(range) ?? []).filter((each) => each.kind !== kind || each.node !== node)
    this.#cooldowns.set(range, [...others, { kind, node, untilMs }])
  }

  #end(message: string, operation: AllocatorOperation): void {
    this.#running.delete(operation.range)
    this.revision++
    this.#log(message, operation)
  }

  #log(message: string, operation: AllocatorOperation): void {
    this.#logger.log('info', message, {
      range: operation.range,
      operation: describeOperation(operation),
      reason: operation.reason,
    })
  }
}

/**
 * Whether the range's leader reports that the move's target makes no progress. A report of a stall may stem from an
 * earlier move to the same node, so a new move gets some time.
 */
function isStuck({ kind, to }: AllocatorOperation, range: RangeView, ageMs: number): boolean {
  if (kind !== 'move' || to === null || !range.learners.includes(to)) return false
  return range.fullNodes.includes(to) || (range.stalledNodes.includes(to) && ageMs > TIMEOUT_MS.move)
}

function isDone({ operation, before }: RunningOperation, { range, generation }: RangeObservation): boolean {
  if (operation.kind === 'split') return generation > before.generation
  if (operation.kind === 'transfer') return range.leader === operation.to
  return !range.isJoint && range.learners.length === 0 && areSame(range.voters, operation.voters)
}

/**
 * Whether the operation is still possible and useful. If not, it is withdrawn, so that it does not hold up others.
 *
 * It is possible while the range has a live majority, nothing else has changed its voters, and the target node is
 * eligible. An operation that vacates a node is useful while that node is still down, being removed, draining or less
 * preferred. Mere rebalancing stops as soon as any voter is down, to make way for the repair.
 */
function isStillWanted({ operation, before }: RunningOperation, { range, node }: RangeObservation): boolean {
  const { kind, rule, from, to } = operation
  const live = range.voters.filter((each) => isLive(node(each))).length
  if (2 * live <= range.voters.length) return false
  if (kind === 'move' && areSame(range.voters, operation.voters)) return true
  if (!areSame(range.voters, before.range.voters) || (to !== null && whyIneligible(node(to)) !== null)) return false
  if (kind !== 'move' && range.leader !== from) return false
  if (rule === 'dead') return !isLive(node(from!))
  if (rule === 'decommissioning') return isBeingRemoved(node(from!))
  if (rule === 'drain') {
    const isPreferred = node(to!).leaderRank < node(from!).leaderRank && !range.isLeaderManual
    return isPreferred || node(from!).membership !== 'active'
  }
  if (kind === 'transfer' && node(to!).leaderRank > node(from!).leaderRank) return false
  if (kind !== 'move' && (range.isLeaderPinned || node(from!).membership !== 'active')) return false
  return rule === 'replication' || live === range.voters.length
}

function areSame(a: readonly NodeId[], b: readonly NodeId[]): boolean {
  return a.length === b.length && a.every((node) => b.includes(node))
}
