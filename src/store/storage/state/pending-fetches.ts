import type { StorageId } from '../../../common/base/ids.js'

/**
 * A key that is being read from LevelDB. `isStale` is set if the key is written in the meantime, and the result must
 * then not be cached.
 */
export interface PendingFetch {
  readonly storage: StorageId
  readonly key: string
  isStale: boolean
  /** The number of concurrent reads of the key, which share this object. */
  readers: number
}

/**
 * Tracks the keys being read from LevelDB, so that a slow read cannot overwrite a newer write in the cache.
 *
 * A storage id is the node-local LevelDB key prefix under which one copy of a range's records is stored.
 */
export class PendingFetches {
  readonly #pending = new Map<StorageId, Map<string, PendingFetch>>()

  /** Registers a read of the key. Pass the result to `end` when the read has finished. */
  begin(storage: StorageId, key: string): PendingFetch {
    let keys = this.#pending.get(storage)
    if (keys === undefined) {
      keys = new Map()
      this.#pending.set(storage, keys)
    }
    let fetch = keys.get(key)
    if (fetch === undefined) {
      fetch = { storage, key, isStale: false, readers: 0 }
      keys.set(key, fetch)
    }
    fetch.readers++
    return fetch
  }

  /** Marks pending fetches of a key that was just written as stale. Fetches that begin later see the write. */
  invalidate(storage: StorageId, key: string): void {
    if (this.#pending.size === 0) return
    const fetch = this.#pending.get(storage)?.get(key)
    if (fetch === undefined) return
    fetch.isStale = true
    this.#remove(fetch)
  }

  /** Marks all pending fetches of the storage id as stale. */
  invalidateAll(storage: StorageId): void {
    for (const fetch of this.#pending.get(storage)?.values() ?? []) fetch.isStale = true
    this.#pending.delete(storage)
  }

  end(fetch: PendingFetch): void {
    fetch.readers--
    // A stale fetch was already removed, and a newer fetch of the same key may have taken its place.
    if (fetch.readers === 0 && !fetch.isStale) this.#remove(fetch)
  }

  #remove({ storage, key }: PendingFetch): void {
    const keys = this.#pending.get(storage)
    keys?.delete(key)
    if (keys?.size === 0) this.#pending.delete(storage)
  }
}
