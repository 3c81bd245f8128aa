import { brandClass } from '../../../../common/base/brand.js'
import type { StepFailure } from '../types.js'

/**
 * The rejection of a step of a workflow function that has failed permanently. It is built from the stored failure, and
 * so is the same during replay.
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
export class StepFailedError extends Error {
  /** The name of the error class. */
  override readonly name = 'StepFailedError'
  /** The name of the step. */
  readonly step: string
  /** The name of the error that the step threw, such as `'TypeError'`. */
  readonly errorName: string
  /** That error's `code` property, such as the code of a `NonRetryableError` or `RejectedError`. */
  readonly code: string | number | undefined
  /** That error's integer `status` or `statusCode`, which HTTP clients set. */
  readonly status: number | undefined
  /** False if the step is known to have had no effect. */
  readonly mayHaveBeenApplied: boolean

  constructor(failure: StepFailure) {
    super(failure.message)
    this.step = failure.step
    this.errorName = failure.name
    this.code = failure.code
    this.status = failure.status
    this.mayHaveBeenApplied = failure.mayHaveBeenApplied
  }
}
brandClass(StepFailedError, 'StepFailedError')
