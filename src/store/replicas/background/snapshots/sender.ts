import type { IncarnationId, LogIndex, NodeId, RangeId, ReplicaId, Version } from '../../../../common/base/ids.js'
import { NO_INDEX } from '../../../../common/base/ids.js'
import type { Limits } from '../../../../common/base/limits.js'
import type { Logger, Metrics } from '../../../../common/base/ports.js'
import { TokenBucket } from '../../../../common/base/token-bucket.js'
import { withoutObsoleteAncestors } from '../../../kv/lineage.js'
import type { RangeMetadata } from '../../../kv/types.js'
import type { Checkpoint, StateChunk, StateStore } from '../../../storage/types.js'
import type {
  PeerMessage,
  SnapshotChunkMessage,
  SnapshotOfferMessage,
  SnapshotPullMessage,
  SnapshotRejectedMessage,
} from '../../base/ports.js'
import { URGENCY } from '../../base/ports.js'
import { canResumeFrom, isSameProgress, NO_PROGRESS } from '../../base/state/slices.js'
import type { Replica } from '../../replica/replica.js'
import { type SnapshotCursor, SnapshotReader } from './reader.js'
import type { SnapshotThrottle } from './throttle.js'
import { hasSlot, urgencyOf } from './urgency.js'

/**
 * An unanswered offer is repeated after this time. It is also repeated after the last chunk, because the receiver's
 * single completion message may be lost. The receiver then rejects a snapshot that it has installed, or pulls what it
 * still lacks.
 */
const OFFER_AGAIN_MS = 1_000
/**
 * After a snapshot is installed, the Raft log that follows it is retained until the receiver has made no progress for
 * this long.
 */
const CATCH_UP_MS = 10_000
/**
 * After the last chunk the receiver has to make everything durable before it answers, so it gets this many times the
 * usual timeout.
 */
const LAST_CHUNK_TIMEOUT_FACTOR = 6
/**
 * If pending entries have not been committed for this long, the range may need the receiver for its quorum, so
 * throttling stops.
 */
const STALLED_MS = 1_000

export interface SnapshotSenderDeps {
  readonly incarnation: IncarnationId
  readonly state: Pick<StateStore, 'readSnapshot' | 'readChangeLog' | 'readRecordsById'>
  bytesOf(replica: Replica): number | null
  encodeChunk(chunk: StateChunk): Uint8Array
  send(to: NodeId, message: PeerMessage): void
  monotonicMs(): number
  markActive(replica: Replica): void
  readonly logger: Logger
  readonly metrics: Pick<Metrics, 'count'>
  readonly limits: Limits
  readonly throttle: SnapshotThrottle
}

/**
 * A snapshot that is being sent. The receiver pulls it: each chunk is read when it is requested, and only one is in
 * memory.
 */
interface OutgoingSnapshot {
  readonly replica: Replica
  readonly to: ReplicaId
  readonly node: NodeId
  readonly offer: SnapshotOfferMessage
  readonly storages: Checkpoint['storages']
  /** Null until the receiver's first pull has reported its progress. */
  reader: SnapshotReader | null
  readonly startedMs: number
  /** When the snapshot got its slot. Unlike `startedMs`, this survives renewals. */
  readonly admittedMs: number
  /** The range's clock at that time. Newer records are growth (see `isMostlyGrowth`). */
  readonly admittedClock: Version
  /** Whether the last chunk was mostly growth, so that the next one need not wait for the throttle. */
  isSendingGrowth: boolean
  lastActivityMs: number
  offeredMs: number
  /**
   * The last chunk that was read, cached for repeated pulls. Reading it again could give a different result (see
   * `SnapshotReader`), and the receiver may have written the first one.
   */
  chunk: SnapshotChunkMessage | null
  /** The position of the next chunk, or null before the first. */
  next: SnapshotCursor | null
  /** Sequence of a pull that waits for the rate limit. */
  pendingPull: number | null
  /** When a pull was last served. */
  servedMs: number
  /** The commit index at which the range has uncommitted entries, and since when. Null if everything is committed. */
  uncommitted: { readonly commit: LogIndex; readonly sinceMs: number } | null
  /**
   * Whether commits have been stuck for `STALLED_MS`. Only `poll` computes this, right after refreshing `uncommitted`.
   * At other times `uncommitted` may look old merely because the next poll is late.
   */
  isStalled: boolean
}

/** What a renewed snapshot inherits. */
type Admission = Pick<OutgoingSnapshot, 'replica' | 'to' | 'node' | 'admittedMs' | 'admittedClock'>

/** A replica that has installed a snapshot and is fetching the log after it. */
interface CatchingUpReplica {
  readonly replica: Replica
  readonly to: ReplicaId
  /** The last index of the log when the snapshot was done. A replica that has it has almost caught up. */
  readonly last: LogIndex
  index: LogIndex
  untilMs: number
}

/**
 * Sends snapshots of local replicas to other nodes, a few at a time (see `hasSlot`) and under a shared rate limit. The
 * sender offers a snapshot, and the receiver pulls it chunk by chunk.
 *
 * The snapshot at an index consists of the range's metadata at that index and all records up to its clock. Records
 * are immutable, so a snapshot can be read slowly while writes continue.
 *
 * A snapshot holds back garbage collection and log truncation. So after `snapshotMsMax` it is replaced by a snapshot of
 * the current state, which resumes from the receiver's progress.
 *
 * The clock is the version of the last applied entry. A replica's `storages` say under which storage id (a node-local
 * LevelDB key prefix) each part of its span is stored.
 */
export class SnapshotSender {
  readonly #deps: SnapshotSenderDeps
  readonly #outgoing = new Map<number, OutgoingSnapshot>()
  /** Snapshots from which a chunk is being read. They may have ended already. */
  readonly #reading = new Set<OutgoingSnapshot>()
  readonly #bucket: TokenBucket
  #catchingUp: CatchingUpReplica[] = []
  /**
   * The next offer id. It is seeded from the incarnation (the id of this run of the process), so that a receiver cannot
   * confuse a new snapshot with one offered before a restart.
   */
  #nextId: number

  constructor(deps: SnapshotSenderDeps) {
    this.#deps = deps
    this.#nextId = (deps.incarnation % 2 ** 32) * 2 ** 16 + 1
    const bytesPerSecond = deps.limits.snapshotBytesPerSecondMax
    const rate = { capacity: bytesPerSecond, tokensPerMs: bytesPerSecond / 1_000 }
    this.#bucket = new TokenBucket(rate, deps.monotonicMs())
  }

  get activeCount(): number {
    return this.#outgoing.size
  }

  /** Whether any snapshot is being sent, or any receiver is still catching up after one. */
  get isWaiting(): boolean {
    return this.#outgoing.size + this.#catchingUp.length > 0
  }

  /** Whether any pull is waiting for a rate limit. */
  get isThrottled(): boolean {
    for (const { pendingPull } of this.#outgoing.values()) if (pendingPull !== null) return true
    return false
  }

  /** Call this at every tick while `isThrottled`, so that chunks leave evenly. */
  resumeThrottled(): void {
    for (const outgoing of this.#outgoing.values()) this.#maybeSendNext(outgoing)
  }

  /** The storages that are being read. They must be kept even if their replicas are gone. */
  get storages(): Checkpoint['storages'] {
    return this.#inUse.flatMap(({ storages }) => storages)
  }

  /** The range metadata of outgoing snapshots, which protects their data from garbage collection. */
  get pinnedStates(): readonly RangeMetadata[] {
    return this.#inUse.map(({ offer }) => offer.bookkeeping)
  }

  /**
   * Includes ended snapshots with a chunk read still in progress. If their data were deleted, that read would report
   * the missing records as corruption.
   */
  get #inUse(): readonly OutgoingSnapshot[] {
    return [...new Set([...this.#outgoing.values(), ...this.#reading])]
  }

  /**
   * Starts a snapshot for follower `to`. If that is not possible now, the Raft core is told immediately and asks again
   * later.
   */
  start(replica: Replica, to: ReplicaId): void {
    this.#supersede(replica, to)
    const node = replica.nodeOf(to)
    const { limits } = this.#deps
    const nowMs = this.#deps.monotonicMs()
    const slots = { limits, limit: 'snapshotsOutMax', nowMs } as const
    const isFull = !hasSlot(urgencyOf(replica, to, limits), this.#outgoing.values(), slots)
    if (node === null || !replica.hasState || isFull) replica.raft.reportSnapshot(to, null)
    else this.#offer({ replica, to, node, admittedMs: nowMs, admittedClock: replica.clock })
  }

  /**
   * Replaces a long-running snapshot with one of the current state. The new offer is sent in place of the next chunk,
   * so it inherits the slot on both nodes. If it had to queue again, the receiver's progress could become too old to
   * resume from.
   */
  #renew({ replica, to, node, offer, admittedMs, admittedClock }: OutgoingSnapshot): void {
    const peer = progressOf(replica, to)
    const isWanted = peer?.state === 'snapshot' || peer?.needsSnapshot
    if (!isWanted || replica.raft.term !== offer.term || !replica.hasState) return this.#end(offer.id, 'failed')
    // The urgency has dropped, so the snapshot may hold an extra slot for which it no longer qualifies.
    if (urgencyOf(replica, to, this.#deps.limits) < offer.urgency) return this.#end(offer.id, 'failed')
    this.#supersede(replica, to)
    this.#offer({ replica, to, node, admittedMs, admittedClock })
    this.#deps.markActive(replica)
  }

  #offer({ replica, to, node, admittedMs, admittedClock }: Admission): void {
    const id = this.#nextId++
    const bookkeeping = withoutObsoleteAncestors(replica.machine.bookkeeping)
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
      bytes: this.#deps.bytesOf(replica),
      urgency: urgencyOf(replica, to, this.#deps.limits),
    }
    const nowMs = this.#deps.monotonicMs()
    this.#outgoing.set(id, {
      replica,
      to,
      node,
      offer,
      storages: replica.storages,
      reader: null,
      startedMs: nowMs,
      admittedMs,
      admittedClock,
      isSendingGrowth: false,
      lastActivityMs: nowMs,
      offeredMs: nowMs,
      chunk: null,
      next: null,
      pendingPull: null,
      servedMs: nowMs,
      uncommitted: null,
      isStalled: false,
    })
    this.#deps.send(node, offer)
  }

  /**
   * Drops any earlier snapshot to the same follower without notifying the Raft core. A core that lost and regained
   * leadership has forgotten that snapshot, and would mistake its result for the new one's. It would then start a
   * third, which would displace the second at the receiver, and so on forever.
   */
  #supersede(replica: Replica, to: ReplicaId): void {
    for (const [id, outgoing] of this.#outgoing) {
      if (outgoing.replica !== replica || outgoing.to !== to) continue
      this.#outgoing.delete(id)
      this.#deps.metrics.count('snapshots_total', 1, 'out failed')
    }
  }

  /**
   * Handles a request for a chunk: the next one, or the previous one again if it was lost. A pull beyond the final
   * chunk confirms that the snapshot is installed.
   */
  onPull(from: NodeId, message: SnapshotPullMessage): void {
    const outgoing = this.#find(from, message)
    if (outgoing === null) return this.#reject(from, message, 'the sender knows of no such snapshot')
    const { sequence } = message
    const last = sequenceOf(outgoing)
    if (sequence === 1 && last > 1 && isAllRead(outgoing)) {
      this.#reject(from, message, 'the receiver lost its partial snapshot')
      return this.#end(message.id, 'failed')
    }
    // A pull that cannot be answered must not keep the snapshot alive.
    if (sequence === 0 || sequence < last || sequence > last + 1) return
    outgoing.lastActivityMs = this.#deps.monotonicMs()
    if (sequence === last + 1 && isAllRead(outgoing)) return this.#end(message.id, 'done')
    // The receiver repeats its pull during a slow read. The chunk that is being read answers it.
    if (this.#reading.has(outgoing)) return
    // Renewing before a chunk has arrived could repeat forever without any progress.
    const confirmsChunk = last > 0 && sequence === last + 1
    const ageMs = outgoing.lastActivityMs - outgoing.startedMs
    if (confirmsChunk && this.#deps.limits.exceeds('snapshotMsMax', ageMs)) return this.#renew(outgoing)
    if (sequence === 1 && !this.#maybeBegin(outgoing, message)) return
    outgoing.pendingPull = sequence
    // Serve all waiting pulls, or a quick receiver could take the tokens before the others' turn at the next tick.
    this.resumeThrottled()
  }

  /**
   * Handles the first pull by creating the reader. Aborts the snapshot and returns false if it cannot resume from the
   * receiver's progress, or if a repeated pull reports different progress. A new snapshot then starts from there.
   */
  #maybeBegin(outgoing: OutgoingSnapshot, pull: SnapshotPullMessage): boolean {
    const { offer, storages, reader } = outgoing
    const { bookkeeping } = offer
    const progress = pull.progress ?? NO_PROGRESS
    if (reader === null ? !canResumeFrom(progress, bookkeeping) : !isSameProgress(progress, reader.since)) {
      this.#reject(outgoing.node, pull, "the snapshot cannot resume from the receiver's progress")
      this.#end(offer.id, 'failed')
      return false
    }
    const bytesMax = () => this.#deps.throttle.chunkBytes(this.#chunkUrgency(outgoing))
    const isRetained = () => this.#outgoing.has(offer.id)
    outgoing.reader ??= new SnapshotReader(this.#deps.state, { bookkeeping, storages, progress, bytesMax, isRetained })
    return true
  }

  #reject(node: NodeId, { range, id, from, to }: SnapshotPullMessage, reason: string): void {
    this.#deps.send(node, { type: 'snapshotRejected', range, from: to, to: from, id, reason })
  }

  onRejected(from: NodeId, message: SnapshotRejectedMessage): void {
    if (this.#find(from, message) === null) return
    this.#deps.logger.log('info', 'snapshot rejected', { range: message.range, to: from, reason: message.reason })
    this.#end(message.id, 'rejected')
  }

  #find(
    from: NodeId,
    message: { range: RangeId; from: ReplicaId; to: ReplicaId; id: number },
  ): OutgoingSnapshot | null {
    const found = this.#outgoing.get(message.id)
    if (found === undefined || found.node !== from || found.to !== message.from) return null
    return found.replica.range === message.range && found.replica.id === message.to ? found : null
  }

  #maybeSendNext(outgoing: OutgoingSnapshot): void {
    const { pendingPull, chunk, reader } = outgoing
    if (pendingPull === null || reader === null) return
    const { throttle, limits, monotonicMs } = this.#deps
    this.#bucket.refill(monotonicMs())
    if (this.#bucket.tokens <= 0) return limits.hit('snapshotBytesPerSecondMax')
    const urgency = this.#chunkUrgency(outgoing)
    if (!outgoing.isSendingGrowth && !throttle.admits('out', { urgency, previousMs: outgoing.servedMs })) return
    outgoing.servedMs = monotonicMs()
    outgoing.pendingPull = null
    if (chunk !== null && pendingPull === chunk.sequence) return this.#send(outgoing, chunk)
    this.#reading.add(outgoing)
    reader.read(outgoing.next ?? reader.start, (read) => {
      this.#reading.delete(outgoing)
      // The snapshot has ended meanwhile: its storage may be being deleted, so the chunk may be incomplete.
      if (!this.#outgoing.has(outgoing.offer.id)) return
      const { range, from, to, id } = outgoing.offer
      if (read === null) {
        // Notify the receiver. A corrupt sole copy is offered repeatedly, and would otherwise occupy its slot there
        // forever.
        this.#deps.send(outgoing.node, {
          type: 'snapshotRejected',
          range,
          from,
          to,
          id,
          reason: "the sender's state is corrupt",
        })
        return this.#end(id, 'failed')
      }
      const bytes = this.#deps.encodeChunk(read.chunk)
      outgoing.isSendingGrowth = isMostlyGrowth(read.chunk, outgoing.admittedClock)
      const sentUrgency = outgoing.isSendingGrowth ? URGENCY.outage : urgency
      if (sentUrgency < URGENCY.outage) throttle.out.take(bytes.length)
      outgoing.next = read.next
      if (!read.last) this.#deps.limits.hit('snapshotChunkBytes')
      const positions = { since: reader.since, progress: reader.progressAt(read.next) }
      outgoing.chunk = {
        type: 'snapshotChunk',
        range,
        from,
        to,
        id,
        sequence: pendingPull,
        last: read.last,
        ...positions,
        urgency: sentUrgency,
        bytes,
      }
      this.#send(outgoing, outgoing.chunk)
    })
  }

  /**
   * The urgency is evaluated for each chunk, because a move becomes a repair if another replica fails meanwhile. Two
   * cases are treated like an outage, and so are not throttled. One is a range whose commits have stalled. The other is
   * the phase that sends the changes since the receiver's earlier state, which must outpace new writes or the receiver
   * would never catch up.
   */
  #chunkUrgency({ replica, to, reader, next, isStalled }: OutgoingSnapshot): number {
    if (isStalled || reader?.isInCatchUpPhase(next ?? reader.start)) return URGENCY.outage
    return urgencyOf(replica, to, this.#deps.limits)
  }

  #send(outgoing: OutgoingSnapshot, chunk: SnapshotChunkMessage): void {
    this.#bucket.take(chunk.bytes.length)
    this.#deps.metrics.count('snapshot_bytes_total', chunk.bytes.length, 'out')
    this.#deps.send(outgoing.node, chunk)
    this.#deps.markActive(outgoing.replica)
  }

  /**
   * Call this regularly: repeats offers, continues when the rate limit allows it, and ends snapshots that make no
   * progress.
   */
  poll(): void {
    const nowMs = this.#deps.monotonicMs()
    const { limits } = this.#deps
    if (this.#catchingUp.length > 0) this.#catchingUp = this.#catchingUp.filter((each) => isCatchingUp(each, nowMs))
    for (const [id, outgoing] of this.#outgoing) {
      const { commit, lastIndex } = outgoing.replica.raft
      if (commit === lastIndex) outgoing.uncommitted = null
      else if (commit !== outgoing.uncommitted?.commit) outgoing.uncommitted = { commit, sinceMs: nowMs }
      outgoing.isStalled = outgoing.uncommitted !== null && nowMs - outgoing.uncommitted.sinceMs > STALLED_MS
      const idleMs = (nowMs - outgoing.lastActivityMs) / (isAllRead(outgoing) ? LAST_CHUNK_TIMEOUT_FACTOR : 1)
      if (isAllRead(outgoing) && isInstalled(outgoing)) this.#end(id, 'done')
      else if (limits.exceeds('snapshotIdleMs', idleMs)) this.#end(id, 'failed')
      else if (!this.#reading.has(outgoing) && shouldRepeatOffer(outgoing, nowMs)) {
        outgoing.offeredMs = nowMs
        this.#deps.send(outgoing.node, outgoing.offer)
      } else this.#maybeSendNext(outgoing)
    }
  }

  #end(id: number, outcome: 'done' | 'rejected' | 'failed'): void {
    const outgoing = this.#outgoing.get(id)
    if (outgoing === undefined) return
    this.#outgoing.delete(id)
    this.#deps.metrics.count('snapshots_total', 1, `out ${outcome}`)
    const { replica, to, offer } = outgoing
    const { index } = offer
    const done = outcome === 'done'
    if (done) {
      const untilMs = this.#deps.monotonicMs() + CATCH_UP_MS
      this.#catchingUp.push({ replica, to, index, last: replica.raft.lastIndex, untilMs })
    }
    replica.syncTicks()
    replica.raft.reportSnapshot(to, done ? { index } : null)
    this.#deps.markActive(replica)
  }

  /** The connection to a node was lost. The node may have restarted, and then it no longer has what it was sent. */
  peerDown(node: NodeId): void {
    for (const [id, outgoing] of this.#outgoing) if (outgoing.node === node) this.#end(id, 'failed')
  }

  /** Aborts the snapshots of a replica that was removed or got a new state, because their data may be deleted. */
  drop(replica: Replica): void {
    for (const [id, outgoing] of this.#outgoing) if (outgoing.replica === replica) this.#end(id, 'failed')
  }

  /**
   * The lowest index above which current or recent snapshot receivers need the replica's Raft log, or null if there are
   * none.
   */
  pinnedLogIndex(replica: Replica): LogIndex | null {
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

/**
 * Whether most of a chunk was written after the snapshot got its slot. Such chunks are not throttled, like the Raft
 * entries that they replace. Otherwise each renewal of a fast-growing range would add more than was sent, and its
 * snapshot would hold the slot forever. The throttled chunks add up to at most twice the range's initial size.
 */
function isMostlyGrowth({ records }: StateChunk, admittedClock: Version): boolean {
  let balance = 0
  for (const { key, value, version } of records)
    balance += (version > admittedClock ? 1 : -1) * (key.length + (value?.length ?? 0))
  return balance > 0
}

/** Sequence of the last chunk read; 0 if none was. */
function sequenceOf({ chunk }: OutgoingSnapshot): number {
  return chunk?.sequence ?? 0
}

function isAllRead({ chunk }: OutgoingSnapshot): boolean {
  return chunk?.last === true
}

function shouldRepeatOffer({ chunk, offeredMs, lastActivityMs }: OutgoingSnapshot, nowMs: number): boolean {
  if (chunk?.last === false) return false
  return nowMs - Math.max(offeredMs, lastActivityMs) >= OFFER_AGAIN_MS
}

/** Whether the receiver's match index shows that it has installed the snapshot, even if its final pull was lost. */
function isInstalled({ replica, to, offer }: OutgoingSnapshot): boolean {
  return matchOf(replica, to) >= offer.index
}

/**
 * Updates the follower's progress, and returns whether the log should still be retained for it. Progress extends the
 * deadline only until the follower reaches `last`.
 */
function isCatchingUp(each: CatchingUpReplica, nowMs: number): boolean {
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

/** The follower's Raft progress, or undefined if this replica is not the leader. */
function progressOf({ raft }: Replica, to: ReplicaId) {
  return raft.status().progress.find(({ replica }) => replica === to)
}
