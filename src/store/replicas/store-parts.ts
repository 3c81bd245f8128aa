import type { NodeId, Version } from '../../common/base/ids.js'
import { NO_VERSION } from '../../common/base/ids.js'
import { neverBuggify } from '../../common/base/ports.js'
import type { NodeStatus } from '../../common/protocol/status.js'
import { Arrangement } from './allocator/arrangement.js'
import { Watches } from './changes/watches.js'
import { DueTicks } from './due-ticks.js'
import { ReplicaFactory } from './factory.js'
import { statusOf } from './figures.js'
import { KnownNodes } from './index/known-nodes.js'
import { MetaDuties } from './index/meta-duties.js'
import { MetaIndex } from './index/meta-index.js'
import { ReplicaMap } from './index/replica-map.js'
import { Routes } from './index/routes.js'
import { Busy } from './load/busy.js'
import { LogTime } from './log/log-time.js'
import { LogWriter } from './log/log-writer.js'
import { Outbox } from './outbox.js'
import { PeerMessages } from './peer-messages.js'
import type { PeerMessage } from './ports.js'
import { VersionReads } from './reads/version-reads.js'
import { Recovery } from './recovery/recovery.js'
import type { Replica } from './replica.js'
import type { ReplicaHost } from './replica-parts.js'
import { failure } from './replies.js'
import { reportsOf } from './reports.js'
import { Requests } from './requests.js'
import { NodeWatch } from './quiescence/node-watch.js'
import { RecentReplicas } from './quiescence/recent-replicas.js'
import { Pace } from './snapshots/pace.js'
import { StateSync } from './state/state-sync.js'
import type { StoreOptions } from './store-options.js'
import { Ticker } from './ticker.js'
import { DiskRoom } from './maintenance/disk-room.js'
import { Maintenance } from './maintenance/maintenance.js'
import { IdPool } from './writes/id-pool.js'
import { Transfers } from './writes/transfers.js'

const REMOVED = failure('UNAVAILABLE', 'this node no longer has a replica of the range')

/** The event loop of the store, as its parts see it. */
interface Loop {
  /** Schedules another turn. */
  wake(): void
  /** Runs a turn within a few milliseconds, unless there is one before. */
  wakeSoon(): void
  /** Includes the replica in this turn or the next. */
  touch(replica: Replica): void
  /** Whether a replica waits for a turn, and so may have a timeout that `dueTicks` does not know yet. */
  hasTouched(): boolean
}

/** Creates the parts of a node's store and connects them, in the order of their dependencies. */
export class StoreParts {
  readonly replicas = new ReplicaMap()
  readonly recent = new RecentReplicas(this.replicas)
  readonly index = new MetaIndex()
  readonly outbox = new Outbox()
  /** Replicas by the tick at which they have a timeout. */
  readonly dueTicks = new DueTicks<Replica>()
  /** Replicas whose committed entries wait for LevelDB; the next tick checks them again. */
  readonly held = new Set<Replica>()
  readonly nodes: KnownNodes
  readonly writer: LogWriter
  readonly ticker: Ticker
  readonly busy: Busy
  readonly pace: Pace
  readonly time: LogTime
  readonly stateSync: StateSync
  readonly duties: MetaDuties
  readonly ids: IdPool
  readonly versionReads: VersionReads
  readonly watches: Watches
  readonly room: DiskRoom
  readonly transfers: Transfers
  readonly requests: Requests
  readonly nodeWatch: NodeWatch
  readonly factory: ReplicaFactory
  readonly recovery: Recovery
  readonly maintenance: Maintenance
  readonly arrangement: Arrangement
  readonly peerMessages: PeerMessages
  readonly #options: StoreOptions
  readonly #loop: Loop
  readonly #startedMs: number

  constructor(options: StoreOptions, loop: Loop) {
    this.#options = options
    this.#loop = loop
    const { wake, touch } = loop
    const { log, state, clock, birth, random, boot, limits, buggify = neverBuggify } = options
    const { replicas, index, outbox } = this
    const monotonicMs = () => clock.monotonicMs()
    const send = (to: NodeId, message: PeerMessage) => {
      outbox.message(to, message)
      wake()
    }
    this.#startedMs = monotonicMs()
    this.busy = new Busy({ monotonicMs, busyMs: options.busyMs })
    this.pace = new Pace(limits, () => this.ticker.now, options.overload)
    this.time = new LogTime(clock, limits)
    this.nodes = new KnownNodes(options.self, birth.nodes, (info) => options.onNode?.(info))
    // Only a turn tells the state store what is durable.
    const wakeSoon = () => (state.hasWaiters ? wake() : loop.wakeSoon())
    this.writer = new LogWriter(log, limits, { wake, wakeSoon })
    this.ticker = new Ticker(clock, limits, { isIdle: (tick) => this.#isIdle(tick), wake, overload: options.overload })
    const { nodes, writer, time } = this
    this.stateSync = new StateSync({
      log,
      state,
      writer,
      replicas,
      wake,
      buggify,
      limits,
      pinned: (replica) => this.maintenance.sender.oldestIndex(replica),
    })
    const { stateSync } = this
    const self = () => options.self
    const peers = { others: () => nodes.others, isKeptOut: (node: NodeId) => options.roster.isKeptOut(node) }
    this.duties = new MetaDuties({ limits, self, index, birth, replicas, ...peers, send, touch })
    const { duties } = this
    this.ids = new IdPool(random, limits, (request, count) => duties.requestIds(this.ids, request, count))
    const { ids } = this
    this.versionReads = new VersionReads({
      limits,
      serve: (replica, read) => this.requests.serve(replica, read),
      advance: (replica, to) => this.#advance(replica, to),
      monotonicMs,
    })
    const routes = new Routes({ replicas, index, nodes: nodes.byId, limits })
    const advance = (replica: Replica, to: Version) => this.#advance(replica, to)
    this.watches = new Watches({ limits, state, outbox, routes, advance, monotonicMs, wake })
    this.room = new DiskRoom({
      self: options.self.node,
      replicas,
      random,
      isFull: () => log.isFull || state.isFull,
      others: () => nodes.others,
      send,
      monotonicMs,
      touch,
    })
    const { room } = this
    const pin = (replica: Replica, to: NodeId) => this.arrangement.pin(replica, to)
    this.transfers = new Transfers({ limits, pin, routes, room, outbox, monotonicMs, touch })
    this.requests = new Requests({
      pace: this.pace,
      limits,
      replicas,
      routes,
      ids,
      state,
      outbox,
      buggify,
      monotonicMs,
      isAhead: (version) => this.#isAhead(version),
      clusterMs: () => time.clusterMs,
      isSureOfTime: () => time.isSure,
      versionReads: this.versionReads,
      watches: this.watches,
      transfers: this.transfers,
      arrange: (request, sink) => this.arrangement.answer(request, (reply) => outbox.reply(sink, reply)),
      recover: (request) => this.recovery.reply(request),
      touch,
      room,
      status: (id) => ({ kind: 'status', id, version: NO_VERSION, status: this.status() }),
    })
    const host = this.#host()
    this.nodeWatch = new NodeWatch({
      ...host,
      self: options.self.node,
      replicas,
      outbox,
      others: () => nodes.others,
      wake,
    })
    this.factory = new ReplicaFactory({ host, boot, random, log, contacts: this.nodeWatch.contacts })
    const { factory } = this
    this.maintenance = new Maintenance({
      ...options,
      replicas,
      recent: this.recent,
      factory,
      writer,
      stateSync,
      pace: this.pace,
      room,
      index,
      ids,
      now: () => time.now,
      others: () => nodes.others,
      followIndex: () => {
        for (const node of nodes.follow(index)) options.onNodeLeft?.(node)
        this.recovery.maybeCountClocks()
      },
      tellLeader: (replica, version) => this.#advance(replica, version),
      rangeVersionKnownBy: (node) =>
        node === options.self.node ? options.codec.rangeVersion : nodes.rangeVersionKnownBy(node),
      send,
      touch,
      refuseAll: (replica) => this.requests.refuseAll(replica, REMOVED),
    })
    this.arrangement = this.#arrangement(send)
    this.recovery = new Recovery({
      ...options,
      ...{ replicas, index, nodes, ids, time, writer, stateSync, factory, send, touch, wake },
      lifecycle: this.maintenance.lifecycle,
    })
    this.peerMessages = new PeerMessages({
      recovery: this.recovery,
      arrangement: this.arrangement,
      advance: (replica, to) => this.#advance(replica, to),
      ...this.maintenance.hearers,
      replicas,
      nodes,
      duties,
      ids,
      room,
      monotonicMs,
      send,
      touch,
    })
  }

  #arrangement(send: (to: NodeId, message: PeerMessage) => void): Arrangement {
    const { replicas, index } = this
    const { replacement, splitter } = this.maintenance
    const { touch } = this.#loop
    return new Arrangement({
      ...this.#options,
      ...{ replicas, index, replacement, send, touch },
      node: this.#options.self.node,
      others: () => this.nodes.others,
      unheardTicks: (node) => this.nodeWatch.contacts.unheardTicks(node),
      bytesOf: (replica) => splitter.bytesOf(replica),
      busyShare: () => this.busy.share,
      isFull: () => this.room.isFullHere,
      splitByLoad: (replica) => splitter.splitByLoad(replica),
      closeWayBack: (meta, done) => this.maintenance.versions.closeWayBack(meta, done),
      handLead: (replica, to) => {
        this.transfers.hand(replica, to)
        touch(replica)
      },
    })
  }

  #host(): ReplicaHost {
    const { limits, state, codec, clock, logger, buggify = neverBuggify } = this.#options
    const { index, nodes, outbox } = this
    return {
      limits,
      state,
      codec,
      buggify,
      logBatch: () => this.writer.lastNumber,
      tick: () => this.ticker.now,
      now: () => this.time.now,
      monotonicMs: () => clock.monotonicMs(),
      wallMs: () => clock.wallMs(),
      touch: this.#loop.touch,
      ...reportsOf({
        index,
        nodes,
        outbox,
        logger,
        duties: () => this.duties,
        requests: () => this.requests,
        maintenance: () => this.maintenance,
        onLed: (replica) => this.arrangement.figures.led(replica),
        onApplied: (replica, applied) => {
          this.stateSync.applied(applied.outcomes.length)
          this.pace.called(applied.outcomes.length)
          this.watches.applied(replica, applied)
          this.#options.onApplied?.(replica, applied)
        },
      }),
    }
  }

  /** Nothing has to be done at this tick, so it needs no turn. */
  #isIdle(tick: number): boolean {
    return !(
      this.#loop.hasTouched() ||
      this.dueTicks.has(tick, this.ticker.now) ||
      this.nodeWatch.isDue(tick) ||
      this.held.size > 0 ||
      this.duties.isDue(tick) ||
      this.ids.isWaiting ||
      this.arrangement.isDue(tick) ||
      this.versionReads.isWaiting ||
      this.watches.isDue(tick) ||
      this.transfers.isWaiting ||
      this.maintenance.upkeep.isDue(tick)
    )
  }

  /**
   * Whether a version is too far in the future. A version that a log on this node has reached is accepted: it may come
   * from a time when the clocks were ahead and have since been corrected. Log time continues from there only until the
   * process restarts.
   */
  #isAhead(version: Version, most = this.time.versionMax): boolean {
    if (version <= most) return false
    for (const { raft } of this.replicas.values()) if (raft.lastTimestamp >= version) return false
    return true
  }

  /** Makes the log of a range reach a version, unless that is too far in the future. */
  #advance(replica: Replica, version: Version): void {
    if (replica.leads) {
      // `versionMax` may be a day ahead if only two clocks are known and one is wrong. Advancing the log that far would
      // affect the whole range.
      if (this.#isAhead(version, this.time.horizon)) return
      replica.advanceTo(version)
      return this.#loop.touch(replica)
    }
    const { leader } = replica.raft
    const node = replica.leaderNode
    if (leader === null || node === null) return
    this.outbox.message(node, { type: 'advance', range: replica.range, from: replica.id, to: leader, version })
  }

  status(): NodeStatus {
    const uptimeMs = Math.round(this.#options.clock.monotonicMs() - this.#startedMs)
    return statusOf({ ...this.#options, nodes: this.nodes.all, replicas: this.replicas.values(), uptimeMs })
  }
}
