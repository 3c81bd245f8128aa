import type { Descriptor } from '../../../common/base/descriptor.js'
import type { RangeId, ReplicaId } from '../../../common/base/ids.js'
import { overlaps } from '../../../common/range/span.js'
import type { Wal, VacatedSpan } from '../../storage/types.js'
import type { Replica } from '../replica.js'

/** The span and generation that a replica had before a snapshot, if that may have skipped splits of its range; else null. */
export function vacatedBy(id: ReplicaId, { before, after }: { before: Descriptor; after: Descriptor }): VacatedSpan | null {
  return after.generation === before.generation ? null : spanIfMember(id, before)
}

/** The same for a replica that is removed, and will not apply the rest of its range's log. */
export function vacatedByRemoval(replica: Pick<Replica, 'id' | 'descriptor' | 'vacated'>): VacatedSpan | null {
  return replica.vacated ?? spanIfMember(replica.id, replica.descriptor)
}

function spanIfMember(id: ReplicaId, { replicas, span, generation }: Descriptor): VacatedSpan | null {
  return replicas.some(({ replica }) => replica === id) ? { span, generation } : null
}

/**
 * The splits that this node never applied, because it was down and a snapshot of the parent range then skipped them.
 * For these it creates the child's replica later, as the split would have done.
 *
 * Applying a split creates the child's voters. If a node skips the split, the child lacks a voter, and only a majority
 * of the other voters could replace that by one with a new id. An empty voter under the id that the split named is safe
 * only if no vote or acknowledgement was ever given under that id (decision 0012). That is ensured as follows:
 *
 * 1. The range was created after our log began. Before the snapshot, the parent's replica here was a member of its
 *    range, in a state that it had reached in this log, and had these keys under a lower generation (`vacated`). So the
 *    split is in the parent's log after the entry that gave this replica its id, and the node got that id no earlier
 *    than its log began: a node that loses its log also loses `vacated`, and gets ids that are members only of later
 *    states. Membership matters, as a new replica may install a state that is older than its own id, and even older
 *    than the loss of the log.
 * 2. All votes and acknowledgements since then are in that log. It knows every range for which there was one, until a
 *    tombstone replaces what it knew. It knows nothing of this range.
 *
 * The same holds if the parent's replica here was removed before it reached the split, as its range has moved while the
 * node was down. Then its tombstone keeps `vacated`.
 *
 * If one of these can't be shown, the range replaces the id by a new one, as after the loss of a disk.
 *
 * The new voter votes for nobody for one election timeout, like the voters that the split creates: the parent's leader
 * may still serve these keys.
 */
export class SkippedSplits {
  readonly #replicas: ReadonlyMap<RangeId, Replica>
  readonly #wal: Pick<Wal, 'recovered' | 'vacated'>
  readonly #minReplicaId: (range: RangeId) => ReplicaId

  constructor(deps: {
    readonly replicas: ReadonlyMap<RangeId, Replica>
    readonly wal: Pick<Wal, 'recovered' | 'vacated'>
    minReplicaId(range: RangeId): ReplicaId
  }) {
    this.#replicas = deps.replicas
    this.#wal = deps.wal
    this.#minReplicaId = (range) => deps.minReplicaId(range)
  }

  /** Whether a split was skipped that may have created this range. */
  mayHaveCreated(range: RangeId): boolean {
    if (this.#hadReplica(range)) return false
    for (const { vacated } of this.#replicas.values()) if (vacated !== null) return true
    return this.#wal.vacated.size > 0
  }

  /** Whether a skipped split has created the descriptor's range. False if a replica of that range was ever here, under any id. */
  haveCreated({ range, span, generation, replicas }: Descriptor, id?: ReplicaId): boolean {
    if (this.#hadReplica(range)) return false
    for (const { vacated, descriptor } of this.#replicas.values()) {
      if (vacated === null || generation <= vacated.generation) continue
      if (overlaps(vacated.span, span) && !overlaps(descriptor.span, span)) return true
    }
    const isChild = [...this.#wal.vacated.values()].some(
      (parent) => generation > parent.generation && overlaps(parent.span, span),
    )
    // A new learner can wait for a nonce.
    return isChild && replicas.some(({ replica, role }) => replica === id && role !== 'learner')
  }

  /** Removed replicas have left a tombstone. */
  #hadReplica(range: RangeId): boolean {
    return this.#replicas.has(range) || this.#wal.recovered.has(range) || this.#minReplicaId(range) > 0
  }
}
