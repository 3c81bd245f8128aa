/**
 * The extra reducers of `ctx.transaction`. Its step has `isInDoubt` from the start of an attempt until the run knows
 * whether it has committed (effects/intents.ts).
 */

import type { TransactionStep } from '../state/step.js'

export const transactionEvents = {
  /** No attempt so far has committed, and none of them can any more. */
  rolledBack(step: TransactionStep, _: { at: number; node: number }): void {
    step.isInDoubt = false
    delete step.isUncertain
  },
}

/**
 * Completes a step. If it was in doubt, its transaction has committed. Otherwise it has written nothing, and an
 * operator is completing it, so its effect is unknown.
 */
export function completeTransaction(step: TransactionStep): void {
  if (step.isInDoubt) delete step.isUncertain
  else step.isUncertain = true
  step.isInDoubt = false
}
