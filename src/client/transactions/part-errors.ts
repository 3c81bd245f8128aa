import type { ErrorCode, HoldfastError } from '../../common/base/errors.js'
import type { Key } from '../../common/base/ids.js'
import type { Condition } from '../../common/protocol/conditions.js'
import { RawConditionError } from '../errors.js'

// Turns the errors of the parts of a batch into the error that a single range would have returned.

/** A condition as the client keeps it. `isRead` marks one that only validates a get of a transaction. */
export type ClientCondition = Condition & { readonly isRead?: boolean }

export function validatesRead({ kind, isRead }: ClientCondition): boolean {
  return kind === 'span' || isRead === true
}

/** The order in which a range tests a write. Any other error, such as a timeout, says less than these. */
const PRECEDENCE: readonly ErrorCode[] = [
  'PERMISSION_DENIED',
  'SESSION_EXPIRED',
  'RANGE_MOVED',
  'CONDITION_FAILED',
  'INVALID_ARGUMENT',
]

/** Returns the error that takes precedence. It lists the failed conditions of all parts, in the caller's order. */
export function mergeErrors(errors: readonly HoldfastError[], conditions: readonly Condition[]): HoldfastError {
  const first = PRECEDENCE.flatMap((code) => errors.filter((error) => error.code === code))[0] ?? errors[0]!
  if (!(first instanceof RawConditionError)) return first
  const positions = new Map(conditions.map(({ key }, index) => [key, index] as const).reverse())
  const positionOf = ({ key }: { key: Key }) => positions.get(key) ?? conditions.length
  const unmet = errors.filter((error) => error instanceof RawConditionError)
  const failed = unmet.flatMap((error) => error.failed).sort((a, b) => positionOf(a) - positionOf(b))
  return new RawConditionError(unmet.find((error) => error.failed.includes(failed[0]!))!.message, failed)
}

/** Whether the error reaches the caller, and another part could still change it. A stale read only causes a retry. */
export function dependsOnOtherParts(error: HoldfastError, conditions: readonly ClientCondition[]): boolean {
  if (error instanceof RawConditionError) return findStaleRead(error, conditions) === undefined
  return error.code === 'INVALID_ARGUMENT'
}

/** Returns a key that has failed although the caller put no condition on it, so that a read of it must be stale. */
export function findStaleRead({ failed }: RawConditionError, conditions: readonly ClientCondition[]): Key | undefined {
  const guarded = new Set(conditions.filter((each) => !validatesRead(each)).map(({ key }) => key))
  return failed.find(({ key }) => !guarded.has(key))?.key
}
