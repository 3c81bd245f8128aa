import type { Generation, LogIndex, NodeId, RangeId, ReplicaId } from '../../../../common/base/ids.js'
import { META_RANGE } from '../../../../common/base/ids.js'
import type { IdCounters, RaftLogPosition, ReplicaInventory } from '../../../../common/base/recovery.js'
import { mergeStateOf } from '../../../kv/merge.js'
import type { Replica } from '../../replica/replica.js'
import type { RecoveryDeps } from './deps.js'

/** Describes a local replica to the planner of a loss-of-quorum recovery (`planRecovery`). */
export function inventoryOf(replica: Replica, deps: RecoveryDeps): ReplicaInventory {
  const { id, range, descriptor, raft, clock, truncated, applied } = replica
  return {
    replica: id,
    descriptor,
    voters: [raft.configuration.voters, raft.configuration.outgoing].filter((set) => set.length > 0),
    state: stateOf(replica),
    isServing: replica.isLeader && raft.isReadyToServe(),
    clock,
    truncated,
    applied,
    replayLimit: replayLimitOf(replica, deps),
    last: { index: raft.lastIndex, term: raft.termAt(raft.lastIndex) },
    isLogCorrupt: deps.wal.corruptIndexes(range).some((index) => index > applied),
    merge: mergeOf(replica),
  }
}

function mergeOf({ isRetired, machine }: Replica): ReplicaInventory['merge'] {
  if (isRetired) return 'retired'
  return mergeStateOf(machine.bookkeeping).seal === null ? undefined : 'sealed'
}

function stateOf(replica: Replica): ReplicaInventory['state'] {
  if (replica.hasState) return 'intact'
  if (replica.checkpoint().storages.length === 0) return 'none'
  return replica.isBeingRepaired ? 'repairing' : 'corrupt'
}

/** The last log position that the replica could apply: the end of its durable log, or just before a corrupt entry. */
export function replayLimitOf(replica: Replica, { wal }: RecoveryDeps): RaftLogPosition {
  const { range, raft, applied } = replica
  const firstCorrupt = wal.corruptIndexes(range).find((index) => index > applied) ?? Number.POSITIVE_INFINITY
  const end = replica.hasState ? Math.min(firstCorrupt, raft.status().persisted + 1) : applied
  const index = Math.max(applied, end - 1) as LogIndex
  return { index, term: raft.termAt(index) }
}

/**
 * The highest ids that this node has come across. The planner chooses new ids above those of all surviving nodes,
 * because the meta range's id counters may be lost.
 */
export function highestIds({ replicas, index, wal, nodes }: RecoveryDeps): IdCounters {
  const own = [...replicas.values()].map(({ descriptor }) => descriptor)
  const descriptors = [...own, ...index.all]
  const ranges = [...descriptors.map(({ range }) => range), ...wal.recovered.keys(), ...wal.tombstones.keys()]
  const meta = replicas.get(META_RANGE)
  return {
    node: highest([...nodes.all, ...index.nodes].map(({ node }) => node)) as NodeId,
    range: highest([...ranges, wal.merges.highestForgotten, wal.node.rangeWatermark]) as RangeId,
    generation: highest([...descriptors, ...wal.merges.spans].map(({ generation }) => generation)) as Generation,
    metaReplica: highest([meta?.id, meta?.descriptor.nextReplica, wal.tombstones.get(META_RANGE)]) as ReplicaId,
  }
}

function highest(ids: readonly (number | undefined)[]): number {
  return ids.reduce<number>((most, id = 0) => Math.max(most, id), 0)
}
