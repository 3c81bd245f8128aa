import type { BootId, NodeId, RangeId, Version } from '../../../common/base/ids.js'
import type { Limits } from '../../../common/base/limits.js'
import type { Buggify, Clock, Logger, Metrics, Random } from '../../../common/base/ports.js'
import { neverBuggify, silentMetrics } from '../../../common/base/ports.js'
import type { Wal, StateStore } from '../../storage/types.js'
import type { ReplicaFactory } from '../factory.js'
import type { MetaIndex } from '../index/meta-index.js'
import type { LogWriter } from '../log/log-writer.js'
import { Placement } from '../membership/placement.js'
import { Replacement } from '../membership/replacement.js'
import { SkippedSplits } from '../membership/skipped-splits.js'
import { Strays } from '../membership/strays.js'
import type { PeerMessage } from '../ports.js'
import type { Replica } from '../replica.js'
import type { EntryCodec } from '../replica-parts.js'
import { PERIOD_TICKS, type RecentReplicas } from '../quiescence/recent-replicas.js'
import type { Pace } from '../snapshots/pace.js'
import { SnapshotReceiver } from '../snapshots/receiver.js'
import { SnapshotSender } from '../snapshots/sender.js'
import { Lifecycle } from '../state/lifecycle.js'
import { Mending } from '../state/mending.js'
import type { StateSync } from '../state/state-sync.js'
import type { IdPool } from '../writes/id-pool.js'
import { Collector } from './collector.js'
import { Digests } from './digests.js'
import type { DiskRoom } from './disk-room.js'
import { Drain } from './drain.js'
import { EntryRepair } from './entry-repair.js'
import { Floors, isBehindItsFloors } from './floors.js'
import { type Job, stretchFor, Upkeep } from './jobs.js'
import { RangeVersions } from './range-versions.js'
import { Splitter } from './splitter.js'
import { StateRepair } from './state-repair.js'

export interface MaintenanceParts {
  readonly replicas: Map<RangeId, Replica>
  readonly recent: RecentReplicas
  readonly factory: ReplicaFactory
  readonly log: Wal
  readonly state: StateStore
  readonly writer: LogWriter
  readonly stateSync: StateSync
  readonly room: DiskRoom
  readonly pace: Pace
  readonly index: MetaIndex
  readonly ids: IdPool
  readonly codec: EntryCodec
  readonly boot: BootId
  readonly clock: Clock
  readonly random: Random
  readonly logger: Logger
  readonly metrics?: Metrics
  readonly buggify?: Buggify
  readonly limits: Limits
  now(): Version
  others(): readonly NodeId[]
  /** Makes the known nodes those of the index, and counts their clocks. */
  followIndex(): void
  /** Tells the range's leader that somebody reads it here at a version. */
  tellLeader(replica: Replica, version: Version): void
  /** The newest range version that the program on that node supports; null if it has not announced it yet. */
  rangeVersionKnownBy(node: NodeId): number | null
  send(to: NodeId, message: PeerMessage): void
  touch(replica: Replica): void
  /** Refuses everything that waits at the replica. */
  refuseAll(replica: Replica): void
}

/** Intervals in ticks of 20 ms. */
const EVERY = {
  chunks: 1,
  snapshots: 5,
  repair: 10,
  stateRepair: 5,
  room: 10,
  drain: 2,
  membership: 5,
  strays: 250,
  nodes: 50,
  collection: 250,
  floors: 25,
  digests: 500,
  sizes: 500,
  rangeVersions: 50,
  replay: 25,
} as const

/**
 * Everything that a node does for its replicas besides serving clients: membership changes, snapshots, repairs,
 * collection, splits, draining.
 */
export class Maintenance {
  readonly lifecycle: Lifecycle
  readonly placement: Placement
  readonly replacement: Replacement
  readonly strays: Strays
  readonly sender: SnapshotSender
  readonly receiver: SnapshotReceiver
  readonly repair: EntryRepair
  readonly stateRepair: StateRepair
  readonly digests: Digests
  readonly splitter: Splitter
  readonly versions: RangeVersions
  readonly upkeep: Upkeep
  readonly #parts: MaintenanceParts
  #drain: Drain | null = null

  constructor(parts: MaintenanceParts) {
    this.#parts = parts
    const { replicas, factory, log, state, writer, stateSync, index, codec, random, logger, limits, send, touch } =
      parts
    const monotonicMs = () => parts.clock.monotonicMs()
    const metrics = parts.metrics ?? silentMetrics
    const inUse = () => [...this.sender.storages, ...this.stateRepair.storages]
    this.lifecycle = new Lifecycle({
      limits,
      replicas,
      factory,
      log,
      writer,
      state,
      stateSync,
      index,
      codec,
      logger,
      touch,
      onStateGone: (replica) => this.#stateGone(replica),
      onChild: (replica) => this.repair.watch(replica),
      onMendable: (replica) => this.stateRepair.watch(replica),
      inUse,
    })
    const knownBy = parts.rangeVersionKnownBy
    this.versions = new RangeVersions({ replicas: parts.recent, known: codec.rangeVersion, knownBy, touch, logger })
    const { lifecycle } = this
    const lowestAllowed = (range: RangeId) => lifecycle.lowestAllowed(range)
    const skippedSplits = new SkippedSplits({ replicas, log, lowestAllowed })
    const remove = (replica: Replica) => lifecycle.remove(replica)
    this.placement = new Placement({
      replicas,
      random,
      lowestAllowed,
      skippedSplits,
      create: (range, replica) => lifecycle.create(range, replica),
      createSplitVoter: (of, replica) => lifecycle.createSplitVoter(of, replica),
      discard: remove,
      send,
    })
    this.replacement = new Replacement({ limits, replicas, send, monotonicMs, touch, logger })
    this.strays = new Strays({ ...parts, remove })
    this.sender = new SnapshotSender({
      pace: parts.pace,
      boot: parts.boot,
      state,
      encodeChunk: (chunk) => codec.encodeChunk(chunk),
      send,
      monotonicMs,
      touch,
      logger,
      metrics,
      limits,
    })
    const onDivergence = (replica: Replica, what: string) => lifecycle.quarantine(replica, what)
    this.receiver = new SnapshotReceiver({
      pace: parts.pace,
      limits,
      replicas,
      state,
      recordDigest: codec.recordDigest,
      onDivergence,
      decodeChunk: (bytes) => codec.decodeChunk(bytes),
      rangeVersion: codec.rangeVersion,
      allocateStorage: (done) => lifecycle.allocateStorage(done),
      overlapping: (replica, offer) => lifecycle.overlapping(replica, offer),
      install: (replica, offer, target, done) => lifecycle.install(replica, offer, target, done),
      isFull: () => parts.room.isFullHere,
      buggify: parts.buggify ?? neverBuggify,
      send,
      monotonicMs,
      touch,
      logger,
      metrics,
    })
    this.repair = new EntryRepair({
      limits,
      replicas,
      log,
      repair: (range, entry, done) => writer.repair(range, entry, done),
      onLost: (replica, what) => lifecycle.quarantine(replica, what),
      send,
      touch,
      logger,
    })
    this.stateRepair = new StateRepair({
      boot: parts.boot,
      limits,
      replicas,
      state,
      mending: new Mending({ limits, codec, state, writer, stateSync, index, lifecycle }),
      encodeChunk: (chunk) => codec.encodeChunk(chunk),
      decodeChunk: (bytes) => codec.decodeChunk(bytes),
      send,
      monotonicMs,
      touch,
      logger,
    })
    this.digests = new Digests({ limits, replicas, send, touch, onDivergence })
    this.splitter = new Splitter(parts)
    const sync = (done: () => void) => stateSync.start(done)
    const snapshots = () => [...this.sender.needs, ...this.receiver.needs]
    this.upkeep = this.#jobs(
      new Collector({ limits, state, replicas, lifecycle, snapshots, sync, monotonicMs }),
      new Floors({ ...parts, replicas: parts.recent }),
    )
  }

  #jobs(collector: Collector, floors: Floors): Upkeep {
    const { sender, receiver, repair, stateRepair, replacement, digests, versions } = this
    const { now, recent, room, stateSync } = this.#parts
    const walk = (everyTicks: number, run: () => void): Job => ({
      everyTicks,
      isWaiting: (tick) => tick % (everyTicks * stretchFor(this.#parts.replicas)) === 0,
      run,
    })
    return new Upkeep([
      { everyTicks: EVERY.chunks, isWaiting: () => sender.isHeldBack, run: () => sender.goOn() },
      { everyTicks: EVERY.chunks, isWaiting: () => receiver.isHeldBack, run: () => receiver.goOn() },
      { everyTicks: EVERY.snapshots, isWaiting: () => sender.isWaiting, run: () => sender.look() },
      { everyTicks: EVERY.snapshots, isWaiting: () => receiver.isWaiting, run: () => receiver.look() },
      { everyTicks: EVERY.repair, isWaiting: () => repair.isWaiting, run: () => repair.look() },
      { everyTicks: EVERY.stateRepair, isWaiting: () => stateRepair.isWaiting, run: () => stateRepair.look() },
      { everyTicks: EVERY.membership, isWaiting: () => replacement.isWaiting, run: () => replacement.look() },
      walk(EVERY.strays, () => this.strays.look()),
      { everyTicks: EVERY.nodes, run: () => this.#parts.followIndex() },
      { everyTicks: EVERY.room, isWaiting: () => room.isWaiting, run: () => room.look() },
      { everyTicks: EVERY.drain, isWaiting: () => this.#drain !== null, run: () => this.#lookDrain() },
      { everyTicks: EVERY.floors, run: () => floors.look() },
      walk(EVERY.collection, () => this.#lookForCollection(collector)),
      {
        everyTicks: PERIOD_TICKS,
        isWaiting: (tick) => !recent.areAll || tick % EVERY.digests === 0,
        run: () => digests.look(recent.share(), now()),
      },
      { everyTicks: EVERY.sizes, run: () => this.splitter.look() },
      { everyTicks: EVERY.replay, isWaiting: () => stateSync.isReplayLong, run: () => stateSync.want() },
      { everyTicks: EVERY.rangeVersions, isWaiting: () => versions.isWaiting, run: () => versions.look() },
    ])
  }

  /**
   * Collection uses the floors of the last durable checkpoint. If little is written, a new checkpoint must be requested
   * when they rise.
   */
  #lookForCollection(collector: Collector): void {
    this.lifecycle.look()
    if ([...this.#parts.replicas.values()].some(isBehindItsFloors)) this.#parts.stateSync.want()
    collector.look()
  }

  /** The parts that handle messages of other nodes. */
  get hearers() {
    const { strays, placement, replacement, sender, receiver, repair, stateRepair, digests } = this
    return { strays, placement, replacement, sender, receiver, repair, stateRepair, digests }
  }

  /** The replicas were restored at the start; for those in `broken`, some of what their sessions are rebuilt from is missing. */
  opened(broken: readonly Replica[]): void {
    for (const replica of this.#parts.replicas.values()) {
      this.repair.watch(replica)
      this.stateRepair.watch(replica)
    }
    for (const replica of broken) {
      this.lifecycle.quarantine(replica, 'its journal is damaged', { isRepairable: true })
      this.lifecycle.lacksOutcomes(replica)
    }
    this.lifecycle.opened()
  }

  /** Transfers all leaderships to other nodes; calls `done` once this node leads nothing, or after five seconds. */
  drain(done: () => void): void {
    const { replicas, touch, clock } = this.#parts
    this.#drain = new Drain({ replicas, touch, nowMs: clock.monotonicMs(), done })
    this.#lookDrain()
  }

  #lookDrain(): void {
    this.#drain?.look(this.#parts.clock.monotonicMs())
  }

  #stateGone(replica: Replica): void {
    this.#parts.refuseAll(replica)
    this.sender.drop(replica)
    this.digests.drop(replica.range)
    if (this.#parts.replicas.get(replica.range) !== replica) this.receiver.drop(replica)
  }
}
