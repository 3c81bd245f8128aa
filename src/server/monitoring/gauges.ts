import type { Certificates } from '../../common/security/certificates.js'
import type { StoreStats } from '../../store/replicas/loop/stats.js'
import type { CompactionStats } from '../../store/storage/leveldb/compaction-stats.js'
import { anonymousBytes } from '../../store/storage/memory.js'
import type { ClientServer, ClientStats } from '../api/client-server.js'
import type { OpenNode } from '../node/open-node.js'
import type { PeerServer } from '../peers/peer-server.js'
import type { SampledGauge } from './metrics.js'
import type { Readiness } from './readiness.js'

/** The components of a node that the gauges read. Each is null until it has been opened. */
export interface GaugeSources {
  readonly open: OpenNode | null
  readonly clients: ClientServer | null
  readonly peerServer: PeerServer | null
  readonly certificates: Certificates | null
  ready(stats: StoreStats): Readiness
}

/**
 * Defines the gauges of a node, by name without the prefix. They are computed on each scrape, and are 0 until their
 * source is open.
 */
export function nodeGauges(sources: GaugeSources): Readonly<Record<string, SampledGauge>> {
  let cachedStats: StoreStats | null = null
  const fromStats = <Value>(value: (stats: StoreStats) => Value, fallback: Value): Value => {
    const { open } = sources
    if (open === null) return fallback
    // Computing the stats iterates over all active replicas. A scrape samples all gauges in one tick, so cache them for
    // that long.
    if (cachedStats === null)
      setImmediate(() => {
        cachedStats = null
      })
    cachedStats ??= open.store.stats()
    return value(cachedStats)
  }
  const store = (help: string, value: (stats: StoreStats) => number): SampledGauge => ({
    help,
    sample: () => fromStats(value, 0),
  })
  const client = (help: string, value: (stats: ClientStats) => number): SampledGauge => ({
    help,
    sample: () => {
      const { clients } = sources
      return clients === null ? 0 : value(clients.stats())
    },
  })
  return {
    certificate_expiry_seconds: {
      help: 'Time until the certificate of this node, or one in its chain, expires; +Inf without TLS',
      sample: () => Math.floor(((sources.certificates?.expiresMs ?? Number.POSITIVE_INFINITY) - Date.now()) / 1_000),
    },
    anonymous_memory_bytes: {
      help: 'Resident memory of the process, excluding mapped files such as LevelDB tables (Linux); elsewhere all resident memory',
      sample: () => anonymousBytes() ?? process.memoryUsage.rss(),
    },
    ready: store('1 if /readyz returns 200, else 0', (now) => (sources.ready(now).ready ? 1 : 0)),
    replicas: store('Replicas on this node', ({ replicas }) => replicas),
    replicas_quiescent: store(
      'Quiescent replicas, which are idle and need no heartbeats',
      ({ quiescent }) => quiescent,
    ),
    leaders: store('Ranges that this node leads', ({ leaders }) => leaders),
    ranges_without_leader: store('Ranges on this node without a known leader', ({ leaderless }) => leaderless.length),
    range_merges_in_progress: {
      help: 'Empty ranges that this node leads and that take no writes until their neighbour has decided about a merge',
      sample: () => sources.open?.store.mergesInProgress ?? 0,
    },
    ranges_under_replicated: {
      help: 'Ranges of the cluster with fewer live voters than the replication factor; 0 except on the leader of the meta range',
      sample: () => sources.open?.store.underReplicatedRanges ?? 0,
    },
    data_files_lost: store('1 if a data file that the node needs was deleted or replaced, else 0', ({ lostFiles }) =>
      Number(lostFiles.length > 0),
    ),
    scrub_failing: store(
      '1 if the background checksum verification cannot read the MANIFEST or a table, else 0',
      ({ scrub }) => Number(scrub.isFailing),
    ),
    scrub_unchecked_tables: store(
      'LevelDB tables that have not been verified yet',
      ({ scrub }) => scrub.uncheckedTables,
    ),
    pending_proposals: store('Writes that are queued or being replicated', ({ proposals }) => proposals),
    pending_proposal_bytes: store(
      'Size of the writes that are queued or being replicated',
      ({ proposalBytes }) => proposalBytes,
    ),
    pending_reads: store(
      'Reads waiting for leadership to be confirmed or for entries to be applied',
      ({ reads }) => reads,
    ),
    pending_disk_reads: store('Reads waiting for the disk', ({ coldReads }) => coldReads),
    pending_peer_frames: store('Frames from other nodes waiting to be processed', ({ frames }) => frames),
    disk_available_bytes: {
      help: 'Free space on the file system of the data directory; +Inf while unknown',
      sample: () => fromStats(({ diskFreeBytes }) => diskFreeBytes, null) ?? Number.POSITIVE_INFINITY,
    },
    disk_full: store('1 if the disk has no free space for writes, else 0', ({ diskFull }) => (diskFull ? 1 : 0)),
    write_buffer_bytes: store(
      'Size of the applied writes not yet flushed to the state database',
      ({ writeBufferBytes }) => writeBufferBytes,
    ),
    ...storageGauges(sources),
    wal_size_bytes: store('Total size of the WAL segments', ({ walBytes }) => walBytes),
    raft_uncommitted_entries: store(
      'Raft log entries not known to be committed, over all ranges',
      ({ uncommitted }) => uncommitted.sum,
    ),
    raft_uncommitted_entries_max: store(
      'Most uncommitted Raft log entries in one range',
      ({ uncommitted }) => uncommitted.max,
    ),
    raft_unapplied_entries: store(
      'Committed Raft log entries not yet applied, over all ranges',
      ({ unapplied }) => unapplied.sum,
    ),
    raft_unapplied_entries_max: store('Most unapplied Raft log entries in one range', ({ unapplied }) => unapplied.max),
    history_pinned_seconds: store(
      'Longest time by which readers delay MVCC garbage collection in a range that this node leads',
      ({ historyHeldMs }) => historyHeldMs / 1_000,
    ),
    transactions_open: store(
      'Prepared transactions and commit records in the ranges that this node leads',
      ({ transactions }) => transactions.open,
    ),
    oldest_lock_seconds: store(
      'Age of the oldest transaction lock in a range that this node leads',
      ({ transactions }) => (transactions.oldestLock?.ageMs ?? 0) / 1_000,
    ),
    lock_waiters: store('Requests waiting for a transaction', ({ lockWaiters }) => lockWaiters),
    clock_offset_seconds: store(
      'Offset of the local clock from the median of all nodes; positive if ahead',
      ({ clockAheadMs }) => clockAheadMs / 1_000,
    ),
    cluster_time_ahead_seconds: store(
      "How far the time of versions is ahead of the nodes' clocks, because most of them once were",
      ({ timeLeadMs }) => timeLeadMs / 1_000,
    ),
    snapshots_in_progress: {
      help: 'Raft snapshots being received (in) or sent (out)',
      label: 'direction',
      sample: () => ({ ...fromStats(({ snapshots }) => snapshots, { in: 0, out: 0 }) }),
    },
    client_connections: client('Open client connections', ({ connections }) => connections),
    client_requests_in_flight: client('Client requests in flight', ({ requests }) => requests),
    client_request_bytes: client('Size of the client requests in flight', ({ requestBytes }) => requestBytes),
    client_unread_response_bytes: client(
      'Size of the responses that clients have not yet read',
      ({ replyBytes }) => replyBytes,
    ),
    peer_connections: {
      help: 'Connections to and from other nodes',
      label: 'direction',
      sample: () => ({
        out: sources.open?.peers.stats().connections ?? 0,
        in: sources.peerServer?.connections ?? 0,
      }),
    },
    peer_unsent_bytes: {
      help: 'Size of the data queued for sending to other nodes',
      sample: () => sources.open?.peers.stats().unsentBytes ?? 0,
    },
  }
}

function storageGauges(sources: GaugeSources): Readonly<Record<string, SampledGauge>> {
  const gauge = (help: string, field: keyof CompactionStats): SampledGauge => ({
    help,
    sample: () => sources.open?.db.compactionStats?.[field] ?? 0,
  })
  return {
    cache_capacity_bytes: {
      help: 'Memory that caches and memtables may use',
      sample: () => sources.open?.cacheBytes ?? 0,
    },
    state_size_bytes: gauge('Total size of the tables of the state database', 'bytes'),
    state_tables: gauge('Table files of the state database', 'tables'),
    state_level0_tables: gauge('Tables in level 0; writes slow down at 8 and stop at 12', 'level0Tables'),
    compaction_backlog_bytes: gauge('Data that is waiting to be compacted into the next level', 'backlogBytes'),
  }
}
