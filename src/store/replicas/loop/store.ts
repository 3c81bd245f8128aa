import type { NodeInfo } from '../../../common/base/descriptor.js'
import { HoldfastError } from '../../../common/base/errors.js'
import type { NodeId, RangeId, Version } from '../../../common/base/ids.js'
import { type Buggify, neverBuggify } from '../../../common/base/ports.js'
import type { ReplySink, Request, ServerHello } from '../../../common/protocol/requests.js'
import type { NodeStatus } from '../../../common/protocol/status.js'
import type { StateCorruption } from '../../storage/types.js'
import type { PeerFrame } from '../base/ports.js'
import type { QueueUsage } from '../base/queue-usage.js'
import { failure } from '../base/replies.js'
import { TimerWheel } from '../base/time/timer-wheel.js'
import type { JoinResult } from '../node/index/meta-publisher.js'
import { openReplicas } from '../node/state/open-replicas.js'
import type { Replica } from '../replica/replica.js'
import { transferTargetsOf } from '../replica/transfer-targets.js'
import { queueUsages } from './queues.js'
import { type StoreStats, storeStats } from './stats.js'
import { StoreComponents } from './store-components.js'
import type { StoreOptions } from './store-options.js'

/** The longest delay before a loop iteration that has no urgent work. */
const LAZY_WAKE_MS = 5

const STOPPING = failure('UNAVAILABLE', 'this node is stopping')

/**
 * All replicas of one node, and the main loop that drives them. Methods such as `submit` and `receive` only queue their
 * input. The work happens in `#runIteration`, which batches disk writes and messages across all ranges.
 */
export class Store {
  readonly #options: StoreOptions
  readonly #components: StoreComponents
  readonly #buggify: Buggify

  #frames: { readonly frame: PeerFrame; readonly monotonicMs: number }[] = []
  #corruptions: StateCorruption[] = []
  #incomingRequests: { readonly requests: readonly Request[]; readonly sink: ReplySink }[] = []
  /** Replicas with something to do in this loop iteration. */
  #active = new Set<Replica>()
  /** Replicas by the tick at which they have a timeout. */
  readonly #timerWheel = new TimerWheel<Replica>()
  /** Replicas that cannot apply entries because the write buffer is full. The next tick retries them. */
  readonly #applyBlocked = new Set<Replica>()
  #scheduled = false
  #isLazyWakeArmed = false
  /** Whether an event has asked for a delayed iteration since the last iteration began. */
  #hasLazyWork = false
  /**
   * True while an iteration is reading its inputs. A replica that is marked active meanwhile joins that same iteration.
   */
  #isReadingInputs = false
  #serving = false
  #stopped = false
  /** Whether `stop` has finished, so that the WAL and the state store may be closed. */
  #isClosed = false

  constructor(options: StoreOptions) {
    this.#options = options
    this.#buggify = options.buggify ?? neverBuggify
    this.#components = new StoreComponents(options, {
      wake: () => this.#wake(),
      wakeSoon: () => this.#wakeSoon(),
      markActive: (replica) => this.#markActive(replica),
      isIdle: (tick) => this.#isIdle(tick),
    })
  }

  // ---- starting and stopping ----

  /** Restores all replicas from the WAL and the state store, then starts serving and calls `done`. */
  start(done: () => void): void {
    const { stateVerdict = { kind: 'intact' } } = this.#options
    const { writer, factory, index, nodes, recovery, background, ticker } = this.#components
    openReplicas({ ...this.#options, stateVerdict, writer, factory, index }, ({ replicas, broken }) => {
      for (const replica of replicas) {
        this.#components.replicas.set(replica.range, replica)
        this.#markActive(replica)
      }
      nodes.syncFromIndex(index)
      recovery.updateClockQuorum()
      this.#serving = true
      background.onStartup(broken)
      this.#components.nodeHeartbeats.onStartup()
      ticker.start()
      this.#wake()
      done()
    })
    writer.flush()
    this.#wake()
  }

  /**
   * Rejects all waiting and new requests, syncs the state so that the next startup has little to replay, and calls
   * `done`. The store does not use the WAL or the state store after that, so they may be closed.
   *
   * The sync is abandoned if it would have to wait for disk space. All acknowledged writes are in the WAL already.
   */
  stop(done: () => void): void {
    if (this.#stopped) return done()
    this.#stopped = true
    this.#serving = false
    const { ticker, replicas, requests, ids, stateSync, writer, termChecks } = this.#components
    ticker.stop()
    termChecks.abandonAll()
    for (const replica of replicas.values()) requests.rejectAll(replica, STOPPING)
    ids.rejectAll(STOPPING)
    const finish = (): void => {
      if (this.#isClosed) return
      this.#isClosed = true
      done()
    }
    stateSync.close(finish)
    writer.force()
    this.#wake()
    const { wal, state, clock } = this.#options
    // Deferring lets the next iteration send the rejections first.
    wal.whenBlocked(() => clock.defer(finish))
    state.whenFull(() => clock.defer(finish))
  }

  /**
   * Transfers all leaderships to other nodes and accepts none from now on. Calls `done` when this node leads nothing,
   * or after five seconds. Requests are served meanwhile. Call this once, before `stop`.
   */
  drain(done: () => void): void {
    if (this.#stopped || !this.#serving) return done()
    this.#components.background.drain(done)
    this.#wake()
  }

  // ---- inputs: they only enqueue ----

  /**
   * Queues a frame (a batch of messages from one peer). A frame with only node heartbeats and term checks is normally
   * handled right here, which saves the node a loop iteration.
   */
  receive(frame: PeerFrame): void {
    if (this.#stopped) return
    const { nodeHeartbeats, ticker, time, dispatcher, termChecks } = this.#components
    ticker.catchUp()
    for (const message of frame.messages) {
      if (message.type === 'termCheck')
        this.#options.transport.send(frame.from, [termChecks.answer(message, frame.incarnation)])
    }
    const monotonicMs = this.#options.clock.monotonicMs()
    if (!nodeHeartbeats.onFrame(frame) && time.isReliable)
      return time.observePeerClock(frame.from, { wallMs: frame.wallMs, monotonicMs })
    this.#frames.push({ frame, monotonicMs })
    if (frame.messages.every((message) => dispatcher.isRedundantReply(message))) this.#wakeSoon()
    else this.#wake()
  }

  /**
   * Queues client requests. Even an empty list triggers an iteration, which lets callers check that the loop is alive.
   */
  submit(requests: readonly Request[], sink: ReplySink): void {
    this.#incomingRequests.push({ requests, sink })
    this.#wake()
  }

  /** The transport has connected to a node. */
  peerUp(node: NodeId): void {
    this.#components.nodeHeartbeats.reachability.connected(node)
    this.#components.recovery.peerUp(node)
    for (const replica of this.#components.replicas.values()) {
      if (replica.raft.isQuiescent) continue
      for (const peer of replica.descriptor.replicas) {
        if (peer.node === node && replica.raft.maybeResendVoteRequest(peer.replica)) this.#markActive(replica)
      }
    }
  }

  /** The transport has lost its connection to a node. */
  peerDown(node: NodeId): void {
    this.#components.nodes.onDisconnected(node)
    this.#components.nodeHeartbeats.disconnected(node)
    this.#components.background.sender.peerDown(node)
    this.#components.termChecks.abandon(node)
    for (const replica of this.#components.replicas.values()) {
      // A quiescent replica has no messages in flight.
      if (replica.raft.isQuiescent) continue
      for (const peer of replica.descriptor.replicas)
        if (peer.node === node) replica.raft.reportUnreachable(peer.replica)
    }
  }

  /**
   * Records the addresses that a node announced. On connecting, it also announces the newest range version that its
   * binary supports.
   */
  nodeSeen(info: NodeInfo, rangeVersion?: number): void {
    this.#components.nodes.onAnnounced(info, rangeVersion)
  }

  /** The state store has found corrupt data. */
  reportCorruption(corruption: StateCorruption): void {
    this.#corruptions.push(corruption)
    this.#wake()
  }

  /** Assigns an id to a new node, or returns the node that can. */
  join(
    request: { token: string; clientAddress: string; peerAddress: string; pid: number },
    done: (result: JoinResult) => void,
  ): void {
    if (this.#stopped) return done({ kind: 'redirect', leader: null })
    this.#components.metaPublisher.join(request, done)
    this.#wake()
  }

  // ---- the main loop ----

  #wake(): void {
    if (this.#scheduled) return
    this.#scheduled = true
    this.#options.clock.defer(() => {
      this.#scheduled = false
      this.#hasLazyWork = false
      try {
        this.#runIteration()
      } catch (error) {
        // A HoldfastError is meant for the operator, so it is not reported as a bug.
        if (error instanceof HoldfastError) this.#options.fatal(error.message)
        this.#options.fatal('internal error in the store', error)
      }
    })
  }

  /**
   * Schedules a delayed iteration for an event that no client is waiting for. An iteration has more overhead than a
   * small write, so such events are left to share the next one.
   */
  #wakeSoon(): void {
    this.#hasLazyWork = true
    if (this.#scheduled || this.#isLazyWakeArmed) return
    this.#isLazyWakeArmed = true
    this.#options.clock.setTimer(LAZY_WAKE_MS, () => {
      this.#isLazyWakeArmed = false
      if (this.#hasLazyWork) this.#wake()
    })
  }

  #markActive(replica: Replica): void {
    this.#active.add(replica)
    // Schedule a new replica now, because ticks may pass before its first iteration.
    if (replica.scheduledTick === 0) this.#timerWheel.schedule(replica, this.#components.ticker.now)
    if (!this.#isReadingInputs) this.#wake()
  }

  /**
   * Runs one iteration of the main loop. It never awaits: the results of the I/O that it starts (WAL appends, fetches,
   * state batches) are inputs to a later iteration. The order of the steps matters:
   *
   * 1. Read the inputs: finished WAL batches, frames from peers, client requests and the clock. The reads of all ranges
   *    join a term check here, and plain gets are served as soon as its answer is read.
   * 2. Propose the queued commands, one entry per range, and start ReadIndex rounds. This comes after the frames, so
   *   that a read only joins a round that is sent after it arrived, and so that a deposed leader has already stepped
   *   down.
   * 3. Collect each Raft core's `Ready`. Appends are sent before the local write, because they do not depend on it and
   *   the peers' fsyncs then overlap with the local one (thesis 10.2.1). Acknowledgements and votes do depend on it, so
   *   they wait for the WAL batch.
   * 4. Pass the batch of all ranges to the WAL: one write, one fsync.
   * 5. Apply committed entries. This comes after step 4, because a state batch is tagged with the WAL batch that holds
   *   its entries, and goes to LevelDB only once that is durable. After a power failure, state without its log entries
   *   would look like corruption.
   * 6. Answer the reads whose index is applied, and send all replies in one message per client. State batches are
   *   released to LevelDB last, because no client waits for them.
   *
   * Messages that result from applying entries are sent in the next iteration, because a peer gets only one frame per
   * iteration.
   */
  #runIteration(): void {
    const { ticker, time, writer, outbox, stateSync } = this.#components
    if (this.#isClosed) {
      this.#rejectIncomingRequests()
      return outbox.flushReplies()
    }
    ticker.resume()
    if (this.#serving) time.read()
    this.#isReadingInputs = this.#serving
    // Handle corruption before finished WAL batches. A batch may hold a replica's first checkpoint, which marks its
    // change log as intact unless the replica is already known to be corrupt.
    if (this.#serving) this.#handleCorruptions()
    if (this.#serving) this.#components.diskSpace.reportNewlyLostFiles()
    writer.drainFinished()
    const active = this.#serving ? this.#handleInputs() : []
    this.#isReadingInputs = false
    for (const replica of active) this.#propose(replica)
    outbox.flushMessages(this.#options.transport)
    writer.flush()
    for (const replica of active) this.#apply(replica)
    if (this.#serving) stateSync.maybeStart()
    if (this.#stopped) this.#rejectIncomingRequests()
    outbox.flushReplies()
    this.#options.state.onWalDurable(writer.durable)
    const { backlog } = this.#components.requests
    if (outbox.hasMessages || backlog === 'ready') this.#wake()
    // No event tells the store that a client has read its replies.
    else if (backlog === 'blocked') this.#wakeSoon()
  }

  /** Returns the replicas with something to do in this loop iteration. */
  #handleInputs(): Iterable<Replica> {
    this.#components.nodeHeartbeats.expireLeases()
    this.#components.dispatcher.deliverEarlyVotes()
    this.#handleFrames()
    this.#components.requests.admitWaiting()
    this.#handleRequests()
    this.#components.termChecks.flush()
    if (this.#components.ticker.take()) this.#tick(this.#components.ticker.now)
    this.#components.nodeHeartbeats.onIteration()
    this.#components.lateHeartbeats.onIteration(this.#components.ticker.now, this.#active)
    const active = this.#active
    this.#active = new Set()
    for (const replica of active) if (!this.#isRegistered(replica)) active.delete(replica)
    return active
  }

  #isRegistered(replica: Replica): boolean {
    return this.#components.replicas.get(replica.range) === replica
  }

  #propose(replica: Replica): void {
    this.#components.time.observeLog(replica.raft.lastTimestamp)
    replica.syncTicks()
    this.#components.resolver.beforePropose(replica)
    replica.propose()
    if (this.#buggify('late round')) this.#markActive(replica)
    else this.#startReadRound(replica)
    if (replica.isLeader && this.#buggify('leadership transferred')) transferLeadership(replica)
    this.#handleReady(replica)
  }

  #startReadRound(replica: Replica): void {
    if (!replica.reads.hasArrived) return
    const rejected = replica.reads.begin(
      (context) => replica.raft.readIndex(context),
      () => {
        // Unquiesce the range, so that heartbeats renew the lease for as long as reads use it.
        replica.raft.unquiesce()
        return replica.leaseIndex()
      },
    )
    this.#components.requests.rejectReads(rejected, replica)
  }

  #apply(replica: Replica): void {
    replica.applyCommitted()
    if (!this.#isRegistered(replica)) return
    for (const read of replica.reads.takeServable(replica.applied)) this.#components.requests.serve(replica, read)
    this.#components.followerReads.afterApply(replica)
    this.#components.watches.afterApply(replica)
    this.#components.resolver.afterApply(replica)
    this.#components.lockWaits.afterApply(replica)
    if (replica.proposals.waiting > 0 && replica.raft.canPropose()) this.#markActive(replica)
    this.#components.recent.add(replica)
    this.#components.replicas.counters.update(replica)
    if (replica.isApplyBlocked) this.#applyBlocked.add(replica)
    this.#timerWheel.schedule(replica, this.#components.ticker.now)
  }

  #handleReady(replica: Replica): void {
    const ready = replica.raft.takeReady()
    if (ready !== null) {
      replica.handleReady(ready)
      for (const context of ready.failedReads)
        this.#components.requests.rejectReads(replica.reads.fail(context), replica)
      if (ready.restored !== null) this.#components.background.lifecycle.persistSwitch(replica, ready.restored)
      this.#components.writer.add(replica.range, replica, ready)
      if (replica.raft.hasMoreToSend) this.#markActive(replica)
    }
    replica.observeLease()
  }

  #handleCorruptions(): void {
    for (const corruption of this.#corruptions.splice(0)) this.#components.background.lifecycle.onCorruption(corruption)
  }

  #handleFrames(): void {
    const { time, dispatcher } = this.#components
    if (this.#frames.length === 0) return
    const frames = this.#frames
    this.#frames = []
    for (const { frame, monotonicMs } of frames) {
      time.observePeerClock(frame.from, { wallMs: frame.wallMs, monotonicMs })
      for (const message of frame.messages) dispatcher.dispatch(frame.from, message)
    }
  }

  #handleRequests(): void {
    if (this.#incomingRequests.length === 0) return
    const arrived = this.#incomingRequests
    this.#incomingRequests = []
    for (const { requests, sink } of arrived)
      for (const request of requests) this.#components.requests.handle(request, sink)
  }

  #rejectIncomingRequests(): void {
    for (const { requests, sink } of this.#incomingRequests.splice(0)) {
      for (const request of requests) this.#components.requests.reject(request, sink, STOPPING)
    }
  }

  /** Whether `#tick` would have nothing to do at `tick`, which is one of the next few. */
  #isIdle(tick: number): boolean {
    return !this.#hasDueReplicas(tick) && !this.#components.scheduler.isDue(tick)
  }

  #hasDueReplicas(tick: number): boolean {
    // An active replica may have a timeout that is not in the timer wheel yet.
    if (this.#active.size > 0) return true
    return this.#timerWheel.hasDue(tick, this.#components.ticker.now) || this.#applyBlocked.size > 0
  }

  #tick(now: number): void {
    for (const replica of this.#timerWheel.take(now)) this.#active.add(replica)
    for (const replica of this.#applyBlocked) this.#active.add(replica)
    this.#applyBlocked.clear()
    this.#components.scheduler.run(now)
  }

  // ---- status and inspection ----

  get now(): Version {
    return this.#components.time.now
  }

  hello(): ServerHello {
    const { time, nodes } = this.#components
    if (this.#serving) time.read()
    const { cluster, self } = this.#options
    return { cluster, node: self.node, nodes: nodes.all, version: this.#components.versionForClients() }
  }

  replica(range: RangeId): Replica | undefined {
    return this.#components.replicas.get(range)
  }

  get replicas(): Iterable<Replica> {
    return this.#components.replicas.values()
  }

  /** Starts a consistency check of the range now, if this node leads it. */
  compareDigests(range: RangeId): void {
    const replica = this.#components.replicas.get(range)
    if (replica?.isLeader) this.#components.background.consistency.startCheck(replica)
  }

  node(id: NodeId): NodeInfo | undefined {
    return this.#components.nodes.byId.get(id)
  }

  status(): NodeStatus {
    return this.#components.status()
  }

  /** Number of snapshots being received and sent. */
  get snapshots(): StoreStats['snapshots'] {
    const { sender, receiver } = this.#components.background
    return { in: receiver.activeCount, out: sender.activeCount }
  }

  stats(): StoreStats {
    const { requests, replicas, time } = this.#components
    const { state, wal } = this.#options
    return storeStats({
      diskSpace: this.#components.diskSpace,
      diskFreeBytes: this.#options.disk.freeBytes,
      replicas,
      catchingUp: this.#components.catchUp.pendingRanges(),
      lostFiles: this.#components.lostFiles,
      checkedReads: this.#components.termChecks.waiting,
      coldReads: requests.coldReads,
      transactions: this.#components.transactions.status,
      lockWaiters: this.#components.lockWaits.waiting,
      frames: this.#frames.length,
      clockAheadMs: time.aheadMs,
      timeLeadMs: time.leadMs,
      snapshots: this.snapshots,
      state,
      wal,
    })
  }

  /** Counts the cluster's under-replicated ranges if this node runs the allocator, and is otherwise 0. */
  get underReplicatedRanges(): number {
    return this.#components.placement.underReplicatedRanges
  }

  /** The number of sealed ranges that this node leads. */
  get mergesInProgress(): number {
    return this.#components.background.merger.sealedCount
  }

  /** The size and limit of every queue in the store. */
  queues(): readonly QueueUsage[] {
    const { requests, replicas, background, transfers, followerReads, watches } = this.#components
    const { sender, receiver } = background
    return queueUsages({
      limits: this.#options.limits,
      replicas: replicas.values(),
      others: [...requests.coldQueues, ...watches.queues, transfers.queue, this.#components.lockWaits.usage],
      followerReadBytes: followerReads.largestQueueBytes,
      snapshotsIn: receiver.activeCount,
      snapshotsOut: sender.activeCount,
      state: this.#options.state,
    })
  }
}

function transferLeadership(replica: Replica): void {
  const [target] = transferTargetsOf(replica)
  if (target !== undefined) replica.raft.transferLeadership(target)
}
