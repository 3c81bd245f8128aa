import { assert } from '../../../../common/base/assert.js'
import type { NodeId, RangeId, StorageId } from '../../../../common/base/ids.js'
import { META_RANGE, NO_VERSION } from '../../../../common/base/ids.js'
import type { Limits } from '../../../../common/base/limits.js'
import type { Buggify, Logger, Metrics } from '../../../../common/base/ports.js'
import { contains, overlaps } from '../../../../common/base/span.js'
import { maxVersion } from '../../../../common/base/version.js'
import type { RangeMetadata, StateRecord } from '../../../kv/types.js'
import type { ChangeLogSpan, StateBatch, StateChunk, StateStore } from '../../../storage/types.js'
import type {
  PeerMessage,
  SnapshotChunkMessage,
  SnapshotOfferMessage,
  SnapshotProgress,
  SnapshotRejectedMessage,
} from '../../base/ports.js'
import { URGENCY } from '../../base/ports.js'
import { canResumeFrom, changeLogStart, includesKeys, isSameProgress, NO_PROGRESS } from '../../base/state/slices.js'
import type { SpaceDemand } from '../../node/disk-space.js'
import type { SnapshotTarget } from '../../node/state/lifecycle.js'
import type { Replica } from '../../replica/replica.js'
import { localAncestorLogEnd } from './ancestor-logs.js'
import { type PartialSnapshot, PartialSnapshots, withChunk } from './partial-snapshots.js'
import { SNAPSHOT_REJECTION } from './rejections.js'
import type { SnapshotThrottle } from './throttle.js'
import { hasSlot } from './urgency.js'

/** A pull that gets no answer is repeated after this time. */
const PULL_AGAIN_MS = 1_000
/**
 * A sender that is in contact gets this many times the usual timeout. It would reject the pull if it had given up, so
 * its disk or link is merely slow, and a new snapshot would be no faster.
 */
const LIVE_SENDER_TIMEOUT_FACTOR = 6

export interface SnapshotReceiverDeps {
  readonly limits: Limits
  readonly throttle: Pick<SnapshotThrottle, 'in' | 'admits'>
  readonly replicas: ReadonlyMap<RangeId, Replica>
  readonly state: Pick<StateStore, 'ingest' | 'dropStorage' | 'hasChangeLogGap'>
  /** Returns null if the bytes are corrupt or are not a chunk. */
  decodeChunk(bytes: Uint8Array): StateChunk | null
  /** The newest range version that this binary supports. */
  readonly rangeVersion: number
  /** Allocates a new storage id; `done` is called once the WAL has that durably. */
  allocateStorage(done: (storage: StorageId) => void): void
  /** Another replica with a state whose span overlaps the snapshot's; null if there is none. */
  overlapping(replica: Replica, offer: SnapshotOfferMessage): Replica | null
  /** Checksum of a record's content, as the state machine computes it. */
  recordDigest(record: StateRecord): number
  /** Called when the replica's state turns out to differ from the other replicas'. */
  onDivergence(replica: Replica, reason: string): void
  /**
   * Makes the received data, which is all in LevelDB, the replica's state. Calls `done(false)`, with nothing changed,
   * if it cannot.
   */
  install(
    replica: Replica,
    offer: SnapshotOfferMessage,
    target: SnapshotTarget,
    done: (installed: boolean) => void,
  ): void
  send(to: NodeId, message: PeerMessage): void
  /** For how long this node and the other one have not exchanged heartbeats. */
  silentMs(node: NodeId): number
  monotonicMs(): number
  markActive(replica: Replica): void
  hasSpaceFor(replica: Replica, offer: SnapshotOfferMessage, demand: SpaceDemand): boolean
  readonly buggify: Buggify
  readonly logger: Logger
  readonly metrics: Pick<Metrics, 'count'>
}

interface IncomingSnapshot {
  readonly node: NodeId
  readonly offer: SnapshotOfferMessage
  readonly replica: Replica
  /** What has been received so far. Null while the storage id is being allocated. */
  partial: PartialSnapshot | null
  /** Sequence of the expected chunk, from 1. */
  sequence: number
  phase: 'allocating' | 'pulling' | 'writing' | 'installing'
  /** Whether the next pull is waiting for the throttle. It waits for at most `PULL_AGAIN_MS`. */
  isThrottled: boolean
  /** The urgency of the last chunk. */
  urgency: number
  /** When the snapshot, or the one that it has replaced, got its slot. */
  readonly admittedMs: number
  /** Set if the transfer was aborted while a chunk was being written. */
  isAborted: boolean
  lastActivityMs: number
  pulledMs: number
}

/**
 * Receives snapshots, a few at a time (see `hasSlot`). It pulls each chunk once the previous one is in LevelDB. There
 * are two kinds of snapshot.
 *
 * An incremental snapshot is used if the replica has a state and the sender still has everything written since. Its
 * records are added to the live state. No read sees them yet, because their versions are above the replica's `clock`
 * (the version of its last applied entry), or their keys are still locked there. The transfer is aborted if the
 * replica overtakes it by applying its own log: applied versions can be garbage collected, and a late chunk could then
 * resurrect deleted data.
 *
 * A full snapshot is written under a new storage id (a LevelDB key prefix), beside the current state. A partial one is
 * therefore harmless, and the next transfer can resume it.
 *
 * The exception is the change log, which lists each entry's written keys and request outcomes. A node has only one per
 * range, so a full snapshot overwrites it in place and deletes the records that the sender does not have. Otherwise a
 * diverged replica would remember requests that the range never executed (tested in
 * test/sim/disk-faults/divergence.test.ts).
 */
export class SnapshotReceiver {
  readonly #deps: SnapshotReceiverDeps
  readonly #incoming = new Map<RangeId, IncomingSnapshot>()
  readonly #partials: PartialSnapshots

  constructor(deps: SnapshotReceiverDeps) {
    this.#deps = deps
    this.#partials = new PartialSnapshots(deps.limits, (storage, span) => deps.state.dropStorage(storage, span))
  }

  get activeCount(): number {
    return this.#incoming.size
  }

  get isWaiting(): boolean {
    return this.#incoming.size + this.#partials.size > 0
  }

  get isThrottled(): boolean {
    for (const { isThrottled } of this.#incoming.values()) if (isThrottled) return true
    return false
  }

  /**
   * Call this at every tick while `isThrottled`. Senders throttle themselves, but several may be sending to this node
   * concurrently.
   */
  resumeThrottled(): void {
    for (const incoming of this.#incoming.values()) {
      const { isThrottled, urgency, pulledMs } = incoming
      if (isThrottled && this.#deps.throttle.admits('in', { urgency, previousMs: pulledMs })) this.#pull(incoming)
    }
  }

  /**
   * The metadata of incoming snapshots, which protects their change logs from garbage collection. No local replica
   * needs those change logs before the snapshot is installed, so they could otherwise be deleted, and the range's
   * session outcomes with them.
   */
  get pinnedStates(): readonly RangeMetadata[] {
    return [...[...this.#incoming.values()].map(({ offer }) => offer.bookkeeping), ...this.#partials.pinnedStates]
  }

  onOffer(from: NodeId, offer: SnapshotOfferMessage): void {
    const existing = this.#incoming.get(offer.range)
    if (existing !== undefined && existing.node === from && existing.offer.id === offer.id)
      return this.#pullAgain(existing)
    const rejection = this.#rejectionReason(offer, existing)
    if (rejection !== null) {
      this.#count('rejected')
      return this.#reject(from, offer, rejection)
    }
    if (existing !== undefined) this.#abort(existing)
    for (const other of this.#overlappingTransfers(offer)) {
      this.#abort(other)
      this.#reject(other.node, other.offer, 'the range was split')
    }
    // A chunk is still being written. The sender repeats its offer soon.
    if (this.#incoming.has(offer.range) || this.#overlappingTransfers(offer).length > 0) return
    const nowMs = this.#deps.monotonicMs()
    const replica = this.#deps.replicas.get(offer.range)!
    const incoming: IncomingSnapshot = {
      node: from,
      replica,
      offer,
      partial: this.#resumePoint(replica, offer),
      sequence: 1,
      phase: 'pulling',
      isThrottled: false,
      urgency: offer.urgency,
      admittedMs: existing?.admittedMs ?? nowMs,
      isAborted: false,
      lastActivityMs: nowMs,
      pulledMs: nowMs,
    }
    this.#incoming.set(offer.range, incoming)
    if (incoming.partial === null) this.#allocate(incoming)
    else this.#pull(incoming)
  }

  /** Why the offer is rejected, or null. A newer snapshot replaces one that is still being transferred. */
  #rejectionReason(offer: SnapshotOfferMessage, existing: IncomingSnapshot | undefined): string | null {
    const replica = this.#deps.replicas.get(offer.range)
    if (replica === undefined || replica.id !== offer.to) return 'the receiver has no such replica'
    const { rangeVersion } = offer.bookkeeping
    if (rangeVersion > this.#deps.rangeVersion) {
      return `the receiver's binary supports range versions up to ${this.#deps.rangeVersion}, not ${rangeVersion}: upgrade that node`
    }
    if (replica.hasState && offer.index <= replica.applied) return 'the replica has already applied the snapshot index'
    if (replica.mustApplyLogBefore(offer)) return 'the replica must apply its own log first'
    // After the repair, an incremental snapshot will be enough.
    if (replica.isBeingRepaired) return 'the replica is being repaired'
    // Reject instead of stalling, which would occupy a slot that the sender could use for another node.
    if (!this.#deps.hasSpaceFor(replica, offer, this.#demandOf(replica, offer, existing)))
      return SNAPSHOT_REJECTION.diskFull
    if (existing !== undefined && existing.phase === 'installing') return 'another snapshot is being installed'
    const slots = { limits: this.#deps.limits, limit: 'snapshotsInMax', nowMs: this.#deps.monotonicMs() } as const
    // Aborting an overlapping transfer does not count as freeing a slot, because that transfer's range will immediately
    // offer a new snapshot.
    if (existing === undefined && !hasSlot(offer.urgency, this.#incoming.values(), slots))
      return SNAPSHOT_REJECTION.busy
    if (this.#overlappingTransfers(offer).some((each) => !isEarlier(each, offer)))
      return 'an overlapping snapshot of another range is being received'
    const partial = existing?.partial ?? this.#partials.of(offer.range)
    if (partial != null && partial.bookkeeping.clock > offer.bookkeeping.clock)
      return 'the receiver has part of a newer snapshot'
    const other = this.#deps.overlapping(replica, offer)
    return other === null ? null : `the snapshot overlaps the receiver's replica of range ${other.range}`
  }

  #demandOf(replica: Replica, offer: SnapshotOfferMessage, existing: IncomingSnapshot | undefined): SpaceDemand {
    const otherBytes = this.#bytesBesides(existing)
    const partial = existing?.partial ?? this.#partials.of(offer.range)
    if (
      partial !== null &&
      includesKeys(partial.progress) &&
      canResumeFrom(partial.progress, offer.bookkeeping, partial.oldestLock)
    )
      return { kind: existing === undefined ? 'partial' : 'running', otherBytes }
    return { kind: canBeIncremental(replica, offer) ? 'partial' : 'full', otherBytes }
  }

  /** The estimated total size of the other incoming snapshots. */
  #bytesBesides(excluded: IncomingSnapshot | undefined): number {
    const others = [...this.#incoming.values()].filter((each) => each !== excluded)
    return others.reduce((sum, { offer }) => sum + (offer.bytes ?? 0), 0)
  }

  /**
   * Incoming snapshots of other ranges that overlap the offer, because one predates a split. Only one of two
   * overlapping snapshots can be installed.
   */
  #overlappingTransfers({ range, bookkeeping }: SnapshotOfferMessage): readonly IncomingSnapshot[] {
    const { span } = bookkeeping.descriptor
    const others = [...this.#incoming.values()].filter(({ offer }) => offer.range !== range)
    return others.filter(({ offer }) => overlaps(offer.bookkeeping.descriptor.span, span))
  }

  #reject(to: NodeId, { range, id, from, to: self }: SnapshotOfferMessage, reason: string): void {
    this.#deps.send(to, { type: 'snapshotRejected', range, from: self, to: from, id, reason })
  }

  /** Returns what the offered snapshot can build on: a partial snapshot, or else the replica's own state. */
  #resumePoint(replica: Replica, offer: SnapshotOfferMessage): PartialSnapshot | null {
    const unfinished = this.#partials.take(offer)
    if (unfinished !== null) return unfinished
    const { bookkeeping } = offer
    if (!canBeIncremental(replica, offer) || this.#deps.buggify('whole snapshot')) return null
    const progress = { upTo: replica.clock, after: null }
    const oldestLock = replica.machine.transactions.oldestWriteLock()
    const { storages, stateEpoch, machine } = replica
    const { digest } = machine.bookkeeping
    const digests = { upTo: digest, withNext: digest }
    return { replica, target: { storages, stateEpoch }, progress, oldestLock, bookkeeping, digests }
  }

  #allocate(incoming: IncomingSnapshot): void {
    incoming.phase = 'allocating'
    const { replica, offer } = incoming
    const { bookkeeping } = offer
    this.#deps.allocateStorage((storage) => {
      if (!this.#isActive(incoming)) return this.#deps.state.dropStorage(storage)
      const target = { storages: [{ span: bookkeeping.descriptor.span, storage }], stateEpoch: null }
      // Reuse ancestors' change logs only for a new replica. An invalidated state may have diverged before a split, and
      // then the related local ranges have diverged too.
      const upTo = replica.referencedStorages.length > 0 ? NO_VERSION : localAncestorLogEnd(bookkeeping, this.#deps)
      const oldestLock = bookkeeping.open[0]?.version
      incoming.partial = { replica, target, progress: { ...NO_PROGRESS, upTo }, oldestLock, bookkeeping, digests: null }
      incoming.phase = 'pulling'
      this.#pull(incoming)
    })
  }

  #isActive(incoming: IncomingSnapshot): boolean {
    return this.#incoming.get(incoming.offer.range) === incoming
  }

  #pull(incoming: IncomingSnapshot): void {
    incoming.isThrottled = false
    incoming.pulledMs = this.#deps.monotonicMs()
    const { range, id, from, to } = incoming.offer
    const { sequence, partial } = incoming
    const progress = sequence === 1 && partial !== null ? partial.progress : null
    this.#deps.send(incoming.node, { type: 'snapshotPull', range, from: to, to: from, id, sequence, progress })
    this.#deps.markActive(incoming.replica)
  }

  #pullAgain(incoming: IncomingSnapshot): void {
    if (incoming.phase === 'pulling') this.#pull(incoming)
  }

  chunk(from: NodeId, message: SnapshotChunkMessage): void {
    const incoming = this.#incoming.get(message.range)
    if (incoming === undefined || incoming.node !== from || incoming.offer.id !== message.id) return
    if (incoming.phase !== 'pulling' || message.sequence !== incoming.sequence) return
    const { partial } = incoming
    assert(partial !== null, 'a chunk was pulled before its storage was allocated', message.range)
    // The sender is resuming from progress that this node no longer has. The next pull will tell it so.
    if (message.sequence === 1 && !isSameProgress(message.since, partial.progress)) return
    const chunk = this.#deps.decodeChunk(message.bytes)
    // The chunk was corrupted in transit. The next pull requests it again.
    if (chunk === null) return
    this.#deps.metrics.count('snapshot_bytes_total', message.bytes.length, 'in')
    if (isSuperseded(partial)) {
      this.#abort(incoming)
      return this.#reject(from, incoming.offer, 'the replica has applied later entries of its log')
    }
    incoming.lastActivityMs = this.#deps.monotonicMs()
    incoming.phase = 'writing'
    incoming.urgency = message.urgency
    if (message.urgency < URGENCY.outage)
      this.#deps.throttle.in.take(message.bytes.length, { debtMsMax: PULL_AGAIN_MS })
    const replaces = completedChangeLogSpan(incoming.offer, partial, message.progress)
    this.#deps.state.ingest({ ...batchOf(chunk, partial.target), ...(replaces === null ? {} : { replaces }) }, () => {
      incoming.phase = 'pulling'
      incoming.partial = withChunk(partial, { ...chunk, progress: message.progress }, this.#deps.recordDigest)
      if (incoming.isAborted) return this.#abort(incoming)
      incoming.lastActivityMs = this.#deps.monotonicMs()
      incoming.sequence++
      if (message.last) return this.#install(incoming, incoming.partial)
      this.#continue(incoming)
    })
  }

  /** Pulls the next chunk when the throttle allows it. A transfer that is aborted for lack of space can be resumed. */
  #continue(incoming: IncomingSnapshot): void {
    const { node, replica, offer } = incoming
    if (!this.#deps.hasSpaceFor(replica, offer, { kind: 'running', otherBytes: this.#bytesBesides(incoming) })) {
      this.#abort(incoming)
      return this.#reject(node, offer, SNAPSHOT_REJECTION.diskFull)
    }
    incoming.isThrottled = true
    this.resumeThrottled()
  }

  /**
   * Installs a complete snapshot.
   *
   * Replicas detect divergence by comparing digests, the running sums of their records' checksums. Installing a
   * snapshot adopts the sender's digest. An incremental snapshot keeps the local records, so if those had diverged, the
   * evidence would be gone. The local digest plus the received records must therefore match the sender's first.
   */
  #install(incoming: IncomingSnapshot, partial: PartialSnapshot): void {
    const { replica, offer } = incoming
    if (partial.digests !== null && partial.digests.upTo !== offer.bookkeeping.digest) {
      this.#abort(incoming)
      this.#reject(incoming.node, offer, 'the state that it would extend differs from that of the other replicas')
      return this.#deps.onDivergence(
        replica,
        `its state differs from that of the other replicas at entry ${offer.index}`,
      )
    }
    incoming.phase = 'installing'
    this.#deps.install(incoming.replica, incoming.offer, partial.target, (installed) => {
      this.#incoming.delete(incoming.offer.range)
      if (!installed) {
        this.#count('failed')
        this.#partials.drop(partial)
        return this.#reject(incoming.node, incoming.offer, 'the snapshot became unusable before it was installed')
      }
      this.#count('done')
      // A pull for the chunk after the last one tells the sender that everything is durable.
      this.#pull(incoming)
      const { range, index } = incoming.offer
      const isFullSnapshot = partial.target.stateEpoch === null
      this.#deps.logger.log('info', 'snapshot installed', { range, index, from: incoming.node, isFullSnapshot })
    })
  }

  /** Handles the sender's abort of a transfer. */
  onRejected(from: NodeId, message: SnapshotRejectedMessage): void {
    const incoming = this.#incoming.get(message.range)
    if (incoming === undefined || incoming.node !== from || incoming.offer.id !== message.id) return
    this.#abort(incoming)
  }

  /** Call this regularly: repeats pulls that got no answer, and ends transfers that make no progress. */
  poll(): void {
    const nowMs = this.#deps.monotonicMs()
    this.#partials.poll(nowMs)
    for (const incoming of this.#incoming.values()) {
      if (incoming.phase !== 'pulling') continue
      if (this.#deps.limits.exceeds('snapshotIdleMs', this.#idleMs(incoming, nowMs))) this.#abort(incoming)
      else if (nowMs - incoming.pulledMs >= PULL_AGAIN_MS) this.#pull(incoming)
    }
  }

  /** The part of the wait for a chunk that counts towards `snapshotIdleMs`. */
  #idleMs({ node, lastActivityMs }: IncomingSnapshot, nowMs: number): number {
    const waitedMs = nowMs - lastActivityMs
    return Math.max(Math.min(waitedMs, this.#deps.silentMs(node)), waitedMs / LIVE_SENDER_TIMEOUT_FACTOR)
  }

  /** Discards the transfer and partial snapshot of a removed replica. */
  drop(replica: Replica): void {
    this.#partials.forget(replica)
    const incoming = this.#incoming.get(replica.range)
    if (incoming?.replica === replica) this.#abort(incoming)
  }

  /** Aborts a transfer, unless it is already being installed. A chunk write in progress finishes first. */
  #abort(incoming: IncomingSnapshot): void {
    if (incoming.phase === 'installing') return
    incoming.isAborted = true
    if (incoming.phase === 'writing') return
    this.#incoming.delete(incoming.offer.range)
    this.#count('failed')
    const { partial, replica } = incoming
    if (partial === null) return
    if (this.#deps.replicas.get(replica.range) === replica) this.#partials.keep(partial, this.#deps.monotonicMs())
    else this.#partials.drop(partial)
  }

  #count(outcome: 'done' | 'rejected' | 'failed'): void {
    this.#deps.metrics.count('snapshots_total', 1, `in ${outcome}`)
  }
}

/**
 * Whether the snapshot can build on the replica's own state. The meta range never does, because it is small and its
 * index is rebuilt from the installed records.
 */
function canBeIncremental(replica: Replica, { bookkeeping }: SnapshotOfferMessage): boolean {
  if (!replica.hasState || replica.range === META_RANGE) return false
  if (replica.descriptor.generation !== bookkeeping.descriptor.generation) return false
  const oldestLock = replica.machine.transactions.oldestWriteLock()
  return canResumeFrom({ upTo: replica.clock, after: null }, bookkeeping, oldestLock)
}

/** Whether the incoming snapshot predates a split that the offered one includes, and can still be aborted. */
function isEarlier({ phase, offer }: IncomingSnapshot, { bookkeeping }: SnapshotOfferMessage): boolean {
  return phase !== 'installing' && offer.bookkeeping.descriptor.generation < bookkeeping.descriptor.generation
}

/**
 * Whether the state that an incremental snapshot extends has been replaced, or has passed the snapshot by applying its
 * own log.
 */
function isSuperseded({ replica, target, progress }: PartialSnapshot): boolean {
  if (target.stateEpoch === null) return false
  return target.stateEpoch !== replica.stateEpoch || replica.clock > progress.upTo
}

/**
 * The span of the range's own change log that a chunk of a full snapshot completes, or null. Other local records in
 * that span are deleted.
 */
function completedChangeLogSpan(
  { range, bookkeeping }: SnapshotOfferMessage,
  partial: PartialSnapshot,
  { upTo }: SnapshotProgress,
): ChangeLogSpan | null {
  // History from before the range was split off is in its ancestors' change logs.
  const from = maxVersion(changeLogStart(bookkeeping, partial.progress), bookkeeping.lineage?.to ?? NO_VERSION)
  return partial.target.stateEpoch === null && from < upTo ? { range, from, to: upTo } : null
}

function batchOf({ records, changeLogs }: StateChunk, { storages }: SnapshotTarget): StateBatch {
  const storageOf = (key: StateChunk['records'][number]['key']) => {
    const found = storages.find(({ span }) => contains(span, key))
    assert(found !== undefined, 'a snapshot contains a key outside its range')
    return found.storage
  }
  return { records: records.map((record) => ({ storage: storageOf(record.key), record })), changeLogs }
}
