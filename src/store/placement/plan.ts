import { type ConcurrencyLimits, Projection } from './projection.js'
import { balanceLeaderCount, balanceLoad, drain, splitHotRange } from './leader-rules.js'
import { rangeAfter, type AllocatorOperation, type ClusterView } from './cluster-view.js'
import { balanceBytes, resolveLearners, relieveFullDisks, repair, spread } from './replica-rules.js'

/** As many moves as a node takes and sends snapshots at once. */
export const CONCURRENCY_LIMITS: ConcurrencyLimits = { movesIn: 2, movesOut: 4, leaderOperations: 16 }
const PLANNED_MAX = 1_000

const RULES = [repair, spread, resolveLearners, relieveFullDisks, drain, balanceLoad, balanceLeaderCount, balanceBytes, splitHotRange]

/**
 * The orders to give besides the open ones, at most one for a range (decision 0034).
 *
 * Why orders end: each lowers one of these numbers, and raises none before it. Voters that are missing, surplus or
 * lost; shared failure domains; learners left behind; bytes above what disks should hold; the sum of the squares of the
 * nodes' weights; leads on draining nodes; the sums of the squares of the hosts' loads, and of their leads.
 */
export function planPlacement(view: ClusterView, { bounds: limits = CONCURRENCY_LIMITS, rules = RULES } = {}): readonly AllocatorOperation[] {
  const projection = new Projection(view, limits)
  // Those with the fewest live voters get the free slots.
  let candidates = view.ranges
    .filter((range) => projection.canOperateOn(range))
    .sort((a, b) => projection.countLive(a.voters) - projection.countLive(b.voters))
  for (const rule of rules) {
    // A range that has to wait for a slot gets nothing from later rules either.
    candidates = candidates.filter((range) => {
      const proposal = rule(range, projection)
      if (proposal !== null) projection.tryAdd(range, proposal)
      return proposal === null
    })
  }
  return projection.operations
}

/** The picture once its open orders are done. */
export function withOperationsCompleted(view: ClusterView): ClusterView {
  const operations = new Map(view.running.map((operation) => [operation.range, operation]))
  const ranges = view.ranges.map((range) => {
    const operation = operations.get(range.range)
    if (operation !== undefined) return rangeAfter(range, operation)
    return range.isJoint ? { ...range, isJoint: false } : range
  })
  return { ...view, ranges, running: [] }
}

/**
 * Runs `arrange` on its own results until it is silent: the orders after the open ones, and where they lead. This holds up
 * a node's loop, so callers limit the rules or the number of orders.
 */
export function planUntilBalanced(
  view: ClusterView,
  { rules = RULES, ordersMax: operationsMax = Number.POSITIVE_INFINITY } = {},
): { readonly operations: readonly AllocatorOperation[]; readonly end: ClusterView } {
  const limits = { movesIn: operationsMax, movesOut: operationsMax, leaderOperations: operationsMax }
  let operations: readonly AllocatorOperation[] = []
  let end = withOperationsCompleted(view)
  while (operations.length < operationsMax) {
    const running = planPlacement(end, { bounds: limits, rules })
    if (running.length === 0) break
    operations = operations.concat(running)
    end = withOperationsCompleted({ ...end, running })
  }
  return { operations, end }
}

/** The first orders that would follow if nothing else changed. */
export function previewOperations(view: ClusterView): readonly AllocatorOperation[] {
  return planUntilBalanced(view, { ordersMax: PLANNED_MAX }).operations.slice(0, PLANNED_MAX)
}
