import { META_RANGE, type NodeId, type RangeId } from '../../common/base/ids.js'
import { describeOperation, formatMebibytes } from '../../common/base/placement.js'
import { type ClusterView, FULL_DISK, isBeingRemoved, type RangeView, whyIneligible } from './cluster-view.js'
import { drain, transferTargets } from './leader-rules.js'
import { CONCURRENCY_LIMITS, planUntilBalanced, previewOperations } from './plan.js'
import { ProjectedCluster, type ProjectedNode, sharesKernel, TOO_LITTLE_SPACE } from './projection.js'
import { describeVoterCount, rebalanceThreshold, repair } from './replica-rules.js'

// Explains the allocator's decisions to operators: which ranges have a placement problem, why a node cannot be emptied,
// and why a range is where it is. Nothing here changes the cluster.

const LISTED_RANGES_MAX = 5

/** Lists the ranges that have too few live voters, or are stuck on a draining or decommissioning node. */
export function findPlacementProblems(view: ClusterView): { range: RangeId; reason: string }[] {
  const projection = new ProjectedCluster(view, CONCURRENCY_LIMITS)
  return view.ranges.flatMap((range) => {
    const reason = findProblem(range, projection)
    return reason === null ? [] : [{ range: range.range, reason }]
  })
}

function findProblem(range: RangeView, projection: ProjectedCluster): string | null {
  const { voters, leader } = range
  const live = projection.countLive(voters)
  if (2 * live <= voters.length) return `only ${live} of ${voters.length} voters are live, so the range has no quorum`
  const starved = range.fullNodes.find((node) => voters.includes(node))
  const areAllActive = voters.every((node) => projection.node(node).membership === 'active')
  if (live >= projection.replicas && areAllActive && starved === undefined) return null
  const hasTarget = projection.targets(range).length > 0
  const noTarget = `, and ${describeLackOfTargets(range, projection)}`
  if (live < projection.replicas) {
    if (live < voters.length) return `${live} of ${voters.length} voters are live${hasTarget ? '' : noTarget}`
    const hasDecommissioned = projection.nodes.some(({ membership }) => membership === 'decommissioned')
    const hint = hasDecommissioned
      ? '; to reuse a decommissioned node, run `holdfast node decommission N --cancel`'
      : ''
    return `${describeVoterCount(range, projection)}${hasTarget ? '' : noTarget + hint}`
  }
  if (starved !== undefined) return `node ${starved} has no room for the range's snapshot${hasTarget ? '' : noTarget}`
  const leaving = voters.find((node) => isBeingRemoved(projection.node(node)))
  if (leaving !== undefined && !hasTarget) return `a voter must move off node ${leaving}${noTarget}`
  const isStuck =
    leader !== null &&
    projection.node(leader).membership === 'draining' &&
    transferTargets(range, projection).length === 0
  return isStuck ? `node ${leader} is draining, and no other voter can lead` : null
}

function describeLackOfTargets(range: RangeView, projection: ProjectedCluster): string {
  const lacksRoom = (node: ProjectedNode): boolean => {
    const obstacle = range.voters.includes(node.node) ? null : projection.whyNotTarget(range, node)
    return obstacle === FULL_DISK || obstacle === TOO_LITTLE_SPACE
  }
  const nodes = projection.nodes.filter(lacksRoom).map(({ node }) => node)
  if (nodes.length === 0) return 'no other node can take a replica'
  const where = `${nodes.length === 1 ? 'node' : 'nodes'} ${nodes.join(', ')}`
  return `no other node has room for a replica: free disk space on ${where}, or add a node`
}

/** Explains why the node cannot shed all its leaderships (draining) or replicas (decommissioning); null if it can. */
export function whyCannotVacate(
  view: ClusterView,
  node: NodeId,
  membership: 'draining' | 'decommissioning',
): string | null {
  // Simulate the allocator with the node in its new state, ignoring recent failures, and see what is left behind.
  const nodes = view.nodes.map((each) => (each.node === node ? { ...each, membership } : each))
  const { end } = planUntilBalanced(
    { ...view, nodes, ranges: view.ranges.map((range) => ({ ...range, excludedNodes: [] })) },
    { rules: [membership === 'decommissioning' ? repair : drain] },
  )
  const projection = new ProjectedCluster(end, CONCURRENCY_LIMITS)
  const stuck = end.ranges.filter(({ voters, leader }, index) => {
    if (membership === 'draining') return leader === node
    // A range of this node also counts as stuck if it ends up with fewer voters than the replication factor.
    const isShort = voters.length < end.replicas && view.ranges[index]!.voters.includes(node)
    return isShort || voters.some((each) => isBeingRemoved(projection.node(each)))
  })
  const [first] = stuck
  if (first === undefined) return null
  const more = stuck.length > LISTED_RANGES_MAX ? ` and ${stuck.length - LISTED_RANGES_MAX} more` : ''
  const ids = stuck.slice(0, LISTED_RANGES_MAX).map(({ range }) => range)
  const rangeList = `${stuck.length === 1 ? 'range' : 'ranges'} ${ids.join(', ')}${more}`
  if (membership === 'draining') return `no other voter could lead ${rangeList}`
  if (!projection.canOperateOn(first))
    return `${rangeList} could not move. Range ${first.range}: ${findProblem(first, projection)}`
  const others = projection.nodes.filter((each) => each.node !== node && each.membership !== 'decommissioned')
  const obstacles = others.map((each) => `node ${each.node} ${projection.whyNotTarget(first, each)}`).join(', ')
  const reason = `Range ${first.range} needs ${end.replicas}, but ${obstacles || 'there is no other node'}`
  return `no other node can take the replicas of ${rangeList}. ${reason}. Add a node first`
}

/** The lines of `holdfast range explain`: where the range is, where it is moving, and why not to the other nodes. */
export function explainPlacement(view: ClusterView, range: RangeView): string[] {
  const projection = new ProjectedCluster({ ...view, running: [] }, CONCURRENCY_LIMITS)
  const [open, planned] = [view.running, previewOperations(view)].map((all) =>
    all.filter((each) => each.range === range.range),
  )
  const size = range.bytes === null ? 'size not measured' : formatMebibytes(range.bytes)
  const problem = findProblem(range, projection)
  const operations = [
    ...open!.map(
      (operation) => `running: ${describeOperation(operation)}: ${operation.reason} (rule: ${operation.rule})`,
    ),
    ...planned!.map(
      (operation) => `planned: ${describeOperation(operation)}: ${operation.reason} (rule: ${operation.rule})`,
    ),
  ]
  const targets = [...open!, ...planned!].map(({ to }) => to)
  const nodes = projection.nodes.filter(({ membership }) => membership !== 'decommissioned')
  return [
    `range ${range.range}: ${size}, load ${range.load}/s, ${range.voters.length} of ${view.replicas} voters`,
    ...(problem === null ? [] : [problem]),
    ...explainPreference(range, projection),
    ...nodes.map((node) => {
      const other = () => (targets.includes(node.node) ? 'will receive a voter' : whyNoVoter(range, node, projection))
      const part = range.voters.includes(node.node) ? describeVoter(range, node) : other()
      const first = nodes.find((each) => each.host !== node.host && sharesKernel(each, node))
      const machine = first === undefined ? [] : [`on the machine of node ${first.node}`]
      const facts = [...node.locality, ...machine, `weight ${formatMebibytes(node.weight)}`]
      return `node ${node.node} (${facts.join(', ')}) ${part}`
    }),
    ...(operations.length > 0 ? operations : ['no operation is planned for this range']),
  ]
}

/** Explains why each node that the leader preference ranks above the range's leader does not lead. */
function explainPreference(range: RangeView, projection: ProjectedCluster): string[] {
  if (range.leader === null) return []
  const { leaderRank } = projection.node(range.leader)
  const obstacleOf = (node: ProjectedNode): string => {
    if (!range.voters.includes(node.node)) return 'it has no voter'
    if (range.isLeaderManual) return 'the leader was chosen manually'
    if (range.excludedNodes.includes(node.node)) return 'it recently failed to take over'
    return `it ${whyIneligible(node) ?? (node.health === 'up' ? 'has not taken over yet' : 'is back for less than a minute')}`
  }
  return projection.nodes
    .filter((node) => node.leaderRank < leaderRank && node.membership !== 'decommissioned')
    .map((node) => `node ${node.node} is preferred as the leader, but ${obstacleOf(node)}`)
}

function describeVoter({ leader, isLeaderPinned, pinnedNodes }: RangeView, { node, health }: ProjectedNode): string {
  if (health === 'suspect')
    return 'has a voter but is not responding; the voter stays until the node is declared dead (--dead-after)'
  if (health === 'dead') return 'has a voter but is dead'
  if (node === leader)
    return isLeaderPinned
      ? 'is the leader and will not be rebalanced: it was chosen manually or recently'
      : 'is the leader'
  return pinnedNodes.includes(node) ? 'has a voter that arrived recently and will not be rebalanced yet' : 'has a voter'
}

/** Explains why the allocator puts no voter of the range on this node, as the rest of a sentence about the node. */
function whyNoVoter(range: RangeView, node: ProjectedNode, projection: ProjectedCluster): string {
  const whyNotTarget = projection.whyNotTarget(range, node)
  if (whyNotTarget !== null) return whyNotTarget
  const { voters } = range
  const isWorse = (from: NodeId) => projection.overlapChange(voters, projection.node(from), node) > 0
  if (voters.every(isWorse)) return 'would share more failure domains with the other voters'
  // Rebalancing evens out the nodes' weights (roughly, their bytes). The meta range has no weight, so it is exempt.
  if (range.range === META_RANGE) return 'could take a voter'
  const minimum = formatMebibytes(node.weight + node.unmeasuredWeight + rebalanceThreshold(range, projection))
  return `has no voter; rebalancing would move one here from a node with a weight above ${minimum}`
}
