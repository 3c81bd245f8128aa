import { checkLinearizability, describeOperations, type Operation } from '../../test/histories/linearizability.js'
import type { Violation } from '../workloads/types.js'

const KEYS_SHOWN_MAX = 5
/** The search limit per key. A key that needs more steps is undecided. */
const STEPS_MAX = 5_000_000

export interface CheckResult {
  readonly violations: readonly Violation[]
  /** Keys whose history could not be checked within the limit. */
  readonly undecided: readonly string[]
}

/** Checks that the history of each key is linearizable. */
export function checkKeys(history: readonly Operation[]): CheckResult {
  const indexes = new Map(history.map((operation, index) => [operationId(operation), index]))
  const violations: Violation[] = []
  const undecided: string[] = []
  for (const [key, operations] of byKey(history)) {
    const verdict = checkLinearizability(operations, { maxSteps: STEPS_MAX })
    if (verdict.kind === 'undecided') undecided.push(key)
    if (verdict.kind !== 'illegal') continue
    const shown =
      violations.length < KEYS_SHOWN_MAX
        ? `; no valid order exists for:\n${describeOperations(verdict.counterexample)}`
        : ''
    violations.push({
      description: `${key} is not linearizable${shown}`,
      operations: verdict.counterexample.map((operation) => indexes.get(operationId(operation))!),
    })
  }
  return { violations, undecided }
}

/**
 * Identifies an operation. The key is needed because the operations of a multi-key call share their invocation time.
 */
function operationId({ invoke, client, key }: Operation): string {
  return `${invoke} ${client} ${key}`
}

function byKey(history: readonly Operation[]): Map<string, Operation[]> {
  const keys = new Map<string, Operation[]>()
  for (const operation of history) {
    const operations = keys.get(operation.key)
    if (operations === undefined) keys.set(operation.key, [operation])
    else operations.push(operation)
  }
  return keys
}
