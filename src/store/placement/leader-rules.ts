import { META_RANGE } from '../../common/base/ids.js'
import { isLive, type RangeView } from './cluster-view.js'
import {
  minByScores,
  type NodePair,
  type ProjectedCluster,
  type ProjectedNode,
  type ProposedOperation,
  sharesMachine,
} from './projection.js'

// The allocator's rules for placing leaders. Each looks at one range and proposes an operation, or returns null.
// `planPlacement` runs them in priority order. `projection` is the cluster as it will be after the operations planned
// so far.
//
// Leaderships are balanced between nodes, because each has one main thread. A host is a machine, which may run several.

/**
 * A node sheds leaderships for load only if it is busier than this. Below that, keeping leaders together is cheaper,
 * because their writes share fsyncs.
 */
export const BUSY_PERCENT = 50
/** Nodes' leadership counts may differ by this number or by this fraction of the mean, whichever is larger. */
const COUNT_TOLERANCE = { absolute: 8, fraction: 0.4 }
/** A range with less than this fraction of its leader's load is not worth splitting. */
const HOT_RANGE_FRACTION = 1 / 5

/** The voters that could take over the leadership. */
export function transferTargets(
  { voters, leader, excludedNodes }: RangeView,
  projection: ProjectedCluster,
): ProjectedNode[] {
  return projection.eligibleNodes.filter(
    ({ node }) => node !== leader && voters.includes(node) && !excludedNodes.includes(node),
  )
}

/** Transfers the leadership away from a draining or decommissioning node. */
export function drain(range: RangeView, projection: ProjectedCluster): ProposedOperation | null {
  if (range.leader === null) return null
  const from = projection.node(range.leader)
  if (from.membership === 'active' || !isLive(from)) return null
  const to = bestSuccessor(range, transferTargets(range, projection))
  return to === undefined
    ? null
    : transfer({ from, to }, { rule: 'drain', reason: () => `node ${from.node} is ${from.membership}` })
}

/**
 * Transfers the leadership to a voter that ranks higher in the leader preference (decision 0034). A node that was
 * recently unresponsive has to wait, or one that keeps crashing would take down all ranges each time.
 *
 * The operation belongs to the rule `drain`, because nodes and clients reject rule names that they do not know.
 */
export function followPreference(range: RangeView, projection: ProjectedCluster): ProposedOperation | null {
  if (range.leader === null || range.isLeaderManual) return null
  const from = projection.node(range.leader)
  if (from.leaderRank === 0 || !isLive(from)) return null
  const better = transferTargets(range, projection).filter(
    ({ leaderRank, health }) => leaderRank < from.leaderRank && health === 'up',
  )
  const to = bestSuccessor(range, better)
  if (to === undefined) return null
  const reason = () => `the leader preference ranks node ${to.node} above node ${from.node}`
  return transfer({ from, to }, { rule: 'drain', reason })
}

/** In order of priority: preferred, not recently unresponsive ('joining'), least used. */
function bestSuccessor(range: RangeView, candidates: readonly ProjectedNode[]): ProjectedNode | undefined {
  return minByScores(candidates, ({ leaderRank, health, load, leaderships }) => [
    leaderRank,
    Number(health === 'joining'),
    range.load > 0 ? load : leaderships,
  ])
}

/** Transfers the leadership from a busy node to a less loaded one, if that clearly narrows the gap between them. */
export function balanceLoad(range: RangeView, projection: ProjectedCluster): ProposedOperation | null {
  const pair = findLoadTransfer(range, projection)
  // A transfer narrows the gap only if the gap exceeds the range's load. The margin on top, half of that load plus a
  // tenth of the mean, keeps fluctuations from moving the leadership back and forth.
  if (pair === null || pair.from.load - pair.to.load <= 1.5 * range.load + projection.mean.load / 10) return null
  return transfer(pair, { rule: 'load', reason: () => describeLoads(pair) })
}

/** Evens out the number of leaderships per node. It never worsens the load balance, so it cannot undo `balanceLoad`. */
export function balanceLeaderCount(range: RangeView, projection: ProjectedCluster): ProposedOperation | null {
  const tolerance = Math.max(COUNT_TOLERANCE.absolute, COUNT_TOLERANCE.fraction * projection.mean.leaderships)
  const leaderships = range.leader === null ? 0 : projection.node(range.leader).leaderships
  if (range.voters.every((node) => leaderships - projection.node(node).leaderships <= tolerance)) return null
  const pair = findTransfer(range, projection, 'leaderships')
  if (pair === null) return null
  const { from, to } = pair
  if (from.leaderships - to.leaderships <= tolerance) return null
  if (range.load > 0 && from.load - to.load < range.load) return null
  const reason = () => `node ${from.node} leads ${from.leaderships} ranges and node ${to.node} leads ${to.leaderships}`
  return transfer(pair, { rule: 'count', reason })
}

/**
 * Splits a hot range whose leader has more than twice the load of the best target. `balanceLoad` runs first, so this rule
 * sees only ranges whose transfer would not clearly help, typically because it would just move the hot spot.
 */
export function splitHotRange(range: RangeView, projection: ProjectedCluster): ProposedOperation | null {
  const pair = findLoadTransfer(range, projection)
  if (pair === null) return null
  const { from, to } = pair
  if (from.load <= 2 * to.load || range.load < HOT_RANGE_FRACTION * from.load) return null
  const reason = () =>
    `${describeLoads(pair)}; this range's load of ${range.load}/s is too high to move without a split`
  return { kind: 'split', from: from.node, to: null, rule: 'load', reason }
}

function findLoadTransfer(range: RangeView, projection: ProjectedCluster): NodePair | null {
  const pair = range.load > 0 ? findTransfer(range, projection, 'load') : null
  return pair !== null && pair.from.busyPercent > BUSY_PERCENT ? pair : null
}

/**
 * Returns the leader and the best transfer target on another host. Where replicas share a host, as in a development
 * cluster, they also share its disk, and leaders that stay together share fsyncs. The meta range is exempt, because the
 * allocator runs on its leader and would lose its in-memory state. The target is never less preferred than the leader,
 * so balancing cannot undo `followPreference`.
 */
function findTransfer(range: RangeView, projection: ProjectedCluster, by: 'load' | 'leaderships'): NodePair | null {
  if (range.leader === null || range.isLeaderPinned || range.range === META_RANGE) return null
  if (projection.countLive(range.voters) < range.voters.length) return null
  const from = projection.node(range.leader)
  const others = transferTargets(range, projection).filter(
    (to) => !sharesMachine(from, to) && to.health === 'up' && to.leaderRank <= from.leaderRank,
  )
  const to = minByScores(others, (node) => [node[by], -node.leaderships])
  return to === undefined ? null : { from, to }
}

function describeLoads({ from, to }: NodePair): string {
  const busy = `node ${from.node} is ${from.busyPercent}% busy`
  return `${busy} with a load of ${from.load}/s, and node ${to.node} has ${to.load}/s`
}

function transfer({ from, to }: NodePair, reason: Pick<ProposedOperation, 'rule' | 'reason'>): ProposedOperation {
  return { kind: 'transfer', from: from.node, to: to.node, ...reason }
}
