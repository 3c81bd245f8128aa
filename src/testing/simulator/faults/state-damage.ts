/** Storage id of journal records. */
export const JOURNAL = 0

export function storageOf(key: Uint8Array): number {
  return ((key[0]! << 24) | (key[1]! << 16) | (key[2]! << 8) | key[3]!) >>> 0
}

/** In ascending order, without that of the journal. */
export function storageIdsOf(keys: readonly Uint8Array[]): number[] {
  return [...new Set(keys.map(storageOf))].filter((id) => id !== JOURNAL)
}

export function isOf(key: Uint8Array, storage: number | undefined): boolean {
  return storage === undefined || storageOf(key) === storage
}
