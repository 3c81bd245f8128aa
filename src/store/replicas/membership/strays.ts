import type { NodeId, RangeId, ReplicaId } from '../../../common/base/ids.js'
import type { MetaIndex } from '../index/meta-index.js'
import type { DoubtMessage, PeerMessage, RemovedMessage } from '../ports.js'
import type { Replica } from '../replica.js'
import { isOut } from './placement.js'

export interface StrayParts {
  readonly replicas: ReadonlyMap<RangeId, Replica>
  readonly index: Pick<MetaIndex, 'descriptorOf'>
  others(): readonly NodeId[]
  remove(replica: Replica): void
  send(to: NodeId, message: PeerMessage): void
}

/** Any replica that has applied a removal may report it, as ids are never reused. */
export function removalOf(replica: ReplicaId, { range, machine, applied, appliedTerm }: Replica): RemovedMessage {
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
export class Strays {
  readonly #parts: StrayParts

  constructor(parts: StrayParts) {
    this.#parts = parts
  }

  /** Call this every few seconds. */
  look(): void {
    const { replicas, others, send } = this.#parts
    for (const replica of replicas.values()) {
      if (!this.#isInDoubt(replica)) continue
      for (const node of others()) send(node, { type: 'doubt', range: replica.range, replica: replica.id })
    }
  }

  #isInDoubt(replica: Replica): boolean {
    const { id, raft, range, hasState } = replica
    if (!hasState || raft.leader === null || !raft.configuration.voters.includes(id)) return true
    const indexed = this.#parts.index.descriptorOf(range)
    return indexed === undefined || isOut(replica, indexed)
  }

  asked(from: NodeId, { range, replica: id }: DoubtMessage): void {
    const replica = this.#parts.replicas.get(range)
    if (replica?.book.isRemoved(id)) this.#parts.send(from, removalOf(id, replica))
  }

  /**
   * Its log may hold a split that it has acknowledged and not applied. It counts as a copy of the child then, whose keys
   * would go with it (decision 0014). So it applies that first, and hears of its removal again.
   */
  removed({ range, replica: id, committed }: RemovedMessage): void {
    const replica = this.#parts.replicas.get(range)
    if (replica?.id === id && !replica.goesOnTo(committed)) this.#parts.remove(replica)
  }
}
