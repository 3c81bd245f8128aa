import { brandClass, brandObject } from '../../../../common/base/brand.js'
import type { StepFailure } from '../api/types.js'
import { fromStepError } from './failure.js'
import { defineHidden, rebuildError } from './rebuild-error.js'

/**
 * Matches, with `instanceof`, the rejection of any step that has failed permanently. That rejection is a copy of the
 * error that the step threw: it has the same name, message, fields and `cause`, and is an instance of the same classes.
 * Reading a field that could not be stored throws a `TypeError`. A thrown string or other primitive arrives as it is,
 * and so does not match.
 *
 * @example
 * ```ts
 * const tryPrice = workflow('tryPrice', async (ctx, item: string) => {
 *   try {
 *     return await ctx.run(price, item)
 *   } catch (error) {
 *     if (error instanceof StepFailedError && error.code === 'SOLD_OUT') return null
 *     throw error
 *   }
 * })
 * ```
 */
export abstract class StepFailedError extends Error {
  /** The name of the step, unless the error has a field `step` of its own. */
  declare readonly step: string
  /** The error's `code` property, such as the code of a `NonRetryableError` or `RejectedError`. */
  declare readonly code: string | number | undefined
  /** The error's integer `status` or `statusCode`, which HTTP clients set. */
  declare readonly status: number | undefined
  /** False if the step is known to have had no effect. */
  declare readonly mayHaveBeenApplied: boolean
}
brandClass(StepFailedError, 'StepFailedError')

/** Builds the error with which a step rejects. It comes from the stored failure, and so is the same during replay. */
export function rejectionOf(failure: StepFailure): unknown {
  const isPrimitive = 'value' in failure && Object(failure.value) !== failure.value
  if (isPrimitive) return failure.value
  const error = rebuildError(fromStepError(failure))
  brandObject(error, 'StepFailedError')
  if (!('step' in error)) defineHidden(error, 'step', failure.step)
  defineHidden(error, 'mayHaveBeenApplied', failure.mayHaveBeenApplied)
  return error
}
