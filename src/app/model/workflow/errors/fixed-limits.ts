/** Tells the faults that come from a fixed limit from those that another attempt, perhaps on other code, could get past. */

import { HoldfastError } from '../../../../common/base/errors.js'
import { processWide } from '../../../../common/base/process-wide.js'

const limitErrors = processWide('limitErrors', new WeakSet<Error>())

/** Marks an error whose code does not say that a limit was exceeded. */
export function overLimit(error: Error): Error {
  limitErrors.add(error)
  return error
}

export function isOverLimit(error: unknown): boolean {
  return limitErrors.has(error as Error) || (error instanceof HoldfastError && error.code === 'TOO_LARGE')
}
