import { brandClass } from '../../../../common/base/brand.js'
import { describeRejection, RejectedError } from '../../entity/calls/outcome.js'

const OUTCOME_CODES: readonly string[] = ['FAILED', 'STUCK', 'CANCELLED', 'TERMINATED', 'SKIPPED']

/**
 * Thrown by `run.result` and `app.invoke` if a run has ended without a result, or is stuck. Unlike a `RejectedError`, it
 * does not mean that a call was refused: the run has started, and its steps may have had effects.
 *
 * @example
 * ```ts
 * try {
 *   await app.getRun('order', 'o-7').result()
 * } catch (error) {
 *   if (!(error instanceof RunOutcomeError)) throw error
 *   console.log(error.code === 'STUCK' ? 'The order is delayed.' : 'The order has not gone through.')
 * }
 * ```
 */
export class RunOutcomeError extends Error {
  /** Always `'RunOutcomeError'`. */
  override readonly name = 'RunOutcomeError'
  /**
   * `STUCK` is not final: the run or a descendant waits for a repair, after which `result` can succeed. `SKIPPED` means that
   * a graph has completed, but the step that gives its result was skipped.
   */
  readonly code: 'FAILED' | 'STUCK' | 'CANCELLED' | 'TERMINATED' | 'SKIPPED'
  /** For `FAILED`, the `StepError` that has failed the run. Otherwise a sentence that explains the outcome. */
  readonly details: unknown

  constructor(code: RunOutcomeError['code'], details?: unknown) {
    super(describeRejection(code, details))
    this.code = code
    this.details = details
  }
}
brandClass(RunOutcomeError, 'RunOutcomeError')

/** A host answers a request for a result with a rejection if there is none. This converts those that are the run's outcome. */
export function throwAsRunOutcome(error: unknown): never {
  if (!(error instanceof RejectedError && OUTCOME_CODES.includes(error.code))) throw error
  throw new RunOutcomeError(error.code as RunOutcomeError['code'], error.details)
}
