import { type ReplicaDescriptor, voterNodes } from '../../../common/base/descriptor.js'
import type { NodeId, ReplicaId } from '../../../common/base/ids.js'
import { isRepair, type PlacementRule } from '../../../common/base/placement.js'
import type { MembershipView, ReplicasChange } from './next-change.js'

/** Where a range should be. It names the end and not the way, so a repeated or late order can't remove a second voter. */
export interface PlacementGoal {
  readonly voters: readonly NodeId[]
  /** Nodes that are to have a learner for good, unless they vote. */
  readonly standbys: readonly NodeId[]
  readonly rule: PlacementRule
}

export type MoveView = Omit<MembershipView, 'isGone'> & {
  /** The node has answered an invitation. */
  acceptedInvite(node: NodeId): boolean
}

/** The nodes of the goal that have no replica yet. */
export function nodesToAdd({ replicas }: MoveView['descriptor'], { voters, standbys }: PlacementGoal): NodeId[] {
  return [...new Set([...voters, ...standbys])].filter((node) => !replicas.some((each) => each.node === node))
}

/**
 * The next single step towards the goal, where `nextChange` has none; or null. A new node gets a learner, which enters a
 * joint change with the voter that leaves once it has caught up. Learners that the goal has no use for are dropped.
 */
export function nextMove(view: MoveView, goal: PlacementGoal): ReplicasChange | null {
  const { replicas, nextReplica } = view.descriptor
  const joint = enterJoint(view, goal)
  if (joint !== null) return { replicas: joint, nextReplica, placed: null }
  const wanted = [...voterNodes(view.descriptor), ...goal.voters, ...goal.standbys]
  const kept = replicas.filter(({ node }) => wanted.includes(node))
  if (kept.length < replicas.length) return { replicas: kept, nextReplica, placed: null }
  const node = nodesToAdd(view.descriptor, goal).find((each) => view.acceptedInvite(each))
  if (node === undefined) return null
  const learner = { replica: nextReplica, node, role: 'learner' } as const
  return { replicas: [...replicas, learner], nextReplica: (nextReplica + 1) as ReplicaId, placed: null }
}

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
 * The arranger's picture may be old, or its hearing bad, so the leader judges by its own: a configuration is in force as
 * soon as it is appended, and can't be taken back if one of its two majorities does not answer.
 */
function isSafe(
  view: MoveView,
  rule: PlacementRule,
  { voters, next, outgoing }: Readonly<Record<'voters' | 'next' | 'outgoing', readonly ReplicaDescriptor[]>>,
): boolean {
  const live = (among: readonly ReplicaDescriptor[]) => among.filter(({ replica }) => view.isCaughtUp(replica)).length
  if (!isRepair(rule)) return [...voters, ...next].every(({ replica }) => view.isCaughtUp(replica))
  if (rule === 'dead' && outgoing.some(({ replica }) => view.isResponsive(replica))) return false
  const hasMajorities = [voters, next].every((among) => 2 * live(among) > among.length)
  return hasMajorities && live(next) >= Math.min(live(voters), next.length)
}
