import type { Descriptor } from '../../../common/base/descriptor.js'
import type { NodeId, RangeId, ReplicaId } from '../../../common/base/ids.js'
import { type Random, randomBelow } from '../../../common/base/ports.js'
import type { Message } from '../../raft/types.js'
import type { InviteMessage, PeerMessage, PlaceMessage } from '../ports.js'
import type { Replica } from '../replica.js'
import type { SkippedSplits } from './skipped-splits.js'

export interface ReplicaCreatorDeps {
  readonly replicas: ReadonlyMap<RangeId, Replica>
  readonly random: Random
  /** The lowest id that a replica of the range may have on this node. */
  minReplicaId(range: RangeId): ReplicaId
  /** Creates an empty replica. Once that is done, `replicas` has it. */
  create(range: RangeId, replica: ReplicaId): void
  /** Creates the voter of a range that a skipped split has created. It may vote at once. */
  createSplitVoter(of: Descriptor, replica: ReplicaId): void
  readonly skippedSplits: Pick<SkippedSplits, 'mayHaveCreated' | 'haveCreated'>
  /** Removes a replica that has no state and has given no votes, or that was removed from its range. */
  discard(replica: Replica): void
  send(to: NodeId, message: PeerMessage): void
}

/**
 * The node's part in replacing replicas that are gone. It reports which replicas it lacks, and creates an empty one
 * only for the nonce that it sent during this boot, and only once. So a delayed or repeated `place` message can't bring
 * back a former replica. For a range created by a skipped split no nonce is needed, as no replica of it was ever here
 * (see SkippedSplits).
 */
export class ReplicaCreator {
  readonly #deps: ReplicaCreatorDeps
  readonly #nonces = new Map<RangeId, number>()
  /** The replicas created in this boot. While a replica's tombstone is being written, it is not in `replicas` yet. */
  readonly #created = new Map<RangeId, ReplicaId>()

  constructor(deps: ReplicaCreatorDeps) {
    this.#deps = deps
  }

  /** Another node sent a message to a replica that is not here. */
  onUnknownReplica(from: NodeId, { type, range, to }: Message): void {
    if (type === 'append' || type === 'heartbeat') return this.#reportAbsentToLeader(from, range, to)
    // Without this voter there may be too few to elect a leader.
    const isVoteRequest = type === 'preVote' || type === 'vote'
    if (isVoteRequest && this.#deps.skippedSplits.mayHaveCreated(range))
      this.#deps.send(from, { type: 'absent', range, replica: to })
  }

  #reportAbsentToLeader(from: NodeId, range: RangeId, to: ReplicaId): void {
    const local = this.#deps.replicas.get(range)
    if (local !== undefined && local.id > to) return
    // The higher id replaces this replica if it has no state. One with a state is removed only when a descriptor shows
    // that.
    if (local?.hasState === false) this.#deps.discard(local)
    this.#deps.send(from, { type: 'absent', range, replica: to })
  }

  onPlace(from: NodeId, { replica, descriptor, nonce }: PlaceMessage): void {
    const { replicas } = this.#deps
    const { range } = descriptor
    const local = replicas.get(range)
    // Nobody else reports its removal to a learner, as it never asks for votes.
    if (local !== undefined && isRemovedFrom(local, descriptor)) this.#deps.discard(local)
    // An id below the tombstone is vacant too: the range still counts on it if the learner that buried it was dropped.
    const isTombstoned = replica < this.#deps.minReplicaId(range)
    if (this.#created.get(range) === replica && !isTombstoned) return
    if (replicas.has(range) || this.#overlapsLocalReplica(descriptor)) return
    if (this.#deps.skippedSplits.haveCreated(descriptor, replica)) {
      this.#created.set(range, replica)
      return this.#deps.createSplitVoter(descriptor, replica)
    }
    const own = this.#nonceOf(range)
    if (nonce !== own || isTombstoned) {
      this.#deps.send(from, { type: 'vacant', range, replica, nonce: own })
      return
    }
    this.#nonces.delete(range)
    this.#created.set(range, replica)
    this.#deps.create(range, replica)
  }

  /**
   * A mere question, which names no id and creates nothing. It must not take the way of `place`: after a skipped split that
   * makes a voter of the id that it names, and the next id may still go to another node.
   */
  onInvite(from: NodeId, { descriptor }: InviteMessage): void {
    const { replicas, send } = this.#deps
    const { range, nextReplica } = descriptor
    const local = replicas.get(range)
    if (local !== undefined) return send(from, { type: 'doubt', range, replica: local.id })
    if (nextReplica < this.#deps.minReplicaId(range) || this.#overlapsLocalReplica(descriptor)) return
    send(from, { type: 'willing', range, nonce: this.#nonceOf(range) })
  }

  /**
   * A replica with an overlapping span may have yet to apply the split that creates this range. The same holds if it lost
   * its state and is to get one from before the split.
   */
  #overlapsLocalReplica({ span }: Descriptor): boolean {
    for (const other of this.#deps.replicas.values()) if (other.overlaps(span)) return true
    return false
  }

  #nonceOf(range: RangeId): number {
    const known = this.#nonces.get(range)
    if (known !== undefined) return known
    const nonce = randomBelow(this.#deps.random, 2 ** 48)
    this.#nonces.set(range, nonce)
    return nonce
  }
}

/**
 * Whether the replica was removed, by a descriptor of its range that some replica has applied. Ids are assigned in
 * ascending order and never reused: a descriptor that is older than the replica says nothing about it
 * (test/sim/seeds/added-after-its-state.json).
 */
export function isRemovedFrom(local: Pick<Replica, 'id'>, { replicas, nextReplica }: PlaceMessage['descriptor']): boolean {
  return local.id < nextReplica && !replicas.some(({ replica }) => replica === local.id)
}
