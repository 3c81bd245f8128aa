import type { LimitValues } from '../base/limits.js'

// A range applies a batch without a pause, and that takes time for each key, however small. So a batch is limited by one
// size, in which operations count as well as bytes (decision 0067).

/** What each operation beyond the first `batchOperationsMax` adds to the size of a batch. */
const OPERATION_BYTES = 256

type BatchLimits = Pick<LimitValues, 'batchOperationsMax' | 'batchBytesMax'>

/** A number of reads or writes, and the bytes of their keys and values. */
export interface Operations {
  readonly count: number
  readonly bytes: number
}

/** The size that must not exceed `batchBytesMax`. */
export function chargedBytes({ count, bytes }: Operations, limits: BatchLimits): number {
  return bytes + OPERATION_BYTES * Math.max(0, count - limits.batchOperationsMax)
}

/** No batch can have more writes, or more conditions, than this. */
export function operationsMax(limits: BatchLimits): number {
  return limits.batchOperationsMax + Math.floor(limits.batchBytesMax / OPERATION_BYTES)
}

/** Completes a message that has named the operations which are too large. */
export function describeExcess(operations: Operations, limits: BatchLimits): string {
  const expected = `${chargedBytes(operations, limits)} bytes, expected at most ${limits.batchBytesMax}`
  if (operations.count <= limits.batchOperationsMax) return expected
  return `${expected} including ${OPERATION_BYTES} for each key beyond the first ${limits.batchOperationsMax}`
}
