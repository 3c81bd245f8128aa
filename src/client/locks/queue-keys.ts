import type { Key, Version } from '../../common/base/ids.js'
import { KEYSPACES, splitStoredKey } from '../../common/base/keyspace.js'
import { limits } from '../../common/base/limits.js'
import { encodeTuple } from '../../common/base/tuple.js'
import { QUEUE_SUFFIX, WAITER_NAME_BYTES_MAX, WAITER_NAME_CHARACTERS } from '../../common/base/waiter-keys.js'

// The queue of a lock consists of one row for each waiting client, directly behind the lock's key (decision 0070). It is
// therefore usually in the same range, and covered by the same permission on a prefix.

/** A row's name is a version in 14 hexadecimal digits, and an id that breaks ties. */
const VERSION_DIGITS = 14
const ID_CHARACTERS = WAITER_NAME_CHARACTERS - VERSION_DIGITS

/** The keys of one lock's waiter rows. */
export interface QueueKeys {
  readonly start: Key
  readonly end: Key
  /** The key of a waiter that has arrived at this version. Earlier waiters have lower keys. */
  rowAt(version: Version, randomId: string): Key
}

/** Returns null if the lock's key is so long that the keys of its waiters would exceed the limit. */
export function queueKeysOf(lock: Key): QueueKeys | null {
  const isTuple = splitStoredKey(lock).keyspace === KEYSPACES.tuple
  const start = (lock + (isTuple ? QUEUE_SUFFIX.tuple : QUEUE_SUFFIX.raw)) as Key
  if (start.length + WAITER_NAME_BYTES_MAX > limits.keyBytesMax) return null
  return {
    start,
    end: `${start}\xff` as Key,
    rowAt(version, randomId) {
      const name = version.toString(16).padStart(VERSION_DIGITS, '0') + randomId.slice(0, ID_CHARACTERS)
      return (start + (isTuple ? encodeTuple([name]) : name)) as Key
    },
  }
}
