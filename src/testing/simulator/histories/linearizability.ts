import { expectArgument, invalidArgument } from '../../../common/base/arguments.js'
import { checkKey } from './linearizability-search.js'
import { smallestIllegalPiece } from './linearizability-shrink.js'

/**
 * One client's operation on one key. `invoke` and `complete` are positions on a common real-time axis; if the end of
 * one operation equals the start of another, they overlap.
 */
interface Timed {
  readonly client: string | number
  readonly key: string
  readonly invoke: number
  /** Ignored for 'info': such an operation may take effect at any later time, or never. */
  readonly complete: number
  /** 'fail': certainly not applied, which gives no other information. 'info': outcome unknown. */
  readonly status: 'ok' | 'fail' | 'info'
}

export interface PutOperation extends Timed {
  readonly op: 'put'
  readonly value: string
}

export interface GetOperation extends Timed {
  readonly op: 'get'
  /** The value returned; null: absent. Used only if the status is 'ok'. */
  readonly result: string | null
}

export interface DeleteOperation extends Timed {
  readonly op: 'delete'
  /** Whether the key had a value; undefined: unknown. Used only if the status is 'ok'. */
  readonly result?: boolean
}

/** Writes `value` if the key has the value `expect` (null: absent). */
export interface CasOperation extends Timed {
  readonly op: 'cas'
  readonly expect: string | null
  readonly value: string
  /** false: the condition was not met. Used only if the status is 'ok'. */
  readonly result: boolean
  /** The actual value in that case, if the reply contained it. */
  readonly found?: string | null
}

export type Operation = PutOperation | GetOperation | DeleteOperation | CasOperation

export type Verdict =
  | { readonly kind: 'legal' }
  /** `piece`: the smallest part of the key's history found for which no order exists. */
  | { readonly kind: 'illegal'; readonly key: string; readonly piece: readonly Operation[] }
  /** The step limit was reached for these keys, and no other key is illegal. */
  | { readonly kind: 'undecided'; readonly keys: readonly string[] }

export interface CheckOptions {
  /** Limit for the search steps per key. Default 20 million. */
  readonly stepsMax?: number
}

/**
 * Checks whether there is an order of all operations that is consistent with what every client saw (Herlihy and Wing
 * 1990). Keys are independent (locality), so each is checked separately, by Wing and Gong's search in Lowe's
 * just-in-time form (2017) with memoisation. All keys are absent at first.
 */
export function checkLinearizability(operations: readonly Operation[], options: CheckOptions = {}): Verdict {
  expectOperations(operations)
  expectArgument('the options', options, 'an object')
  expectArgument('stepsMax', options.stepsMax, 'a number or nothing')
  const stepsMax = options.stepsMax ?? 20_000_000
  const undecided: string[] = []
  for (const [key, history] of byKey(operations)) {
    const result = checkKey(history, stepsMax)
    if (result === 'undecided') undecided.push(key)
    if (result === 'illegal') return { kind: 'illegal', key, piece: smallestIllegalPiece(history, stepsMax) }
  }
  return undecided.length > 0 ? { kind: 'undecided', keys: undecided } : { kind: 'legal' }
}

/** @throws HoldfastError INVALID_ARGUMENT, which names the first invalid operation. */
export function expectOperations(operations: unknown): void {
  expectArgument('operations', operations, 'an array')
  const odd = (operations as unknown[]).findIndex((operation) => !isOperation(operation))
  if (odd < 0) return
  const expected = `an operation: client, key, op (${OPS.join(', ')}), status (${STATUSES.join(', ')}), invoke, and complete not before that`
  throw invalidArgument(`operations[${odd}]`, (operations as unknown[])[odd], expected)
}

const OPS: readonly Operation['op'][] = ['put', 'get', 'delete', 'cas']
const STATUSES: readonly Operation['status'][] = ['ok', 'fail', 'info']

function isOperation(given: unknown): boolean {
  if (typeof given !== 'object' || given === null) return false
  const { client, complete, expect, found, invoke, key, op, result, status, value } = given as Record<string, unknown>
  const isTimed = typeof invoke === 'number' && typeof complete === 'number'
  const isNamed = typeof key === 'string' && (typeof client === 'string' || typeof client === 'number')
  const isPlain = [value, expect, result, found].every(
    (field) => field === null || ['string', 'boolean', 'undefined'].includes(typeof field),
  )
  const isKnown = OPS.some((name) => name === op) && STATUSES.some((name) => name === status)
  return isKnown && isNamed && isPlain && isTimed && (status === 'info' || invoke <= complete)
}

/** One line per operation, in order of invocation. */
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
