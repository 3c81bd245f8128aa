import type { NodeId } from '../../common/base/ids.js'
import { formatMebibytes, pluralize } from '../../common/base/placement.js'
import { isBeingRemoved, isLive, type RangeView } from './cluster-view.js'
import {
  minByScores,
  type NodePair,
  type ProjectedCluster,
  type ProjectedNode,
  type ProposedOperation,
  sharesMachine,
  weightOf,
} from './projection.js'

// The allocator's rules for placing replicas. Each looks at one range and proposes a move, or returns null.
// `planPlacement` runs them in priority order. `projection` is the cluster as it will be after the operations planned
// so far.
//
// A node's weight is the size of its voters in bytes, plus a constant for each. Overlap scores the failure domains,
// such as region and zone, that voters share: lower is better.

/** A node sheds replicas once they fill more than this fraction of its disk. */
const SHED_DISK_FRACTION = 0.85

export function describeVoterCount({ voters }: RangeView, { replicas }: ProjectedCluster): string {
  return `the range has ${pluralize(voters.length, 'voter')} but should have ${replicas}`
}

/** Replaces voters on dead or decommissioning nodes, and adds or removes voters to match the replication factor. */
export function repair(range: RangeView, projection: ProjectedCluster): ProposedOperation | null {
  const voters = range.voters.map((node) => projection.node(node))
  const count = () => describeVoterCount(range, projection)
  if (voters.length > projection.replicas) {
    // Choose the voter to remove. In order of priority: unresponsive, being decommissioned, most overlap, most weight.
    const from = minByScores(voters, (node) => [
      Number(isLive(node)),
      Number(!isBeingRemoved(node)),
      -projection.overlapWithVoters(node, range.voters),
      -node.weight,
    ])!
    return { kind: 'move', from: from.node, to: null, rule: 'replication', reason: count }
  }
  const lost = voters.find(({ health }) => health === 'dead') ?? voters.find(isBeingRemoved)
  if (lost === undefined && voters.length === projection.replicas) return null
  const from = lost?.node ?? null
  const to = bestReplacement(range, projection, from)
  if (to === undefined) return null
  if (lost === undefined) return { kind: 'move', from, to, rule: 'replication', reason: count }
  const rule = isBeingRemoved(lost) ? 'decommissioning' : 'dead'
  return { kind: 'move', from, to, rule, reason: () => `node ${from} is ${rule}` }
}

/** The best node for a new voter that takes the place of the one on `from`, if any. */
function bestReplacement(range: RangeView, projection: ProjectedCluster, from: NodeId | null): NodeId | undefined {
  // In order of priority: has not failed, least overlap, already has a learner, least weight.
  return minByScores(projection.targets(range), (target) => [
    Number(range.failedNodes.includes(target.node)),
    projection.overlapWithVoters(target, range.voters, from),
    Number(!range.learners.includes(target.node)),
    target.weight,
  ])?.node
}

/**
 * Handles a learner left over from a move that a split or an allocator failover interrupted. The learner replaces a
 * voter if that does not hurt the balance, and is otherwise removed. While a voter is suspect (unresponsive, but not
 * yet declared dead), the learner stays as a possible replacement.
 */
export function resolveLearners(range: RangeView, projection: ProjectedCluster): ProposedOperation | null {
  if (range.learners.length === 0) return null
  const isAnySuspect = range.voters.some((node) => projection.node(node).health === 'suspect')
  if (isAnySuspect && !range.learners.some((node) => isBeingRemoved(projection.node(node)))) return null
  const isGain = (from: ProjectedNode, to: ProjectedNode) => from.weight - to.weight >= weightOf(range)
  const swap = bestSwap(range, projection, (from, to) => range.learners.includes(to.node) && isGain(from, to))
  const reason = () => `an interrupted move left a learner on node ${range.learners.join(', ')}`
  // A move with neither `from` nor `to` only drops the learners.
  return swap === null
    ? { kind: 'move', from: null, to: null, rule: 'unfinished', reason }
    : move(swap, 'unfinished', reason)
}

/** Moves a voter to a node that shares fewer failure domains with the other voters. */
export function spread(range: RangeView, projection: ProjectedCluster): ProposedOperation | null {
  const { voters } = range
  if (voters.every((node) => projection.overlapWithVoters(projection.node(node), voters) === 0)) return null
  const swap = bestSwap(
    range,
    projection,
    (from, to) => !sharesMachine(from, to) && projection.overlapChange(voters, from, to) < 0,
  )
  return swap && move(swap, 'spread', () => `node ${swap.to.node} shares fewer failure domains with the other voters`)
}

/**
 * Moves a voter whose node has no room for the snapshot that it needs, such as one that came back with a new disk. Until
 * then the range has a copy too few, so this move may reduce diversity, like any repair.
 */
export function replaceStarvedVoter(range: RangeView, projection: ProjectedCluster): ProposedOperation | null {
  const from = range.fullNodes.find((node) => range.voters.includes(node))
  const to = from === undefined ? undefined : bestReplacement(range, projection, from)
  if (from === undefined || to === undefined || projection.countLive(range.voters) < range.voters.length) return null
  return { kind: 'move', from, to, rule: 'capacity', reason: () => `node ${from} has no room for the range's snapshot` }
}

/** Moves replicas off nearly full nodes. It uses replica sizes, because actual disk usage lags behind deletions. */
export function relieveFullDisks(range: RangeView, projection: ProjectedCluster): ProposedOperation | null {
  if (weightOf(range) === 0 || !projection.nodes.some(isNearlyFull)) return null
  const swap = bestSwap(range, projection, isNearlyFull)
  return (
    swap &&
    move(
      swap,
      'capacity',
      () => `${describeWeight(swap.from)} on a disk of ${formatMebibytes(swap.from.capacityBytes!)}`,
    )
  )
}

function isNearlyFull({ weight, capacityBytes }: ProjectedNode): boolean {
  return capacityBytes !== null && weight > SHED_DISK_FRACTION * capacityBytes
}

function describeWeight({ node, weight }: ProjectedNode): string {
  return `node ${node} has a weight of ${formatMebibytes(weight)}`
}

/**
 * The weight difference between two nodes above which moving this range is worthwhile. A move reduces the difference by
 * twice the range's weight. The margin of a tenth of the mean keeps replicas from moving back and forth.
 */
export function rebalanceThreshold(range: RangeView, projection: ProjectedCluster): number {
  return 2 * weightOf(range) + projection.mean.weight / 10
}

/** Moves a replica to a node that stores significantly less. */
export function balanceBytes(range: RangeView, projection: ProjectedCluster): ProposedOperation | null {
  if (range.bytes === null || weightOf(range) === 0) return null
  const threshold = rebalanceThreshold(range, projection)
  const exceedsThreshold = (from: ProjectedNode, to: ProjectedNode) =>
    from.weight - to.weight - to.unmeasuredWeight > threshold
  const swap = bestSwap(
    range,
    projection,
    (from, to) =>
      exceedsThreshold(from, to) &&
      !range.pinnedNodes.includes(from.node) &&
      keepsPreferredVoter(range, projection, { from, to }),
  )
  return swap && move(swap, 'bytes', () => `${describeWeight(swap.from)}, ${describeWeight(swap.to)}`)
}

/** Whether the range still has a voter that ranks as high in the leader preference after the move. */
function keepsPreferredVoter({ voters }: RangeView, projection: ProjectedCluster, { from, to }: NodePair): boolean {
  if (to.leaderRank <= from.leaderRank) return true
  return voters.some((node) => node !== from.node && projection.node(node).leaderRank <= from.leaderRank)
}

/**
 * Returns the best move that satisfies `isWanted` without reducing diversity. Returns null unless all voters are live.
 */
function bestSwap(
  range: RangeView,
  projection: ProjectedCluster,
  isWanted: (from: ProjectedNode, to: ProjectedNode) => boolean,
): NodePair | null {
  const { voters, leader, learners } = range
  const swaps: NodePair[] = []
  for (const to of projection.eligibleNodes) {
    for (const voter of voters) {
      const from = projection.node(voter)
      if (
        isWanted(from, to) &&
        projection.whyNotTarget(range, to) === null &&
        projection.overlapChange(voters, from, to) <= 0
      )
        swaps.push({ from, to })
    }
  }
  if (swaps.length === 0 || projection.countLive(voters) < voters.length) return null
  // In order of priority: a target that has not failed, least overlap, a target that has a learner, the widest gap in
  // weight, not moving the leader.
  return minByScores(swaps, ({ from, to }) => [
    Number(range.failedNodes.includes(to.node)),
    projection.overlapChange(voters, from, to),
    Number(!learners.includes(to.node)),
    to.weight - from.weight,
    Number(from.node === leader),
  ])!
}

function move(
  { from, to }: NodePair,
  rule: ProposedOperation['rule'],
  reason: ProposedOperation['reason'],
): ProposedOperation {
  return { kind: 'move', from: from.node, to: to.node, rule, reason }
}
