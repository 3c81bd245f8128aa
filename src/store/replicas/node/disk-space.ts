import { META_RANGE, type NodeId, type RangeId, type ReplicaId } from '../../../common/base/ids.js'
import { type Logger, type Random, randomBelow } from '../../../common/base/ports.js'
import type { DiskUsage, StateStore, Wal } from '../../storage/types.js'
import type { DiskFullMessage, NeededMessage, PeerMessage, SnapshotOfferMessage } from '../base/ports.js'
import { URGENCY } from '../base/ports.js'
import type { Replica } from '../replica/replica.js'
import { transferTargetsOf } from '../replica/transfer-targets.js'

/** How long a peer's disk-full report stays valid. A full node repeats it every 200 ms. */
const REPORT_TTL_MS = 1_000
/** A full disk stays full until it has this multiple of the reserve, so that puts do not flap. */
const RESUME_FACTOR = 17 / 16
/** Below this fraction of the reserve, a disk is critical. What is left still fits the largest compaction. */
const CRITICAL_FRACTION = 3 / 4
const EXHAUSTED_FRACTION = 1 / 2
/** A snapshot counts as freeing space if it is smaller than this fraction of the replica. Both sizes are estimates. */
const SHRUNK_FRACTION = 3 / 4
/**
 * The fraction of the reserve that a snapshot must leave free. After an ordinary one, the node is still ready. An
 * essential one restores a quorum or frees space.
 */
const SNAPSHOT_FLOOR = { ordinary: 5 / 8, essential: 1 / 4, smallEssential: 1 / 8 }
/** The sender's size estimate can include up to 25% uncompacted garbage, which a snapshot does not contain. */
const LIVE_FRACTION_MIN = 3 / 4

/** What a snapshot's need for disk space depends on, besides the size of its range. */
export interface SpaceDemand {
  /** A `partial` snapshot is incremental, or resumes an aborted transfer. A `running` one is past its admission. */
  readonly kind: 'full' | 'partial' | 'running'
  /** The estimated total size of the incoming snapshots of other ranges. */
  readonly otherBytes: number
}

export interface DiskSpaceDeps {
  readonly self: NodeId
  readonly replicas: ReadonlyMap<RangeId, Replica>
  readonly random: Random
  readonly disk: DiskUsage
  lostFiles(): readonly string[]
  readonly wal: Pick<Wal, 'isFull'>
  readonly state: Pick<StateStore, 'isFull' | 'estimateSplit'>
  readonly logger: Logger
  /** A follower that has not answered its leader for this long does not count towards a quorum. */
  readonly silentTicksMax: number
  isReachable(node: NodeId): boolean
  others(): readonly NodeId[]
  send(to: NodeId, message: PeerMessage): void
  monotonicMs(): number
  markActive(replica: Replica): void
}

/**
 * Tracks which nodes have a full disk, and moves leadership away from them. A full node transfers its leaderships to
 * voters with free space (thesis 3.10), and campaigns later than they do. So writes continue as long as a majority of a
 * range's voters has free space.
 *
 * Leadership moves only from a full node to one with space, and only if a quorum has space. It therefore never bounces
 * between full nodes. This class does not move it back when space is freed.
 *
 * A disk is full once only its reserve is free, or a write has failed for lack of space. The reserve is what lets a full
 * node delete and compact (decision 0056). A follower would use it up by replicating the puts that the other voters
 * accept. So once it has used a quarter, its disk is *critical*, and it stops replicating the ranges that do not need
 * it. It catches up by snapshot once space is freed, or once a range has shrunk.
 *
 * A node whose data files were deleted or replaced has nowhere to store writes either, so it counts as full and critical.
 * It still takes part in the ranges that have no quorum without it, so that they can be backed up. Those refuse all writes.
 */
export class DiskSpace {
  readonly #deps: DiskSpaceDeps
  readonly #reports = new Map<NodeId, DiskFullMessage & { readonly untilMs: number }>()
  /** The ranges in which each leader has asked for this node's help, although it has lost files. */
  readonly #needed = new Map<NodeId, { readonly ranges: ReadonlySet<RangeId>; readonly untilMs: number }>()
  /** The size of each replica at the previous snapshot offer. */
  readonly #replicaBytes = new WeakMap<Replica, number>()
  #wasFull = false
  #hadLostFiles = false

  constructor(deps: DiskSpaceDeps) {
    this.#deps = deps
  }

  /** Whether `poll` has work. It must run once more after space is freed, to clear the replicas' `isFull` flags. */
  get isWaiting(): boolean {
    return this.#wasFull || this.#hadLostFiles || this.isFull(this.#deps.self)
  }

  onPeerFull(node: NodeId, message: DiskFullMessage): void {
    this.#reports.set(node, { ...message, untilMs: this.#deps.monotonicMs() + REPORT_TTL_MS })
    if (!message.hasLostFiles) return
    const needy = [...this.#deps.replicas.values()].filter((each) => each.isLeader && !this.hasIntactQuorum(each))
    this.#deps.send(node, { type: 'needed', ranges: needy.map(({ range }) => range) })
  }

  onNeeded(leader: NodeId, { ranges }: NeededMessage): void {
    this.#needed.set(leader, { ranges: new Set(ranges), untilMs: this.#deps.monotonicMs() + REPORT_TTL_MS })
  }

  #isNeededByLeader({ range, leaderNode }: Replica): boolean {
    const needed = leaderNode === null ? undefined : this.#needed.get(leaderNode)
    return needed?.ranges.has(range) === true && needed.untilMs > this.#deps.monotonicMs()
  }

  get isLocalDiskFull(): boolean {
    return (
      this.#areWritesFailing || this.#freeBytes < this.#deps.disk.reserveBytes * (this.#wasFull ? RESUME_FACTOR : 1)
    )
  }

  /** Whether so little of the reserve is left that even reads and deletes may fail on this node. */
  get isReserveExhausted(): boolean {
    return this.#areWritesFailing || this.#freeBytes < EXHAUSTED_FRACTION * this.#deps.disk.reserveBytes
  }

  /** The free space beyond the reserve, or null if it is unknown. */
  get availableBytes(): number | null {
    const { freeBytes, reserveBytes } = this.#deps.disk
    return freeBytes === null ? null : Math.max(0, Math.floor(freeBytes - reserveBytes))
  }

  get #areWritesFailing(): boolean {
    return this.#deps.wal.isFull || this.#deps.state.isFull
  }

  get #freeBytes(): number {
    return this.#deps.disk.freeBytes ?? Number.POSITIVE_INFINITY
  }

  isFull(node: NodeId): boolean {
    if (node === this.#deps.self) return this.isLocalDiskFull || this.hasLostFiles(node)
    return (this.#reports.get(node)?.untilMs ?? 0) > this.#deps.monotonicMs()
  }

  hasLostFiles(node: NodeId): boolean {
    if (node === this.#deps.self) return this.#deps.lostFiles().length > 0
    return this.#reports.get(node)?.hasLostFiles === true && this.isFull(node)
  }

  /** A node with lost files on which a write to the range would rely, if this node leads it. Null if there is none. */
  reliedOnNodeWithLostFiles(replica: Replica): NodeId | null {
    const { self } = this.#deps
    if (this.hasLostFiles(self)) return self
    if (this.#reports.size === 0) return null
    const voter = replica.descriptor.replicas.find(({ node, role }) => role !== 'learner' && this.hasLostFiles(node))
    return voter === undefined || this.hasIntactQuorum(replica) ? null : voter.node
  }

  /**
   * A node with lost files without which the range's committed entries may not be on a majority. Null if there is none.
   * Only the leader knows which replicas have the entries.
   */
  nodeThatLostCommits(replica: Replica): NodeId | null {
    if (this.#reports.size === 0 && !this.hasLostFiles(this.#deps.self)) return null
    const voter = replica.descriptor.replicas.find(({ node, role }) => role !== 'learner' && this.hasLostFiles(node))
    if (voter === undefined) return null
    const { commit, persisted, progress } = replica.raft.status()
    const matches = [...progress, { replica: replica.id, match: persisted }]
    const holders = matches.filter(({ match }) => match >= commit).map((holder) => holder.replica)
    const isStored = this.#isLiveQuorum(replica, (node, id) => !this.hasLostFiles(node) && holders.includes(id))
    return isStored ? null : voter.node
  }

  /**
   * Whether the range can commit without the nodes that have lost files. A reachable node is not enough: it may have lost
   * its voter, or be cut off from the leader.
   */
  hasIntactQuorum(replica: Replica): boolean {
    if (this.#isNeededByLeader(replica)) return false
    const silent = replica.raft
      .status()
      .progress.filter(({ hasLostEntries, silentTicks }) => hasLostEntries || silentTicks >= this.#deps.silentTicksMax)
      .map((follower) => follower.replica)
    return this.#isLiveQuorum(replica, (node, id) => !this.hasLostFiles(node) && !silent.includes(id))
  }

  #isCritical(node: NodeId): boolean {
    if (this.hasLostFiles(node)) return true
    if (node === this.#deps.self) return this.#freeBytes < CRITICAL_FRACTION * this.#deps.disk.reserveBytes
    return this.#reports.get(node)?.isCritical === true && this.isFull(node)
  }

  /** Whether the range can commit without its full nodes, as far as this node knows. */
  quorumHasSpace(replica: Replica): boolean {
    if (this.#reports.size === 0 && !this.isFull(this.#deps.self)) return true
    if (!replica.descriptor.replicas.some(({ node }) => this.isFull(node))) return true
    return this.#isLiveQuorum(replica, (node) => !this.isFull(node))
  }

  /** Whether the range's replica on `node` ignores new Raft entries. The meta range is too small to lack space. */
  isPaused(replica: Replica, node = this.#deps.self): boolean {
    if (this.hasLostFiles(node)) return this.hasIntactQuorum(replica)
    if (!this.#isCritical(node) || replica.range === META_RANGE) return false
    return this.#isLiveQuorum(replica, (voter) => !this.#isCritical(voter))
  }

  #isLiveQuorum(replica: Replica, counts: (node: NodeId, id: ReplicaId) => boolean): boolean {
    const { self, isReachable } = this.#deps
    const isCounted = (id: ReplicaId) => {
      const node = replica.nodeOf(id)
      return node !== null && counts(node, id) && (node === self || isReachable(node))
    }
    const { voters, outgoing } = replica.raft.configuration
    return [voters, outgoing].every((ids) => ids.length === 0 || 2 * ids.filter(isCounted).length > ids.length)
  }

  /**
   * Whether the local disk can take the snapshot, or more of it. The sender repeats a rejected offer.
   *
   * The offered size omits the sender's memtable and change log, and says nothing about an increment or the rest of a
   * transfer. So it only rules out copies of a whole range that cannot fit. What protects the reserve is that the
   * receiver asks again for each chunk.
   */
  hasSpaceFor(replica: Replica, offer: SnapshotOfferMessage, { kind, otherBytes }: SpaceDemand): boolean {
    if (this.#areWritesFailing) return false
    const { self, disk } = this.#deps
    if (this.hasLostFiles(self) && offer.urgency < URGENCY.outage) return false
    const neededBytes = kind === 'full' ? otherBytes + LIVE_FRACTION_MIN * (offer.bytes ?? 0) : 0
    const leftBytes = this.#freeBytes - neededBytes
    const mayStart = offer.bytes === null ? !this.isLocalDiskFull : !this.#isCritical(self)
    if ((kind === 'running' || mayStart) && leftBytes > SNAPSHOT_FLOOR.ordinary * disk.reserveBytes) return true
    if (offer.urgency < URGENCY.outage && !this.#freesSpace(replica, offer)) return false
    if (leftBytes > SNAPSHOT_FLOOR.essential * disk.reserveBytes) return true
    // A small range must recover even if other programs have taken most of the reserve. Its data passes through LevelDB's
    // log and compactions, and so briefly takes twice its size.
    const roomBytes = this.#freeBytes - SNAPSHOT_FLOOR.smallEssential * disk.reserveBytes
    return offer.bytes !== null && 2 * (offer.bytes + otherBytes) < roomBytes
  }

  /** A full snapshot replaces the replica's data. An incremental one brings the GC threshold that lets it shrink too. */
  #freesSpace(replica: Replica, { bytes, bookkeeping }: SnapshotOfferMessage): boolean {
    if (bytes === null || !replica.hasState) return false
    if (bookkeeping.gcThreshold <= replica.machine.bookkeeping.gcThreshold) return false
    this.#deps.state.estimateSplit({ ...replica.storages[0]!, aboveBytes: Number.POSITIVE_INFINITY }, (estimate) =>
      this.#replicaBytes.set(replica, estimate?.bytes ?? 0),
    )
    return bytes < SHRUNK_FRACTION * (this.#replicaBytes.get(replica) ?? 0)
  }

  #isFullAt(replica: Replica, id: ReplicaId): boolean {
    const node = replica.nodeOf(id)
    return node !== null && this.isFull(node)
  }

  /**
   * Tells the peers at once if this node has just found that it lost files. Call it before a sync is acknowledged, so that
   * the leaders know what that acknowledgement is worth.
   */
  reportNewlyLostFiles(): void {
    if (!this.#hadLostFiles && this.hasLostFiles(this.#deps.self)) this.poll()
  }

  /** While the local disk is full, notifies the peers and transfers leaderships away. Call it every 200 ms. */
  poll(): void {
    const { self, replicas, others, send } = this.#deps
    if (this.#wasFull !== this.isLocalDiskFull) this.#logChange()
    this.#wasFull = this.isLocalDiskFull
    this.#hadLostFiles = this.hasLostFiles(self)
    const isFull = this.#wasFull || this.#hadLostFiles
    for (const replica of replicas.values()) replica.isFull = isFull
    if (!isFull) return
    const report = { type: 'full', isCritical: this.#isCritical(self), hasLostFiles: this.#hadLostFiles } as const
    for (const node of others()) send(node, report)
    for (const replica of replicas.values()) if (replica.isLeader) this.#transferLeadership(replica)
  }

  #logChange(): void {
    const { logger, disk } = this.#deps
    const fields = { freeBytes: disk.freeBytes, reserveBytes: disk.reserveBytes }
    if (this.#wasFull) logger.log('info', 'the disk has space for puts again', fields)
    else logger.log('warn', 'the disk is full: delete data, enlarge the disk or add nodes', fields)
  }

  #transferLeadership(replica: Replica): void {
    if (replica.raft.isTransferring || !this.quorumHasSpace(replica)) return
    const targets = transferTargetsOf(replica).filter((id) => !this.#isFullAt(replica, id))
    if (targets.length === 0) return
    replica.syncTicks()
    // Choose at random, so that retries do not keep picking a dead voter.
    if (replica.raft.transferLeadership(targets[randomBelow(this.#deps.random, targets.length)]!))
      this.#deps.markActive(replica)
  }
}
