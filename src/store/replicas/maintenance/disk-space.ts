import type { NodeId, RangeId, ReplicaId } from '../../../common/base/ids.js'
import { type Random, randomBelow } from '../../../common/base/ports.js'
import type { PeerMessage } from '../ports.js'
import type { Replica } from '../replica.js'
import { transferTargetsOf } from './drain.js'

/** How long a peer's disk-full report stays valid. A full node repeats it every 200 ms. */
const REPORT_TTL_MS = 1_000

export interface DiskSpaceDeps {
  readonly self: NodeId
  readonly replicas: ReadonlyMap<RangeId, Replica>
  readonly random: Random
  /** Whether the local disk is full. */
  isFull(): boolean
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
 */
export class DiskSpace {
  readonly #deps: DiskSpaceDeps
  readonly #fullUntilMs = new Map<NodeId, number>()
  #wasFull = false

  constructor(deps: DiskSpaceDeps) {
    this.#deps = deps
  }

  /** Whether `poll` has work. It must run once more after space is freed, to clear the replicas' `isFull` flags. */
  get isWaiting(): boolean {
    return this.#wasFull || this.isLocalDiskFull
  }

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

  /** Whether a majority of the range's voters has free space, as far as this node knows. */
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

  /** While the local disk is full, notifies the peers and transfers leaderships away. Call it every 200 ms. */
  poll(): void {
    const { replicas, others, send } = this.#deps
    this.#wasFull = this.isLocalDiskFull
    for (const replica of replicas.values()) replica.isFull = this.#wasFull
    if (!this.#wasFull) return
    for (const node of others()) send(node, { type: 'full' })
    for (const replica of replicas.values()) if (replica.isLeader) this.#transferLeadership(replica)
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
