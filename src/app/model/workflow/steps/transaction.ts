/**
 * The extra transitions of a step of `ctx.transaction`, which also has all the transitions of a job. From the start of
 * an attempt, such a step is in doubt, until the run knows whether it has committed. effects/intents.ts explains how it
 * finds out.
 */

import type { TransactionNode } from '../state/node.js'

export const transactionEvents = {
  /** No attempt so far has committed, and none of them can any more. */
  rolledBack(node: TransactionNode, _: { at: number; node: number }): void {
    node.isInDoubt = false
    delete node.isUncertain
  },
}

/**
 * Completes a step. If it was in doubt, its transaction has committed. Otherwise it has written nothing, and an
 * operator is completing it, so its effect is unknown.
 */
export function completeTransaction(node: TransactionNode): void {
  if (node.isInDoubt) delete node.isUncertain
  else node.isUncertain = true
  node.isInDoubt = false
}
