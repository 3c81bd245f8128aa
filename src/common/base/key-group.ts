import type { Span } from './descriptor.js'
import type { Key } from './ids.js'
import { KEYSPACES, storedKey } from './keyspace.js'
import { isBefore } from './span.js'
import { nestedEnd } from './tuple.js'

const TUPLES = storedKey(KEYSPACES.tuple, '')

/**
 * Tuple keys whose first element is itself a tuple form a group with all others that begin with the same one. A split
 * never separates the keys of a group, so one batch can always write any of them. Other keys belong to no group.
 *
 * Returns the first key of the group, which has only that element, or null.
 */
export function keyGroupOf(key: Key): Key | null {
  if (!key.startsWith(TUPLES)) return null
  const end = nestedEnd(key, TUPLES.length)
  return end === null ? null : (key.slice(0, end) as Key)
}

/** Whether a split at this key would separate keys of one group. */
export function splitsKeyGroup(at: Key): boolean {
  const group = keyGroupOf(at)
  return group !== null && at.length > group.length
}

/**
 * Where a range with this span is split if `at` was requested: at the start of the key's group, or behind the group if
 * the range begins with it. null: the range has room for this group only.
 */
export function splitPoint(at: Key, span: Span): Key | null {
  const group = keyGroupOf(at)
  if (group === null || at === group) return at
  if (group > span.start) return group
  const next = nextKeyGroup(group)
  return isBefore(next, span.end) ? next : null
}

/** The first key of the lowest possible group behind this one: the same tuple with one more element, null. */
export function nextKeyGroup(group: Key): Key {
  return `${group.slice(0, -1)}\x01\0` as Key
}
