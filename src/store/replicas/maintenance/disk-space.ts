import type { NodeId, RangeId, ReplicaId } from '../../../common/base/ids.js'
import { type Random, randomBelow } from '../../../common/base/ports.js'
import type { PeerMessage } from '../ports.js'
import type { Replica } from '../replica.js'
import { transferTargetsOf } from './drain.js'

/** A node without room reports that every 200 ms. A report counts for this time. */
const REPORT_TTL_MS = 1_000

export interface DiskSpaceDeps {
  readonly self: NodeId
  readonly replicas: ReadonlyMap<RangeId, Replica>
  readonly random: Random
  /** This node has no room for writes now. */
  isFull(): boolean
  others(): readonly NodeId[]
  send(to: NodeId, message: PeerMessage): void
  monotonicMs(): number
  markActive(replica: Replica): void
}

/**
 * Tracks which nodes have room for writes. A node without room leads only if no other can: it transfers its leaderships
 * to voters with room (thesis 3.10), and campaigns later than they do. So a full disk stops no writes as long as a
 * majority of a range's voters has room.
 *
 * Leadership moves only from a full node to one that is not, and not at all if too few have room for writes. So it
 * never circulates among full nodes, and does not return when there is room again.
 */
export class DiskSpace {
  readonly #deps: DiskSpaceDeps
  readonly #fullUntilMs = new Map<NodeId, number>()
  #wasFull = false

  constructor(deps: DiskSpaceDeps) {
    this.#deps = deps
  }

  get isWaiting(): boolean {
    return this.#wasFull || this.isLocalDiskFull
  }

  /** The node reported that it has no room. */
  onPeerFull(node: NodeId): void {
    this.#fullUntilMs.set(node, this.#deps.monotonicMs() + REPORT_TTL_MS)
  }

  get isLocalDiskFull(): boolean {
    return this.#deps.isFull()
  }

  isFull(node: NodeId): boolean {
    if (node === this.#deps.self) return this.isLocalDiskFull
    return (this.#fullUntilMs.get(node) ?? 0) > this.#deps.monotonicMs()
  }

  /** Whether a majority of the range's voters has room for writes, as far as is known. */
  quorumHasSpace(replica: Replica): boolean {
    if (this.#fullUntilMs.size === 0 && !this.isLocalDiskFull) return true
    const { voters, outgoing } = replica.raft.configuration
    const countWithSpace = (ids: readonly ReplicaId[]) => ids.filter((id) => !this.#isFullAt(replica, id)).length
    return [voters, outgoing].every((ids) => ids.length === 0 || 2 * countWithSpace(ids) > ids.length)
  }

  #isFullAt(replica: Replica, id: ReplicaId): boolean {
    const node = replica.nodeOf(id)
    return node !== null && this.isFull(node)
  }

  /** Call this every 200 ms. */
  poll(): void {
    const { replicas, others, send } = this.#deps
    this.#wasFull = this.isLocalDiskFull
    for (const replica of replicas.values()) replica.isFull = this.#wasFull
    if (!this.#wasFull) return
    for (const node of others()) send(node, { type: 'full' })
    for (const replica of replicas.values()) if (replica.isLeader) this.#transferLead(replica)
  }

  #transferLead(replica: Replica): void {
    if (replica.raft.isTransferring || !this.quorumHasSpace(replica)) return
    const targets = transferTargetsOf(replica).filter((id) => !this.#isFullAt(replica, id))
    if (targets.length === 0) return
    replica.syncTicks()
    // Chosen at random: a voter that does not take over may be dead.
    if (replica.raft.transferLead(targets[randomBelow(this.#deps.random, targets.length)]!)) this.#deps.markActive(replica)
  }
}
