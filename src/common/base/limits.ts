import { assert } from './assert.js'

const KiB = 1024
const MiB = 1024 * KiB

const defaults = {
  keyBytesMax: 4 * KiB,
  valueBytesMax: 1 * MiB,
  batchOperationsMax: 1_000,
  batchBytesMax: 4 * MiB,
  /** Largest gRPC message accepted. */
  messageBytesMax: 5 * MiB,
  /** Frames between nodes and to clients are split near this size (one larger item still travels alone). */
  frameBytesMax: 1 * MiB,
  /** Entries of one append message (one larger entry still travels alone). */
  appendBytesMax: 1 * MiB,
  /** Entries of one range applied in one turn. */
  applyBytesPerIteration: 1 * MiB,
  /** Payload of one Raft entry. */
  entryBytesMax: 4 * MiB + 64 * KiB,
  /** Commands of one range are gathered into one entry up to this size (a larger single command travels alone). */
  entryBytesTarget: 512 * KiB,
  entryCommandsMax: 2_000,
  clientRequestsInFlightMax: 4_096,
  clientBytesInFlightMax: 64 * MiB,
  /** Calls of one client that wait for a free slot; above it they fail with OVERLOADED. */
  clientRequestsWaitingMax: 131_072,
  clientBytesWaitingMax: 256 * MiB,
  /** For all clients of a node together; above it new requests are refused with OVERLOADED. */
  nodeRequestsInFlightMax: 65_536,
  nodeBytesInFlightMax: 128 * MiB,
  /** Replies not yet taken by all clients together; above it the client with the most of them is disconnected. */
  nodeReplyBytesMax: 128 * MiB,
  /** Proposals of one range that are queued or in the log and not yet applied. */
  rangeProposalBytesMax: 16 * MiB,
  /** Reads of one range that wait for confirmation or apply: their keys, plus 64 bytes each. */
  rangeReadBytesMax: 16 * MiB,
  /** Keys and pages being read from the state database at once: each may return a value of the largest size. */
  coldReadsInFlightMax: 64,
  /** Reads that wait for the state database: their keys, plus 256 bytes each. */
  coldReadKeyBytesMax: 32 * MiB,
  /** A leader splits its range above this size on disk: compressed, with the versions that are kept. Met by splits by load too. */
  splitBytes: 64 * MiB,
  /** For how long a leader watches the keys of its requests before it splits its range by load. */
  loadSampleMs: 10_000,
  splitsWaitingMax: 1_000,
  transfersWaitingMax: 1_000,
  /** Rows in the reply to one get (one larger row still travels alone); the client requests the rest. */
  getBytesMax: 4 * MiB,
  scanRowsMax: 1_000,
  scanBytesMax: 1 * MiB,
  /**
   * A scan's page ends once this much was read for it, returned or not; each record counts 512 bytes more than its
   * size.
   */
  scanReadBytesMax: 4 * MiB,
  /** A page of changes: their keys and values, plus 128 bytes each (one larger command still travels alone). */
  changesBytesMax: 1 * MiB,
  /** How much of the journal is read for one page of changes. */
  changesLogReadBytes: 128 * KiB,
  /** Pages of changes that a node reads from the state database at once. */
  changesReadsInFlightMax: 4,
  /** Requests that wait at a node for a change or for the disk; a watcher has one for each range. */
  changesWaitingMax: 16_384,
  /** The latest changes that a node keeps in memory, in equal shares for the ranges that are watched there. */
  recentChangesBytesMax: 16 * MiB,
  /** How many of them are searched for one page, and then the rest of a command. */
  recentChangesSearchedMax: 2_048,
  /** A request that has waited this long for a change gets an empty page. */
  changesWaitMs: 1_000,
  /** A watched replica that has applied nothing for this long requests an empty entry. */
  changesIdleMs: 2_000,
  /** Written but not yet in LevelDB; above it proposals are refused with OVERLOADED. */
  writeBufferBytesMax: 64 * MiB,
  /** Batches queued for LevelDB are combined up to about this size. */
  stateBatchBytesTarget: 1 * MiB,
  /** Size of the pages in which the journal is read when sessions are rebuilt from it. */
  changeLogPageBytes: 1 * MiB,
  /** Records that collection or a snapshot reads from LevelDB at once. Collection deletes them in one batch. */
  stateReadRowsMax: 512,
  /** The same in bytes (one larger record still travels alone). */
  stateReadBytesMax: 1 * MiB,
  /** After reading this many records, a pass of collection ends with the current key. */
  gcPassRowsMax: 2_048,
  /** A pass over changed keys only, with a seek for each, costs as much at this many. */
  gcPassKeysMax: 128,
  /** Cache of the newest records of recently used keys, index included. */
  latestCacheBytes: 64 * MiB,
  /**
   * Spans of a storage id in which scans found only deleted records, and which they skip from then on. Every write is
   * compared with all of them.
   */
  emptySpansMax: 16,
  /** Spans of a storage id with deletes that are not synced yet; if there are more, they are combined into one. */
  unsyncedSpansMax: 64,
  /** Larger values are not cached. */
  latestCacheValueBytesMax: 2 * KiB,
  walSegmentBytes: 32 * MiB,
  /** A larger log batch is announced in the batch before it, because recovery reads this far past the last batch. */
  walLookaheadBytes: 1 * MiB,
  /**
   * Commit indexes that wait to be written along with the next synced batch; above it they get a batch of their own.
   */
  walLazyItemsMax: 4_096,
  /** Neighbouring entries are read from the log with one call up to this size (one larger entry still is). */
  walReadBytesMax: 256 * KiB,
  /** A state sync starts once this much was logged since the last one. */
  stateSyncEveryBytes: 32 * MiB,
  /**
   * Likewise once this many commands were applied, at most twice a second: a start replays them before it accepts
   * writes.
   */
  replayCommandsTarget: 1_000,

  appendMessagesInFlightMax: 64,
  appendBytesInFlightMax: 8 * MiB,
  /** Entries that are not needed for a commit are sent to a replica a few milliseconds later, unless they have this many bytes. */
  deferredBytesMax: 64 * KiB,
  /** If more ranges of a node have such entries, these wait for the next heartbeat. */
  promptDeferralsMax: 8,
  /**
   * Entries kept in memory though they are in the log on disk, over all ranges: for followers that lag a little, and
   * for apply.
   */
  tailBytesMax: 32 * MiB,
  /**
   * Log kept on a node for slow or dead replicas, over all ranges; a replica that lags further gets a snapshot. A start
   * reads all of it.
   */
  logRetainedForFollowersBytes: 64 * MiB,
  /** The same, including the log kept for replicas that are receiving a snapshot. */
  logRetainedForSnapshotsBytes: 256 * MiB,
  /** Records in one chunk of a snapshot (one larger record still travels alone). */
  snapshotChunkBytes: 512 * KiB,
  /** Snapshots that a node receives, and sends, at once. Up to two more if they are more urgent than all others. */
  snapshotsInMax: 2,
  snapshotsOutMax: 4,
  /** Rate limit for all snapshots that a node sends, together. */
  snapshotBytesPerSecond: 64 * MiB,
  /**
   * For all that it sends, and for all that it receives, while clients use the node at either end. Each record counts 512 bytes more than
   * its size; a repair counts a quarter.
   */
  snapshotThrottledBytesPerSecond: 1 * MiB,
  /** Both ends abort a snapshot that has made no progress for this long. */
  snapshotIdleMs: 10_000,
  /**
   * A snapshot that takes longer than this continues at a newer version: until then the log behind it is kept, and
   * history is collected only below its version. Must be well below `historyRetentionMs`, since a partial snapshot can be
   * continued only while its history is kept.
   */
  snapshotMsMax: 240_000,
  /** Replicas of a node for which records that its state database has lost are fetched at the same time. */
  repairsMax: 4,
  /** A replica whose missing records nobody has sent for this long gets a snapshot, unless they come before it. */
  repairIdleMs: 10_000,

  /**
   * Descriptors in one report to the meta range, and in one command made from reports; the others follow with the next
   * ones.
   */
  reportBytesMax: 512 * KiB,
  /**
   * Splits that a range remembers. A replica that missed more of them can no longer tell that an older one in its log is
   * committed.
   */
  splitsRememberedMax: 100,
  /** Ranges in one reply to a lookup of routes. */
  routesMax: 500,

  /** Replicas that look for a leader at the same time; four times as many of those whose leader was lost at rest. */
  unquiescingMax: 500,

  /** While the ticks of a node are later than this on average, its background work gives way. */
  overloadLagMs: 25,

  tickMs: 20,
  heartbeatTicks: 5,
  electionTicksMin: 25,
  electionTicksMax: 50,

  defaultTimeoutMs: 5_000,
  timeoutMsMax: 600_000,
  sessionRetentionMs: 600_000,
  /**
   * Outcomes that one range remembers; above it a command discards the oldest early. Each session keeps at least one.
   */
  sessionOutcomesMax: 250_000,
  /** Versions replaced longer ago than this may be deleted, unless a read holds them. */
  historyRetentionMs: 600_000,
  /** How long a version stays readable after a page was read at it. */
  readPinMs: 30_000,
  /** How long a scan holds its version while its caller requests no page. */
  scanPauseMsMax: 3_600_000,
  /** Reads hold history for at most this long beyond `historyRetentionMs`. */
  historyPinMsMax: 86_400_000,
  /** How often the replicas of a range that was written to compare digests. */
  digestIntervalMs: 600_000,
  versionAheadMsMax: 2_000,
} as const

export type LimitName = keyof typeof defaults

export const LIMIT_NAMES = Object.keys(defaults) as LimitName[]

/** Bounds and times as numbers; sizes in bytes. */
export type LimitValues = { readonly [Name in LimitName]: number }

/**
 * Every bound and default time of the system, passed to the constructors of nodes and clients. `...Max` is a bound of
 * the design. Limits that apply (src/store/kv) depends on must be equal on all nodes of a cluster.
 */
export interface Limits extends LimitValues {
  /**
   * Called when a limit is reached: something is refused, cut, discarded or delayed because of it. For statistics only.
   */
  hit(limit: LimitName): void
  /** Whether `amount` is above the limit; calls `met` if so. */
  exceeds(limit: LimitName, amount: number): boolean
}

/** The limits of production. */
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
  assert(limits.clientBytesInFlightMax < limits.nodeBytesInFlightMax, 'one client must not use up what all may')
  assert(limits.keyBytesMax + limits.valueBytesMax < limits.batchBytesMax, 'one write must fit into a batch')
  assert(limits.heartbeatTicks * 3 <= limits.electionTicksMin, 'an election timeout must outlast lost heartbeats')
  assert(limits.batchBytesMax < limits.rangeProposalBytesMax, 'one batch must find room in a range')
  assert(limits.getBytesMax < limits.messageBytesMax, 'the answer to a get must fit into a message')
  const routesBytesMax = limits.routesMax * (2 * limits.keyBytesMax + 256)
  assert(routesBytesMax < limits.messageBytesMax, 'routes with the longest keys must fit into a message')
  const askedBytesMax = limits.batchOperationsMax * limits.keyBytesMax
  assert(askedBytesMax + 64 < limits.rangeReadBytesMax, 'one read must find room in a range')
  const coldBytesMax = askedBytesMax + 256 * limits.batchOperationsMax
  assert(coldBytesMax <= limits.coldReadKeyBytesMax, 'one read must find room among those that wait for the disk')
}
