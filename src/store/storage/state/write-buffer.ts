import type { Span } from '../../../common/base/descriptor.js'
import type { Key, StorageId, Version } from '../../../common/base/ids.js'
import { contains } from '../../../common/base/span.js'
import type { StateRecord, StoredValue } from '../../kv/types.js'

/** A record that is written but not yet in LevelDB. The records of one key are linked in the order written. */
export interface BufferedRecord extends StoredValue {
  readonly storage: StorageId
  readonly key: string
  older: BufferedRecord | null
  newer: BufferedRecord | null
}

/**
 * Indexes by key the records that are applied but not yet in LevelDB, so that reads can see them. Records are removed
 * in the order in which they were added.
 */
export class WriteBuffer {
  readonly #newest = new Map<StorageId, Map<string, BufferedRecord>>()

  /** `value` is a copy of the record's value that stays valid after the current loop iteration. */
  add(storage: StorageId, record: StateRecord, value: Uint8Array | null): BufferedRecord {
    let keys = this.#newest.get(storage)
    if (keys === undefined) {
      keys = new Map()
      this.#newest.set(storage, keys)
    }
    const { key, version, codec, expiresAt } = record
    const older = keys.get(key) ?? null
    const added: BufferedRecord = { storage, key, version, codec, value, expiresAt, older, newer: null }
    if (older !== null) older.newer = added
    keys.set(key, added)
    return added
  }

  /** `record` must be the oldest buffered record of its key. */
  remove(record: BufferedRecord): void {
    if (record.newer !== null) {
      record.newer.older = null
      return
    }
    const keys = this.#newest.get(record.storage)!
    keys.delete(record.key)
    if (keys.size === 0) this.#newest.delete(record.storage)
  }

  /** Whether any key of the span is buffered. */
  overlaps({ storage, span }: { storage: StorageId; span: Span }): boolean {
    for (const key of this.#newest.get(storage)?.keys() ?? []) if (contains(span, key as Key)) return true
    return false
  }

  latest({ storage, key }: { storage: StorageId; key: string }): StoredValue | undefined {
    return storedOf(this.#newest.get(storage)?.get(key))
  }

  /** The newest record of the key with version <= upTo. */
  upTo({ storage, key, upTo }: { storage: StorageId; key: string; upTo: Version }): StoredValue | undefined {
    let record = this.#newest.get(storage)?.get(key)
    while (record !== undefined && record.version > upTo) record = record.older ?? undefined
    return storedOf(record)
  }
}

/** Copies the record without its links, which would keep other records in memory. */
function storedOf(record: BufferedRecord | undefined): StoredValue | undefined {
  return record && { version: record.version, value: record.value, codec: record.codec, expiresAt: record.expiresAt }
}
