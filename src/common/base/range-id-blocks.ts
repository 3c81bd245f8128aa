import type { RangeId } from './ids.js'

// Range ids are divided into blocks. A recovered meta range continues in a new block, while nodes that were declared
// lost may keep counting in the old one. So only ids of one block show which of them was allocated first (decision 0013).

const IDS_PER_BLOCK = 1_000_000

export function lastIdInBlockOf(range: RangeId): RangeId {
  return (range - (range % IDS_PER_BLOCK) + IDS_PER_BLOCK - 1) as RangeId
}

/**
 * The id at which a recovered meta range starts counting. It skips a block for each recovery on record, because the
 * survivors may not have seen any id from the previous one.
 */
export function firstIdAfterRecovery({ above, recoveries }: { above: RangeId; recoveries: number }): RangeId {
  return Math.max(lastIdInBlockOf(above) + 1, recoveries * IDS_PER_BLOCK) as RangeId
}
