import type { Descriptor, ReplicaDescriptor } from '../../common/base/descriptor.js'
import { isJoint } from '../../common/base/descriptor.js'
import type { Generation, NodeId, ReplicaId } from '../../common/base/ids.js'
import { META_RANGE } from '../../common/base/ids.js'
import { splitsKeyGroup } from '../../common/base/key-group.js'
import { contains } from '../../common/base/span.js'
import type { Outcome, SplitCommand } from './types.js'

// Validates a range split and computes its descriptors. A range's generation rises with every split, so that requests
// routed by the old bounds are rejected. A key group is a set of keys that must stay in one range.

/** The descriptors of both ranges after a split. */
export interface SplitDescriptors {
  readonly parent: Descriptor
  readonly child: Descriptor
}

/**
 * Returns why the split can't be executed, or null. A split must be the last command of its entry, since later ones
 * would need the new generation.
 */
export function validateSplit(command: SplitCommand, descriptor: Descriptor, endsEntry: boolean): Outcome | null {
  if (command.generation !== descriptor.generation) return { kind: 'rangeMoved' }
  if (descriptor.range === META_RANGE) return { kind: 'invalid', reason: 'the meta range never splits' }
  if (!endsEntry) return { kind: 'invalid', reason: 'a split must be the last command of its entry' }
  if (command.child === descriptor.range) return { kind: 'invalid', reason: 'the new range needs its own range id' }
  if (command.at === descriptor.span.start) {
    return { kind: 'invalid', reason: `range ${descriptor.range} already begins at this key` }
  }
  if (!contains(descriptor.span, command.at))
    return { kind: 'invalid', reason: 'the split key must lie inside the range' }
  if (splitsKeyGroup(command.at)) return { kind: 'invalid', reason: 'cannot split inside a key group' }
  // This is checked last, because retrying is pointless if the split is invalid anyway.
  if (isJoint(descriptor)) return { kind: 'retryLater', reason: 'cannot split a range during a membership change' }
  return null
}

/**
 * Computes the descriptors of the left (parent) and right (child) range, which share a new generation. The child has
 * one replica on each of the parent's nodes, numbered from 1.
 *
 * A node that lost its disk can appear twice in the parent: with the lost voter, and with the learner that replaces it.
 * In the child it gets a single voter. That is safe because the child is a new Raft group, in which the node has no
 * votes or entries to forget.
 */
export function splitDescriptor(command: SplitCommand, descriptor: Descriptor): SplitDescriptors {
  const { span, lastMerge } = descriptor
  const replicas = onePerNode(descriptor.replicas)
  const generation = (descriptor.generation + 1) as Generation
  return {
    parent: { ...descriptor, span: { start: span.start, end: command.at }, generation },
    child: {
      range: command.child,
      span: { start: command.at, end: span.end },
      generation,
      epoch: 0,
      replicas: replicas.map(({ node, role }, index) => ({ replica: (index + 1) as ReplicaId, node, role })),
      nextReplica: (replicas.length + 1) as ReplicaId,
      ...(lastMerge && { lastMerge }),
    },
  }
}

/**
 * One replica per node, in their order; a node with a voter and a learner counts as voter.
 *
 * During a replacement, a node has two ids in the parent. It runs only one replica of a range, so a message for a
 * second id in the child would make it discard the first.
 */
function onePerNode(replicas: readonly ReplicaDescriptor[]): readonly ReplicaDescriptor[] {
  const isFirst = (index: number): boolean => replicas.findIndex(({ node }) => node === replicas[index]!.node) === index
  const isVoter = (id: NodeId): boolean => replicas.some(({ node, role }) => node === id && role !== 'learner')
  return replicas
    .filter((_, index) => isFirst(index))
    .map((each) => ({ ...each, role: isVoter(each.node) ? 'voter' : 'learner' }))
}
