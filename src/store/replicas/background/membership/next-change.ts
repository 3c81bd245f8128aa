import { type Descriptor, isJoint, type ReplicaDescriptor } from '../../../../common/base/descriptor.js'
import type { NodeId, ReplicaId } from '../../../../common/base/ids.js'

/** What the leader of a range knows when it decides on the next membership change. */
export interface MembershipView {
  readonly descriptor: Descriptor
  /** Whether the replica's node reports that it does not have the replica and would accept a new one. */
  isLost(replica: ReplicaId): boolean
  /** Whether the replica has acknowledged entries to this leader and is still responding. */
  isResponsive(replica: ReplicaId): boolean
  /** Whether the replica is responsive, has a state, and has all entries that were committed a moment ago. */
  isCaughtUp(replica: ReplicaId): boolean
}

export interface ReplicasChange {
  readonly replicas: readonly ReplicaDescriptor[]
  readonly nextReplica: ReplicaId
  /** The replica id that this change assigns to a node, and the id that it replaces. */
  readonly replacement: { readonly replica: ReplicaId; readonly for: ReplicaId } | null
}

/**
 * Returns the next step in replacing permanently lost replicas with new ones on the same nodes, or null if there is
 * none. The step depends only on the descriptor and on reports that nodes repeat, so any leader can continue what
 * another began. The first rule that matches applies:
 *
 * 1. Leave a joint configuration (thesis 4.3).
 * 2. Replace a lost learner under a new id. The old id may be a voter in an entry that this leader has never seen.
 * 3. Remove a learner if the voter that it should replace responds after all. This happens after a split: a lagging
 *   node reports that it has no replica of the child, and then creates the voter when it applies the split. It would
 *   never create the learner.
 * 4. Add a learner, under a new id, on the node of a lost voter.
 * 5. Once that learner has caught up, swap it for the lost voter in a joint change, so that the number of voters never
 *   drops.
 */
export function nextChange(view: MembershipView): ReplicasChange | null {
  const { replicas } = view.descriptor
  if (isJoint(view.descriptor)) return change(view, leaveJoint(replicas))
  const lost = replicas.find(({ replica, role }) => role === 'learner' && view.isLost(replica))
  if (lost !== undefined) return replace(view, lost)
  const redundant = replicas.find((each) => each.role === 'learner' && hasResponsiveVoter(view, each.node))
  if (redundant !== undefined) {
    const rest = replicas.filter((each) => each !== redundant)
    return change(view, rest)
  }
  const hasLearner = (node: number) => replicas.some((each) => each.role === 'learner' && each.node === node)
  const lostVoter = replicas.find(
    ({ replica, node, role }) =>
      role === 'voter' && !hasLearner(node) && !view.isResponsive(replica) && view.isLost(replica),
  )
  if (lostVoter !== undefined) return addLearner(view, lostVoter)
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
    replacement: { replica: nextReplica, for: lost.replica },
  }
}

function addLearner(view: MembershipView, lostVoter: ReplicaDescriptor): ReplicasChange {
  const { replicas, nextReplica } = view.descriptor
  return {
    replicas: [...replicas, { replica: nextReplica, node: lostVoter.node, role: 'learner' }],
    nextReplica: (nextReplica + 1) as ReplicaId,
    replacement: { replica: nextReplica, for: lostVoter.replica },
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
  return { replicas, nextReplica: view.descriptor.nextReplica, replacement: null }
}
