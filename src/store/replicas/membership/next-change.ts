import { type Descriptor, isJoint, type ReplicaDescriptor } from '../../../common/base/descriptor.js'
import type { NodeId, ReplicaId } from '../../../common/base/ids.js'

/** What the leader of a range knows when it decides on the next membership change. */
export interface MembershipView {
  readonly descriptor: Descriptor
  /** The replica's node reports that it has no such replica and would accept a new one instead. */
  isGone(replica: ReplicaId): boolean
  /** The replica has acknowledged something to this leader and still answers. */
  isResponsive(replica: ReplicaId): boolean
  /** It answers, has a state, and its log has everything that was committed a moment ago. */
  isCaughtUp(replica: ReplicaId): boolean
}

export interface ReplicasChange {
  readonly replicas: readonly ReplicaDescriptor[]
  readonly nextReplica: ReplicaId
  /** The replica id that this change assigns to a node, and the id that it replaces. */
  readonly placed: { readonly replica: ReplicaId; readonly for: ReplicaId } | null
}

/**
 * The next single step in replacing replicas that are gone for good, on the same node; or null. It depends only on the
 * descriptor and on what the nodes can be asked again, so any leader can continue what another one began:
 *
 * 1. A joint configuration is left (thesis 4.3).
 * 2. A learner that is gone is replaced by a new id: it may be a voter in an entry that this leader has never seen.
 * 3. If the voter that a learner is to replace answers after all, the learner is removed. This happens after a split: a
 *    node that has yet to apply it reports that it has no replica of the child, and creates that replica when it
 *    applies the split. It would never create the learner.
 * 4. For a voter that is gone, its node gets a learner under a new id.
 * 5. Once that learner has caught up it replaces the voter in a joint change, so that at no time fewer voters decide
 *    than before.
 */
export function nextChange(view: MembershipView): ReplicasChange | null {
  const { replicas } = view.descriptor
  if (isJoint(view.descriptor)) return change(view, leaveJoint(replicas))
  const lost = replicas.find(({ replica, role }) => role === 'learner' && view.isGone(replica))
  if (lost !== undefined) return replace(view, lost)
  const redundant = replicas.find((each) => each.role === 'learner' && hasResponsiveVoter(view, each.node))
  if (redundant !== undefined) {
    const rest = replicas.filter((each) => each !== redundant)
    return change(view, rest)
  }
  const hasLearner = (node: number) => replicas.some((each) => each.role === 'learner' && each.node === node)
  const gone = replicas.find(
    ({ replica, node, role }) =>
      role === 'voter' && !hasLearner(node) && !view.isResponsive(replica) && view.isGone(replica),
  )
  if (gone !== undefined) return addLearner(view, gone)
  return promote(view)
}

function hasResponsiveVoter(view: MembershipView, on: NodeId): boolean {
  const { replicas } = view.descriptor
  return replicas.some(({ replica, node, role }) => node === on && role === 'voter' && view.isResponsive(replica))
}

function leaveJoint(replicas: readonly ReplicaDescriptor[]): readonly ReplicaDescriptor[] {
  return replicas
    .filter(({ role }) => role !== 'outgoing')
    .map((each) => (each.role === 'incoming' ? { ...each, role: 'voter' } : each))
}

function replace(view: MembershipView, lost: ReplicaDescriptor): ReplicasChange {
  const { replicas, nextReplica } = view.descriptor
  const others = replicas.filter((each) => each !== lost)
  return {
    replicas: [...others, { replica: nextReplica, node: lost.node, role: 'learner' }],
    nextReplica: (nextReplica + 1) as ReplicaId,
    placed: { replica: nextReplica, for: lost.replica },
  }
}

function addLearner(view: MembershipView, gone: ReplicaDescriptor): ReplicasChange {
  const { replicas, nextReplica } = view.descriptor
  return {
    replicas: [...replicas, { replica: nextReplica, node: gone.node, role: 'learner' }],
    nextReplica: (nextReplica + 1) as ReplicaId,
    placed: { replica: nextReplica, for: gone.replica },
  }
}

function promote(view: MembershipView): ReplicasChange | null {
  const { replicas } = view.descriptor
  const learner = replicas.find(
    ({ replica, node, role }) =>
      role === 'learner' &&
      replicas.some((each) => each.role === 'voter' && each.node === node) &&
      view.isCaughtUp(replica),
  )
  if (learner === undefined) return null
  return change(
    view,
    replicas.map((each): ReplicaDescriptor => {
      if (each === learner) return { ...each, role: 'incoming' }
      return each.node === learner.node && each.role === 'voter' ? { ...each, role: 'outgoing' } : each
    }),
  )
}

function change(view: MembershipView, replicas: readonly ReplicaDescriptor[]): ReplicasChange {
  return { replicas, nextReplica: view.descriptor.nextReplica, placed: null }
}
