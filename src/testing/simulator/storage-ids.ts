/**
 * A storage id is the four-byte prefix of a physical key in a node's state database. Ids above 0 hold the MVCC records
 * of replicas. Id 0 holds the change logs, which list the changed keys and request outcomes of each applied entry.
 */
export const CHANGE_LOG_STORAGE = 0

/** Returns the storage id of a physical key, which is its first four bytes. */
export function storageOf(key: Uint8Array): number {
  return ((key[0]! << 24) | (key[1]! << 16) | (key[2]! << 8) | key[3]!) >>> 0
}

/** Returns the distinct storage ids of these sorted keys in ascending order, except that of the change log. */
export function storageIdsOf(keys: readonly Uint8Array[]): number[] {
  return [...new Set(keys.map(storageOf))].filter((id) => id !== CHANGE_LOG_STORAGE)
}

export function isInStorage(key: Uint8Array, storage: number | undefined): boolean {
  return storage === undefined || storageOf(key) === storage
}
