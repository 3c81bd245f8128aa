import { assert } from '../../../common/base/assert.js'
import type { NodeId, RangeId, StorageId } from '../../../common/base/ids.js'
import { META_RANGE, NO_VERSION } from '../../../common/base/ids.js'
import type { Limits } from '../../../common/base/limits.js'
import type { Buggify, Logger, Metrics } from '../../../common/base/ports.js'
import { contains, overlaps } from '../../../common/base/span.js'
import { maxVersion } from '../../../common/base/version.js'
import type { Bookkeeping, StateRecord } from '../../kv/types.js'
import type { ChangeLogSpan, StateBatch, StateChunk, StateStore } from '../../storage/types.js'
import type { Held, PeerMessage, SnapshotChunkMessage, SnapshotOfferMessage, SnapshotRefusedMessage } from '../ports.js'
import type { Replica } from '../replica.js'
import { costOf, type Pace } from './pace.js'
import { pastHere } from './past-here.js'
import { isSame, journalFrom, leadsTo, NOTHING_HELD } from './plan.js'
import { type SnapshotTarget, type Taken, takenWith, Unfinished } from './unfinished.js'
import { hasSlot } from './urgency.js'

/** A pull that gets no answer is repeated after this time. */
const PULL_AGAIN_MS = 1_000

export interface ReceiverParts {
  readonly limits: Limits
  readonly pace: Pick<Pace, 'hasCallers' | 'in' | 'backoff'>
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
  onDivergence(replica: Replica, what: string): void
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
  touch(replica: Replica): void
  /** This node has no room for writes now. */
  isFull(): boolean
  readonly buggify: Buggify
  readonly logger: Logger
  readonly metrics: Pick<Metrics, 'count'>
}

interface Incoming {
  readonly node: NodeId
  readonly offer: SnapshotOfferMessage
  readonly replica: Replica
  /** Null while its storage id is being allocated. */
  taken: Taken | null
  /** Sequence of the expected chunk, from 1. */
  sequence: number
  phase: 'allocating' | 'pulling' | 'writing' | 'installing'
  /** The next pull waits for the pace, at most until it would be repeated. */
  isHeldBack: boolean
  /** By the cost of its last chunk: a move may have become a repair since its offer. */
  isMove: boolean
  /** The transfer ended while a chunk was being written. */
  isOver: boolean
  touchedMs: number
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
  readonly #parts: ReceiverParts
  readonly #incoming = new Map<RangeId, Incoming>()
  readonly #unfinished: Unfinished

  constructor(parts: ReceiverParts) {
    this.#parts = parts
    this.#unfinished = new Unfinished(parts.limits, (storage, span) => parts.state.dropStorage(storage, span))
  }

  get open(): number {
    return this.#incoming.size
  }

  get isWaiting(): boolean {
    return this.#incoming.size + this.#unfinished.size > 0
  }

  get isHeldBack(): boolean {
    for (const { isHeldBack } of this.#incoming.values()) if (isHeldBack) return true
    return false
  }

  /** Call this at every tick while `isHeldBack`. Each sender keeps its own pace, but two may send at once. */
  goOn(): void {
    for (const incoming of this.#incoming.values())
      if (incoming.isHeldBack && this.#isDue(incoming)) this.#pull(incoming)
  }

  #isDue({ isMove, pulledMs }: Incoming): boolean {
    const { pace, limits, monotonicMs } = this.#parts
    if (isMove && monotonicMs() - pulledMs < pace.backoff.pauseMs) return false
    if (pace.in.hasSome(monotonicMs())) return true
    limits.met('snapshotPacedBytesPerSecond')
    return false
  }

  /**
   * The bookkeeping of incoming states, whose journals must not be collected. Before the installation no replica here
   * needs those journals, so the floor of another replica would allow their deletion, and outcomes of this range's
   * sessions would be lost.
   */
  get needs(): readonly Bookkeeping[] {
    return [...[...this.#incoming.values()].map(({ offer }) => offer.bookkeeping), ...this.#unfinished.needs]
  }

  offered(from: NodeId, offer: SnapshotOfferMessage): void {
    const open = this.#incoming.get(offer.range)
    if (open !== undefined && open.node === from && open.offer.id === offer.id) return this.#pullAgain(open)
    const refusal = this.#refusal(offer, open)
    if (refusal !== null) {
      this.#count('refused')
      return this.#refuse(from, offer, refusal)
    }
    if (open !== undefined) this.#end(open)
    for (const other of this.#overlapped(offer)) {
      this.#end(other)
      this.#refuse(other.node, other.offer, 'the range was split')
    }
    // A chunk is still being written. The sender repeats its offer soon.
    if (this.#incoming.has(offer.range) || this.#overlapped(offer).length > 0) return
    const nowMs = this.#parts.monotonicMs()
    const replica = this.#parts.replicas.get(offer.range)!
    const incoming: Incoming = {
      node: from,
      replica,
      offer,
      taken: this.#reusable(replica, offer),
      sequence: 1,
      phase: 'pulling',
      isHeldBack: false,
      isMove: false,
      isOver: false,
      touchedMs: nowMs,
      pulledMs: nowMs,
    }
    this.#incoming.set(offer.range, incoming)
    if (incoming.taken === null) this.#allocate(incoming)
    else this.#pull(incoming)
  }

  /** Why the offer is refused, or null. A newer snapshot replaces one that is still being transferred. */
  #refusal(offer: SnapshotOfferMessage, open: Incoming | undefined): string | null {
    const replica = this.#parts.replicas.get(offer.range)
    if (replica === undefined || replica.id !== offer.to) return 'there is no such replica here'
    const { rangeVersion } = offer.bookkeeping
    if (rangeVersion > this.#parts.rangeVersion) {
      return `its program knows range versions up to ${this.#parts.rangeVersion}, not ${rangeVersion}: start a newer one there`
    }
    if (replica.hasState && offer.index <= replica.applied) return 'the replica has applied as much'
    if (replica.goesOnBefore(offer)) return 'its own log comes first'
    // Afterwards it needs only what was written since.
    if (replica.isBeingRepaired) return 'its missing records are being fetched'
    // Without an answer it would keep the sender from sending others, to nodes that have room.
    if (this.#parts.isFull()) return 'its disk is full'
    if (open !== undefined && open.phase === 'installing') return 'another one is being installed'
    const { limits } = this.#parts
    // Also if it would end another one: that is to continue at once.
    if (open === undefined && !hasSlot(offer.urgency, this.#incoming, { limits, limit: 'snapshotsInMax' }))
      return 'the node is busy with other snapshots'
    if (this.#overlapped(offer).some((each) => !isEarlier(each, offer)))
      return 'part of it is arriving with another range'
    const taken = open?.taken ?? this.#unfinished.of(offer.range)
    if (taken != null && taken.bookkeeping.clock > offer.bookkeeping.clock) return 'what has come of it is newer'
    const other = this.#parts.overlapping(replica, offer)
    return other === null ? null : `range ${other.range} lies there still`
  }

  /**
   * Incoming snapshots of other ranges with some of the same keys: a split lies between the two. Only one of them could
   * be installed.
   */
  #overlapped({ range, bookkeeping }: SnapshotOfferMessage): readonly Incoming[] {
    const { span } = bookkeeping.descriptor
    const others = [...this.#incoming.values()].filter(({ offer }) => offer.range !== range)
    return others.filter(({ offer }) => overlaps(offer.bookkeeping.descriptor.span, span))
  }

  #refuse(to: NodeId, { range, id, from, to: self }: SnapshotOfferMessage, reason: string): void {
    this.#parts.send(to, { type: 'snapshotRefused', range, from: self, to: from, id, reason })
  }

  /**
   * What an unfinished snapshot has brought, or the replica's own state, if the new snapshot can continue from it. The
   * meta range is always sent whole: it is small, and its index is built from the installed records.
   */
  #reusable(replica: Replica, offer: SnapshotOfferMessage): Taken | null {
    const unfinished = this.#unfinished.take(offer)
    if (unfinished !== null) return unfinished
    const { bookkeeping } = offer
    if (!replica.hasState || replica.range === META_RANGE || this.#parts.buggify('whole snapshot')) return null
    const held = { upTo: replica.clock, after: null }
    const isSame = replica.descriptor.generation === bookkeeping.descriptor.generation
    if (!isSame || !leadsTo(held, bookkeeping)) return null
    const { storages, incarnation, machine } = replica
    const { digest } = machine.bookkeeping
    const written = { upTo: digest, withNext: digest }
    return { replica, target: { storages, incarnation }, held, bookkeeping, written }
  }

  #allocate(incoming: Incoming): void {
    incoming.phase = 'allocating'
    const { replica, offer } = incoming
    const { bookkeeping } = offer
    this.#parts.allocateStorage((storage) => {
      if (!this.#isOpen(incoming)) return this.#parts.state.dropStorage(storage)
      const target = { storages: [{ span: bookkeeping.descriptor.span, storage }], incarnation: null }
      // A state that was given up may have diverged before a split: then its relatives here have diverged, too.
      const upTo = replica.held.length > 0 ? NO_VERSION : pastHere(bookkeeping, this.#parts)
      incoming.taken = { replica, target, held: { ...NOTHING_HELD, upTo }, bookkeeping, written: null }
      incoming.phase = 'pulling'
      this.#pull(incoming)
    })
  }

  #isOpen(incoming: Incoming): boolean {
    return this.#incoming.get(incoming.offer.range) === incoming
  }

  #pull(incoming: Incoming): void {
    incoming.isHeldBack = false
    incoming.pulledMs = this.#parts.monotonicMs()
    const { range, id, from, to } = incoming.offer
    const { sequence, taken } = incoming
    const held = sequence === 1 && taken !== null ? taken.held : null
    const { hasCallers } = this.#parts.pace
    this.#parts.send(incoming.node, { type: 'snapshotPull', range, from: to, to: from, id, sequence, held, hasCallers })
    this.#parts.touch(incoming.replica)
  }

  #pullAgain(incoming: Incoming): void {
    if (incoming.phase === 'pulling') this.#pull(incoming)
  }

  chunk(from: NodeId, message: SnapshotChunkMessage): void {
    const incoming = this.#incoming.get(message.range)
    if (incoming === undefined || incoming.node !== from || incoming.offer.id !== message.id) return
    if (incoming.phase !== 'pulling' || message.sequence !== incoming.sequence) return
    const { taken } = incoming
    assert(taken !== null, 'a chunk was pulled before there was a place for it', message.range)
    // The sender continues an earlier transfer, but what that had brought is gone. The next pull tells the sender so.
    if (message.sequence === 1 && !isSame(message.since, taken.held)) return
    const chunk = this.#parts.decodeChunk(message.bytes)
    // Damaged on the way: the next pull asks for it again.
    if (chunk === null) return
    this.#parts.metrics.count('snapshot_bytes_total', message.bytes.length, 'in')
    if (isOvertaken(taken)) {
      this.#end(incoming)
      return this.#refuse(from, incoming.offer, 'the replica has applied later entries of its log')
    }
    incoming.touchedMs = this.#parts.monotonicMs()
    incoming.phase = 'writing'
    incoming.isMove = message.cost >= costOf(chunk, message.bytes.length, false)
    this.#parts.pace.in.take(message.cost, PULL_AGAIN_MS)
    const replaces = journalOf(incoming.offer, taken, message.held)
    this.#parts.state.ingest({ ...batchOf(chunk, taken.target), ...(replaces === null ? {} : { replaces }) }, () => {
      incoming.phase = 'pulling'
      incoming.taken = takenWith(taken, { held: message.held, records: chunk.records }, this.#parts.recordDigest)
      if (incoming.isOver) return this.#end(incoming)
      incoming.touchedMs = this.#parts.monotonicMs()
      incoming.sequence++
      if (message.last) this.#install(incoming, incoming.taken)
      else if (message.cost === 0 || this.#isDue(incoming)) this.#pull(incoming)
      else incoming.isHeldBack = true
    })
  }

  /**
   * Records that are added to a replica's own state come with the range's digest, which would hide any difference
   * between the two from later comparisons. So the digest over both together is compared first.
   */
  #install(incoming: Incoming, taken: Taken): void {
    const { replica, offer } = incoming
    if (taken.written !== null && taken.written.upTo !== offer.bookkeeping.digest) {
      this.#end(incoming)
      this.#refuse(incoming.node, offer, 'the state that it would extend differs from that of the other replicas')
      return this.#parts.onDivergence(
        replica,
        `its state differs from that of the other replicas at entry ${offer.index}`,
      )
    }
    incoming.phase = 'installing'
    this.#parts.install(incoming.replica, incoming.offer, taken.target, (installed) => {
      this.#incoming.delete(incoming.offer.range)
      if (!installed) {
        this.#count('failed')
        this.#unfinished.drop(taken)
        return this.#refuse(incoming.node, incoming.offer, 'it was overtaken')
      }
      this.#count('done')
      // A pull for the chunk after the last one tells the sender that everything is durable.
      this.#pull(incoming)
      const { range, index } = incoming.offer
      const isWhole = taken.target.incarnation === null
      this.#parts.logger.log('info', 'snapshot installed', { range, index, from: incoming.node, isWhole })
    })
  }

  /** The sender has given up. */
  refused(from: NodeId, message: SnapshotRefusedMessage): void {
    const incoming = this.#incoming.get(message.range)
    if (incoming === undefined || incoming.node !== from || incoming.offer.id !== message.id) return
    this.#end(incoming)
  }

  /** Call this regularly: repeats pulls that got no answer, and ends transfers that make no progress. */
  look(): void {
    const nowMs = this.#parts.monotonicMs()
    this.#unfinished.look(nowMs)
    for (const incoming of this.#incoming.values()) {
      if (incoming.phase !== 'pulling') continue
      if (this.#parts.limits.exceeds('snapshotIdleMs', nowMs - incoming.touchedMs)) this.#end(incoming)
      else if (nowMs - incoming.pulledMs >= PULL_AGAIN_MS) this.#pull(incoming)
    }
  }

  /** The replica is gone. */
  drop(replica: Replica): void {
    this.#unfinished.forget(replica)
    const incoming = this.#incoming.get(replica.range)
    if (incoming?.replica === replica) this.#end(incoming)
  }

  /** Ends a transfer unless all of it has arrived. A chunk that is being written is finished first. */
  #end(incoming: Incoming): void {
    if (incoming.phase === 'installing') return
    incoming.isOver = true
    if (incoming.phase === 'writing') return
    this.#incoming.delete(incoming.offer.range)
    this.#count('failed')
    const { taken, replica } = incoming
    if (taken === null) return
    if (this.#parts.replicas.get(replica.range) === replica) this.#unfinished.keep(taken, this.#parts.monotonicMs())
    else this.#unfinished.drop(taken)
  }

  #count(outcome: 'done' | 'refused' | 'failed'): void {
    this.#parts.metrics.count('snapshots_total', 1, `in ${outcome}`)
  }
}

/** The snapshot is from before the split that led to the offered one, and can still be ended. */
function isEarlier({ phase, offer }: Incoming, { bookkeeping }: SnapshotOfferMessage): boolean {
  return phase !== 'installing' && offer.bookkeeping.descriptor.generation < bookkeeping.descriptor.generation
}

/** The snapshot is being added to a state that has meanwhile advanced by itself, or that the replica no longer has. */
function isOvertaken({ replica, target, held }: Taken): boolean {
  if (target.incarnation === null) return false
  return target.incarnation !== replica.incarnation || replica.clock > held.upTo
}

/** The part of the range's journal that is complete with this chunk, which leads from `taken` to `held`. Null: none. */
function journalOf({ range, bookkeeping }: SnapshotOfferMessage, taken: Taken, { upTo }: Held): ChangeLogSpan | null {
  // What lies before its split is in the journals of other ranges.
  const from = maxVersion(journalFrom(bookkeeping, taken.held), bookkeeping.lineage?.to ?? NO_VERSION)
  return taken.target.incarnation === null && from < upTo ? { range, from, to: upTo } : null
}

function batchOf({ records, changeLogs }: StateChunk, { storages }: SnapshotTarget): StateBatch {
  const storageOf = (key: StateChunk['records'][number]['key']) => {
    const found = storages.find(({ span }) => contains(span, key))
    assert(found !== undefined, 'a snapshot brings a key of another range')
    return found.storage
  }
  return { records: records.map((record) => ({ storage: storageOf(record.key), record })), changeLogs }
}
