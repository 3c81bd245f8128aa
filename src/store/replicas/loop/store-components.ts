import type { NodeId, Version } from '../../../common/base/ids.js'
import { NO_VERSION } from '../../../common/base/ids.js'
import { neverBuggify, silentMetrics } from '../../../common/base/ports.js'
import { maxVersion, minVersion, versionAt, versionMs } from '../../../common/base/version.js'
import type { NodeStatus } from '../../../common/protocol/status.js'
import { BusyMeter } from '../background/allocator/busy-meter.js'
import { PlacementAgent } from '../background/allocator/placement-agent.js'
import { RecoveryHandler } from '../background/recovery/recovery.js'
import { SnapshotThrottle } from '../background/snapshots/throttle.js'
import { WalWriter } from '../base/log/wal-writer.js'
import { StoreOutbox } from '../base/outbox.js'
import type { PeerMessage } from '../base/ports.js'
import { failure } from '../base/replies.js'
import { LogTime } from '../base/time/log-time.js'
import { JobScheduler } from '../base/time/scheduler.js'
import { Ticker } from '../base/time/ticker.js'
import { CatchUp } from '../node/catch-up.js'
import { DiskSpace } from '../node/disk-space.js'
import { KnownNodes } from '../node/index/known-nodes.js'
import { MetaIndex } from '../node/index/meta-index.js'
import { MetaPublisher } from '../node/index/meta-publisher.js'
import { RangeIdAllocator } from '../node/index/range-id-allocator.js'
import { ReplicaMap } from '../node/index/replica-map.js'
import { Routes } from '../node/index/routes.js'
import { NodeHeartbeats } from '../node/quiescence/node-heartbeats.js'
import { PERIOD_TICKS, RecentReplicas } from '../node/quiescence/recent-replicas.js'
import { ReplicaFactory } from '../node/state/factory.js'
import { StateSync } from '../node/state/state-sync.js'
import type { Replica } from '../replica/replica.js'
import type { ReplicaHost } from '../replica/types.js'
import { Watches } from '../requests/changes/watches.js'
import { LeaderTransfers } from '../requests/leader-transfers.js'
import { FollowerReads } from '../requests/reads/follower-reads.js'
import { TermChecks } from '../requests/reads/term-checks.js'
import { RequestHandler } from '../requests/request-handler.js'
import { LockWaits } from '../requests/transactions/lock-waits.js'
import { TransactionRequests } from '../requests/transactions/requests.js'
import { Resolver } from '../requests/transactions/resolver.js'
import { BackgroundComponents } from './background-components.js'
import { LateHeartbeats } from './late-heartbeats.js'
import { PeerDispatcher } from './peer-dispatcher.js'
import { replicaEventHandlers } from './replica-events.js'
import { nodeStatus } from './stats.js'
import type { StoreOptions } from './store-options.js'

const NO_FILES: readonly string[] = []
const REMOVED = failure('UNAVAILABLE', 'this node no longer has a replica of the range')

/** The store's main loop, as its components see it. */
interface Loop {
  /** Schedules another loop iteration. */
  wake(): void
  /** Ensures that a loop iteration runs within a few milliseconds. */
  wakeSoon(): void
  /** Includes the replica in this loop iteration or the next. */
  markActive(replica: Replica): void
  /** Whether nothing is due at `tick`, so that it needs no loop iteration. */
  isIdle(tick: number): boolean
}

/** Creates the components of a node's store and wires them together, in dependency order. */
export class StoreComponents {
  readonly replicas = new ReplicaMap()
  readonly recent = new RecentReplicas(this.replicas)
  readonly index = new MetaIndex()
  readonly outbox = new StoreOutbox()
  readonly scheduler = new JobScheduler()
  readonly catchUp: CatchUp
  readonly nodes: KnownNodes
  readonly writer: WalWriter
  readonly ticker: Ticker
  readonly busy: BusyMeter
  readonly throttle: SnapshotThrottle
  readonly time: LogTime
  readonly stateSync: StateSync
  readonly metaPublisher: MetaPublisher
  readonly ids: RangeIdAllocator
  readonly followerReads: FollowerReads
  readonly termChecks: TermChecks
  readonly watches: Watches
  readonly diskSpace: DiskSpace
  readonly transfers: LeaderTransfers
  readonly resolver: Resolver
  readonly lockWaits: LockWaits
  readonly transactions: TransactionRequests
  readonly requests: RequestHandler
  readonly nodeHeartbeats: NodeHeartbeats
  readonly lateHeartbeats: LateHeartbeats
  readonly factory: ReplicaFactory
  readonly recovery: RecoveryHandler
  readonly background: BackgroundComponents
  readonly placement: PlacementAgent
  readonly dispatcher: PeerDispatcher
  readonly #options: StoreOptions
  readonly #loop: Loop
  readonly #startedMs: number

  constructor(options: StoreOptions, loop: Loop) {
    this.#options = options
    this.#loop = loop
    const { wake, markActive } = loop
    const { wal, state, clock, bootstrap, random, incarnation, limits, buggify = neverBuggify } = options
    const { replicas, index, outbox } = this
    const monotonicMs = () => clock.monotonicMs()
    const send = (to: NodeId, message: PeerMessage) => {
      outbox.message(to, message)
      wake()
    }
    this.#startedMs = monotonicMs()
    this.catchUp = new CatchUp({ self: options.self.node, replicas, index })
    this.busy = new BusyMeter({ monotonicMs, busyMs: options.busyMs })
    this.throttle = new SnapshotThrottle({
      limits,
      overload: options.overload,
      bytesPerSecond: () => index.settings?.snapshotBytesPerSecond ?? limits.snapshotBytesPerSecond,
      writeBufferBytes: () => state.writeBufferBytes,
      tick: () => this.ticker.now,
      monotonicMs,
    })
    this.time = new LogTime(clock, limits)
    this.nodes = new KnownNodes(options.self, bootstrap.nodes, (info) => options.onNode?.(info))
    // A finished WAL batch may wait a few milliseconds for the next loop iteration. But only an iteration tells the
    // state store that the batch is durable, so run one immediately if the state store is waiting.
    const wakeSoon = () => (state.hasWaiters ? wake() : loop.wakeSoon())
    this.writer = new WalWriter(wal, limits, { wake, wakeSoon })
    this.ticker = new Ticker(clock, limits, { isIdle: loop.isIdle, wake, overload: options.overload })
    const { nodes, writer, time } = this
    this.stateSync = new StateSync({
      wal,
      state,
      writer,
      replicas,
      wake,
      buggify,
      limits,
      hasPausedReplica: (replica) =>
        replica.descriptor.replicas.some(({ node }) => this.diskSpace.isPaused(replica, node)),
      pinned: (replica) => this.background.sender.pinnedLogIndex(replica),
    })
    const { stateSync } = this
    const self = () => options.self
    const peers = { others: () => nodes.others, isFenced: (node: NodeId) => options.peerRegistry.isFenced(node) }
    this.metaPublisher = new MetaPublisher({ limits, self, index, bootstrap, replicas, ...peers, send, markActive })
    const { metaPublisher } = this
    this.ids = new RangeIdAllocator(random, limits, (request, count) =>
      metaPublisher.requestIds(this.ids, request, count),
    )
    const { ids } = this
    this.followerReads = new FollowerReads({
      limits,
      serve: (replica, read) => this.requests.serve(replica, read),
      advance: (replica, to) => this.#advance(replica, to),
      monotonicMs,
    })
    const routes = new Routes({ replicas, index, nodes: nodes.byId, limits })
    const advance = (replica: Replica, to: Version) => this.#advance(replica, to)
    this.watches = new Watches({ limits, state, outbox, routes, advance, monotonicMs, wake })
    this.diskSpace = new DiskSpace({
      self: options.self.node,
      replicas,
      random,
      ...{ wal, state, disk: options.disk, logger: options.logger },
      lostFiles: () => this.lostFiles,
      silentTicksMax: limits.electionTicksMax,
      isReachable: (node) => this.nodeHeartbeats.reachability.unreachableTicks(node) < limits.electionTicksMax,
      others: () => nodes.others,
      send,
      monotonicMs,
      markActive,
    })
    const { diskSpace } = this
    const pin = (replica: Replica, to: NodeId) => this.placement.pin(replica, to)
    this.transfers = new LeaderTransfers({ limits, pin, routes, diskSpace, outbox, monotonicMs, markActive })
    const { metrics = silentMetrics } = options
    const resolver = new Resolver({
      self: options.self.node,
      limits,
      replicas,
      routes,
      random,
      send,
      isInContact: (node) => this.nodeHeartbeats.isInContact(node),
      monotonicMs,
      markActive,
    })
    this.resolver = resolver
    this.lockWaits = new LockWaits({ limits, outbox, metrics, resolver, monotonicMs, markActive })
    this.transactions = new TransactionRequests({ replicas, resolver, metrics })
    this.termChecks = new TermChecks({
      ...{ clock, incarnation, replicas, outbox, metrics, buggify, wake },
      onConfirmed: (replica, read, index) => this.requests.onConfirmed(replica, read, index),
      onUnconfirmed: (replica, read) => {
        this.requests.awaitRound(replica, read)
        // A timer may have called this, and only a loop iteration sends a rejection.
        wake()
      },
    })
    this.requests = new RequestHandler({
      termChecks: this.termChecks,
      lockWaits: this.lockWaits,
      transactions: this.transactions,
      onRead: () => this.throttle.onRequest(),
      isPreparingMerge: (replica) => this.background.merger.isPreparing(replica),
      limits,
      replicas,
      routes,
      ids,
      state,
      outbox,
      buggify,
      monotonicMs,
      isTooFarAhead: (version) => this.#isTooFarAhead(version),
      clusterMs: () => time.clusterMs,
      timeLeadMs: () => time.leadMs,
      logTimeMs: () => versionMs(time.now),
      mayHaveOverdue: (replica, timeMs) => this.background.expirer.mayHaveOverdue(replica, timeMs),
      isTimeReliable: () => time.isReliable,
      followerReads: this.followerReads,
      watches: this.watches,
      transfers: this.transfers,
      handlePlacement: (request, sink) => this.placement.handleRequest(request, (reply) => outbox.reply(sink, reply)),
      recover: (request) => this.recovery.reply(request),
      markActive,
      diskSpace,
      status: (id) => ({ kind: 'status', id, version: NO_VERSION, status: this.status() }),
    })
    const host = this.#host()
    this.nodeHeartbeats = new NodeHeartbeats({
      ...host,
      self: options.self.node,
      replicas,
      outbox,
      others: () => nodes.others,
      recentReplicas: () => this.recent.values(),
      wake,
    })
    this.lateHeartbeats = new LateHeartbeats({ limits, recent: this.recent, monotonicMs, markActive })
    this.factory = new ReplicaFactory({
      host,
      incarnation,
      random,
      wal,
      reachability: this.nodeHeartbeats.reachability,
    })
    const { factory } = this
    this.background = new BackgroundComponents({
      ...options,
      lockWaits: this.lockWaits,
      wound: (lock) => resolver.wound(lock),
      replicas,
      recent: this.recent,
      factory,
      writer,
      stateSync,
      throttle: this.throttle,
      diskSpace,
      index,
      ids,
      now: () => time.now,
      others: () => nodes.others,
      silentMs: (node) => this.nodeHeartbeats.silentTicks(node) * options.limits.tickMs,
      syncNodesFromIndex: () => {
        for (const node of nodes.syncFromIndex(index)) options.onNodeLeft?.(node)
        this.recovery.maybeUpdateClockQuorum()
      },
      reportReadToLeader: (replica, version) => this.#advance(replica, version),
      maxRangeVersionOf: (node) =>
        node === options.self.node ? options.codec.rangeVersion : nodes.maxRangeVersionOf(node),
      send,
      markActive,
      rejectAll: (replica) => this.requests.rejectAll(replica, REMOVED),
    })
    this.placement = this.#placement(send)
    this.recovery = new RecoveryHandler({
      ...options,
      ...{ replicas, index, nodes, ids, time, writer, stateSync, factory, send, markActive, wake },
      lifecycle: this.background.lifecycle,
    })
    this.dispatcher = new PeerDispatcher({
      termChecks: this.termChecks,
      resolver,
      recovery: this.recovery,
      placement: this.placement,
      advance: (replica, to) => this.#advance(replica, to),
      ...this.background.messageHandlers,
      replicas,
      nodes,
      metaPublisher,
      ids,
      diskSpace,
      monotonicMs,
      send,
      markActive,
    })
    this.#registerJobs()
  }

  /** The order is that within a tick. The recent replicas come first, because later jobs visit them. */
  #registerJobs(): void {
    const { scheduler, recent, nodeHeartbeats, metaPublisher, ids, placement } = this
    const { followerReads, watches, transfers, resolver, lockWaits } = this
    const { clock } = this.#options
    scheduler.register({ everyTicks: PERIOD_TICKS, run: () => recent.startPeriod() })
    scheduler.register({ everyTicks: PERIOD_TICKS, run: () => this.catchUp.poll() })
    scheduler.register({
      hasWork: (tick) => nodeHeartbeats.isDue(tick),
      // On an overloaded node ticks fall behind, so a peer can be silent for too long before the tick count shows it.
      isOpportunistic: true,
      run: (tick) => nodeHeartbeats.tick(tick),
    })
    this.background.registerJobs(scheduler)
    scheduler.register({
      hasWork: (tick) => metaPublisher.isDue(tick),
      run: (tick) => metaPublisher.report(tick, recent.values()),
    })
    scheduler.register({ hasWork: () => ids.isWaiting, run: () => ids.tick(clock.monotonicMs()) })
    scheduler.register({ hasWork: (tick) => placement.isDue(tick), run: () => placement.runCycle() })
    scheduler.register({ hasWork: () => followerReads.isWaiting, run: () => followerReads.tick() })
    scheduler.register({ hasWork: (tick) => watches.isDue(tick), run: (tick) => watches.tick(tick) })
    scheduler.register({ hasWork: () => transfers.isWaiting, run: () => transfers.tick() })
    scheduler.register({ hasWork: (tick) => resolver.isDue(tick), run: (tick) => resolver.tick(tick) })
    scheduler.register({ hasWork: () => lockWaits.isWaiting, run: () => lockWaits.tick() })
  }

  #placement(send: (to: NodeId, message: PeerMessage) => void): PlacementAgent {
    const { replicas, index } = this
    const { membership, splitter } = this.background
    const { markActive } = this.#loop
    return new PlacementAgent({
      ...this.#options,
      ...{ replicas, index, membership, send, markActive },
      node: this.#options.self.node,
      others: () => this.nodes.others,
      unreachableTicks: (node) => this.nodeHeartbeats.reachability.unreachableTicks(node),
      bytesOf: (replica) => splitter.bytesOf(replica),
      busyShare: () => this.busy.share,
      isFull: () => this.diskSpace.isFull(this.#options.self.node),
      availableBytes: () => this.diskSpace.availableBytes,
      monotonicMs: () => this.#options.clock.monotonicMs(),
      splitByLoad: (replica) => splitter.splitByLoad(replica),
      finalizeUpgrade: (meta, done) => this.background.versions.finalizeUpgrade(meta, done),
      transferLeadership: (replica, to) => this.transfers.transferOnceCurrent(replica, to),
    })
  }

  #host(): ReplicaHost<Replica> {
    const { limits, state, codec, clock, logger, buggify = neverBuggify } = this.#options
    const { index, nodes, outbox } = this
    return {
      limits,
      state,
      codec,
      buggify,
      walBatch: () => this.writer.lastNumber,
      allocateStorage: () => {
        this.#loop.wake()
        return this.writer.allocateStorage()
      },
      tick: () => this.ticker.now,
      now: () => this.time.now,
      monotonicMs: () => clock.monotonicMs(),
      wallMs: () => clock.wallMs(),
      markActive: this.#loop.markActive,
      ...replicaEventHandlers({
        index,
        nodes,
        outbox,
        logger,
        metaPublisher: () => this.metaPublisher,
        requests: () => this.requests,
        background: () => this.background,
        onLeading: (replica) => this.placement.stats.markDirty(replica),
        onAbsorbed: (replica) => {
          this.stateSync.request()
          if (replica.isLeader) this.#options.metrics?.count('range_merges_total', 1)
        },
        onApplied: (replica, applied) => {
          this.stateSync.countApplied(replica.range, applied.outcomes.length)
          if (applied.outcomes.length > 0) this.throttle.onRequest()
          this.watches.onApplied(replica, applied)
          this.#options.onApplied?.(replica, applied)
        },
      }),
    }
  }

  /**
   * Log time, as far as the clocks or a local Raft log confirm it. If most clocks were ahead for a moment, this
   * node's log time may have jumped while that of the leaders has not, and they would reject a client that adopts it.
   */
  versionForClients(): Version {
    const { now, clusterMs } = this.time
    // Log time is often a little ahead. Leaders accept twice this much, which leaves room for their own error.
    const toleranceMs = this.#options.limits.versionAheadMsMax / 2
    let accepted = clusterMs === null ? NO_VERSION : versionAt(Math.floor(clusterMs + toleranceMs))
    for (const { raft } of this.replicas.values()) {
      if (accepted >= now) break
      accepted = maxVersion(accepted, raft.lastTimestamp)
    }
    return minVersion(accepted, now)
  }

  /**
   * Whether a version (an MVCC timestamp) is too far in the future to be genuine. A version that a local Raft log has
   * reached is always accepted, because it may have been assigned while the clocks were ahead. Comparing with `LogTime`
   * alone would reject it once the clocks are corrected and the process has restarted.
   */
  #isTooFarAhead(version: Version, limit = this.time.versionMax): boolean {
    if (version <= limit) return false
    for (const { raft } of this.replicas.values()) if (raft.lastTimestamp >= version) return false
    return true
  }

  /**
   * Advances a range's Raft log to `version`, unless that is too far in the future. A follower asks its leader to do
   * so.
   */
  #advance(replica: Replica, version: Version): void {
    if (replica.isLeader) {
      // Use the stricter `horizon` as the limit. The default, `versionMax`, can be far ahead if only two clocks are
      // known and one is wrong, and all later writes to the range would get versions that far in the future.
      if (this.#isTooFarAhead(version, this.time.horizon)) return
      replica.advanceTo(version)
      return this.#loop.markActive(replica)
    }
    const { leader } = replica.raft
    const node = replica.leaderNode
    if (leader === null || node === null) return
    this.outbox.message(node, { type: 'advance', range: replica.range, from: replica.id, to: leader, version })
  }

  get lostFiles(): readonly string[] {
    return this.#options.lostFiles?.() ?? NO_FILES
  }

  status(): NodeStatus {
    const uptimeMs = Math.round(this.#options.clock.monotonicMs() - this.#startedMs)
    const replicationFactor = this.index.settings?.replicas ?? this.#options.bootstrap.replicationFactor ?? null
    return nodeStatus({
      ...this.#options,
      nodes: this.nodes.all,
      replicas: this.replicas.values(),
      catchingUp: this.catchUp.pendingRanges(),
      lostFiles: this.lostFiles,
      isDiskFull: this.diskSpace.isLocalDiskFull,
      uptimeMs,
      clocks: this.time.clocks,
      transactions: this.transactions.status,
      replicationFactor,
      diskFreeBytes: this.#options.disk.freeBytes,
    })
  }
}
