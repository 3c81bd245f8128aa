import { checkLinearizability, describeOperations, type Operation } from '../../src/testing/index.js'
import type { Finding } from '../workloads/types.js'

const KEYS_SHOWN_MAX = 5
/** Limit per key; a history that needs more is undecided. */
const STEPS_MAX = 5_000_000

export interface Judgement {
  readonly findings: readonly Finding[]
  /** Keys whose history could not be checked within the limit. */
  readonly undecided: readonly string[]
}

/** Checks for each key whether there is an order of all operations that is consistent with what every client saw. */
export function judge(history: readonly Operation[]): Judgement {
  const places = new Map(history.map((operation, at) => [nameOf(operation), at]))
  const findings: Finding[] = []
  const undecided: string[] = []
  for (const [key, operations] of byKey(history)) {
    const verdict = checkLinearizability(operations, { maxSteps: STEPS_MAX })
    if (verdict.kind === 'undecided') undecided.push(key)
    if (verdict.kind !== 'illegal') continue
    const shown =
      findings.length < KEYS_SHOWN_MAX ? `; no valid order exists for:\n${describeOperations(verdict.counterexample)}` : ''
    findings.push({
      what: `${key} is not linearizable${shown}`,
      operations: verdict.counterexample.map((operation) => places.get(nameOf(operation))!),
    })
  }
  return { findings, undecided }
}

/** Operations that begin at the same time belong to one call with several keys. */
function nameOf({ invoke, client, key }: Operation): string {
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
