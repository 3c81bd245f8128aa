import type { Span } from '../../../common/base/descriptor.js'
import type { Key, StorageId, Version } from '../../../common/base/ids.js'
import { contains } from '../../../common/base/span.js'
import type { StateRecord, Stored } from '../../kv/types.js'

/** A record that is written but not yet in LevelDB. The records of one key are linked in the order written. */
export interface OverlayRecord extends Stored {
  readonly storage: StorageId
  readonly key: string
  older: OverlayRecord | null
  newer: OverlayRecord | null
}

/** All records that are written but not yet in LevelDB, by key. They are removed in the order in which they were added. */
export class Overlay {
  readonly #newest = new Map<StorageId, Map<string, OverlayRecord>>()

  /** `value` is the record's value, in memory that stays valid after the turn. */
  add(storage: StorageId, record: StateRecord, value: Uint8Array | null): OverlayRecord {
    let keys = this.#newest.get(storage)
    if (keys === undefined) {
      keys = new Map()
      this.#newest.set(storage, keys)
    }
    const { key, version, codec } = record
    const older = keys.get(key) ?? null
    const added: OverlayRecord = { storage, key, version, codec, value, older, newer: null }
    if (older !== null) older.newer = added
    keys.set(key, added)
    return added
  }

  /** `record` must be the oldest one of its key in the overlay. */
  remove(record: OverlayRecord): void {
    if (record.newer !== null) {
      record.newer.older = null
      return
    }
    const keys = this.#newest.get(record.storage)!
    keys.delete(record.key)
    if (keys.size === 0) this.#newest.delete(record.storage)
  }

  /** Whether the overlay has any key of the span. */
  hasOf({ storage, span }: { storage: StorageId; span: Span }): boolean {
    for (const key of this.#newest.get(storage)?.keys() ?? []) if (contains(span, key as Key)) return true
    return false
  }

  latest({ storage, key }: { storage: StorageId; key: string }): Stored | undefined {
    return storedOf(this.#newest.get(storage)?.get(key))
  }

  /** The newest record of the key with version <= upTo. */
  upTo({ storage, key, upTo }: { storage: StorageId; key: string; upTo: Version }): Stored | undefined {
    let record = this.#newest.get(storage)?.get(key)
    while (record !== undefined && record.version > upTo) record = record.older ?? undefined
    return storedOf(record)
  }
}

/** Without the links, which would keep other records in memory. */
function storedOf(record: OverlayRecord | undefined): Stored | undefined {
  return record && { version: record.version, value: record.value, codec: record.codec }
}
