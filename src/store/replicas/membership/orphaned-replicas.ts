import type { NodeId, RangeId, ReplicaId } from '../../../common/base/ids.js'
import type { MetaIndex } from '../index/meta-index.js'
import type { RemovalCheckMessage, PeerMessage, RemovedMessage } from '../ports.js'
import type { Replica } from '../replica.js'
import { isRemovedFrom } from './replica-creator.js'

export interface OrphanedReplicasDeps {
  readonly replicas: ReadonlyMap<RangeId, Replica>
  readonly index: Pick<MetaIndex, 'descriptorOf'>
  others(): readonly NodeId[]
  remove(replica: Replica): void
  send(to: NodeId, message: PeerMessage): void
}

/** Any replica that has applied a removal may report it, as ids are never reused. */
export function removalNotice(replica: ReplicaId, { range, machine, applied, appliedTerm }: Replica): RemovedMessage {
  return {
    type: 'removed',
    range,
    replica,
    committed: [...machine.bookkeeping.splits, { index: applied, term: appliedTerm }],
  }
}

/**
 * Finds the replicas here that were removed without hearing of it. Asking for votes is not enough: a learner never
 * does, and all the voters that a replica knows may have moved too.
 */
export class OrphanedReplicas {
  readonly #deps: OrphanedReplicasDeps

  constructor(deps: OrphanedReplicasDeps) {
    this.#deps = deps
  }

  /** Call this every few seconds. */
  poll(): void {
    const { replicas, others, send } = this.#deps
    for (const replica of replicas.values()) {
      if (!this.#mayBeRemoved(replica)) continue
      for (const node of others()) send(node, { type: 'doubt', range: replica.range, replica: replica.id })
    }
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
   * Its log may hold a split that it has acknowledged and not applied. It counts as a copy of the child then, whose keys
   * would go with it (decision 0014). So it applies that first, and hears of its removal again.
   */
  onRemoved({ range, replica: id, committed }: RemovedMessage): void {
    const replica = this.#deps.replicas.get(range)
    if (replica?.id === id && !replica.catchUpTo(committed)) this.#deps.remove(replica)
  }
}
