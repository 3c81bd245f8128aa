import type { NodeInfo } from '../../common/base/descriptor.js'
import { HoldfastError } from '../../common/base/errors.js'
import type { NodeId, RangeId, Version } from '../../common/base/ids.js'
import { type Buggify, neverBuggify } from '../../common/base/ports.js'
import type { ReplySink, Request, ServerHello } from '../../common/protocol/requests.js'
import type { NodeStatus } from '../../common/protocol/status.js'
import type { StateCorruption } from '../storage/types.js'
import { storeStats, type StoreStats } from './stats.js'
import type { JoinResult } from './index/meta-publisher.js'
import type { PeerFrame, PeerMessage } from './ports.js'
import { type QueueUsage, queueUsages } from './queues.js'
import type { Replica } from './replica.js'
import { failure } from './replies.js'
import { openReplicas } from './state/open-replicas.js'
import type { StoreOptions } from './store-options.js'
import { StoreComponents } from './store-components.js'
import { transferTargetsOf } from './maintenance/drain.js'
import { DeferredAppends } from './writes/deferred-appends.js'

/** The longest delay of a turn that nobody waits for. */
const LAZY_WAKE_MS = 5

const STOPPING = failure('UNAVAILABLE', 'this node is stopping')

/** One node: its replicas and the event loop that drives them. Calls only enqueue their input; everything happens in turns. */
export class Store {
  readonly #options: StoreOptions
  readonly #components: StoreComponents
  readonly #buggify: Buggify

  #frames: { readonly frame: PeerFrame; readonly monotonicMs: number }[] = []
  #corruptions: StateCorruption[] = []
  #incomingRequests: { readonly requests: readonly Request[]; readonly sink: ReplySink }[] = []
  /** Replicas with something to do in this turn. */
  #active = new Set<Replica>()
  #scheduled = false
  #isLazyWakeArmed = false
  readonly #deferredAppends: DeferredAppends<Replica>
  /** This turn has not finished reading its inputs: a replica that becomes active now is still part of it. */
  #isReadingInputs = false
  #serving = false
  #stopped = false

  constructor(options: StoreOptions) {
    this.#options = options
    this.#deferredAppends = new DeferredAppends(options.limits)
    this.#buggify = options.buggify ?? neverBuggify
    this.#components = new StoreComponents(options, {
      wake: () => this.#wake(),
      wakeSoon: () => this.#wakeSoon(),
      markActive: (replica) => this.#markActive(replica),
      hasActiveReplicas: () => this.#active.size > 0,
    })
  }

  // ---- life ----

  /** Restores all replicas from the log and the state store, then starts serving and calls `done`. */
  start(done: () => void): void {
    const { stateVerdict = { kind: 'intact' } } = this.#options
    const { writer, factory, index, nodes, recovery, maintenance, ticker } = this.#components
    openReplicas({ ...this.#options, stateVerdict, writer, factory, index }, ({ replicas, broken }) => {
      for (const replica of replicas) {
        this.#components.replicas.set(replica.range, replica)
        this.#markActive(replica)
      }
      nodes.syncFromIndex(index)
      recovery.countClocks()
      this.#serving = true
      maintenance.onStartup(broken)
      this.#components.nodeHeartbeats.unquiesceQueue.onStartup()
      ticker.start()
      this.#wake()
      done()
    })
    writer.flush()
    this.#wake()
  }

  /**
   * Refuses all waiting and new requests, makes the state durable so that the next start has little to replay, then
   * calls `done`. Replicas do nothing more after this call, so when `done` is called no write to the log is in flight
   * and the log may be closed.
   */
  stop(done: () => void): void {
    if (this.#stopped) return done()
    this.#stopped = true
    this.#serving = false
    const { ticker, replicas, requests, ids, stateSync, writer } = this.#components
    ticker.stop()
    for (const replica of replicas.values()) requests.rejectAll(replica, STOPPING)
    ids.rejectAll(STOPPING)
    stateSync.close(done)
    writer.force()
    this.#wake()
  }

  /**
   * Transfers all leaderships to other nodes and accepts none from now on. Calls `done` when this node leads nothing,
   * or after five seconds. Requests are served meanwhile. Call this once, before `stop`.
   */
  drain(done: () => void): void {
    if (this.#stopped || !this.#serving) return done()
    this.#components.maintenance.drain(done)
    this.#wake()
  }

  // ---- inputs: they only enqueue ----

  receive(frame: PeerFrame): void {
    if (this.#stopped) return
    const { nodeHeartbeats, ticker, time } = this.#components
    ticker.catchUp()
    const monotonicMs = this.#options.clock.monotonicMs()
    if (!nodeHeartbeats.onFrame(frame) && time.isReliable) return time.observePeerClock(frame.from, { wallMs: frame.wallMs, monotonicMs })
    this.#frames.push({ frame, monotonicMs })
    if (frame.messages.every((message) => this.#canWait(message))) this.#wakeSoon()
    else this.#wake()
  }

  /** An empty list also causes a turn, which shows that the loop is running. */
  submit(requests: readonly Request[], sink: ReplySink): void {
    this.#incomingRequests.push({ requests, sink })
    this.#wake()
  }

  /** The transport has connected to a node. */
  peerUp(node: NodeId): void {
    this.#components.nodeHeartbeats.reachability.connected(node)
    this.#components.recovery.peerUp(node)
    for (const replica of this.#components.replicas.values()) {
      if (replica.raft.isResting) continue
      for (const peer of replica.descriptor.replicas) {
        if (peer.node === node && replica.raft.maybeGreet(peer.replica)) this.#markActive(replica)
      }
    }
  }

  /** The transport has lost its connection to a node. */
  peerDown(node: NodeId): void {
    this.#components.nodes.onDisconnected(node)
    this.#components.nodeHeartbeats.disconnected(node)
    this.#components.maintenance.sender.peerDown(node)
    for (const replica of this.#components.replicas.values()) {
      // At rest nothing was under way.
      if (replica.raft.isResting) continue
      for (const peer of replica.descriptor.replicas) if (peer.node === node) replica.raft.unreachable(peer.replica)
    }
  }

  /** A node announced its id and addresses; at the start of a session also the newest range version that its program supports. */
  nodeSeen(info: NodeInfo, rangeVersion?: number): void {
    this.#components.nodes.onAnnounced(info, rangeVersion)
  }

  /** The state store has found damaged data. */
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

  // ---- the turn ----

  #wake(): void {
    if (this.#scheduled) return
    this.#scheduled = true
    this.#options.clock.defer(() => {
      this.#scheduled = false
      try {
        this.#runIteration()
      } catch (error) {
        // The message says what is wrong; this is no internal error.
        if (error instanceof HoldfastError) this.#options.fatal(error.message)
        this.#options.fatal('the store contradicts itself', error)
      }
    })
  }

  /** A turn costs more than a small write in it, and a write of one caller needs only some of the events that it causes. */
  #wakeSoon(): void {
    if (!this.#scheduled) this.#armLazyWake()
  }

  #armLazyWake(): void {
    if (this.#isLazyWakeArmed) return
    this.#isLazyWakeArmed = true
    this.#options.clock.setTimer(LAZY_WAKE_MS, () => {
      this.#isLazyWakeArmed = false
      for (const replica of this.#deferredAppends.takeDue()) {
        replica.raft.sendDeferred()
        this.#markActive(replica)
      }
      if (!this.#deferredAppends.isEmpty) this.#armLazyWake()
      this.#wake()
    })
  }

  #canWait(message: PeerMessage): boolean {
    return message.type === 'appendAccepted' && !!this.#components.replicas.get(message.range)?.raft.isSettled(message)
  }

  #markActive(replica: Replica): void {
    this.#active.add(replica)
    // For a new replica, as ticks may pass before its first turn.
    if (replica.scheduledTick === 0) this.#components.timerWheel.schedule(replica, this.#components.ticker.now)
    if (!this.#isReadingInputs) this.#wake()
  }

  /**
   * A turn runs to completion without awaiting anything: the results of what it starts (log appends, fetches, state
   * batches) are inputs of a later turn. The order:
   *
   * 1. Take the inputs: finished log batches, frames from peers, client requests, the clock.
   * 2. Propose the waiting commands, one entry per range, and start read rounds. This is after the frames, so that a
   *    read joins only a round that is sent after its arrival, and a deposed leader has learned of that.
   * 3. Collect the effects of the Raft cores. Appends are sent before the local write: they don't depend on it, and the
   *    peers' fsyncs overlap with ours (thesis 10.2.1). Acknowledgements and votes do depend on it, and wait in the log
   *    batch.
   * 4. Pass the batch of all ranges to the log: one write, one fsync.
   * 5. Apply committed entries. This is after 4, because a state batch is tagged with the log batch that has its
   *    entries, and goes to LevelDB only once that is durable: after a power cut, state without its log entries would
   *    look like damage.
   * 6. Answer the reads whose index is applied, and everything else that is done, in one message per client. LevelDB
   *    gets the batches that may be written only then, as nobody waits for that.
   *
   * Messages that result from applying entries are sent in the next turn, as a peer gets only one frame per turn.
   */
  #runIteration(): void {
    const { ticker, time, writer, outbox, stateSync } = this.#components
    ticker.resume()
    if (this.#serving) time.read()
    this.#isReadingInputs = this.#serving
    // First, as a finished checkpoint says that a replica's journal is complete, unless that is known to be damaged.
    if (this.#serving) this.#handleCorruptions()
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
    if (outbox.hasMessages) this.#wake()
  }

  /** Returns the replicas with something to do in this turn. */
  #handleInputs(): Iterable<Replica> {
    this.#components.nodeHeartbeats.expireLeases()
    this.#components.dispatcher.deliverEarlyVotes()
    this.#handleFrames()
    this.#handleRequests()
    if (this.#components.ticker.take()) this.#tick(this.#components.ticker.now)
    this.#components.nodeHeartbeats.onIteration()
    const active = this.#active
    this.#active = new Set()
    for (const replica of active) if (!this.#isRegistered(replica)) active.delete(replica)
    return active
  }

  #isRegistered(replica: Replica): boolean {
    return this.#components.replicas.get(replica.range) === replica
  }

  #propose(replica: Replica): void {
    replica.syncTicks()
    replica.propose()
    if (this.#buggify('late round')) this.#markActive(replica)
    else this.#startReadRound(replica)
    if (replica.isLeader && this.#buggify('leadership transferred')) transferLead(replica)
    this.#handleReady(replica)
  }

  #startReadRound(replica: Replica): void {
    if (!replica.reads.hasArrived) return
    const rejected = replica.reads.begin(
      (context) => replica.raft.readIndex(context),
      () => {
        // Heartbeats renew the lease for as long as it is used.
        replica.raft.wake()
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
    if (replica.proposals.waiting > 0 && replica.raft.canPropose()) this.#markActive(replica)
    this.#components.recent.add(replica)
    this.#components.replicas.counters.update(replica)
    if (replica.isApplyBlocked) this.#components.applyBlocked.add(replica)
    this.#components.timerWheel.schedule(replica, this.#components.ticker.now)
  }

  #handleReady(replica: Replica): void {
    const ready = replica.raft.takeReady()
    if (ready !== null) {
      replica.handleReady(ready)
      for (const context of ready.failedReads) this.#components.requests.rejectReads(replica.reads.fail(context), replica)
      if (ready.restored !== null) this.#components.maintenance.lifecycle.persistSwitch(replica, ready.restored)
      this.#components.writer.add(replica.range, replica, ready)
      if (replica.raft.hasMoreToSend) this.#markActive(replica)
    }
    if (replica.raft.hasDeferred) {
      this.#deferredAppends.add(replica)
      this.#armLazyWake()
    }
    replica.observeLease()
  }

  #handleCorruptions(): void {
    for (const corruption of this.#corruptions.splice(0)) this.#components.maintenance.lifecycle.onCorruption(corruption)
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
    for (const { requests, sink } of arrived) for (const request of requests) this.#components.requests.handle(request, sink)
  }

  #rejectIncomingRequests(): void {
    for (const { requests, sink } of this.#incomingRequests.splice(0)) {
      for (const request of requests) this.#components.requests.reject(request, sink, STOPPING)
    }
  }

  #tick(now: number): void {
    const { timerWheel, applyBlocked, maintenance, metaPublisher, ids, followerReads, watches, transfers } = this.#components
    for (const replica of [...timerWheel.take(now), ...applyBlocked]) this.#active.add(replica)
    applyBlocked.clear()
    this.#components.recent.tick(now)
    this.#components.nodeHeartbeats.tick(now)
    maintenance.scheduler.run(now)
    if (metaPublisher.isDue(now)) metaPublisher.report(now, this.#components.recent.values())
    ids.tick(this.#options.clock.monotonicMs())
    if (this.#components.arrangement.isDue(now)) this.#components.arrangement.look()
    followerReads.tick()
    if (watches.isDue(now)) watches.tick(now)
    transfers.tick()
  }

  // ---- what others may ask ----

  get now(): Version {
    return this.#components.time.now
  }

  hello(): ServerHello {
    const { time, nodes } = this.#components
    if (this.#serving) time.read()
    const { cluster, self } = this.#options
    return { cluster, node: self.node, nodes: nodes.all, version: time.now }
  }

  replica(range: RangeId): Replica | undefined {
    return this.#components.replicas.get(range)
  }

  get replicas(): Iterable<Replica> {
    return this.#components.replicas.values()
  }

  get replicaCount(): number {
    return this.#components.replicas.size
  }

  /** If this node leads the range, its replicas compare their state's digests now instead of at the next regular time. */
  compareDigests(range: RangeId): void {
    const replica = this.#components.replicas.get(range)
    if (replica?.isLeader) this.#components.maintenance.consistency.startCheck(replica)
  }

  node(id: NodeId): NodeInfo | undefined {
    return this.#components.nodes.byId.get(id)
  }

  status(): NodeStatus {
    return this.#components.status()
  }

  /** Number of snapshots being received and sent. */
  get snapshots(): StoreStats['snapshots'] {
    const { sender, receiver } = this.#components.maintenance
    return { in: receiver.activeCount, out: sender.activeCount }
  }

  stats(): StoreStats {
    const { requests, replicas, time } = this.#components
    const { state, wal } = this.#options
    return storeStats({
      replicas,
      coldReads: requests.coldReads,
      frames: this.#frames.length,
      clockAheadMs: time.aheadMs,
      snapshots: this.snapshots,
      state,
      wal,
    })
  }

  /** Everything that waits in this node, with its limits. */
  queues(): readonly QueueUsage[] {
    const { requests, replicas, maintenance, transfers, followerReads, watches } = this.#components
    const { sender, receiver } = maintenance
    return queueUsages({
      limits: this.#options.limits,
      replicas: replicas.values(),
      others: [...requests.coldQueues, ...watches.queues, transfers.queue],
      followerReadBytes: followerReads.largestQueueBytes,
      snapshotsIn: receiver.activeCount,
      snapshotsOut: sender.activeCount,
      state: this.#options.state,
    })
  }
}

function transferLead(replica: Replica): void {
  const [target] = transferTargetsOf(replica)
  if (target !== undefined) replica.raft.transferLead(target)
}
