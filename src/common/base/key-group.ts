import type { Span } from './descriptor.js'
import type { Key } from './ids.js'
import { KEYSPACES, storedKey } from './keyspace.js'
import { isBefore } from './span.js'
import { nestedEnd } from './tuple.js'

const TUPLES = storedKey(KEYSPACES.tuple, '')

/**
 * Returns the first key of the key group that contains `key`, or null if the key is in no group.
 *
 * A key group consists of all tuple keys that begin with the same nested tuple, such as `[['cart', 7], …]`. A split
 * never separates the keys of a group, so one atomic batch can always write any of them.
 */
export function keyGroupOf(key: Key): Key | null {
  if (!key.startsWith(TUPLES)) return null
  const end = nestedEnd(key, TUPLES.length)
  return end === null ? null : (key.slice(0, end) as Key)
}

/** Whether a split at this key would separate keys of one group. */
export function splitsKeyGroup(splitKey: Key): boolean {
  const group = keyGroupOf(splitKey)
  return group !== null && splitKey.length > group.length
}

/**
 * Adjusts a requested split key so that it does not divide a key group. Returns the start of the key's group, or the
 * start of the next group if the range begins with this one. Returns null if the span covers only this group.
 */
export function splitPoint(splitKey: Key, span: Span): Key | null {
  const group = keyGroupOf(splitKey)
  if (group === null || splitKey === group) return splitKey
  if (group > span.start) return group
  const next = nextKeyGroup(group)
  return isBefore(next, span.end) ? next : null
}

/** The first key of the lowest possible group after this one, which is the same tuple with null appended. */
export function nextKeyGroup(group: Key): Key {
  return `${group.slice(0, -1)}\x01\0` as Key
}
