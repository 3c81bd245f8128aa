import type { NodeInfo } from '../../../common/base/descriptor.js'
import type { ClusterId, RangeId } from '../../../common/base/ids.js'
import type { Metrics } from '../../../common/base/ports.js'
import type { NodeStatus, TransactionStatus } from '../../../common/protocol/status.js'
import type { ScrubStatus, StateStore, Wal } from '../../storage/types.js'
import type { DiskSpace } from '../node/disk-space.js'
import type { Lag, ReplicaCounters } from '../node/quiescence/replica-counters.js'
import type { Replica } from '../replica/replica.js'

/** The load and health of a node at one moment. */
export interface StoreStats {
  readonly replicas: number
  readonly quiescent: number
  readonly leaders: number
  /** Ranges with a replica here whose leader this node does not know. */
  readonly leaderless: readonly RangeId[]
  /** Those of `leaderless` that have been so for longer than a split or a leadership transfer explains. */
  readonly longLeaderless: readonly RangeId[]
  /** The ranges in which this node has not caught up since it started. See `CatchUp`. */
  readonly catchingUp: readonly RangeId[]
  /** The number of commands that are queued, or proposed but not yet applied. */
  readonly proposals: number
  readonly proposalBytes: number
  /** Reads that wait to be confirmed, or for their index to be applied. */
  readonly reads: number
  /** Confirmed reads that wait for the disk. */
  readonly coldReads: number
  readonly transactions: TransactionStatus
  /** Requests that wait for a transaction. */
  readonly lockWaiters: number
  /** Frames from other nodes that were not processed yet. */
  readonly frames: number
  /** The number of snapshots being received and sent. */
  readonly snapshots: { readonly in: number; readonly out: number }
  /** Whether the disk has too little free space to accept writes. */
  readonly diskFull: boolean
  /** Whether the disk's reserve is running out too, so that even reads and deletes may fail. */
  readonly diskExhausted: boolean
  /** Some of the data files that were deleted or replaced, although the node needs them. */
  readonly lostFiles: readonly string[]
  readonly writeBufferBytes: number
  readonly walBytes: number
  readonly scrub: ScrubStatus
  readonly diskFreeBytes: number | null
  /** Log entries that are not known to be committed. */
  readonly uncommitted: Lag
  /** Committed entries that are not yet applied. Quiescent replicas are not counted. */
  readonly unapplied: Lag
  /**
   * How far this node's wall clock is ahead of the cluster's time, which is taken from all nodes' clocks. Negative:
   * behind.
   */
  readonly clockAheadMs: number
  /** See `LogTime.leadMs`. */
  readonly timeLeadMs: number
  /**
   * How far readers hold back MVCC garbage collection beyond `historyRetentionMs`: the maximum over locally led ranges.
   */
  readonly historyHeldMs: number
}

/** Collects the node's current stats for its metrics and health checks. */
export function storeStats(deps: {
  readonly replicas: { readonly size: number; readonly counters: ReplicaCounters }
  readonly catchingUp: readonly RangeId[]
  readonly lostFiles: readonly string[]
  /** Reads that wait for a term check. Their replicas may be quiescent, so the counters omit them. */
  readonly checkedReads: number
  readonly coldReads: number
  readonly transactions: TransactionStatus
  readonly lockWaiters: number
  readonly frames: number
  readonly clockAheadMs: number
  readonly timeLeadMs: number
  readonly snapshots: StoreStats['snapshots']
  readonly state: Pick<StateStore, 'writeBufferBytes' | 'scrub'>
  readonly wal: Pick<Wal, 'diskBytes'>
  readonly diskFreeBytes: number | null
  readonly diskSpace: Pick<DiskSpace, 'isLocalDiskFull' | 'isReserveExhausted'>
}): StoreStats {
  const totals = deps.replicas.counters.totals()
  return {
    ...totals,
    reads: totals.reads + deps.checkedReads,
    replicas: deps.replicas.size,
    catchingUp: deps.catchingUp,
    lostFiles: deps.lostFiles,
    coldReads: deps.coldReads,
    frames: deps.frames,
    transactions: deps.transactions,
    lockWaiters: deps.lockWaiters,
    snapshots: deps.snapshots,
    diskFull: deps.diskSpace.isLocalDiskFull,
    diskExhausted: deps.diskSpace.isReserveExhausted,
    writeBufferBytes: deps.state.writeBufferBytes,
    walBytes: deps.wal.diskBytes,
    diskFreeBytes: deps.diskFreeBytes,
    scrub: deps.state.scrub,
    clockAheadMs: deps.clockAheadMs,
    timeLeadMs: deps.timeLeadMs,
  }
}

/** The status of a node, as `holdfast status` shows it. */
export function nodeStatus(deps: {
  readonly cluster: ClusterId
  readonly security?: NodeStatus['security']
  readonly metrics?: Metrics
  readonly self: NodeInfo
  readonly nodes: NodeInfo[]
  readonly replicas: Iterable<Replica>
  readonly catchingUp: readonly RangeId[]
  readonly lostFiles: readonly string[]
  readonly isDiskFull: boolean
  readonly uptimeMs: number
  readonly clocks: NodeStatus['clocks']
  readonly transactions: TransactionStatus
  readonly softwareVersion?: string
  readonly diskFreeBytes: number | null
  readonly replicationFactor: number | null
  readonly state: Pick<StateStore, 'writeBufferBytes'>
  readonly wal: Pick<Wal, 'diskBytes'>
}): NodeStatus {
  const { cluster, self: node, nodes, replicas, uptimeMs, state, wal } = deps
  return {
    cluster,
    security: deps.security,
    requests: deps.metrics?.requests?.totals(),
    node,
    nodes,
    replicas: [...replicas].map((replica) => replica.status()),
    catchingUp: deps.catchingUp,
    lostFiles: deps.lostFiles,
    isDiskFull: deps.isDiskFull,
    uptimeMs,
    clocks: deps.clocks,
    transactions: deps.transactions,
    softwareVersion: deps.softwareVersion ?? null,
    diskFreeBytes: deps.diskFreeBytes,
    replicationFactor: deps.replicationFactor,
    writeBufferBytes: state.writeBufferBytes,
    walBytes: wal.diskBytes,
  }
}
