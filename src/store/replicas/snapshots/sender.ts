import type { BootId, LogIndex, NodeId, RangeId, ReplicaId } from '../../../common/base/ids.js'
import { NO_INDEX } from '../../../common/base/ids.js'
import type { Limits } from '../../../common/base/limits.js'
import type { Logger, Metrics } from '../../../common/base/ports.js'
import { withoutPassed } from '../../kv/lineage.js'
import type { Bookkeeping } from '../../kv/types.js'
import type { Checkpoint, StateChunk, StateStore } from '../../storage/types.js'
import type {
  PeerMessage,
  SnapshotChunkMessage,
  SnapshotOfferMessage,
  SnapshotPullMessage,
  SnapshotRefusedMessage,
} from '../ports.js'
import type { Replica } from '../replica.js'
import { costOf, type Pace } from './pace.js'
import { isSame, leadsTo, NOTHING_HELD } from './plan.js'
import { type Cursor, SnapshotReader } from './reader.js'
import { TokenBucket } from './token-bucket.js'
import { hasSlot, URGENCY, urgencyOf } from './urgency.js'

/**
 * An offer that gets no answer is repeated after this time. The same holds after the last chunk, as the receiver
 * reports only once that it is done, and that message may be lost. It refuses a snapshot that it has installed, and
 * pulls again what it lacks.
 */
const OFFER_AGAIN_MS = 1_000
/** After a snapshot was installed, the log after it is kept for this long, counted from the replica's last progress with it. */
const CATCH_UP_MS = 10_000
/**
 * After the last chunk the receiver has to make everything durable before it answers, so it gets this many times the
 * usual timeout.
 */
const LAST_CHUNK_PATIENCE = 6
/** A range that has not committed its open entries for this long may be waiting for the receiver. */
const STALLED_MS = 1_000

export interface SenderParts {
  /** Identifies this start of the node. */
  readonly boot: BootId
  readonly state: Pick<StateStore, 'readSnapshot' | 'readChangeLog' | 'readRecordsById'>
  encodeChunk(chunk: StateChunk): Uint8Array
  send(to: NodeId, message: PeerMessage): void
  monotonicMs(): number
  touch(replica: Replica): void
  readonly logger: Logger
  readonly metrics: Pick<Metrics, 'count'>
  readonly limits: Limits
  readonly pace: Pace
}

/** A snapshot that is being sent. The receiver pulls it: each chunk is read when it is requested, and only one is in memory. */
interface Outgoing {
  readonly replica: Replica
  readonly to: ReplicaId
  readonly node: NodeId
  readonly offer: SnapshotOfferMessage
  readonly storages: Checkpoint['storages']
  /** Null: the receiver has not reported yet what it has. */
  reader: SnapshotReader | null
  readonly startedMs: number
  touchedMs: number
  offeredMs: number
  /**
   * The last chunk that was read, kept for repeated pulls. It must not be read again: a deletion that started earlier
   * may take effect between the two reads, and the receiver continues after the first version. Null: none was read.
   */
  chunk: SnapshotChunkMessage | null
  /** Start of the following chunk; null: the beginning. */
  next: Cursor | null
  /** Sequence of a pull that waits for the rate limit. */
  wanted: number | null
  /** When a pull was last taken up. */
  servedMs: number
  receiverHasCallers: boolean
  /** Since when the range is seen with open entries at this commit index. */
  open: { readonly commit: LogIndex; readonly sinceMs: number } | null
  /** Decided only in `look`: on an overloaded node two looks may be more than STALLED_MS apart. */
  isStalled: boolean
}

/** A replica that has installed a snapshot and is fetching the log after it. */
interface CatchingUp {
  readonly replica: Replica
  readonly to: ReplicaId
  /** The last index of the log when the snapshot was done. A replica that has it has almost caught up. */
  readonly last: LogIndex
  index: LogIndex
  untilMs: number
}

/**
 * Sends snapshots of this node's replicas to other nodes: one chunk at a time, a few snapshots at once
 * (`hasSlot`), with a common limit for bytes per second. The state at index A is everything with a version up to the clock at
 * A, and the bookkeeping of the turn in which A was the applied index. Records are written once, so it can be read over
 * a long time.
 *
 * A snapshot does not stay at one version for ever, as this would hold up collection and log truncation. After
 * `snapshotMsMax` one of the current state takes its place, and continues from what the receiver has.
 */
export class SnapshotSender {
  readonly #parts: SenderParts
  readonly #outgoing = new Map<number, Outgoing>()
  /** Snapshots from which a chunk is being read. They may have ended already. */
  readonly #reading = new Set<Outgoing>()
  readonly #bucket: TokenBucket
  #catchingUp: CatchingUp[] = []
  /**
   * Starts at another number after each restart: otherwise chunks could be taken for those of an offer from before it,
   * which was for another index.
   */
  #nextId: number

  constructor(parts: SenderParts) {
    this.#parts = parts
    this.#nextId = (parts.boot % 2 ** 32) * 2 ** 16 + 1
    this.#bucket = new TokenBucket({
      perSecond: parts.limits.snapshotBytesPerSecond,
      burstMs: 1_000,
      nowMs: parts.monotonicMs(),
    })
  }

  get open(): number {
    return this.#outgoing.size
  }

  get isWaiting(): boolean {
    return this.#outgoing.size + this.#catchingUp.length > 0
  }

  /** A pull waits for a rate limit. */
  get isHeldBack(): boolean {
    for (const { wanted } of this.#outgoing.values()) if (wanted !== null) return true
    return false
  }

  /** Call this at every tick while `isHeldBack`, so that chunks leave evenly. */
  goOn(): void {
    for (const outgoing of this.#outgoing.values()) this.#maybeSendNext(outgoing)
  }

  /** The storages that are being read. They must be kept even if their replicas are gone. */
  get storages(): Checkpoint['storages'] {
    return this.#read.flatMap(({ storages }) => storages)
  }

  /** The bookkeeping of the states that are being sent: what they need must not be collected. */
  get needs(): readonly Bookkeeping[] {
    return this.#read.map(({ offer }) => offer.bookkeeping)
  }

  /**
   * Includes snapshots that have ended while a chunk is still being read: a record that is named in the journal but
   * missing would count as damage.
   */
  get #read(): readonly Outgoing[] {
    return [...new Set([...this.#outgoing.values(), ...this.#reading])]
  }

  /**
   * The core of `replica` asks for a snapshot for `to`. If it can't be started now, the core learns that at once and
   * asks again later.
   */
  start(replica: Replica, to: ReplicaId): void {
    this.#supersede(replica, to)
    const node = replica.nodeOf(to)
    const { limits } = this.#parts
    const isFull = !hasSlot(urgencyOf(replica, to, limits), this.#outgoing, { limits, limit: 'snapshotsOutMax' })
    if (node === null || !replica.hasState || isFull) replica.raft.snapshotSent(to, null)
    else this.#offer(replica, to, node)
  }

  /**
   * The new offer is sent instead of the next chunk, so it finds the receiver waiting, and takes over the slot at both ends.
   * If it had to queue up again, what has arrived could be too old to continue by its turn.
   */
  #renew({ replica, to, node, offer }: Outgoing): void {
    const peer = progressOf(replica, to)
    const isWanted = peer?.state === 'snapshot' || peer?.needsSnapshot
    if (!isWanted || replica.raft.term !== offer.term || !replica.hasState) return this.#end(offer.id, 'failed')
    // It may have an extra slot that it no longer deserves.
    if (urgencyOf(replica, to, this.#parts.limits) < offer.urgency) return this.#end(offer.id, 'failed')
    this.#supersede(replica, to)
    this.#offer(replica, to, node)
    this.#parts.touch(replica)
  }

  #offer(replica: Replica, to: ReplicaId, node: NodeId): void {
    const id = this.#nextId++
    const bookkeeping = withoutPassed(replica.machine.bookkeeping)
    const offer: SnapshotOfferMessage = {
      type: 'snapshotOffer',
      range: replica.range,
      from: replica.id,
      to,
      id,
      term: replica.raft.term,
      index: replica.applied,
      entryTerm: replica.appliedTerm,
      timestamp: bookkeeping.clock,
      bookkeeping,
      urgency: urgencyOf(replica, to, this.#parts.limits),
    }
    const nowMs = this.#parts.monotonicMs()
    this.#outgoing.set(id, {
      replica,
      to,
      node,
      offer,
      storages: replica.storages,
      reader: null,
      startedMs: nowMs,
      touchedMs: nowMs,
      offeredMs: nowMs,
      chunk: null,
      next: null,
      wanted: null,
      servedMs: nowMs,
      receiverHasCallers: false,
      open: null,
      isStalled: false,
    })
    this.#parts.send(node, offer)
  }

  /**
   * A core that has lost and regained leadership does not know the stream that it had asked for before. The result of
   * that stream must not reach it: it would be taken for the end of the new one, whose successor would then replace it
   * at the receiver, and so on for ever.
   */
  #supersede(replica: Replica, to: ReplicaId): void {
    for (const [id, outgoing] of this.#outgoing) {
      if (outgoing.replica !== replica || outgoing.to !== to) continue
      this.#outgoing.delete(id)
      this.#parts.metrics.count('snapshots_total', 1, 'out failed')
    }
  }

  pulled(from: NodeId, message: SnapshotPullMessage): void {
    const outgoing = this.#find(from, message)
    if (outgoing === null) return this.#refuse(from, message, 'the sender knows of no such snapshot')
    const { sequence } = message
    const last = sequenceOf(outgoing)
    if (sequence === 1 && last > 1 && isAllRead(outgoing)) {
      this.#refuse(from, message, 'the receiver lost what it had of it')
      return this.#end(message.id, 'failed')
    }
    outgoing.touchedMs = this.#parts.monotonicMs()
    if (sequence === last + 1 && isAllRead(outgoing)) return this.#end(message.id, 'done')
    const ageMs = outgoing.touchedMs - outgoing.startedMs
    if (sequence === last + 1 && this.#parts.limits.exceeds('snapshotMsMax', ageMs)) return this.#renew(outgoing)
    if (sequence === 0 || sequence < last || sequence > last + 1) return
    if (sequence === 1 && !this.#maybeBegin(outgoing, message)) return
    outgoing.wanted = sequence
    outgoing.receiverHasCallers = message.hasCallers
    this.#maybeSendNext(outgoing)
  }

  /**
   * If what the receiver has differs from what it reported first, it lost it or got more. Then this snapshot ends, and
   * a new one starts from there.
   */
  #maybeBegin(outgoing: Outgoing, pull: SnapshotPullMessage): boolean {
    const { offer, storages, reader } = outgoing
    const { bookkeeping } = offer
    const held = pull.held ?? NOTHING_HELD
    if (reader === null ? !leadsTo(held, bookkeeping) : !isSame(held, reader.since)) {
      this.#refuse(outgoing.node, pull, 'it does not go on from what the receiver has')
      this.#end(offer.id, 'failed')
      return false
    }
    const { pace, limits } = this.#parts
    const bytesMax = () =>
      this.#isPaced(outgoing) ? pace.chunkBytes(this.#isRepair(outgoing)) : limits.snapshotChunkBytes
    outgoing.reader ??= new SnapshotReader(this.#parts.state, { bookkeeping, storages, held, bytesMax })
    return true
  }

  #refuse(node: NodeId, { range, id, from, to }: SnapshotPullMessage, reason: string): void {
    this.#parts.send(node, { type: 'snapshotRefused', range, from: to, to: from, id, reason })
  }

  refused(from: NodeId, message: SnapshotRefusedMessage): void {
    if (this.#find(from, message) === null) return
    this.#parts.logger.log('info', 'snapshot refused', { range: message.range, to: from, reason: message.reason })
    this.#end(message.id, 'refused')
  }

  #find(from: NodeId, message: { range: RangeId; from: ReplicaId; to: ReplicaId; id: number }): Outgoing | null {
    const found = this.#outgoing.get(message.id)
    if (found === undefined || found.node !== from || found.to !== message.from) return null
    return found.replica.range === message.range && found.replica.id === message.to ? found : null
  }

  #maybeSendNext(outgoing: Outgoing): void {
    const { wanted, chunk, reader } = outgoing
    if (wanted === null || reader === null || this.#reading.has(outgoing)) return
    const { pace, limits, monotonicMs } = this.#parts
    if (!this.#bucket.hasSome(monotonicMs())) return limits.met('snapshotBytesPerSecond')
    const isPaced = this.#isPaced(outgoing)
    if (isPaced && !pace.out.hasSome(monotonicMs())) return limits.met('snapshotPacedBytesPerSecond')
    if (isPaced && monotonicMs() - outgoing.servedMs < pace.backoff.pauseMs && !this.#isRepair(outgoing)) return
    outgoing.servedMs = monotonicMs()
    outgoing.wanted = null
    if (chunk !== null && wanted === chunk.sequence) return this.#send(outgoing, chunk)
    // A pull that was repeated may arrive when the following chunk has been read already.
    if (wanted !== sequenceOf(outgoing) + 1) return
    this.#reading.add(outgoing)
    reader.read(outgoing.next ?? reader.start, (read) => {
      this.#reading.delete(outgoing)
      // The snapshot has ended meanwhile: its storage may be being deleted, so the chunk may be incomplete.
      if (!this.#outgoing.has(outgoing.offer.id)) return
      const { range, from, to, id } = outgoing.offer
      if (read === null) {
        // An only copy is offered again and again, and would keep its slot at the receiver for ever.
        this.#parts.send(outgoing.node, {
          type: 'snapshotRefused',
          range,
          from,
          to,
          id,
          reason: 'its state is damaged',
        })
        return this.#end(id, 'failed')
      }
      const bytes = this.#parts.encodeChunk(read.chunk)
      const cost = isPaced ? costOf(read.chunk, bytes.length, this.#isRepair(outgoing)) : 0
      pace.out.take(cost)
      outgoing.next = read.next
      if (!read.last) this.#parts.limits.met('snapshotChunkBytes')
      const places = { since: reader.since, held: reader.heldAt(read.next) }
      outgoing.chunk = {
        type: 'snapshotChunk',
        range,
        from,
        to,
        id,
        sequence: wanted,
        last: read.last,
        ...places,
        cost,
        bytes,
      }
      this.#send(outgoing, outgoing.chunk)
    })
  }

  /** Changes are never paced: they must be sent faster than they are written, or the receiver would never catch up. */
  #isPaced({ offer, reader, next, receiverHasCallers, isStalled }: Outgoing): boolean {
    const { pace } = this.#parts
    if (reader?.isInChanges(next ?? reader.start) || isStalled) return false
    return offer.urgency < URGENCY.outage && (pace.hasCallers || receiverHasCallers)
  }

  /** Asked for each chunk: a move becomes a repair when another replica is lost meanwhile. */
  #isRepair({ replica, to }: Outgoing): boolean {
    return urgencyOf(replica, to, this.#parts.limits) > URGENCY.move
  }

  #send(outgoing: Outgoing, chunk: SnapshotChunkMessage): void {
    this.#bucket.take(chunk.bytes.length)
    this.#parts.metrics.count('snapshot_bytes_total', chunk.bytes.length, 'out')
    this.#parts.send(outgoing.node, chunk)
    this.#parts.touch(outgoing.replica)
  }

  /** Call this regularly: repeats offers, continues when the rate limit allows it, and ends snapshots that make no progress. */
  look(): void {
    const nowMs = this.#parts.monotonicMs()
    const { limits } = this.#parts
    if (this.#catchingUp.length > 0) this.#catchingUp = this.#catchingUp.filter((each) => isCatchingUp(each, nowMs))
    for (const [id, outgoing] of this.#outgoing) {
      const { commit, lastIndex } = outgoing.replica.raft
      if (commit === lastIndex) outgoing.open = null
      else if (commit !== outgoing.open?.commit) outgoing.open = { commit, sinceMs: nowMs }
      outgoing.isStalled = outgoing.open !== null && nowMs - outgoing.open.sinceMs > STALLED_MS
      const idleMs = (nowMs - outgoing.touchedMs) / (isAllRead(outgoing) ? LAST_CHUNK_PATIENCE : 1)
      if (isAllRead(outgoing) && isThere(outgoing)) this.#end(id, 'done')
      else if (limits.exceeds('snapshotIdleMs', idleMs)) this.#end(id, 'failed')
      else if (!this.#reading.has(outgoing) && isToBeOfferedAgain(outgoing, nowMs)) {
        outgoing.offeredMs = nowMs
        this.#parts.send(outgoing.node, outgoing.offer)
      } else this.#maybeSendNext(outgoing)
    }
  }

  #end(id: number, outcome: 'done' | 'refused' | 'failed'): void {
    const outgoing = this.#outgoing.get(id)
    if (outgoing === undefined) return
    this.#outgoing.delete(id)
    this.#parts.metrics.count('snapshots_total', 1, `out ${outcome}`)
    const { replica, to, offer } = outgoing
    const { index } = offer
    const done = outcome === 'done'
    if (done) {
      const untilMs = this.#parts.monotonicMs() + CATCH_UP_MS
      this.#catchingUp.push({ replica, to, index, last: replica.raft.lastIndex, untilMs })
    }
    replica.takeTicks()
    replica.raft.snapshotSent(to, done ? { index } : null)
    this.#parts.touch(replica)
  }

  /** The connection to a node was lost. The node may have restarted, and then it no longer has what it was sent. */
  peerDown(node: NodeId): void {
    for (const [id, outgoing] of this.#outgoing) if (outgoing.node === node) this.#end(id, 'failed')
  }

  /** The replica is gone or has a new state: what is being read may be deleted. */
  drop(replica: Replica): void {
    for (const [id, outgoing] of this.#outgoing) if (outgoing.replica === replica) this.#end(id, 'failed')
  }

  /**
   * The lowest index at which a snapshot of the replica was or is being sent: the receivers need the log after it.
   * Null: there is none.
   */
  oldestIndex(replica: Replica): LogIndex | null {
    let oldest: LogIndex | null = null
    const all = [
      ...this.#catchingUp,
      ...[...this.#outgoing.values()].map((each) => ({ replica: each.replica, index: each.offer.index })),
    ]
    for (const each of all) {
      if (each.replica === replica && (oldest === null || each.index < oldest)) oldest = each.index
    }
    return oldest
  }
}

/** Sequence of the last chunk read; 0 if none was. */
function sequenceOf({ chunk }: Outgoing): number {
  return chunk?.sequence ?? 0
}

function isAllRead({ chunk }: Outgoing): boolean {
  return chunk?.last === true
}

function isToBeOfferedAgain({ chunk, offeredMs, touchedMs }: Outgoing, nowMs: number): boolean {
  if (chunk?.last === false) return false
  return nowMs - Math.max(offeredMs, touchedMs) >= OFFER_AGAIN_MS
}

/** The receiver's match index shows that it has installed the snapshot, though the pull that reports this has not arrived. */
function isThere({ replica, to, offer }: Outgoing): boolean {
  return matchOf(replica, to) >= offer.index
}

function isCatchingUp(each: CatchingUp, nowMs: number): boolean {
  const match = matchOf(each.replica, each.to)
  if (match > each.index) {
    if (each.index < each.last) each.untilMs = nowMs + CATCH_UP_MS
    each.index = match
  }
  return each.untilMs > nowMs
}

/** The index up to which the other replica is known to have the log on disk. */
function matchOf(replica: Replica, to: ReplicaId): LogIndex {
  return progressOf(replica, to)?.match ?? NO_INDEX
}

/** Undefined unless it leads. */
function progressOf({ raft }: Replica, to: ReplicaId) {
  return raft.status().progress.find(({ replica }) => replica === to)
}
