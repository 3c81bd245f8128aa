import { type ReplicaDescriptor, voterNodes } from '../../../../common/base/descriptor.js'
import type { NodeId, ReplicaId } from '../../../../common/base/ids.js'
import { isRepair, type PlacementRule } from '../../../../common/base/placement.js'
import type { MembershipView, ReplicasChange } from './next-change.js'

/**
 * The nodes on which a range should end up. It describes the target instead of the steps, so a duplicate or delayed
 * operation cannot remove a second voter.
 */
export interface PlacementGoal {
  readonly voters: readonly NodeId[]
  /** Nodes that should keep a permanent learner, unless they have a voter. */
  readonly standbys: readonly NodeId[]
  readonly rule: PlacementRule
}

export type MoveView = Omit<MembershipView, 'isLost'> & {
  /** Whether the node has agreed to take a replica. */
  acceptedInvite(node: NodeId): boolean
}

/** The nodes of the goal that have no replica yet. */
export function nodesToAdd({ replicas }: MoveView['descriptor'], { voters, standbys }: PlacementGoal): NodeId[] {
  return [...new Set([...voters, ...standbys])].filter((node) => !replicas.some((each) => each.node === node))
}

/**
 * Returns the next membership change towards the goal, or null. Use it only when `nextChange` has nothing to do. A new
 * node first gets a learner. Once that has caught up, a joint change swaps it for the outgoing voter. Learners that the
 * goal does not need are removed.
 */
export function nextMove(view: MoveView, goal: PlacementGoal): ReplicasChange | null {
  const { replicas, nextReplica } = view.descriptor
  const joint = enterJoint(view, goal)
  if (joint !== null) return { replicas: joint, nextReplica, replacement: null }
  const wanted = [...voterNodes(view.descriptor), ...goal.voters, ...goal.standbys]
  const kept = replicas.filter(({ node }) => wanted.includes(node))
  if (kept.length < replicas.length) return { replicas: kept, nextReplica, replacement: null }
  const node = nodesToAdd(view.descriptor, goal).find((each) => view.acceptedInvite(each))
  if (node === undefined) return null
  const learner = { replica: nextReplica, node, role: 'learner' } as const
  return { replicas: [...replicas, learner], nextReplica: (nextReplica + 1) as ReplicaId, replacement: null }
}

/**
 * Returns the replicas of the joint configuration that leads to the goal's voters. Returns null if the voters already
 * match, a new one has not caught up yet, or the change is unsafe.
 */
function enterJoint(view: MoveView, goal: PlacementGoal): readonly ReplicaDescriptor[] | null {
  const { replicas } = view.descriptor
  const voters = replicas.filter(({ role }) => role === 'voter')
  const staying = voters.filter(({ node }) => goal.voters.includes(node))
  const outgoing = voters.filter((each) => !staying.includes(each))
  const isNew = (node: NodeId) => goal.voters.includes(node) && !voters.some((each) => each.node === node)
  const incoming = replicas.filter(({ node, replica }) => isNew(node) && view.isCaughtUp(replica))
  const next = [...staying, ...incoming]
  if (next.length < goal.voters.length || outgoing.length + incoming.length === 0) return null
  if (!isSafe(view, goal.rule, { voters, next, outgoing })) return null
  return replicas.flatMap((each): ReplicaDescriptor[] => {
    if (incoming.includes(each)) return [{ ...each, role: 'incoming' }]
    if (outgoing.includes(each)) return [{ ...each, role: 'outgoing' }]
    return outgoing.some(({ node }) => node === each.node) ? [] : [each]
  })
}

/**
 * Whether the joint change keeps the range available. A configuration takes effect as soon as it is appended, and
 * cannot be undone if either of its two majorities is unresponsive. The allocator's information may be stale, so the
 * leader checks for itself:
 *
 * - Rebalancing is optional, so it requires all old and new voters to be caught up. A voter that leaves a full
 *   disk is exempt, because it may have stopped replicating.
 * - A voter that the allocator considers dead is not removed if it responds to this leader.
 * - A repair requires a caught-up majority of both the old and the new voters. It must not reduce the number of
 *   caught-up voters, unless all remaining voters are caught up.
 */
function isSafe(
  view: MoveView,
  rule: PlacementRule,
  { voters, next, outgoing }: Readonly<Record<'voters' | 'next' | 'outgoing', readonly ReplicaDescriptor[]>>,
): boolean {
  const live = (among: readonly ReplicaDescriptor[]) => among.filter(({ replica }) => view.isCaughtUp(replica)).length
  if (rule === 'capacity') return live(next) === next.length && 2 * live(voters) > voters.length
  if (!isRepair(rule)) return [...voters, ...next].every(({ replica }) => view.isCaughtUp(replica))
  if (rule === 'dead' && outgoing.some(({ replica }) => view.isResponsive(replica))) return false
  const hasMajorities = [voters, next].every((among) => 2 * live(among) > among.length)
  return hasMajorities && live(next) >= Math.min(live(voters), next.length)
}
