import { type AllocatorOperation, type ClusterView, type NodeView, rangeAfter } from './cluster-view.js'
import { balanceLeaderCount, balanceLoad, drain, followPreference, splitHotRange } from './leader-rules.js'
import { type ConcurrencyLimits, ProjectedCluster } from './projection.js'
import {
  balanceBytes,
  relieveFullDisks,
  repair,
  replaceStarvedVoter,
  resolveLearners,
  spread,
} from './replica-rules.js'

/**
 * The limits on moves match the number of snapshots that a node receives and sends concurrently. The limit on leader
 * operations lets the allocator transfer about 16 leaderships a second.
 */
export const CONCURRENCY_LIMITS: ConcurrencyLimits = { movesIn: 2, movesOut: 4, leaderOperations: 16 }
/** The maximum number of operations in a preview. */
const PLANNED_MAX = 1_000

/** The placement rules, highest priority first. Each looks at one range and may propose an operation. */
const RULES = [
  repair,
  replaceStarvedVoter,
  spread,
  resolveLearners,
  relieveFullDisks,
  drain,
  followPreference,
  balanceLoad,
  balanceLeaderCount,
  balanceBytes,
  splitHotRange,
]

/**
 * The allocator's decision function. Applies the rules in priority order and returns the operations to start, at most
 * one per range (decision 0034). It is pure: everything it knows is in `view`.
 *
 * Rebalancing terminates because each operation lowers one of these quantities without raising an earlier one:
 * 1. missing, surplus or lost voters, and those without room for their snapshot
 * 2. failure domains shared between voters
 * 3. leftover learners
 * 4. bytes above the disks' limits
 * 5. the sum of squared node weights (a node's weight is roughly the size of its replicas)
 * 6. leaderships on draining nodes, then the leaders' ranks in the leader preference
 * 7. the sum of squared node loads, then of squared leadership counts
 */
export function planPlacement(
  view: ClusterView,
  { limits = CONCURRENCY_LIMITS, rules = RULES } = {},
): readonly AllocatorOperation[] {
  const projection = new ProjectedCluster(view, limits)
  // Only a limited number of operations can run at a time, so ranges with the fewest live voters go first.
  let candidates = view.ranges
    .filter((range) => projection.canOperateOn(range))
    .sort((a, b) => projection.countLive(a.voters) - projection.countLive(b.voters))
  for (const rule of rules) {
    // Once a rule has matched, later rules skip the range, even if the concurrency limits postpone its operation.
    candidates = candidates.filter((range) => {
      const proposal = rule(range, projection)
      if (proposal !== null) projection.tryAdd(range, proposal)
      return proposal === null
    })
  }
  return projection.operations
}

/** The view as it will be once its running operations have completed. */
export function withOperationsCompleted(view: ClusterView): ClusterView {
  const operations = new Map(view.running.map((operation) => [operation.range, operation]))
  const ranges = view.ranges.map((range) => {
    const operation = operations.get(range.range)
    if (operation !== undefined) return rangeAfter(range, operation)
    return range.isJoint ? { ...range, isJoint: false } : range
  })
  const nodes = view.nodes.map((node) => withMovesReceived(node, view.running))
  return { ...view, nodes, ranges, running: [] }
}

/** A move out of the node adds no free space here, because the data is deleted only later. */
function withMovesReceived(node: NodeView, operations: readonly AllocatorOperation[]): NodeView {
  if (node.availableBytes === null) return node
  const incoming = operations.filter(({ kind, to }) => kind === 'move' && to === node.node)
  const availableBytes = incoming.reduce((left, { bytes }) => left - bytes, node.availableBytes)
  return { ...node, availableBytes: Math.max(0, availableBytes) }
}

/**
 * Simulates `planPlacement` until it has nothing left to do. Returns the operations that would follow the running ones,
 * and the final view. This blocks the event loop, so callers limit the rules or the number of operations.
 */
export function planUntilBalanced(
  view: ClusterView,
  { rules = RULES, operationsMax = Number.POSITIVE_INFINITY } = {},
): { readonly operations: readonly AllocatorOperation[]; readonly end: ClusterView } {
  const limits = { movesIn: operationsMax, movesOut: operationsMax, leaderOperations: operationsMax }
  let operations: readonly AllocatorOperation[] = []
  let end = withOperationsCompleted(view)
  while (operations.length < operationsMax) {
    const running = planPlacement(end, { limits, rules })
    if (running.length === 0) break
    operations = operations.concat(running)
    end = withOperationsCompleted({ ...end, running })
  }
  return { operations, end }
}

/** The next operations that the allocator would start if nothing else changed, for `holdfast placement status --plan`. */
export function previewOperations(view: ClusterView): readonly AllocatorOperation[] {
  return planUntilBalanced(view, { operationsMax: PLANNED_MAX }).operations.slice(0, PLANNED_MAX)
}

/** The running replica moves, and all that would follow if nothing else changed. */
export function remainingMoves(view: ClusterView): readonly AllocatorOperation[] {
  const { operations } = planUntilBalanced(view, {
    rules: [repair, replaceStarvedVoter, spread, resolveLearners, relieveFullDisks, balanceBytes],
  })
  return [...view.running, ...operations].filter(({ kind }) => kind === 'move')
}
