import { assert } from '../../../common/base/assert.js'
import type { NodeId, RangeId, StorageId } from '../../../common/base/ids.js'
import { META_RANGE, NO_VERSION } from '../../../common/base/ids.js'
import type { Limits } from '../../../common/base/limits.js'
import type { Buggify, Logger, Metrics } from '../../../common/base/ports.js'
import { contains, overlaps } from '../../../common/base/span.js'
import { maxVersion } from '../../../common/base/version.js'
import type { Bookkeeping, StateRecord } from '../../kv/types.js'
import type { ChangeLogSpan, StateBatch, StateChunk, StateStore } from '../../storage/types.js'
import type { SnapshotProgress, PeerMessage, SnapshotChunkMessage, SnapshotOfferMessage, SnapshotRejectedMessage } from '../ports.js'
import type { Replica } from '../replica.js'
import { chunkCost, type SnapshotThrottle } from './throttle.js'
import { localAncestorLogEnd } from './ancestor-logs.js'
import { isSameProgress, changeLogStart, canResumeFrom, NO_PROGRESS } from './plan.js'
import { type SnapshotTarget, type PartialSnapshot, withChunk, PartialSnapshots } from './partial-snapshots.js'
import { hasSlot } from './urgency.js'

/** A pull that gets no answer is repeated after this time. */
const PULL_AGAIN_MS = 1_000

export interface SnapshotReceiverDeps {
  readonly limits: Limits
  readonly throttle: Pick<SnapshotThrottle, 'hasClientLoad' | 'in' | 'backoff'>
  readonly replicas: ReadonlyMap<RangeId, Replica>
  readonly state: Pick<StateStore, 'ingest' | 'dropStorage' | 'hasChangeLogGap'>
  /** Null: damaged on the way, or not a chunk. */
  decodeChunk(bytes: Uint8Array): StateChunk | null
  /** The newest range version that this program supports. */
  readonly rangeVersion: number
  /** Allocates a new storage id; `done` is called once our log has that durably. */
  allocateStorage(done: (storage: StorageId) => void): void
  /** Another replica with a state whose span overlaps the snapshot's; null if there is none. */
  overlapping(replica: Replica, offer: SnapshotOfferMessage): Replica | null
  /** Checksum of a record's content, as the state machine computes it. */
  recordDigest(record: StateRecord): number
  /** The replica's state differs from the others'. */
  onDivergence(replica: Replica, reason: string): void
  /**
   * Makes the data, which is now all in LevelDB, the replica's state. `done(false)`: that was not possible, and nothing
   * changed.
   */
  install(
    replica: Replica,
    offer: SnapshotOfferMessage,
    target: SnapshotTarget,
    done: (installed: boolean) => void,
  ): void
  send(to: NodeId, message: PeerMessage): void
  monotonicMs(): number
  markActive(replica: Replica): void
  /** This node has no room for writes now. */
  isFull(): boolean
  readonly buggify: Buggify
  readonly logger: Logger
  readonly metrics: Pick<Metrics, 'count'>
}

interface IncomingSnapshot {
  readonly node: NodeId
  readonly offer: SnapshotOfferMessage
  readonly replica: Replica
  /** Null while its storage id is being allocated. */
  partial: PartialSnapshot | null
  /** Sequence of the expected chunk, from 1. */
  sequence: number
  phase: 'allocating' | 'pulling' | 'writing' | 'installing'
  /** The next pull waits for the pace, at most until it would be repeated. */
  isThrottled: boolean
  /** By the cost of its last chunk: a move may have become a repair since its offer. */
  isMove: boolean
  /** The transfer ended while a chunk was being written. */
  isAborted: boolean
  lastActivityMs: number
  pulledMs: number
}

/**
 * Receives snapshots, a few at once (`hasSlot`), chunk by chunk: the next one is requested when the one before
 * is in LevelDB.
 *
 * If the replica has a state, and the sender still has all that was written since, only that is sent and added to the
 * replica's own state. The new records have versions above what the replica has applied, so nobody reads them yet, as
 * after a crash, when LevelDB has records that replay has not reached. If the replica meanwhile applies entries of its
 * own log, the transfer ends: applied versions may be collected, and a late chunk could then bring deleted data back.
 *
 * Otherwise the snapshot is written under a new storage id, beside the replica's present state. So half a snapshot does
 * no harm, and the next one may continue it. Only the journal has the same place as before. Records that the snapshot
 * does not contain are deleted from it: if the replica had diverged, it would otherwise remember requests that were
 * never executed (test: 'remembers nothing afterwards of a request that it alone executed').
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

  /** Call this at every tick while `isHeldBack`. Each sender keeps its own pace, but two may send at once. */
  resumeThrottled(): void {
    for (const incoming of this.#incoming.values())
      if (incoming.isThrottled && this.#isDue(incoming)) this.#pull(incoming)
  }

  #isDue({ isMove, pulledMs }: IncomingSnapshot): boolean {
    const { throttle, limits, monotonicMs } = this.#deps
    if (isMove && monotonicMs() - pulledMs < throttle.backoff.pauseMs) return false
    if (throttle.in.hasTokens(monotonicMs())) return true
    limits.hit('snapshotThrottledBytesPerSecond')
    return false
  }

  /**
   * The bookkeeping of incoming states, whose journals must not be collected. Before the installation no replica here
   * needs those journals, so the floor of another replica would allow their deletion, and outcomes of this range's
   * sessions would be lost.
   */
  get pinnedStates(): readonly Bookkeeping[] {
    return [...[...this.#incoming.values()].map(({ offer }) => offer.bookkeeping), ...this.#partials.pinnedStates]
  }

  onOffer(from: NodeId, offer: SnapshotOfferMessage): void {
    const existing = this.#incoming.get(offer.range)
    if (existing !== undefined && existing.node === from && existing.offer.id === offer.id) return this.#pullAgain(existing)
    const rejection = this.#rejectionReason(offer, existing)
    if (rejection !== null) {
      this.#count('refused')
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
      isMove: false,
      isAborted: false,
      lastActivityMs: nowMs,
      pulledMs: nowMs,
    }
    this.#incoming.set(offer.range, incoming)
    if (incoming.partial === null) this.#allocate(incoming)
    else this.#pull(incoming)
  }

  /** Why the offer is refused, or null. A newer snapshot replaces one that is still being transferred. */
  #rejectionReason(offer: SnapshotOfferMessage, existing: IncomingSnapshot | undefined): string | null {
    const replica = this.#deps.replicas.get(offer.range)
    if (replica === undefined || replica.id !== offer.to) return 'there is no such replica here'
    const { rangeVersion } = offer.bookkeeping
    if (rangeVersion > this.#deps.rangeVersion) {
      return `its program knows range versions up to ${this.#deps.rangeVersion}, not ${rangeVersion}: start a newer one there`
    }
    if (replica.hasState && offer.index <= replica.applied) return 'the replica has applied as much'
    if (replica.mustApplyLogBefore(offer)) return 'its own log comes first'
    // Afterwards it needs only what was written since.
    if (replica.isBeingRepaired) return 'its missing records are being fetched'
    // Without an answer it would keep the sender from sending others, to nodes that have room.
    if (this.#deps.isFull()) return 'its disk is full'
    if (existing !== undefined && existing.phase === 'installing') return 'another one is being installed'
    const { limits } = this.#deps
    // Also if it would end another one: that is to continue at once.
    if (existing === undefined && !hasSlot(offer.urgency, this.#incoming, { limits, limit: 'snapshotsInMax' }))
      return 'the node is busy with other snapshots'
    if (this.#overlappingTransfers(offer).some((each) => !isEarlier(each, offer)))
      return 'part of it is arriving with another range'
    const partial = existing?.partial ?? this.#partials.of(offer.range)
    if (partial != null && partial.bookkeeping.clock > offer.bookkeeping.clock) return 'what has come of it is newer'
    const other = this.#deps.overlapping(replica, offer)
    return other === null ? null : `range ${other.range} lies there still`
  }

  /**
   * Incoming snapshots of other ranges with some of the same keys: a split lies between the two. Only one of them could
   * be installed.
   */
  #overlappingTransfers({ range, bookkeeping }: SnapshotOfferMessage): readonly IncomingSnapshot[] {
    const { span } = bookkeeping.descriptor
    const others = [...this.#incoming.values()].filter(({ offer }) => offer.range !== range)
    return others.filter(({ offer }) => overlaps(offer.bookkeeping.descriptor.span, span))
  }

  #reject(to: NodeId, { range, id, from, to: self }: SnapshotOfferMessage, reason: string): void {
    this.#deps.send(to, { type: 'snapshotRefused', range, from: self, to: from, id, reason })
  }

  /**
   * What an unfinished snapshot has brought, or the replica's own state, if the new snapshot can continue from it. The
   * meta range is always sent whole: it is small, and its index is built from the installed records.
   */
  #resumePoint(replica: Replica, offer: SnapshotOfferMessage): PartialSnapshot | null {
    const unfinished = this.#partials.take(offer)
    if (unfinished !== null) return unfinished
    const { bookkeeping } = offer
    if (!replica.hasState || replica.range === META_RANGE || this.#deps.buggify('whole snapshot')) return null
    const progress = { upTo: replica.clock, after: null }
    const isSame = replica.descriptor.generation === bookkeeping.descriptor.generation
    if (!isSame || !canResumeFrom(progress, bookkeeping)) return null
    const { storages, stateEpoch, machine } = replica
    const { digest } = machine.bookkeeping
    const digests = { upTo: digest, withNext: digest }
    return { replica, target: { storages, stateEpoch }, progress, bookkeeping, digests }
  }

  #allocate(incoming: IncomingSnapshot): void {
    incoming.phase = 'allocating'
    const { replica, offer } = incoming
    const { bookkeeping } = offer
    this.#deps.allocateStorage((storage) => {
      if (!this.#isActive(incoming)) return this.#deps.state.dropStorage(storage)
      const target = { storages: [{ span: bookkeeping.descriptor.span, storage }], stateEpoch: null }
      // A state that was given up may have diverged before a split: then its relatives here have diverged, too.
      const upTo = replica.referencedStorages.length > 0 ? NO_VERSION : localAncestorLogEnd(bookkeeping, this.#deps)
      incoming.partial = { replica, target, progress: { ...NO_PROGRESS, upTo }, bookkeeping, digests: null }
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
    const { hasClientLoad } = this.#deps.throttle
    this.#deps.send(incoming.node, { type: 'snapshotPull', range, from: to, to: from, id, sequence, held: progress, hasCallers: hasClientLoad })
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
    assert(partial !== null, 'a chunk was pulled before there was a place for it', message.range)
    // The sender continues an earlier transfer, but what that had brought is gone. The next pull tells the sender so.
    if (message.sequence === 1 && !isSameProgress(message.since, partial.progress)) return
    const chunk = this.#deps.decodeChunk(message.bytes)
    // Damaged on the way: the next pull asks for it again.
    if (chunk === null) return
    this.#deps.metrics.count('snapshot_bytes_total', message.bytes.length, 'in')
    if (isSuperseded(partial)) {
      this.#abort(incoming)
      return this.#reject(from, incoming.offer, 'the replica has applied later entries of its log')
    }
    incoming.lastActivityMs = this.#deps.monotonicMs()
    incoming.phase = 'writing'
    incoming.isMove = message.cost >= chunkCost(chunk, message.bytes.length, false)
    this.#deps.throttle.in.take(message.cost, PULL_AGAIN_MS)
    const replaces = completedChangeLogSpan(incoming.offer, partial, message.held)
    this.#deps.state.ingest({ ...batchOf(chunk, partial.target), ...(replaces === null ? {} : { replaces }) }, () => {
      incoming.phase = 'pulling'
      incoming.partial = withChunk(partial, { progress: message.held, records: chunk.records }, this.#deps.recordDigest)
      if (incoming.isAborted) return this.#abort(incoming)
      incoming.lastActivityMs = this.#deps.monotonicMs()
      incoming.sequence++
      if (message.last) this.#install(incoming, incoming.partial)
      else if (message.cost === 0 || this.#isDue(incoming)) this.#pull(incoming)
      else incoming.isThrottled = true
    })
  }

  /**
   * Records that are added to a replica's own state come with the range's digest, which would hide any difference
   * between the two from later comparisons. So the digest over both together is compared first.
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
        return this.#reject(incoming.node, incoming.offer, 'it was overtaken')
      }
      this.#count('done')
      // A pull for the chunk after the last one tells the sender that everything is durable.
      this.#pull(incoming)
      const { range, index } = incoming.offer
      const isWhole = partial.target.stateEpoch === null
      this.#deps.logger.log('info', 'snapshot installed', { range, index, from: incoming.node, isWhole })
    })
  }

  /** The sender has given up. */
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
      if (this.#deps.limits.exceeds('snapshotIdleMs', nowMs - incoming.lastActivityMs)) this.#abort(incoming)
      else if (nowMs - incoming.pulledMs >= PULL_AGAIN_MS) this.#pull(incoming)
    }
  }

  /** The replica is gone. */
  drop(replica: Replica): void {
    this.#partials.forget(replica)
    const incoming = this.#incoming.get(replica.range)
    if (incoming?.replica === replica) this.#abort(incoming)
  }

  /** Ends a transfer unless all of it has arrived. A chunk that is being written is finished first. */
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

  #count(outcome: 'done' | 'refused' | 'failed'): void {
    this.#deps.metrics.count('snapshots_total', 1, `in ${outcome}`)
  }
}

/** The snapshot is from before the split that led to the offered one, and can still be ended. */
function isEarlier({ phase, offer }: IncomingSnapshot, { bookkeeping }: SnapshotOfferMessage): boolean {
  return phase !== 'installing' && offer.bookkeeping.descriptor.generation < bookkeeping.descriptor.generation
}

/** The snapshot is being added to a state that has meanwhile advanced by itself, or that the replica no longer has. */
function isSuperseded({ replica, target, progress }: PartialSnapshot): boolean {
  if (target.stateEpoch === null) return false
  return target.stateEpoch !== replica.stateEpoch || replica.clock > progress.upTo
}

/** The part of the range's journal that is complete with this chunk, which leads from `taken` to `held`. Null: none. */
function completedChangeLogSpan({ range, bookkeeping }: SnapshotOfferMessage, partial: PartialSnapshot, { upTo }: SnapshotProgress): ChangeLogSpan | null {
  // What lies before its split is in the journals of other ranges.
  const from = maxVersion(changeLogStart(bookkeeping, partial.progress), bookkeeping.lineage?.to ?? NO_VERSION)
  return partial.target.stateEpoch === null && from < upTo ? { range, from, to: upTo } : null
}

function batchOf({ records, changeLogs }: StateChunk, { storages }: SnapshotTarget): StateBatch {
  const storageOf = (key: StateChunk['records'][number]['key']) => {
    const found = storages.find(({ span }) => contains(span, key))
    assert(found !== undefined, 'a snapshot brings a key of another range')
    return found.storage
  }
  return { records: records.map((record) => ({ storage: storageOf(record.key), record })), changeLogs }
}
