import { type Descriptor, type ReplicaDescriptor, voterNodes } from '../../common/base/descriptor.js'
import { type LogIndex, META_RANGE, type RangeId } from '../../common/base/ids.js'
import { withoutAbsorbed } from '../../common/range/absorbed.js'
import { isMerging } from '../../store/kv/merge.js'
import type { SimNode } from './node.js'

/** The newest descriptor of each range that a running node has applied, except those of absorbed ranges. */
export function descriptorsOf(nodes: readonly SimNode[]): Map<RangeId, Descriptor> {
  const descriptors = new Map<RangeId, Descriptor>()
  for (const node of nodes) {
    for (const { range, descriptor, hasState } of node.store?.replicas ?? []) {
      const known = descriptors.get(range)
      if (hasState && (known === undefined || isNewer(descriptor, known))) descriptors.set(range, descriptor)
    }
  }
  return new Map(withoutAbsorbed([...descriptors.values()]).map((descriptor) => [descriptor.range, descriptor]))
}

function isNewer(a: Descriptor, b: Descriptor): boolean {
  return a.generation > b.generation || (a.generation === b.generation && a.epoch > b.epoch)
}

/**
 * Whether the replica's role shows that a membership change is in progress. That holds for every role except 'voter', with
 * one exception: the meta range keeps a permanent learner on each node where it has no voter.
 */
export function hasTransitionalRole(
  { node, role }: Omit<ReplicaDescriptor, 'replica'>,
  descriptor: Descriptor,
): boolean {
  if (role !== 'learner') return role !== 'voter'
  return descriptor.range !== META_RANGE || voterNodes(descriptor).includes(node)
}

/**
 * Returns why the cluster has not fully recovered, or null if it has: a node is unhealthy, or a replica is missing,
 * orphaned or part of a membership change.
 */
export function whyNotRecovered(nodes: readonly SimNode[]): string | null {
  for (const { endpoint, whyUnhealthy } of nodes) if (whyUnhealthy !== null) return `${endpoint} ${whyUnhealthy}`
  const descriptors = descriptorsOf(nodes)
  for (const { id, store } of nodes) {
    for (const { range, machine } of store!.replicas) {
      if (!descriptors.has(range))
        return `node ${id} keeps a replica of range ${range}, which no node has a state of or is absorbed`
      if (isMerging(machine.bookkeeping)) return `range ${range} is being merged on node ${id}`
    }
  }
  for (const [range, descriptor] of descriptors) {
    for (const { id, store } of nodes) {
      const isOrphaned = store!.replica(range) !== undefined && !descriptor.replicas.some(({ node }) => node === id)
      if (isOrphaned) return `node ${id} keeps a replica of range ${range} that was removed`
    }
    for (const { replica, node, role } of descriptor.replicas) {
      const actualId = nodes[node - 1]!.store!.replica(range)?.id
      if (hasTransitionalRole({ node, role }, descriptor))
        return `replica ${replica} of range ${range} on node ${node} is ${role}`
      if (actualId !== replica) return `node ${node} has replica ${actualId} of range ${range} and not ${replica}`
    }
  }
  return null
}

/**
 * Returns why the cluster is not idle, or null if it is: a range has no leader or an open transaction, or a replica
 * has not applied and released all entries.
 */
export function whyNotCaughtUp(nodes: readonly SimNode[]): string | null {
  const last = new Map<RangeId, LogIndex>()
  for (const { endpoint, isServing, store } of nodes) {
    if (!isServing) return `${endpoint} is not serving`
    for (const { range, raft, applied } of store!.replicas) {
      const known = last.getOrInsert(range, applied)
      if (raft.leader === null) return `${endpoint} knows no leader of range ${range}`
      if (applied !== raft.lastIndex || applied !== known) {
        return `${endpoint} applied ${applied} of ${raft.lastIndex} of range ${range}, while another replica applied ${known}`
      }
      if (raft.evictableBytes > 0)
        return `${endpoint} holds entries of range ${range} in memory that every replica has persisted`
    }
  }
  return findOpenTransaction(nodes)
}

/** Describes a lock or commit record of any leader, or returns null if there is none. */
export function findOpenTransaction(nodes: readonly SimNode[]): string | null {
  for (const { store } of nodes) {
    for (const { range, isLeader, hasState, machine } of store?.replicas ?? []) {
      const open = isLeader && hasState ? machine.bookkeeping.open[0] : undefined
      if (open !== undefined) return `range ${range} has an open transaction of version ${open.version}`
    }
  }
  return null
}
