/** The transitions that transaction steps have besides those of jobs. See effects/intents.ts. */
import type { TransactionNode } from '../state/node.js'

export const transactionEvents = {
  /** No attempt so far has committed, and none of them can any more. */
  rolledBack(node: TransactionNode, _: { at: number; node: number }): void {
    node.isInDoubt = false
    delete node.isUncertain
  },
}

/** A step that is not in doubt has written nothing, so it is being completed by an operator. */
export function completeTransaction(node: TransactionNode): void {
  if (node.isInDoubt) delete node.isUncertain
  else node.isUncertain = true
  node.isInDoubt = false
}
