import type { Span } from './descriptor.js'
import type { Key } from './ids.js'
import { encodeTuple } from './tuple.js'

// The waiters of a lock have rows directly behind its key (decision 0070). They are not the user's data, so scans, counts
// and watches leave them out.

const TAG = '$waiter'
/** What follows the lock's key in the key of a waiter. */
export const QUEUE_SUFFIX = { tuple: encodeTuple([TAG]), raw: `\0${TAG}/` } as const
export const WAITER_NAME_CHARACTERS = 24
/** A tuple adds a byte before and after the name. */
export const WAITER_NAME_BYTES_MAX = WAITER_NAME_CHARACTERS + 2

export function isWaiterKey(key: Key): boolean {
  return (
    key.endsWith(QUEUE_SUFFIX.tuple, key.length - WAITER_NAME_BYTES_MAX) ||
    key.endsWith(QUEUE_SUFFIX.raw, key.length - WAITER_NAME_CHARACTERS)
  )
}

/** Leaves out the rows of lock waiters, unless the span asks for just the queue of a lock. */
export function withoutWaiters<T extends { readonly key: Key }>(rows: readonly T[], span: Span): readonly T[] {
  if (span.start.includes(TAG) && span.end?.includes(TAG)) return rows
  return rows.filter(({ key }) => !isWaiterKey(key))
}
