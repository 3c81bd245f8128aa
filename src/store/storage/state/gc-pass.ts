import type { Span } from '../../../common/base/descriptor.js'
import type { Key, StorageId, Version } from '../../../common/base/ids.js'
import type { Limits } from '../../../common/base/limits.js'
import type { StateRecord } from '../../kv/types.js'
import type { DbRow } from '../types.js'
import type { KeyBounds } from './bounds.js'
import { endOfKey, endOfStorage, recordKey, startOfKey } from './keys.js'

/** A decoded record and its row in the database. */
export interface StoredRow {
  readonly row: DbRow
  readonly record: StateRecord
}

export interface GcWork {
  readonly storage: StorageId
  readonly span: Span
  /** If given, only these keys are collected instead of the whole span. */
  readonly keys?: readonly Key[]
  readonly gcThreshold: Version
  /** The version up to which the range's applied state is durable. Replay after a crash starts there. */
  readonly checkpointVersion: Version
}

interface GcPassDeps {
  readonly limits: Limits
  /** Whether an earlier pass may have deleted versions of this key that no sync has covered yet. */
  isUnsynced(key: Key): boolean
  /** Whether records may be missing in these bounds. */
  overlapsGap(bounds: KeyBounds): boolean
}

/**
 * Decides what one pass of MVCC garbage collection deletes from a span. The caller does the I/O: it reads a chunk from
 * `bounds`, passes it to `process`, and repeats until the pass is finished.
 *
 * For each key, the newest version at or below the cutoff is kept and all older ones are deleted. With versions 9, 5
 * and 2 and a cutoff of 7, only version 2 is deleted. The cutoff is the GC threshold, capped at `checkpointVersion` so
 * that replay after a crash still finds what it reads.
 *
 * If that newest version is a tombstone it is deleted too, but only in the same batch as all older versions, or after
 * their deletes are synced. Otherwise a power failure could persist the tombstone's delete but not an older value's,
 * and resurrect the key. A tombstone is also kept if corruption may have destroyed older versions (a "gap"). Without
 * the tombstone, a read could not tell whether the key was deleted or lost.
 */
export class GcPass {
  readonly #work: GcWork
  readonly #cutoff: Version
  readonly #deps: GcPassDeps
  bounds: KeyBounds
  /** Keys whose tombstone was kept because the deletes of their older versions are not synced yet. */
  readonly deferredKeys: Key[] = []
  #rows = 0
  #key: Key | null = null
  /** Whether the current key's newest version at or below the cutoff has been seen. */
  #hasSeenVisible = false
  /** The physical key of that version, if it is a tombstone. */
  #tombstone: Uint8Array | null = null
  /** Whether some versions of the current key were deleted with an earlier chunk, and so in another batch. */
  #hasEarlierDeletes = false
  /** The key with which the pass ends, set once it has used up its row budget. */
  #stopKey: Key | null = null

  constructor(work: GcWork, deps: GcPassDeps) {
    const { storage, span } = work
    this.#work = work
    this.#cutoff = work.gcThreshold < work.checkpointVersion ? work.gcThreshold : work.checkpointVersion
    this.#deps = deps
    const lt = span.end === null ? endOfStorage(storage) : startOfKey(storage, span.end)
    this.bounds = { gte: startOfKey(storage, span.start), lt }
  }

  /** The exclusive end of the keys covered so far. */
  get end(): Key {
    return this.#key === null ? this.#work.span.start : (`${this.#key}\0` as Key)
  }

  /** Takes the next chunk, advances `bounds`, and returns the physical keys to delete. */
  process(chunk: readonly StoredRow[]): { garbage: Uint8Array[]; finished: boolean } {
    const garbage: Uint8Array[] = []
    let deletedOfKey = 0
    let lastVersion: Version | null = null
    for (const { row, record } of chunk) {
      const { key, version, value } = record
      lastVersion = version
      if (key !== this.#key) {
        this.#endKey(garbage)
        this.#key = key
        deletedOfKey = 0
      }
      if (version > this.#cutoff) continue
      if (this.#hasSeenVisible) {
        garbage.push(row.key)
        deletedOfKey++
      } else {
        this.#hasSeenVisible = true
        if (value === null) this.#tombstone = row.key
      }
    }
    this.#rows += chunk.length
    const finished = this.#advance(chunk, lastVersion, deletedOfKey, garbage)
    return { garbage, finished }
  }

  /** The key at which the next pass begins, or null if the span is complete. */
  get next(): Key | null {
    if (this.#stopKey === null) return null
    const next = `${this.#stopKey}\0` as Key
    const { end } = this.#work.span
    return end !== null && next >= end ? null : next
  }

  /** Moves `bounds` past the chunk. Returns true if the pass is finished. */
  #advance(
    chunk: readonly StoredRow[],
    lastVersion: Version | null,
    deletedOfKey: number,
    garbage: Uint8Array[],
  ): boolean {
    if (
      !isChunkFull(
        chunk.map(({ row }) => row),
        this.#deps.limits,
      ) ||
      lastVersion === null ||
      this.#key === null
    ) {
      this.#endKey(garbage)
      return true
    }
    if (deletedOfKey > 0) this.#hasEarlierDeletes = true
    const { storage } = this.#work
    const { limits } = this.#deps
    if (limits.exceeds('gcPassRowsMax', this.#rows + 1)) this.#stopKey = this.#key
    const lt = this.#stopKey === null ? this.bounds.lt : endOfKey(storage, this.#stopKey)
    // Continue within the current key: at its next older version or, if all so far were too new, directly at the
    // cutoff.
    const version = this.#hasSeenVisible ? lastVersion - 1 : this.#cutoff
    this.bounds = version < 0 ? { gte: lt, lt } : { gte: recordKey(storage, this.#key, version as Version), lt }
    return false
  }

  /** Finishes the current key, and adds its tombstone to `garbage` if that is safe (see the class comment). */
  #endKey(garbage: Uint8Array[]): void {
    if (this.#tombstone !== null && this.#precedesGap(this.#tombstone)) this.#tombstone = null
    const isSafe = this.#tombstone !== null && !this.#hasEarlierDeletes && !this.#deps.isUnsynced(this.#key!)
    if (isSafe) garbage.push(this.#tombstone!)
    else if (this.#tombstone !== null) this.deferredKeys.push(this.#key!)
    this.#hasSeenVisible = false
    this.#tombstone = null
    this.#hasEarlierDeletes = false
  }

  #precedesGap(tombstone: Uint8Array): boolean {
    return this.#deps.overlapsGap({ gte: tombstone, lt: endOfKey(this.#work.storage, this.#key!) })
  }
}

/** Whether a read hit its row or byte limit, so that more rows may follow. */
export function isChunkFull(chunk: readonly DbRow[], limits: Limits): boolean {
  if (limits.exceeds('stateReadRowsMax', chunk.length + 1)) return true
  let bytes = 0
  for (const { key, value } of chunk) bytes += key.length + value.length
  return limits.exceeds('stateReadBytesMax', bytes + 1)
}
