import { META_RANGE, type NodeId, type RangeId, type ReplicaId } from '../../../../common/base/ids.js'
import type { PeerMessage, RemovalCheckMessage, RemovedMessage } from '../../base/ports.js'
import type { MetaIndex } from '../../node/index/meta-index.js'
import type { Replica } from '../../replica/replica.js'
import { isRemovedFrom } from './replica-creator.js'

/** How many nodes each poll asks about the replica of the meta range. */
const META_CHECKS_MAX = 8

export interface OrphanedReplicasDeps {
  readonly replicas: ReadonlyMap<RangeId, Replica>
  readonly index: Pick<MetaIndex, 'descriptorOf'>
  others(): readonly NodeId[]
  remove(replica: Replica): void
  send(to: NodeId, message: PeerMessage): void
}

/**
 * Builds the message that tells `replica` of its removal. Any replica that has applied the removal may send it, because
 * ids are never reused.
 */
export function removalNotice(replica: ReplicaId, { range, machine, applied, appliedTerm }: Replica): RemovedMessage {
  return {
    type: 'removed',
    range,
    replica,
    committed: [...machine.bookkeeping.splits, { index: applied, term: appliedTerm }],
  }
}

/**
 * Finds and removes local replicas that were dropped from their range without being notified, for example while this
 * node was down.
 *
 * A removed replica usually finds out when it requests votes and gets a removal notice in reply. That fails for a
 * learner, which never requests votes, and for a replica whose former peers have all moved too. So this class asks
 * every node.
 */
export class OrphanedReplicas {
  readonly #deps: OrphanedReplicasDeps
  #polls = 0

  constructor(deps: OrphanedReplicasDeps) {
    this.#deps = deps
  }

  /** Asks other nodes about each replica that may have been removed. Call it every few seconds. */
  poll(): void {
    const { replicas, send } = this.#deps
    this.#polls++
    for (const replica of replicas.values()) {
      if (!this.#mayBeRemoved(replica)) continue
      for (const node of this.#nodesToAsk(replica))
        send(node, { type: 'removalCheck', range: replica.range, replica: replica.id })
    }
  }

  /** Most nodes are permanent learners of the meta range, and all can answer for it. So they are asked in rotation. */
  #nodesToAsk({ range }: Replica): readonly NodeId[] {
    const others = this.#deps.others()
    if (range !== META_RANGE) return others
    const groups = Math.ceil(others.length / META_CHECKS_MAX)
    return others.filter((_, at) => at % groups === this.#polls % groups)
  }

  #mayBeRemoved(replica: Replica): boolean {
    const { id, raft, range, hasState } = replica
    if (!hasState || raft.leader === null || !raft.configuration.voters.includes(id)) return true
    const indexed = this.#deps.index.descriptorOf(range)
    return indexed === undefined || isRemovedFrom(replica, indexed)
  }

  onRemovalCheck(from: NodeId, { range, replica: id }: RemovalCheckMessage): void {
    const replica = this.#deps.replicas.get(range)
    if (replica?.addressBook.isRemoved(id)) this.#deps.send(from, removalNotice(id, replica))
  }

  /**
   * Handles a notice that a local replica was removed from its range. If the replica still has committed entries to
   * apply, it does that first, and a later notice removes it.
   *
   * The reason is that one of those entries may be a split. The new range counts on this node for a copy of its keys,
   * but until the split is applied they belong to this replica and would be deleted with it (decision 0013).
   */
  onRemoved({ range, replica: id, committed }: RemovedMessage): void {
    const replica = this.#deps.replicas.get(range)
    if (replica?.id === id && !replica.catchUpTo(committed)) this.#deps.remove(replica)
  }
}
