import type { NodeInfo } from '../../common/base/descriptor.js'
import { HoldfastError } from '../../common/base/errors.js'
import type { NodeId, RangeId, Version } from '../../common/base/ids.js'
import { type Buggify, neverBuggify } from '../../common/base/ports.js'
import type { ReplySink, Request, ServerHello } from '../../common/protocol/requests.js'
import type { NodeStatus } from '../../common/protocol/status.js'
import type { StateCorruption } from '../storage/types.js'
import { figuresOf, type StoreFigures } from './figures.js'
import type { JoinResult } from './index/meta-duties.js'
import type { PeerFrame, PeerMessage } from './ports.js'
import { type Queue, queuesOf } from './queues.js'
import type { Replica } from './replica.js'
import { failure } from './replies.js'
import { openReplicas } from './state/open-replicas.js'
import type { StoreOptions } from './store-options.js'
import { StoreParts } from './store-parts.js'
import { transferTargetsOf } from './maintenance/drain.js'
import { Deferrals } from './writes/deferrals.js'

/** The longest delay of a turn that nobody waits for. */
const PATIENCE_MS = 5

const STOPPING = failure('UNAVAILABLE', 'this node is stopping')

/** One node: its replicas and the event loop that drives them. Calls only enqueue their input; everything happens in turns. */
export class Store {
  readonly #options: StoreOptions
  readonly #parts: StoreParts
  readonly #buggify: Buggify

  #frames: { readonly frame: PeerFrame; readonly monotonicMs: number }[] = []
  #damages: StateCorruption[] = []
  #arrived: { readonly requests: readonly Request[]; readonly sink: ReplySink }[] = []
  /** Replicas with something to do in this turn. */
  #active = new Set<Replica>()
  #scheduled = false
  #isPatient = false
  readonly #deferring: Deferrals<Replica>
  /** This turn has not finished reading its inputs: a replica that becomes active now is still part of it. */
  #taking = false
  #serving = false
  #stopped = false

  constructor(options: StoreOptions) {
    this.#options = options
    this.#deferring = new Deferrals(options.limits)
    this.#buggify = options.buggify ?? neverBuggify
    this.#parts = new StoreParts(options, {
      wake: () => this.#wake(),
      wakeSoon: () => this.#wakeSoon(),
      touch: (replica) => this.#touch(replica),
      hasTouched: () => this.#active.size > 0,
    })
  }

  // ---- life ----

  /** Restores all replicas from the log and the state store, then starts serving and calls `done`. */
  start(done: () => void): void {
    const { stateVerdict = { kind: 'intact' } } = this.#options
    const { writer, factory, index, nodes, recovery, maintenance, ticker } = this.#parts
    openReplicas({ ...this.#options, stateVerdict, writer, factory, index }, ({ replicas, broken }) => {
      for (const replica of replicas) {
        this.#parts.replicas.set(replica.range, replica)
        this.#touch(replica)
      }
      nodes.follow(index)
      recovery.countClocks()
      this.#serving = true
      maintenance.opened(broken)
      this.#parts.nodeWatch.waking.opened()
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
    const { ticker, replicas, requests, ids, stateSync, writer } = this.#parts
    ticker.stop()
    for (const replica of replicas.values()) requests.refuseAll(replica, STOPPING)
    ids.refuseAll(STOPPING)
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
    this.#parts.maintenance.drain(done)
    this.#wake()
  }

  // ---- inputs: they only enqueue ----

  receive(frame: PeerFrame): void {
    if (this.#stopped) return
    const { nodeWatch, ticker, time } = this.#parts
    ticker.catchUp()
    const monotonicMs = this.#options.clock.monotonicMs()
    if (!nodeWatch.received(frame) && time.isSure) return time.heard(frame.from, { wallMs: frame.wallMs, monotonicMs })
    this.#frames.push({ frame, monotonicMs })
    if (frame.messages.every((message) => this.#canWait(message))) this.#wakeSoon()
    else this.#wake()
  }

  /** An empty list also causes a turn, which shows that the loop is running. */
  submit(requests: readonly Request[], sink: ReplySink): void {
    this.#arrived.push({ requests, sink })
    this.#wake()
  }

  /** The transport has connected to a node. */
  peerUp(node: NodeId): void {
    this.#parts.nodeWatch.contacts.connected(node)
    this.#parts.recovery.peerUp(node)
    for (const replica of this.#parts.replicas.values()) {
      if (replica.raft.isResting) continue
      for (const peer of replica.descriptor.replicas) {
        if (peer.node === node && replica.raft.maybeGreet(peer.replica)) this.#touch(replica)
      }
    }
  }

  /** The transport has lost its connection to a node. */
  peerDown(node: NodeId): void {
    this.#parts.nodes.lost(node)
    this.#parts.nodeWatch.disconnected(node)
    this.#parts.maintenance.sender.peerDown(node)
    for (const replica of this.#parts.replicas.values()) {
      // At rest nothing was under way.
      if (replica.raft.isResting) continue
      for (const peer of replica.descriptor.replicas) if (peer.node === node) replica.raft.unreachable(peer.replica)
    }
  }

  /** A node announced its id and addresses; at the start of a session also the newest range version that its program supports. */
  nodeSeen(info: NodeInfo, rangeVersion?: number): void {
    this.#parts.nodes.seen(info, rangeVersion)
  }

  /** The state store has found damaged data. */
  stateDamaged(damage: StateCorruption): void {
    this.#damages.push(damage)
    this.#wake()
  }

  /** Assigns an id to a new node, or returns the node that can. */
  join(
    request: { token: string; clientAddress: string; peerAddress: string; pid: number },
    done: (result: JoinResult) => void,
  ): void {
    if (this.#stopped) return done({ kind: 'redirect', leader: null })
    this.#parts.duties.join(request, done)
    this.#wake()
  }

  // ---- the turn ----

  #wake(): void {
    if (this.#scheduled) return
    this.#scheduled = true
    this.#options.clock.defer(() => {
      this.#scheduled = false
      try {
        this.#turn()
      } catch (error) {
        // The message says what is wrong; this is no internal error.
        if (error instanceof HoldfastError) this.#options.fatal(error.message)
        this.#options.fatal('the store contradicts itself', error)
      }
    })
  }

  /** A turn costs more than a small write in it, and a write of one caller needs only some of the events that it causes. */
  #wakeSoon(): void {
    if (!this.#scheduled) this.#wakeLater()
  }

  #wakeLater(): void {
    if (this.#isPatient) return
    this.#isPatient = true
    this.#options.clock.setTimer(PATIENCE_MS, () => {
      this.#isPatient = false
      for (const replica of this.#deferring.takeDue()) {
        replica.raft.sendDeferred()
        this.#touch(replica)
      }
      if (!this.#deferring.isEmpty) this.#wakeLater()
      this.#wake()
    })
  }

  #canWait(message: PeerMessage): boolean {
    return message.type === 'appendAccepted' && !!this.#parts.replicas.get(message.range)?.raft.isSettled(message)
  }

  #touch(replica: Replica): void {
    this.#active.add(replica)
    // For a new replica, as ticks may pass before its first turn.
    if (replica.watchedAt === 0) this.#parts.dueTicks.watch(replica, this.#parts.ticker.now)
    if (!this.#taking) this.#wake()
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
  #turn(): void {
    const { ticker, time, writer, outbox, stateSync } = this.#parts
    ticker.resume()
    if (this.#serving) time.read()
    this.#taking = this.#serving
    // First, as a finished checkpoint says that a replica's journal is complete, unless that is known to be damaged.
    if (this.#serving) this.#takeDamages()
    writer.drainFinished()
    const active = this.#serving ? this.#takeInputs() : []
    this.#taking = false
    for (const replica of active) this.#propose(replica)
    outbox.flushMessages(this.#options.transport)
    writer.flush()
    for (const replica of active) this.#apply(replica)
    if (this.#serving) stateSync.maybeStart()
    if (this.#stopped) this.#refuseArrived()
    outbox.flushReplies()
    this.#options.state.onWalDurable(writer.durable)
    if (outbox.hasMessages) this.#wake()
  }

  /** Returns the replicas with something to do in this turn. */
  #takeInputs(): Iterable<Replica> {
    this.#parts.nodeWatch.expireLeases()
    this.#parts.peerMessages.takeEarlyVotes()
    this.#takeFrames()
    this.#takeRequests()
    if (this.#parts.ticker.take()) this.#tick(this.#parts.ticker.now)
    this.#parts.nodeWatch.turn()
    const active = this.#active
    this.#active = new Set()
    for (const replica of active) if (!this.#isHere(replica)) active.delete(replica)
    return active
  }

  #isHere(replica: Replica): boolean {
    return this.#parts.replicas.get(replica.range) === replica
  }

  #propose(replica: Replica): void {
    replica.takeTicks()
    replica.propose()
    if (this.#buggify('late round')) this.#touch(replica)
    else this.#beginRound(replica)
    if (replica.leads && this.#buggify('leadership transferred')) transferLead(replica)
    this.#collect(replica)
  }

  #beginRound(replica: Replica): void {
    if (!replica.reads.hasArrived) return
    const refused = replica.reads.begin(
      (context) => replica.raft.readIndex(context),
      () => {
        // Heartbeats renew the lease for as long as it is used.
        replica.raft.wake()
        return replica.leaseIndex()
      },
    )
    this.#parts.requests.refuseReads(refused, replica)
  }

  #apply(replica: Replica): void {
    replica.applyCommitted()
    if (!this.#isHere(replica)) return
    for (const read of replica.reads.takeServable(replica.applied)) this.#parts.requests.serve(replica, read)
    this.#parts.versionReads.turned(replica)
    this.#parts.watches.turned(replica)
    if (replica.proposals.waiting > 0 && replica.raft.canPropose()) this.#touch(replica)
    this.#parts.recent.add(replica)
    this.#parts.replicas.tally.note(replica)
    if (replica.isHeld) this.#parts.held.add(replica)
    this.#parts.dueTicks.watch(replica, this.#parts.ticker.now)
  }

  #collect(replica: Replica): void {
    const ready = replica.raft.takeReady()
    if (ready !== null) {
      replica.accept(ready)
      for (const context of ready.failedReads) this.#parts.requests.refuseReads(replica.reads.fail(context), replica)
      if (ready.restored !== null) this.#parts.maintenance.lifecycle.switched(replica, ready.restored)
      this.#parts.writer.add(replica.range, replica, ready)
      if (replica.raft.hasMoreToSend) this.#touch(replica)
    }
    if (replica.raft.hasDeferred) {
      this.#deferring.add(replica)
      this.#wakeLater()
    }
    replica.observeLease()
  }

  #takeDamages(): void {
    for (const damage of this.#damages.splice(0)) this.#parts.maintenance.lifecycle.damaged(damage)
  }

  #takeFrames(): void {
    const { time, peerMessages } = this.#parts
    if (this.#frames.length === 0) return
    const frames = this.#frames
    this.#frames = []
    for (const { frame, monotonicMs } of frames) {
      time.heard(frame.from, { wallMs: frame.wallMs, monotonicMs })
      for (const message of frame.messages) peerMessages.take(frame.from, message)
    }
  }

  #takeRequests(): void {
    if (this.#arrived.length === 0) return
    const arrived = this.#arrived
    this.#arrived = []
    for (const { requests, sink } of arrived) for (const request of requests) this.#parts.requests.take(request, sink)
  }

  #refuseArrived(): void {
    for (const { requests, sink } of this.#arrived.splice(0)) {
      for (const request of requests) this.#parts.requests.refuse(request, sink, STOPPING)
    }
  }

  #tick(now: number): void {
    const { dueTicks, held, maintenance, duties, ids, versionReads, watches, transfers } = this.#parts
    for (const replica of [...dueTicks.take(now), ...held]) this.#active.add(replica)
    held.clear()
    this.#parts.recent.tick(now)
    this.#parts.nodeWatch.tick(now)
    maintenance.upkeep.run(now)
    if (duties.isDue(now)) duties.report(now, this.#parts.recent.values())
    ids.tick(this.#options.clock.monotonicMs())
    if (this.#parts.arrangement.isDue(now)) this.#parts.arrangement.look()
    versionReads.tick()
    if (watches.isDue(now)) watches.tick(now)
    transfers.tick()
  }

  // ---- what others may ask ----

  get now(): Version {
    return this.#parts.time.now
  }

  hello(): ServerHello {
    const { time, nodes } = this.#parts
    if (this.#serving) time.read()
    const { cluster, self } = this.#options
    return { cluster, node: self.node, nodes: nodes.all, version: time.now }
  }

  replica(range: RangeId): Replica | undefined {
    return this.#parts.replicas.get(range)
  }

  get replicas(): Iterable<Replica> {
    return this.#parts.replicas.values()
  }

  get replicaCount(): number {
    return this.#parts.replicas.size
  }

  /** If this node leads the range, its replicas compare their state's digests now instead of at the next regular time. */
  compareDigests(range: RangeId): void {
    const replica = this.#parts.replicas.get(range)
    if (replica?.leads) this.#parts.maintenance.digests.ask(replica)
  }

  node(id: NodeId): NodeInfo | undefined {
    return this.#parts.nodes.byId.get(id)
  }

  status(): NodeStatus {
    return this.#parts.status()
  }

  /** Number of snapshots being received and sent. */
  get snapshots(): StoreFigures['snapshots'] {
    const { sender, receiver } = this.#parts.maintenance
    return { in: receiver.open, out: sender.open }
  }

  figures(): StoreFigures {
    const { requests, replicas, time } = this.#parts
    const { state, log } = this.#options
    return figuresOf({
      replicas,
      coldReads: requests.coldReads,
      frames: this.#frames.length,
      clockAheadMs: time.aheadMs,
      snapshots: this.snapshots,
      state,
      log,
    })
  }

  /** Everything that waits in this node, with its limits. */
  queues(): readonly Queue[] {
    const { requests, replicas, maintenance, transfers, versionReads, watches } = this.#parts
    const { sender, receiver } = maintenance
    return queuesOf({
      limits: this.#options.limits,
      replicas: replicas.values(),
      others: [...requests.coldQueues, ...watches.queues, transfers.queue],
      versionReadBytes: versionReads.bytesMost,
      snapshotsIn: receiver.open,
      snapshotsOut: sender.open,
      state: this.#options.state,
    })
  }
}

function transferLead(replica: Replica): void {
  const [target] = transferTargetsOf(replica)
  if (target !== undefined) replica.raft.transferLead(target)
}
