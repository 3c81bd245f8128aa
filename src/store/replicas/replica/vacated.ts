import type { Descriptor } from '../../../common/base/descriptor.js'
import type { ReplicaId } from '../../../common/base/ids.js'
import type { KnownRange } from '../../../common/range/absorbed.js'
import type { VacatedSpan } from '../../storage/types.js'

/**
 * The span for the tombstone of a replica, or null if its state predates its own id. Release 0.3.0 takes that span as
 * proof that the replica was a member, so it must not be stored otherwise.
 */
export function vacatedByRemoval({ id, descriptor }: { id: ReplicaId; descriptor: Descriptor }): VacatedSpan | null {
  const { replicas, span, generation } = descriptor
  return replicas.some(({ replica }) => replica === id) ? { span, generation } : null
}

/** A replica that has never had a state knows its range only from the descriptor that placed it, if at all. */
export function lastKnownRangeOf(replica: { descriptor: Descriptor; placedBy: KnownRange | null }): KnownRange | null {
  return replica.descriptor.generation === 0 ? replica.placedBy : replica.descriptor
}
