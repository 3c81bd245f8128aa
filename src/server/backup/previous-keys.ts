import type { Key, Version } from '../../common/base/ids.js'
import type { BackupInfo } from './catalog.js'
import type { RecordHeader } from './chunks.js'
import type { BackupRepository, ChunkInfo } from './repository.js'
import type { KeySpan } from './source.js'

export interface StoredBackup {
  readonly backup: BackupInfo
  readonly chunks: readonly ChunkInfo[]
}

/** The read position in one backup: the chunks not loaded yet, and the remaining keys of the loaded chunk. */
interface Cursor {
  readonly backup: BackupInfo
  /** This array and `headers` are in descending key order, so that `pop` returns the next element. */
  readonly unread: ChunkInfo[]
  headers: RecordHeader[]
}

/**
 * Iterates over the keys that a span had at the time of the previous backup. An incremental backup compares the cluster
 * with these keys to find what has changed.
 *
 * The keys are merged from `chain`: a full backup followed by its incrementals, oldest first. Only one chunk (data
 * file) per backup is held in memory.
 */
export class PreviousKeys {
  readonly #repository: BackupRepository
  readonly #start: Key
  readonly #cursors: readonly Cursor[]

  constructor(repository: BackupRepository, chain: readonly StoredBackup[], { start, end }: KeySpan) {
    this.#repository = repository
    this.#start = start
    this.#cursors = chain.map(({ backup, chunks }) => ({
      backup,
      unread: chunks.filter(({ first, last }) => last >= start && first < end).reverse(),
      headers: [],
    }))
  }

  /** Returns the versions of the next keys, up to the returned `end` (exclusive), which is at most `limit`. */
  async next(limit: Key): Promise<{ versions: Map<Key, Version>; end: Key }> {
    let end = limit
    for (const cursor of this.#cursors) {
      while (cursor.headers.length === 0 && cursor.unread.length > 0) {
        const headers = await this.#repository.headers(cursor.backup, cursor.unread.pop()!)
        cursor.headers = headers.filter(({ key }) => key >= this.#start).reverse()
      }
      // Stop before this backup's next chunk, which is not loaded yet and may change any key from its first on.
      const unknownFrom = cursor.unread.at(-1)?.first ?? end
      if (unknownFrom < end) end = unknownFrom
    }
    // Later backups override earlier ones. A null size marks a deleted key.
    const versions = new Map<Key, Version>()
    for (const { headers } of this.#cursors) {
      while (headers.length > 0 && headers.at(-1)!.key < end) {
        const { key, version, size } = headers.pop()!
        if (size === null) versions.delete(key)
        else versions.set(key, version)
      }
    }
    return { versions, end }
  }
}
