import type { Operation } from '../../src/testing/simulator/workload/operation.js'
import { checkKey, type KeyHistory } from './linearizability-search.js'

const CHECKS_MAX = 3_000

/** Shrinks a non-linearizable history of one key to a small subset that is still not linearizable. */
export function shrinkCounterexample(history: KeyHistory, maxSteps: number): readonly Operation[] {
  let checksLeft = CHECKS_MAX
  const isIllegal = (candidate: KeyHistory) => checksLeft-- > 0 && checkKey(candidate, maxSteps) === 'illegal'
  let candidate = weaken(shortestIllegalPrefix(history, isIllegal), isIllegal)
  for (let size = candidate.length >> 1; size >= 1;) {
    const before = candidate.length
    candidate = dropChunks(candidate, size, isIllegal)
    // Repeat size 1 until nothing changes, because removing one operation, such as a read, can make another removable.
    if (size > 1 || candidate.length === before) size >>= 1
  }
  // Report the operations in their original form. Their additional information can only rule out more orders.
  return candidate.map((operation) => originals.get(operation) ?? operation)
}

/** Maps each operation that `weaken` has simplified to its original. */
const originals = new WeakMap<Operation, Operation>()

/**
 * Removes what deletes and conditional writes reveal about the previous value, as long as the history stays illegal.
 * That information makes operations depend on each other, which prevents dropping them.
 */
function weaken(history: KeyHistory, isIllegal: (candidate: KeyHistory) => boolean): KeyHistory {
  const all = history.map(weakened)
  if (isIllegal(all)) return all
  let candidate = history
  for (let index = 0; index < history.length; index++) {
    if (all[index] === history[index]) continue
    const weaker = candidate.with(index, all[index]!)
    if (isIllegal(weaker)) candidate = weaker
  }
  return candidate
}

function weakened(operation: Operation): Operation {
  const weaker = withoutPreviousValue(operation)
  if (weaker !== operation) originals.set(weaker, operation)
  return weaker
}

function withoutPreviousValue(operation: Operation): Operation {
  if (operation.status !== 'ok') return operation
  const { client, key, invoke, complete, status } = operation
  const timed = { client, key, invoke, complete, status }
  if (operation.op === 'delete' && operation.result !== undefined) return { ...timed, op: 'delete' }
  if (operation.op === 'cas' && operation.result) return { ...timed, op: 'put', value: operation.value }
  return operation
}

function dropChunks(history: KeyHistory, size: number, isIllegal: (candidate: KeyHistory) => boolean): KeyHistory {
  let candidate = history
  for (let from = candidate.length - size; from > -size; from -= size) {
    const rest = candidate.filter((_, index) => index < from || index >= from + size)
    const dropped = candidate.slice(Math.max(from, 0), from + size)
    if (mayDrop(dropped, rest) && isIllegal(rest)) candidate = rest
  }
  return candidate
}

/**
 * Finds the shortest illegal prefix by binary search. Writes that are still running at its end count as having an
 * unknown outcome.
 */
function shortestIllegalPrefix(history: KeyHistory, isIllegal: (candidate: KeyHistory) => boolean): KeyHistory {
  const ends = history.filter((operation) => operation.status === 'ok').map((operation) => operation.complete)
  ends.sort((a, b) => a - b)
  let low = 0
  let high = ends.length - 1
  while (low < high) {
    const middle = (low + high) >> 1
    if (isIllegal(prefix(history, ends[middle]!))) high = middle
    else low = middle + 1
  }
  return prefix(history, ends[low]!)
}

function prefix(history: KeyHistory, end: number): Operation[] {
  return history
    .filter((operation) => operation.invoke <= end && operation.status !== 'fail')
    .map((operation) => (operation.complete > end ? { ...operation, status: 'info' as const } : operation))
    .filter((operation) => operation.status === 'ok' || operation.op !== 'get')
}

/**
 * Whether `dropped` can be removed without creating a violation that the original did not have. For example, removing a
 * put but keeping a read of its value would make any history illegal. Removal is safe if no remaining operation saw a
 * value that `dropped` wrote.
 */
function mayDrop(dropped: KeyHistory, rest: KeyHistory): boolean {
  const written = new Set(dropped.map(writtenBy).filter((value) => value !== undefined))
  if (written.size === 0) return true
  return rest.every((operation) => {
    const seen = seenBy(operation)
    return seen !== 'anything' && (seen === undefined || !written.has(seen))
  })
}

/** Returns the value that the operation writes, null for a delete, or undefined if it writes nothing. */
function writtenBy(operation: Operation): string | null | undefined {
  if (operation.op === 'get') return undefined
  const changedNothing = operation.op !== 'put' && operation.status === 'ok' && operation.result === false
  if (changedNothing) return undefined
  return operation.op === 'delete' ? null : operation.value
}

/**
 * Returns the value that the operation observed, undefined if it observed nothing, or 'anything' if it only ruled out
 * one value.
 */
function seenBy(operation: Operation): string | null | undefined | 'anything' {
  switch (operation.op) {
    case 'put':
      return undefined
    case 'get':
      return operation.result
    case 'delete':
      if (operation.status === 'info' || operation.result === undefined) return undefined
      return operation.result ? 'anything' : null
    case 'cas':
      if (operation.status === 'info' || operation.result) return operation.expect
      return operation.found === undefined ? 'anything' : operation.found
  }
}
