import type { Descriptor } from '../../../common/base/descriptor.js'
import type { KnownRange } from '../../../common/range/absorbed.js'

/** A replica that has never had a state knows its range only from the descriptor that placed it, if at all. */
export function lastKnownRangeOf(replica: { descriptor: Descriptor; placedBy: KnownRange | null }): KnownRange | null {
  return replica.descriptor.generation === 0 ? replica.placedBy : replica.descriptor
}
