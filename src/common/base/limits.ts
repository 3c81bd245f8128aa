import { assert } from './assert.js'

const KiB = 1024
const MiB = 1024 * KiB

/** The production values of all limits and timings. Code reads them through {@link Limits}, below. */
const defaults = {
  keyBytesMax: 4 * KiB,
  valueBytesMax: 1 * MiB,
  /** The keys of one get. A batch may have more operations, but they count towards its size (see `chargedBytes`). */
  batchOperationsMax: 1_000,
  batchBytesMax: 4 * MiB,
  /** Largest gRPC message accepted. */
  messageBytesMax: 5 * MiB,
  /** Frames between nodes and to clients are split near this size. A larger single item is sent alone. */
  frameBytesMax: 1 * MiB,
  /** Size of the entries in one Raft append message. A larger single entry is sent alone. */
  appendBytesMax: 1 * MiB,
  /** Size of the entries that one range applies in one loop iteration. */
  applyBytesPerIteration: 1 * MiB,
  /** Payload of one Raft entry. */
  entryBytesMax: 4 * MiB + 64 * KiB,
  /** A range batches commands into one Raft entry up to this size. A larger command gets an entry of its own. */
  entryBytesTarget: 512 * KiB,
  entryCommandsMax: 2_000,
  clientRequestsInFlightMax: 4_096,
  clientBytesInFlightMax: 64 * MiB,
  /** Calls that one client queues once its in-flight limit is reached. Further calls fail with OVERLOADED. */
  clientRequestsWaitingMax: 131_072,
  clientBytesWaitingMax: 256 * MiB,
  /** Requests in flight from all clients of a node. Further requests are rejected with OVERLOADED. */
  nodeRequestsInFlightMax: 65_536,
  nodeBytesInFlightMax: 128 * MiB,
  /** Unread replies buffered for all clients. Above this size, the client with the largest backlog is disconnected. */
  nodeReplyBytesMax: 128 * MiB,
  /**
   * Client writes that a node replicates concurrently: their size, plus 1 KiB each. Further writes wait, except those of
   * clients below their fair share.
   */
  nodeWriteBytesTarget: 4 * MiB,
  /** Proposals of one range that are queued or in the log and not yet applied. */
  rangeProposalBytesMax: 16 * MiB,
  /** Reads of one range that wait for confirmation or apply: their keys, plus 64 bytes each. */
  rangeReadBytesMax: 16 * MiB,
  /** Prepared transactions of one range, and separately its commit records. Further prepares wait, and commits retry. */
  openTransactionsMax: 1_000,
  openTransactionBytesMax: 16 * MiB,
  /** Requests that wait for the locks of one range: their size, plus 4 KiB each. */
  lockWaitBytesMax: 8 * MiB,
  /** Concurrent reads of keys and pages from the state database. Each may return a value of the maximum size. */
  coldReadsInFlightMax: 64,
  /** Reads that wait for the state database: their keys, plus 256 bytes each. */
  coldReadKeyBytesMax: 32 * MiB,
  /**
   * A leader splits its range above this size on disk (compressed, including retained versions). Load-based splits also
   * count as hits of this limit. The estimate leaves out the node's most recent writes, which are not in LevelDB's
   * tables yet. A node with a small disk lowers it (`defaultSplitBytes`).
   */
  splitBytes: 256 * MiB,
  /** How long a leader samples request keys before it splits its range by load. */
  loadSampleMs: 10_000,
  splitsWaitingMax: 1_000,
  transfersWaitingMax: 1_000,
  /** Size of the rows in one get reply. A larger single row is sent alone. The client requests the remaining keys. */
  getBytesMax: 4 * MiB,
  scanRowsMax: 1_000,
  scanBytesMax: 1 * MiB,
  /**
   * A scan's page ends once this much was read for it, returned or not; each record counts 512 bytes more than its
   * size.
   */
  scanReadBytesMax: 4 * MiB,
  /**
   * Size of a page of changes (the reply to one poll of a watch): keys and values, plus 128 bytes each. A larger single
   * command is sent alone.
   */
  changesBytesMax: 1 * MiB,
  /** How much of the change log is read and cached at once. */
  changesLogReadBytes: 128 * KiB,
  /** Pages of changes that a node reads from the state database concurrently. */
  changesReadsInFlightMax: 4,
  /** Requests that wait at a node for a change or for the disk; a watcher has one for each range. */
  changesWaitingMax: 16_384,
  /**
   * The latest changes that a node keeps in memory, in equal shares for the ranges that are watched there. While watchers
   * are further behind, it caches as much again of the change logs.
   */
  recentChangesBytesMax: 16 * MiB,
  /** In-memory changes are indexed in blocks of this many. A page ends once it has met that many without an index. */
  recentChangesSearchedMax: 2_048,
  /** A request that has waited this long for a change gets an empty page. */
  changesWaitMs: 1_000,
  /**
   * A watched replica that has applied nothing for this long requests an empty Raft entry, so that the versions of its
   * watchers keep advancing.
   */
  changesIdleMs: 2_000,
  /** A client with more open watches than this lets the idle ones share their polls. */
  unsharedWatchesMax: 8,
  /** Writes that are applied but not yet in LevelDB. Above this size, client writes wait. */
  writeBufferBytesMax: 64 * MiB,
  /** Batches queued for LevelDB are combined up to about this size. */
  stateBatchBytesTarget: 1 * MiB,
  /** Page size for reading the change log when sessions are rebuilt from it. */
  changeLogPageBytes: 1 * MiB,
  /** Records that GC or a snapshot fetches in one LevelDB read. GC deletes them in one batch. */
  stateReadRowsMax: 512,
  /** Like `stateReadRowsMax`, in bytes. A larger single record is read alone. */
  stateReadBytesMax: 1 * MiB,
  /** After reading this many records, a GC pass ends with the current key. */
  gcPassRowsMax: 2_048,
  /**
   * Keys in a GC pass that visits only changed keys. It seeks to each key, so this many cost as much as a full pass.
   */
  gcPassKeysMax: 128,
  /**
   * Caches of the newest records and versions of recently used keys, indexes included. A real node derives it from its
   * cache size.
   */
  latestCacheBytes: 64 * MiB,
  /** Spans with only deleted records that a node remembers, so that scans can skip them. */
  emptySpansMax: 4_096,
  /** A node looks for such a span around one in this many deleted keys. */
  deletesPerEmptySpanScan: 256,
  /** Spans of a storage id with deletes that are not synced yet; if there are more, they are combined into one. */
  unsyncedSpansMax: 64,
  /**
   * The earliest TTL deadlines that a node keeps in memory for the ranges that it leads: their keys, plus 128 bytes
   * each. Later deadlines are found again by a scan.
   */
  deadlineBytesMax: 16 * MiB,
  /** Of a larger value, only the version is cached. */
  latestCacheValueBytesMax: 2 * KiB,
  /** Even an empty node holds two segments: the current one and a spare. */
  walSegmentBytes: 16 * MiB,
  /**
   * How far WAL recovery reads past the last valid batch. Before a larger batch is written, the preceding batch must
   * announce it.
   */
  walLookaheadBytes: 1 * MiB,
  /** Commit indexes waiting to piggyback on the next synced WAL batch. Above this number they get their own batch. */
  walLazyItemsMax: 4_096,
  /** Adjacent entries are fetched from the WAL in one read up to this size. A larger single entry is read alone. */
  walReadBytesMax: 256 * KiB,
  /** The state database is synced once this much has been written to the WAL since the last sync. */
  stateSyncEveryBytes: 32 * MiB,
  /**
   * The state database is also synced after this many commands, at most twice a second, because a restarting node must
   * replay them before it accepts writes. If they are spread over many ranges, up to ten times as many are allowed.
   */
  replayCommandsTarget: 1_000,

  appendMessagesInFlightMax: 64,
  appendBytesInFlightMax: 8 * MiB,
  /**
   * Raft entries cached in memory after they reach the WAL, over all ranges. They serve apply and slightly lagging
   * followers.
   */
  tailBytesMax: 32 * MiB,
  /**
   * Raft log retained for slow or dead followers, over all ranges of a node. A follower that lags further gets a
   * snapshot. A restarting node reads all of the retained log.
   */
  logRetainedForFollowersBytes: 64 * MiB,
  /** Like `logRetainedForFollowersBytes`, but including the log retained for replicas that are receiving a snapshot. */
  logRetainedForSnapshotsBytes: 256 * MiB,
  /** Size of the records in one snapshot chunk. A larger single record is sent alone. */
  snapshotChunkBytes: 512 * KiB,
  /** Snapshots that a node receives and sends concurrently, apart from urgent and long-running ones. */
  snapshotsInMax: 2,
  snapshotsOutMax: 4,
  /** After this time, a running snapshot lets another one start beside it. */
  snapshotSlotMs: 60_000,
  /** Rate limit for all snapshots that a node sends, including those that are exempt from the snapshot rate. */
  snapshotBytesPerSecondMax: 256 * MiB,
  /** The snapshot rate of each node in each direction, until an operator configures another. */
  snapshotBytesPerSecond: 32 * MiB,
  /** Both ends abort a snapshot that has made no progress for this long. A receiver gives a live sender longer. */
  snapshotIdleMs: 10_000,
  /**
   * A snapshot that takes longer than this continues at a newer version. Until then it holds back log truncation and
   * GC. Must be well below `historyRetentionMs`, since a partial snapshot can be resumed only while its history is
   * retained.
   */
  snapshotMsMax: 240_000,
  /** Replicas that a node repairs concurrently, by fetching lost records from other replicas. */
  repairsMax: 4,
  /** If a repair receives no records for this long, the replica also asks for a snapshot. */
  repairIdleMs: 10_000,

  /**
   * Descriptors in one report to the meta range, and in one command made from reports; the others follow with the next
   * ones.
   */
  reportBytesMax: 512 * KiB,
  /**
   * How many of its latest splits a range lists in its snapshots. The list tells the receiver that a split in its own
   * log is committed, and must be applied before the snapshot (decision 0013).
   */
  splitsRememberedMax: 100,
  /** Ranges in one reply to a lookup of routes. */
  routesMax: 500,

  /**
   * Replicas that unquiesce to find a leader concurrently. The limit is four times as high for replicas that lost their
   * leader while quiescent.
   */
  unquiescingMax: 500,

  /** Background work backs off while a node's ticks are later than this on average. */
  overloadLagMs: 25,

  /** The length of a Raft tick, the unit of the heartbeat interval and election timeouts below. */
  tickMs: 20,
  heartbeatTicks: 5,
  electionTicksMin: 25,
  electionTicksMax: 50,

  defaultTimeoutMs: 5_000,
  timeoutMsMax: 600_000,
  /** How long a range remembers the outcomes of writes, in order to deduplicate retries. */
  sessionRetentionMs: 600_000,
  /**
   * Outcomes of writes that one range remembers in order to deduplicate retries. Above this number the oldest are
   * discarded early, but each client session keeps at least one.
   */
  sessionOutcomesMax: 250_000,
  /** Versions overwritten longer ago than this may be garbage-collected, unless a read pins them. */
  historyRetentionMs: 600_000,
  /** How long a version stays readable after a page was read at it. */
  readPinMs: 30_000,
  /** How long a scan pins its version while its caller requests no page. */
  scanPauseMsMax: 3_600_000,
  /** Reads pin history for at most this long beyond `historyRetentionMs`. */
  historyPinMsMax: 86_400_000,
  /**
   * The longest time between two purges of deleted data from a node's files. With `historyPinMsMax`, it leaves a purge
   * almost a day of the week that the erasure guide promises.
   */
  purgeIntervalMs: 5 * 86_400_000,
  /** How often the replicas of a range that was written to compare digests. */
  digestIntervalMs: 600_000,
  /** How far a version from a peer or client may be ahead of the cluster's time before it is rejected. */
  versionAheadMsMax: 2_000,
} as const

export type LimitName = keyof typeof defaults

export const LIMIT_NAMES = Object.keys(defaults) as LimitName[]

/** The numeric value of every limit. Sizes are in bytes. */
export type LimitValues = { readonly [Name in LimitName]: number }

/**
 * All limits and default timings, injected into nodes and clients so that tests can shrink them. A name ending in `Max`
 * is an upper bound. Limits that the state machine (src/store/kv) depends on must be equal on all nodes of a cluster.
 */
export interface Limits extends LimitValues {
  /**
   * Records that a limit caused something to be rejected, truncated, discarded or delayed. Used only for statistics.
   */
  hit(limit: LimitName): void
  /** Returns whether `amount` is above the limit, and calls `hit` if so. */
  exceeds(limit: LimitName, amount: number): boolean
}

/** The limits used in production. */
export const limits: Limits = {
  ...defaults,
  hit() {},
  exceeds(limit, amount) {
    if (amount <= this[limit]) return false
    this.hit(limit)
    return true
  },
}

checkLimits(limits)

/** Asserts the relations between limits. */
export function checkLimits(limits: LimitValues): void {
  assert(limits.batchBytesMax < limits.entryBytesMax, 'a full batch must fit into an entry')
  assert(limits.entryBytesMax < limits.messageBytesMax, 'an entry must fit into a message')
  assert(limits.clientBytesInFlightMax < limits.nodeBytesInFlightMax, 'one client must not exhaust the limit of a node')
  assert(limits.keyBytesMax + limits.valueBytesMax < limits.batchBytesMax, 'one write must fit into a batch')
  assert(limits.heartbeatTicks * 3 <= limits.electionTicksMin, 'an election timeout must outlast lost heartbeats')
  assert(limits.batchBytesMax < limits.rangeProposalBytesMax, 'one batch must fit into the proposal queue')
  assert(limits.getBytesMax < limits.messageBytesMax, 'the answer to a get must fit into a message')
  const routesBytesMax = limits.routesMax * (2 * limits.keyBytesMax + 256)
  assert(routesBytesMax < limits.messageBytesMax, 'routes with the longest keys must fit into a message')
  const requestBytesMax = limits.batchOperationsMax * limits.keyBytesMax
  assert(requestBytesMax + 64 < limits.rangeReadBytesMax, 'one read must fit into the read queue')
  const coldBytesMax = requestBytesMax + 256 * limits.batchOperationsMax
  assert(coldBytesMax <= limits.coldReadKeyBytesMax, 'one read must fit into the disk read queue')
}
