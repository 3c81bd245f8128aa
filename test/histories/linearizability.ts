import { expectArgument, invalidArgument } from '../../src/common/base/arguments.js'
import type { Operation } from '../../src/testing/simulator/workload/operation.js'
import { checkKey } from './linearizability-search.js'
import { shrinkCounterexample } from './linearizability-shrink.js'

export type { Operation }

/** The result of {@link checkLinearizability}. `'legal'` means that the history is linearizable. */
export type LinearizabilityVerdict =
  | { readonly kind: 'legal' }
  /** `counterexample` is a small subset of the key's operations for which no valid order exists. */
  | { readonly kind: 'illegal'; readonly key: string; readonly counterexample: readonly Operation[] }
  /** The step limit was reached for these keys, and no other key is illegal. */
  | { readonly kind: 'undecided'; readonly keys: readonly string[] }

/** The options of {@link checkLinearizability}. */
export interface LinearizabilityOptions {
  /**
   * The maximum number of search steps per key, after which the key is reported as undecided.
   * @defaultValue 20,000,000
   */
  readonly maxSteps?: number
}

/**
 * Checks whether a history is linearizable: whether some order of its operations is consistent with real time and with
 * what every client saw (Herlihy and Wing 1990). All keys start out absent. Keys are independent, so each is checked
 * separately, using Wing and Gong's search in Lowe's just-in-time form (2017) with memoisation.
 *
 * @throws HoldfastError `INVALID_ARGUMENT` if an operation is malformed.
 * @example
 * ```ts
 * const verdict = checkLinearizability(operations)
 * if (verdict.kind === 'illegal') console.log(describeOperations(verdict.counterexample))
 * ```
 */
export function checkLinearizability(
  operations: readonly Operation[],
  options: LinearizabilityOptions = {},
): LinearizabilityVerdict {
  expectOperations(operations)
  expectArgument('the options', options, 'an object')
  expectArgument('maxSteps', options.maxSteps, 'a number or undefined')
  const maxSteps = options.maxSteps ?? 20_000_000
  const undecided: string[] = []
  for (const [key, history] of byKey(operations)) {
    const result = checkKey(history, maxSteps)
    if (result === 'undecided') undecided.push(key)
    if (result === 'illegal') return { kind: 'illegal', key, counterexample: shrinkCounterexample(history, maxSteps) }
  }
  return undecided.length > 0 ? { kind: 'undecided', keys: undecided } : { kind: 'legal' }
}

/** @throws HoldfastError INVALID_ARGUMENT, which names the first invalid operation. */
export function expectOperations(operations: unknown): void {
  expectArgument('operations', operations, 'an array')
  const invalidIndex = (operations as unknown[]).findIndex((operation) => !isOperation(operation))
  if (invalidIndex < 0) return
  const expected = `an operation: client, key, op (${OPS.join(', ')}), status (${STATUSES.join(', ')}), invoke, and complete not before that`
  throw invalidArgument(`operations[${invalidIndex}]`, (operations as unknown[])[invalidIndex], expected)
}

const OPS: readonly Operation['op'][] = ['put', 'get', 'delete', 'cas']
const STATUSES: readonly Operation['status'][] = ['ok', 'fail', 'info']

function isOperation(candidate: unknown): boolean {
  if (typeof candidate !== 'object' || candidate === null) return false
  const { client, complete, expect, found, invoke, key, op, result, status, value } = candidate as Record<
    string,
    unknown
  >
  const isTimed = typeof invoke === 'number' && typeof complete === 'number'
  const isNamed = typeof key === 'string' && (typeof client === 'string' || typeof client === 'number')
  const isPlain = [value, expect, result, found].every(
    (field) => field === null || ['string', 'boolean', 'undefined'].includes(typeof field),
  )
  const isKnown = OPS.some((name) => name === op) && STATUSES.some((name) => name === status)
  return isKnown && isNamed && isPlain && isTimed && (status === 'info' || invoke <= complete)
}

/**
 * Formats operations for people, one per line, in order of invocation.
 * @throws HoldfastError `INVALID_ARGUMENT` if an operation is malformed.
 */
export function describeOperations(operations: readonly Operation[]): string {
  expectOperations(operations)
  return [...operations]
    .sort((a, b) => a.invoke - b.invoke)
    .map((operation) => `  ${describeOperation(operation)}`)
    .join('\n')
}

function describeOperation(operation: Operation): string {
  const end = operation.status === 'info' ? '…' : operation.complete
  return `[${operation.invoke} ${end}] client ${operation.client}: ${describeCall(operation)} ${operation.status}`
}

function describeCall(operation: Operation): string {
  switch (operation.op) {
    case 'put':
      return `put ${operation.key} = ${operation.value}`
    case 'get':
      return `get ${operation.key} -> ${operation.status === 'ok' ? operation.result : '?'}`
    case 'delete':
      return `delete ${operation.key} -> ${operation.status === 'ok' ? operation.result : '?'}`
    case 'cas': {
      const outcome = operation.status === 'ok' ? operation.result : '?'
      const found = operation.found === undefined ? '' : ` (found ${operation.found})`
      return `cas ${operation.key}: ${operation.expect} to ${operation.value} -> ${outcome}${found}`
    }
  }
}

function byKey(operations: readonly Operation[]): Map<string, Operation[]> {
  const keys = new Map<string, Operation[]>()
  for (const operation of operations) {
    const history = keys.get(operation.key)
    if (history === undefined) keys.set(operation.key, [operation])
    else history.push(operation)
  }
  return keys
}
