import type { NodeId, RangeId, ReplicaId } from '../../../common/base/ids.js'
import { type Random, randomBelow } from '../../../common/base/ports.js'
import type { PeerMessage } from '../ports.js'
import type { Replica } from '../replica.js'
import { transferTargetsOf } from './drain.js'

/** A node without room reports that every 200 ms. A report counts for this time. */
const BELIEVED_MS = 1_000

export interface DiskRoomParts {
  readonly self: NodeId
  readonly replicas: ReadonlyMap<RangeId, Replica>
  readonly random: Random
  /** This node has no room for writes now. */
  isFull(): boolean
  others(): readonly NodeId[]
  send(to: NodeId, message: PeerMessage): void
  monotonicMs(): number
  touch(replica: Replica): void
}

/**
 * Tracks which nodes have room for writes. A node without room leads only if no other can: it transfers its leaderships
 * to voters with room (thesis 3.10), and campaigns later than they do. So a full disk stops no writes as long as a
 * majority of a range's voters has room.
 *
 * Leadership moves only from a full node to one that is not, and not at all if too few have room for writes. So it
 * never circulates among full nodes, and does not return when there is room again.
 */
export class DiskRoom {
  readonly #parts: DiskRoomParts
  readonly #fullUntilMs = new Map<NodeId, number>()
  #wasFull = false

  constructor(parts: DiskRoomParts) {
    this.#parts = parts
  }

  get isWaiting(): boolean {
    return this.#wasFull || this.isFullHere
  }

  /** The node reported that it has no room. */
  heard(node: NodeId): void {
    this.#fullUntilMs.set(node, this.#parts.monotonicMs() + BELIEVED_MS)
  }

  get isFullHere(): boolean {
    return this.#parts.isFull()
  }

  isFull(node: NodeId): boolean {
    if (node === this.#parts.self) return this.isFullHere
    return (this.#fullUntilMs.get(node) ?? 0) > this.#parts.monotonicMs()
  }

  /** Whether a majority of the range's voters has room for writes, as far as is known. */
  isThereFor(replica: Replica): boolean {
    if (this.#fullUntilMs.size === 0 && !this.isFullHere) return true
    const { voters, outgoing } = replica.raft.configuration
    const withRoom = (ids: readonly ReplicaId[]) => ids.filter((id) => !this.#isFullAt(replica, id)).length
    return [voters, outgoing].every((ids) => ids.length === 0 || 2 * withRoom(ids) > ids.length)
  }

  #isFullAt(replica: Replica, id: ReplicaId): boolean {
    const node = replica.nodeOf(id)
    return node !== null && this.isFull(node)
  }

  /** Call this every 200 ms. */
  look(): void {
    const { replicas, others, send } = this.#parts
    this.#wasFull = this.isFullHere
    for (const replica of replicas.values()) replica.isFull = this.#wasFull
    if (!this.#wasFull) return
    for (const node of others()) send(node, { type: 'full' })
    for (const replica of replicas.values()) if (replica.leads) this.#transferLead(replica)
  }

  #transferLead(replica: Replica): void {
    if (replica.raft.isTransferring || !this.isThereFor(replica)) return
    const targets = transferTargetsOf(replica).filter((id) => !this.#isFullAt(replica, id))
    if (targets.length === 0) return
    replica.takeTicks()
    // Chosen at random: a voter that does not take over may be dead.
    if (replica.raft.transferLead(targets[randomBelow(this.#parts.random, targets.length)]!)) this.#parts.touch(replica)
  }
}
