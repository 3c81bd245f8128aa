import type { Descriptor } from '../../../../common/base/descriptor.js'
import type { Generation, NodeId, RangeId, ReplicaId } from '../../../../common/base/ids.js'
import { type Random, randomBelow } from '../../../../common/base/ports.js'
import type { Message } from '../../../raft/types.js'
import type { InviteMessage, PeerMessage, PlaceMessage } from '../../base/ports.js'
import type { ReplicaMap } from '../../node/index/replica-map.js'
import type { Replica } from '../../replica/replica.js'
import type { SkippedSplits } from './skipped-splits.js'

export interface ReplicaCreatorDeps {
  readonly replicas: Pick<ReplicaMap, 'get' | 'has' | 'values' | 'overlapping'>
  readonly random: Random
  /** Whether the range is known to have been merged into another. */
  isAbsorbed(range: Descriptor): boolean
  /** The lowest id that a replica of the range may have on this node. */
  minReplicaId(range: RangeId): ReplicaId
  /** Creates an empty replica. Once that is done, `replicas` has it. */
  create(of: Descriptor, replica: ReplicaId): void
  /** Creates the voter of a range that a skipped split has created. It may vote immediately. */
  createSplitVoter(of: Descriptor, replica: ReplicaId): void
  readonly skippedSplits: Pick<SkippedSplits, 'mayHaveCreated' | 'wasCreatedBySkippedSplit'>
  /** Removes a replica that has no state and has given no votes, or that was removed from its range. */
  discard(replica: Replica): void
  send(to: NodeId, message: PeerMessage): void
}

/**
 * Creates replicas on this node at a leader's request. It is the counterpart of the leader's `MembershipChanger`.
 *
 * When a leader addresses a replica that is not here, the node replies `absent`. The leader asks with `place` whether
 * it would accept a new one, and the node agrees with `vacant`, which carries a nonce. A second `place`, with that
 * nonce and a new replica id, creates the replica.
 *
 * A nonce works only once, and only until the process restarts. Otherwise a delayed or duplicate `place` could
 * resurrect a former replica without its votes. No nonce is needed for a range whose split this node never applied,
 * because that range never had a replica here (see `SkippedSplits`).
 */
export class ReplicaCreator {
  readonly #deps: ReplicaCreatorDeps
  readonly #nonces = new Map<RangeId, { readonly nonce: number; readonly descriptor: Descriptor }>()
  /**
   * The replicas created in this incarnation. A new replica appears in `replicas` only after its WAL write is durable.
   */
  readonly #created = new Map<RangeId, { readonly replica: ReplicaId; readonly descriptor: Descriptor }>()

  constructor(deps: ReplicaCreatorDeps) {
    this.#deps = deps
  }

  /** Another node sent a message to a replica that is not here. */
  onUnknownReplica(from: NodeId, { type, range, to }: Message): void {
    if (type === 'append' || type === 'heartbeat') return this.#reportAbsentToLeader(from, range, to)
    // Reply to candidates too: without the voter from a skipped split, the range may be unable to elect a leader.
    const isVoteRequest = type === 'preVote' || type === 'vote'
    if (isVoteRequest && this.#deps.skippedSplits.mayHaveCreated(range))
      this.#deps.send(from, { type: 'absent', range, replica: to })
  }

  #reportAbsentToLeader(from: NodeId, range: RangeId, to: ReplicaId): void {
    const local = this.#deps.replicas.get(range)
    if (local !== undefined && local.id > to) return
    // The leader addresses a newer id. A local replica without state can be discarded now, but one with state only once
    // a descriptor proves its removal.
    if (local?.hasState === false) this.#deps.discard(local)
    this.#deps.send(from, { type: 'absent', range, replica: to })
  }

  onPlace(from: NodeId, { replica, descriptor, nonce }: PlaceMessage): void {
    const { replicas } = this.#deps
    const { range } = descriptor
    const local = replicas.get(range)
    // A learner never requests votes, so this may be how it learns of its removal.
    if (local !== undefined && isRemovedFrom(local, descriptor)) this.#deps.discard(local)
    // This node never recreates an id that it has removed (tombstoned), yet the range may still list one. That happens
    // if a learner with a higher id was created here, which tombstones all lower ids, and was later dropped. Reporting
    // the id as vacant makes the leader replace it.
    const isTombstoned = replica < this.#deps.minReplicaId(range)
    if (this.#created.get(range)?.replica === replica && !isTombstoned) return
    if (replicas.has(range)) return
    if (!this.#mayCreate(descriptor)) return this.#commitSplitOf(descriptor)
    if (this.#deps.skippedSplits.wasCreatedBySkippedSplit(descriptor, replica)) {
      this.#created.set(range, { replica, descriptor })
      return this.#deps.createSplitVoter(descriptor, replica)
    }
    const own = this.#nonceOf(descriptor)
    if (nonce !== own || isTombstoned) {
      this.#deps.send(from, { type: 'vacant', range, replica, nonce: own })
      return
    }
    this.#nonces.delete(range)
    this.#created.set(range, { replica, descriptor })
    this.#deps.create(descriptor, replica)
  }

  /**
   * Answers a leader that wants to move a replica here. If this node can take one, it replies with a nonce.
   *
   * The leader cannot ask this with `place`, which names a replica id. A node that skipped a split might create that
   * replica immediately, although the id is not committed yet and may still go to another node.
   */
  onInvite(from: NodeId, { descriptor }: InviteMessage): void {
    const { replicas, send } = this.#deps
    const { range, nextReplica } = descriptor
    const local = replicas.get(range)
    if (local !== undefined) return send(from, { type: 'removalCheck', range, replica: local.id })
    if (nextReplica < this.#deps.minReplicaId(range) || !this.#mayCreate(descriptor)) return
    send(from, { type: 'inviteAccepted', range, nonce: this.#nonceOf(descriptor) })
  }

  /** Call this regularly. */
  forgetAbsorbed(): void {
    for (const known of [this.#nonces, this.#created])
      for (const [range, { descriptor }] of known) if (this.#deps.isAbsorbed(descriptor)) known.delete(range)
  }

  #mayCreate(descriptor: Descriptor): boolean {
    if (this.#deps.isAbsorbed(descriptor)) return false
    // A local replica that has yet to apply a merge does not overlap the ranges that it will split off afterwards.
    if (this.#laggingMergerOf(descriptor) !== null) return false
    return !this.#overlapsLocalReplica(descriptor)
  }

  /** Returns the local replica of the left-hand range of `lastMerge`, if it has not applied that merge yet. */
  #laggingMergerOf({ lastMerge }: Descriptor): Replica | null {
    if (lastMerge === undefined) return null
    const merger = this.#deps.replicas.get(lastMerge.range)
    return merger !== undefined && merger.descriptor.generation < lastMerge.generation ? merger : null
  }

  /**
   * Whether a local replica covers any of the range's keys. If so, no replica of the range is created, because the
   * overlapping one may be its parent and still have to apply the split. A parent that awaits a snapshot counts too,
   * since the snapshot may predate the split.
   *
   * The exception is an empty voter of a later generation. It cannot be an ancestor, and may be a child whose other
   * replicas will exist only once this range has a quorum again.
   */
  #overlapsLocalReplica({ span, generation }: Descriptor): boolean {
    const { replicas } = this.#deps
    const coversKeys = (other: Replica) => other.overlaps(span) && !isEmptySuccessor(other, generation)
    const indexed = replicas.overlapping(span, Number.POSITIVE_INFINITY, () => true)
    // After a merge, the index can miss a replica.
    return indexed.some(coversKeys) || [...replicas.values()].some(coversKeys)
  }

  /**
   * Lets a local parent apply the split that has created this range. The range's existence proves that the entry is
   * committed, and the parent may have no quorum from which to learn that.
   */
  #commitSplitOf(descriptor: Descriptor): void {
    const { range, span } = descriptor
    for (const parent of this.#possibleAncestorsOf(descriptor)) {
      if (!parent.hasState || !parent.overlaps(span)) continue
      parent.catchUpTo(parent.uncommittedSplits().filter(({ child }) => child === range))
    }
  }

  /**
   * Returns the replicas that hold the range's keys here, or all replicas if the index finds no ancestor.
   *
   * A node that lags behind many splits gets a `place` for each missing range after every heartbeat. If it visited all
   * replicas each time, it would never catch up. A replica from before the range's last merge is passed over, because it
   * could hide the one that has absorbed it.
   */
  #possibleAncestorsOf(descriptor: Descriptor): Iterable<Replica> {
    const { replicas } = this.#deps
    const { span, generation, lastMerge } = descriptor
    const merger = this.#laggingMergerOf(descriptor)
    if (merger?.hasState)
      return new Set([merger, ...replicas.overlapping(span, Number.POSITIVE_INFINITY, ({ hasState }) => hasState)])
    const generationMin = lastMerge?.generation ?? 0
    const holdsKeys = (replica: Replica) => replica.hasState && replica.descriptor.generation >= generationMin
    const holders = replicas.overlapping(span, Number.POSITIVE_INFINITY, holdsKeys)
    const hasAncestor = holders.some((holder) => holder.descriptor.generation < generation)
    return hasAncestor ? holders : replicas.values()
  }

  #nonceOf(descriptor: Descriptor): number {
    const create = () => ({ nonce: randomBelow(this.#deps.random, 2 ** 48), descriptor })
    return this.#nonces.getOrInsertComputed(descriptor.range, create).nonce
  }
}

/** Whether the replica has never had a state, and was placed at a later generation than this one. */
function isEmptySuccessor({ descriptor, placedBy }: Replica, generation: Generation): boolean {
  return placedBy !== null && descriptor.generation === 0 && placedBy.generation > generation
}

/**
 * Whether an applied descriptor proves that the replica was removed. Ids are assigned in ascending order and never
 * reused, so a descriptor that predates the id proves nothing (test/sim/seeds/snapshot-predates-replica.json).
 */
export function isRemovedFrom(
  local: Pick<Replica, 'id'>,
  { replicas, nextReplica }: PlaceMessage['descriptor'],
): boolean {
  return local.id < nextReplica && !replicas.some(({ replica }) => replica === local.id)
}
