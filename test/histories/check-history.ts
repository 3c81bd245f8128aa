import { type ExpectedType, expectOptions } from '../../src/common/base/arguments.js'
import type { Operation } from '../../src/testing/simulator/workload/operation.js'
import {
  checkLinearizability,
  expectOperations,
  type LinearizabilityOptions,
  type LinearizabilityVerdict,
} from './linearizability.js'

/** Minimum requirements for a history, so that the result "legal" is meaningful. */
export interface HistoryRequirements extends LinearizabilityOptions {
  /**
   * The minimum number of successful operations.
   * @defaultValue 1
   */
  readonly minSuccessful?: number
  /**
   * At least `keys` keys must have at least `ok` successful operations each.
   * @defaultValue `{ keys: 1, ok: 1 }`
   */
  readonly minBusyKeys?: { readonly keys: number; readonly ok: number }
  /**
   * The minimum fraction of successful operations that are reads, from 0 to 1.
   * @defaultValue 0.1
   */
  readonly minReadRatio?: number
  /**
   * The minimum fraction of successful reads that found a value, from 0 to 1.
   * @defaultValue 0.1
   */
  readonly minFoundRatio?: number
  /**
   * The minimum fraction of writes whose outcome is unknown, from 0 to 1. Failed writes are not counted.
   * @defaultValue 0
   */
  readonly minUnknownRatio?: number
}

const expected = {
  minSuccessful: 'a number or undefined',
  minBusyKeys: 'an object or undefined',
  minReadRatio: 'a number or undefined',
  minFoundRatio: 'a number or undefined',
  minUnknownRatio: 'a number or undefined',
  maxSteps: 'a number or undefined',
} satisfies Readonly<Record<keyof HistoryRequirements, ExpectedType>>

/** Why {@link checkHistory} rejected a history as malformed or too weak to prove anything. */
export type HistoryRejectionReason =
  | 'TOO_FEW_OK'
  | 'TOO_FEW_BUSY_KEYS'
  | 'TOO_FEW_READS'
  | 'READS_SAW_NOTHING'
  | 'TOO_FEW_UNKNOWN'
  /** A client made two concurrent calls, or kept its id after a write of unknown outcome. */
  | 'CLIENT_OVERLAPS'
  /** Two writes of the same value to the same key: a read of it would not show which one it saw. */
  | 'VALUES_NOT_UNIQUE'

/** The result of {@link checkHistory}. */
export type HistoryVerdict =
  | LinearizabilityVerdict
  /** The history was not checked. `message` explains the `reason` in words. */
  | { readonly kind: 'rejected'; readonly reason: HistoryRejectionReason; readonly message: string }

/**
 * Like {@link checkLinearizability}, but first rejects histories that prove too little. For example, a run in which
 * nothing succeeded is trivially linearizable. Operations of one client that start at the same time count as one
 * multi-key call.
 *
 * @throws HoldfastError `INVALID_ARGUMENT` if an operation or a requirement is malformed.
 * @example
 * ```ts
 * expect(checkHistory(operations, { minSuccessful: 1000 })).toEqual({ kind: 'legal' })
 * ```
 */
export function checkHistory(operations: readonly Operation[], requirements: HistoryRequirements = {}): HistoryVerdict {
  return validateHistory(operations, requirements) ?? checkLinearizability(operations, requirements)
}

/**
 * Returns the rejection that {@link checkHistory} would return for this history, or null. It does not check
 * linearizability.
 * @throws HoldfastError `INVALID_ARGUMENT` if an operation or a requirement is malformed.
 */
export function validateHistory(
  operations: readonly Operation[],
  requirements: HistoryRequirements = {},
): (HistoryVerdict & { readonly kind: 'rejected' }) | null {
  expectOperations(operations)
  expectOptions(requirements, expected)
  if (requirements.minBusyKeys !== undefined)
    expectOptions(requirements.minBusyKeys, { keys: 'a number', ok: 'a number' })
  return checkWellFormed(operations) ?? checkRequirements(operations, requirements)
}

function rejection(reason: HistoryRejectionReason, message: string): HistoryVerdict & { readonly kind: 'rejected' } {
  return { kind: 'rejected', reason, message }
}

function checkWellFormed(operations: readonly Operation[]): ReturnType<typeof validateHistory> {
  const overlap = findClientOverlap(operations)
  if (overlap !== null) return rejection('CLIENT_OVERLAPS', overlap)
  const written = new Set<string>()
  for (const operation of operations) {
    if (operation.op !== 'put' && operation.op !== 'cas') continue
    const name = JSON.stringify([operation.key, operation.value])
    if (written.has(name)) {
      return rejection('VALUES_NOT_UNIQUE', `'${operation.value}' was written to ${operation.key} more than once`)
    }
    written.add(name)
  }
  return null
}

function findClientOverlap(operations: readonly Operation[]): string | null {
  const latest = new Map<string | number, { readonly invoke: number; end: number }>()
  for (const { client, invoke, complete, status, op, key } of [...operations].sort((a, b) => a.invoke - b.invoke)) {
    const end = status === 'info' && op !== 'get' ? Number.POSITIVE_INFINITY : complete
    const before = latest.get(client)
    if (before === undefined || (invoke >= before.end && invoke !== before.invoke)) latest.set(client, { invoke, end })
    else if (invoke === before.invoke) before.end = Math.max(before.end, end)
    else
      return `client ${client} started its ${op} of ${key} at ${invoke}, before the operation that it started at ${before.invoke} had ended`
  }
  return null
}

function checkRequirements(
  operations: readonly Operation[],
  requirements: HistoryRequirements,
): ReturnType<typeof validateHistory> {
  const { minSuccessful = 1, minBusyKeys = { keys: 1, ok: 1 } } = requirements
  const { minReadRatio = 0.1, minFoundRatio = 0.1, minUnknownRatio = 0 } = requirements
  const ok = operations.filter(({ status }) => status === 'ok')
  if (ok.length < minSuccessful)
    return rejection('TOO_FEW_OK', `only ${ok.length} operations succeeded; expected at least ${minSuccessful}`)
  const perKey = new Map<string, number>()
  for (const { key } of ok) perKey.set(key, (perKey.get(key) ?? 0) + 1)
  const busy = [...perKey.values()].filter((count) => count >= minBusyKeys.ok).length
  if (busy < minBusyKeys.keys) {
    const wanted = `keys have ${minBusyKeys.ok} successful operations; expected at least ${minBusyKeys.keys} such keys`
    return rejection('TOO_FEW_BUSY_KEYS', `${busy} ${wanted}`)
  }
  const reads = ok.filter(({ op }) => op === 'get')
  if (reads.length === 0 || reads.length < minReadRatio * ok.length) {
    return rejection('TOO_FEW_READS', `${reads.length} reads among ${ok.length} operations`)
  }
  const found = reads.filter((read) => read.op === 'get' && read.result !== null)
  if (found.length < Math.max(1, minFoundRatio * reads.length)) {
    return rejection('READS_SAW_NOTHING', `${found.length} of ${reads.length} reads found a value`)
  }
  const writes = operations.filter(({ op, status }) => op !== 'get' && status !== 'fail')
  const unknown = writes.filter(({ status }) => status === 'info')
  if (unknown.length < minUnknownRatio * writes.length) {
    return rejection('TOO_FEW_UNKNOWN', `${unknown.length} of ${writes.length} writes of unknown outcome`)
  }
  return null
}
