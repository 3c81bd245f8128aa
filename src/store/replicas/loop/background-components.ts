import type { NodeInfo } from '../../../common/base/descriptor.js'
import { type IncarnationId, META_RANGE, type NodeId, type RangeId, type Version } from '../../../common/base/ids.js'
import type { Limits } from '../../../common/base/limits.js'
import type { Buggify, Clock, Logger, Metrics, Random } from '../../../common/base/ports.js'
import { neverBuggify, silentMetrics } from '../../../common/base/ports.js'
import type { Lock } from '../../kv/transactions/table.js'
import type { PurgeRecord } from '../../storage/purge-record.js'
import type { StateStore, Wal } from '../../storage/types.js'
import { Drain } from '../background/drain.js'
import { GcScheduler } from '../background/gc/garbage-collector.js'
import { Purger } from '../background/gc/purger.js'
import { hasUncheckpointedThresholds, ThresholdAdvancer } from '../background/gc/threshold-advancer.js'
import { MembershipChanger } from '../background/membership/membership-changer.js'
import { OrphanedReplicas } from '../background/membership/orphaned-replicas.js'
import { ReplicaCreator } from '../background/membership/replica-creator.js'
import { SkippedSplits } from '../background/membership/skipped-splits.js'
import { MergeCleaner } from '../background/merges/merge-cleaner.js'
import { RangeMerger } from '../background/merges/range-merger.js'
import { TombstoneCollector } from '../background/merges/tombstone-collector.js'
import { RangeVersions } from '../background/range-versions.js'
import { ConsistencyChecker } from '../background/repair/consistency-checker.js'
import { EntryRepair } from '../background/repair/entry-repair.js'
import { RepairFinalizer } from '../background/repair/repair-finalizer.js'
import { StateRepair } from '../background/repair/state-repair.js'
import { SnapshotReceiver } from '../background/snapshots/receiver.js'
import { SnapshotSender } from '../background/snapshots/sender.js'
import type { SnapshotThrottle } from '../background/snapshots/throttle.js'
import { Splitter } from '../background/splitter.js'
import type { WalWriter } from '../base/log/wal-writer.js'
import type { PeerMessage } from '../base/ports.js'
import { type JobScheduler, type PeriodicJob, scanIntervalFactor } from '../base/time/scheduler.js'
import type { DiskSpace } from '../node/disk-space.js'
import type { MetaIndex } from '../node/index/meta-index.js'
import type { RangeIdAllocator } from '../node/index/range-id-allocator.js'
import type { ReplicaMap } from '../node/index/replica-map.js'
import { PERIOD_TICKS, type RecentReplicas } from '../node/quiescence/recent-replicas.js'
import type { ReplicaFactory } from '../node/state/factory.js'
import { ReplicaLifecycle } from '../node/state/lifecycle.js'
import type { StateSync } from '../node/state/state-sync.js'
import type { Replica } from '../replica/replica.js'
import type { EntryCodec } from '../replica/types.js'
import type { LockWaits } from '../requests/transactions/lock-waits.js'
import { Expirer } from '../requests/ttl/expirer.js'

export interface BackgroundDeps {
  readonly self: NodeInfo
  readonly replicas: ReplicaMap
  readonly recent: RecentReplicas
  readonly factory: ReplicaFactory
  readonly wal: Wal
  readonly state: StateStore
  readonly purgeRecord: PurgeRecord
  readonly writer: WalWriter
  readonly stateSync: StateSync
  readonly diskSpace: DiskSpace
  readonly lockWaits: LockWaits
  wound(lock: Lock): void
  readonly throttle: SnapshotThrottle
  readonly index: MetaIndex
  readonly ids: RangeIdAllocator
  readonly codec: EntryCodec
  readonly incarnation: IncarnationId
  readonly clock: Clock
  readonly random: Random
  readonly logger: Logger
  readonly metrics?: Metrics
  readonly buggify?: Buggify
  readonly limits: Limits
  now(): Version
  others(): readonly NodeId[]
  /**
   * Updates the known nodes from the meta index. The node count also decides how many clocks `LogTime` needs for a
   * majority.
   */
  syncNodesFromIndex(): void
  /** For how long this node and the other one have not exchanged heartbeats. */
  silentMs(node: NodeId): number
  /** Tells the range's leader that this follower is serving reads at `version`. */
  reportReadToLeader(replica: Replica, version: Version): void
  /** The newest range version that the binary on that node supports; null if it has not announced it yet. */
  maxRangeVersionOf(node: NodeId): number | null
  send(to: NodeId, message: PeerMessage): void
  markActive(replica: Replica): void
  /** Rejects everything that waits at the replica. */
  rejectAll(replica: Replica): void
}

/**
 * How often each job runs, in ticks of 20 ms. `chunks` resumes throttled snapshots, `floors` advances the GC and
 * session expiry thresholds, `digests` checks consistency, and `sizes` looks for ranges to split. `replay` requests a
 * checkpoint if a restart would have too much log to replay.
 */
const INTERVAL_TICKS = {
  chunks: 1,
  snapshots: 5,
  repair: 10,
  stateRepair: 5,
  diskSpace: 10,
  drain: 2,
  membership: 5,
  orphans: 250,
  nodes: 50,
  gc: 250,
  floors: 25,
  digests: 500,
  sizes: 500,
  merges: 25,
  rangeVersions: 50,
  replay: 25,
  purge: 25,
  expiringRanges: 50,
} as const

/**
 * Creates and schedules a node's background work: membership changes, snapshots, repairs, garbage collection, splits,
 * merges, the expiry of keys, and draining.
 */
export class BackgroundComponents {
  readonly lifecycle: ReplicaLifecycle
  readonly creator: ReplicaCreator
  readonly membership: MembershipChanger
  readonly orphans: OrphanedReplicas
  readonly sender: SnapshotSender
  readonly receiver: SnapshotReceiver
  readonly repair: EntryRepair
  readonly stateRepair: StateRepair
  readonly consistency: ConsistencyChecker
  readonly splitter: Splitter
  readonly merger: RangeMerger
  readonly expirer: Expirer
  readonly versions: RangeVersions
  readonly #collector: GcScheduler
  readonly #purger: Purger
  readonly #mergeCleaner: MergeCleaner
  readonly #skippedSplits: SkippedSplits
  readonly #tombstones: TombstoneCollector
  readonly #thresholds: ThresholdAdvancer
  readonly #deps: BackgroundDeps
  #drain: Drain | null = null

  constructor(deps: BackgroundDeps) {
    this.#deps = deps
    const { replicas, factory, wal, state, writer, stateSync, index, codec, random, logger, limits, send, markActive } =
      deps
    const monotonicMs = () => deps.clock.monotonicMs()
    const metrics = deps.metrics ?? silentMetrics
    const buggify = deps.buggify ?? neverBuggify
    const inUse = () => [...this.sender.storages, ...this.stateRepair.storages]
    this.lifecycle = new ReplicaLifecycle({
      limits,
      replicas,
      factory,
      wal,
      writer,
      state,
      stateSync,
      index,
      codec,
      logger,
      markActive,
      onStateGone: (replica) => this.#onStateGone(replica),
      onChild: (replica) => this.repair.watch(replica),
      onRepairable: (replica) => this.stateRepair.watch(replica),
      mayBeForgotten: (range) => this.#tombstones.mayBeForgotten(range),
      inUse,
    })
    const supportedBy = deps.maxRangeVersionOf
    this.versions = new RangeVersions({
      replicas: deps.recent,
      meta: () => deps.replicas.get(META_RANGE),
      supportedBy,
      markActive,
      logger,
    })
    const { lifecycle } = this
    const minReplicaId = (range: RangeId) => lifecycle.minReplicaId(range)
    this.#skippedSplits = new SkippedSplits({ replicas, wal, writer, index, ids: deps.ids, minReplicaId })
    this.#tombstones = new TombstoneCollector({ index, wal, writer, lifecycle })
    const remove = (replica: Replica) => lifecycle.remove(replica)
    this.creator = new ReplicaCreator({
      replicas,
      random,
      minReplicaId,
      skippedSplits: this.#skippedSplits,
      isAbsorbed: (range) => this.#tombstones.isAbsorbed(range),
      create: (of, replica) => lifecycle.create(of, replica),
      createSplitVoter: (of, replica) => lifecycle.createSplitVoter(of, replica),
      discard: remove,
      send,
    })
    this.membership = new MembershipChanger({ limits, replicas, send, monotonicMs, markActive, logger })
    this.orphans = new OrphanedReplicas({ ...deps, remove })
    this.sender = new SnapshotSender({
      bytesOf: (replica) => this.splitter.bytesOf(replica),
      throttle: deps.throttle,
      incarnation: deps.incarnation,
      state,
      encodeChunk: (chunk) => codec.encodeChunk(chunk),
      send,
      monotonicMs,
      markActive,
      logger,
      metrics,
      limits,
    })
    const onDivergence = (replica: Replica, reason: string) => lifecycle.quarantine(replica, reason)
    this.receiver = new SnapshotReceiver({
      throttle: deps.throttle,
      limits,
      replicas,
      state,
      silentMs: deps.silentMs,
      recordDigest: codec.recordDigest,
      onDivergence,
      decodeChunk: (bytes) => codec.decodeChunk(bytes),
      rangeVersion: codec.rangeVersion,
      allocateStorage: (done) => lifecycle.allocateStorage(done),
      overlapping: (replica, offer) => lifecycle.overlapping(replica, offer),
      install: (replica, offer, target, done) => lifecycle.install(replica, offer, target, done),
      hasSpaceFor: (replica, offer, demand) => deps.diskSpace.hasSpaceFor(replica, offer, demand),
      buggify,
      send,
      monotonicMs,
      markActive,
      logger,
      metrics,
    })
    this.repair = new EntryRepair({
      limits,
      replicas,
      wal,
      repair: (range, entry, done) => writer.repair(range, entry, done),
      onLost: (replica, reason) => lifecycle.quarantine(replica, reason),
      send,
      markActive,
      logger,
    })
    this.stateRepair = new StateRepair({
      incarnation: deps.incarnation,
      limits,
      replicas,
      state,
      finalizer: new RepairFinalizer({ limits, codec, state, writer, stateSync, index, lifecycle }),
      encodeChunk: (chunk) => codec.encodeChunk(chunk),
      decodeChunk: (bytes) => codec.decodeChunk(bytes),
      send,
      monotonicMs,
      markActive,
      logger,
    })
    this.consistency = new ConsistencyChecker({ limits, replicas, send, markActive, onDivergence })
    this.splitter = new Splitter(deps)
    this.merger = new RangeMerger({ ...deps, self: deps.self.node, monotonicMs, buggify })
    this.#mergeCleaner = new MergeCleaner({ ...deps, remove })
    this.expirer = new Expirer({ ...deps, monotonicMs })
    const sync = (done: () => void) => stateSync.start(done)
    const snapshots = () => [...this.sender.pinnedStates, ...this.receiver.pinnedStates]
    this.#collector = new GcScheduler({ limits, state, replicas, lifecycle, snapshots, sync, monotonicMs })
    this.#purger = new Purger({ ...deps, self: deps.self.node })
    this.#thresholds = new ThresholdAdvancer({ ...deps, replicas: deps.recent })
  }

  registerJobs(scheduler: JobScheduler): void {
    const { sender, receiver, repair, stateRepair, membership, consistency, expirer, versions } = this
    const { now, replicas, recent, diskSpace, stateSync } = this.#deps
    const every = (everyTicks: number, job: PeriodicJob) => scheduler.register({ ...job, everyTicks })
    const pollWhileWaiting = (everyTicks: number, part: { readonly isWaiting: boolean; poll(): void }) =>
      every(everyTicks, { hasWork: () => part.isWaiting, run: () => part.poll() })
    const scanAllReplicas = (everyTicks: number, run: () => void) =>
      every(everyTicks, { hasWork: (tick) => tick % (everyTicks * scanIntervalFactor(replicas)) === 0, run })

    every(INTERVAL_TICKS.chunks, { hasWork: () => sender.isThrottled, run: () => sender.resumeThrottled() })
    every(INTERVAL_TICKS.chunks, { hasWork: () => receiver.isThrottled, run: () => receiver.resumeThrottled() })
    pollWhileWaiting(INTERVAL_TICKS.snapshots, sender)
    pollWhileWaiting(INTERVAL_TICKS.snapshots, receiver)
    pollWhileWaiting(INTERVAL_TICKS.repair, repair)
    pollWhileWaiting(INTERVAL_TICKS.stateRepair, stateRepair)
    pollWhileWaiting(INTERVAL_TICKS.membership, membership)
    every(INTERVAL_TICKS.membership, {
      hasWork: () => this.#skippedSplits.needsWatermark,
      run: () => this.#skippedSplits.requestWatermark(),
    })
    scanAllReplicas(INTERVAL_TICKS.orphans, () => this.orphans.poll())
    every(INTERVAL_TICKS.nodes, { run: () => this.#deps.syncNodesFromIndex() })
    pollWhileWaiting(INTERVAL_TICKS.diskSpace, diskSpace)
    every(INTERVAL_TICKS.drain, { hasWork: () => this.#drain !== null, run: () => this.#pollDrain() })
    every(INTERVAL_TICKS.floors, { run: () => this.#thresholds.poll() })
    every(INTERVAL_TICKS.expiringRanges, { run: () => expirer.discover(recent.values()) })
    scheduler.register({ hasWork: (tick) => expirer.isDue(tick), run: () => expirer.poll() })
    scanAllReplicas(INTERVAL_TICKS.gc, () => this.#runGc())
    every(PERIOD_TICKS, {
      hasWork: (tick) => !recent.coversAll || tick % INTERVAL_TICKS.digests === 0,
      run: () => consistency.poll(recent.rotation(), now()),
    })
    every(INTERVAL_TICKS.sizes, { run: () => this.splitter.poll() })
    every(INTERVAL_TICKS.merges, { run: () => this.merger.startRound(recent.values()) })
    every(INTERVAL_TICKS.merges, { run: () => this.#mergeCleaner.poll(recent.values()) })
    pollWhileWaiting(1, this.merger)
    every(INTERVAL_TICKS.replay, { hasWork: () => stateSync.isReplayLong, run: () => stateSync.request() })
    pollWhileWaiting(INTERVAL_TICKS.rangeVersions, versions)
    pollWhileWaiting(INTERVAL_TICKS.purge, this.#purger)
  }

  /**
   * Garbage collection uses the thresholds of the last durable checkpoint. A node with few writes rarely checkpoints,
   * so this requests a sync when they have risen.
   */
  #runGc(): void {
    this.lifecycle.deleteOrphanedData()
    this.#tombstones.poll()
    this.creator.forgetAbsorbed()
    if ([...this.#deps.replicas.values()].some(hasUncheckpointedThresholds)) this.#deps.stateSync.request()
    this.#collector.poll()
  }

  /** The components that handle messages from other nodes. */
  get messageHandlers() {
    const { orphans, creator, membership, sender, receiver, repair, stateRepair, consistency, merger } = this
    return { orphans, creator, membership, sender, receiver, repair, stateRepair, consistency, merger }
  }

  /**
   * Starts repairs and cleanup once the replicas are restored. `broken` lists those whose session table or meta index
   * could not be fully rebuilt.
   */
  onStartup(broken: readonly Replica[]): void {
    for (const replica of this.#deps.replicas.values()) {
      this.repair.watch(replica)
      this.stateRepair.watch(replica)
    }
    for (const replica of broken) {
      this.lifecycle.quarantine(replica, 'its change log is corrupt', { isRepairable: true })
      this.lifecycle.onOutcomesLost(replica)
    }
    this.lifecycle.onStartup()
  }

  /** Transfers all leaderships to other nodes; calls `done` once this node leads nothing, or after five seconds. */
  drain(done: () => void): void {
    const { replicas, markActive, clock } = this.#deps
    this.#drain = new Drain({ replicas, markActive, nowMs: clock.monotonicMs(), done })
    this.#pollDrain()
  }

  #pollDrain(): void {
    this.#drain?.poll(this.#deps.clock.monotonicMs())
  }

  #onStateGone(replica: Replica): void {
    this.#deps.rejectAll(replica)
    this.sender.drop(replica)
    this.consistency.drop(replica.range)
    if (this.#deps.replicas.get(replica.range) !== replica) this.receiver.drop(replica)
  }
}
