import type { Span } from '../../../common/base/descriptor.js'
import type { Key, StorageId, Version } from '../../../common/base/ids.js'
import type { Limits } from '../../../common/base/limits.js'
import type { StateRecord } from '../../kv/types.js'
import type { DbRow } from '../types.js'
import type { KeyBounds } from './bounds.js'
import { endOfKey, endOfStorage, recordKey, startOfKey } from './keys.js'

/** A decoded record and its row in the database. */
export interface StoredRow {
  readonly put: DbRow
  readonly record: StateRecord
}

export interface CollectWork {
  readonly storage: StorageId
  readonly span: Span
  readonly keys?: readonly Key[]
  readonly gcThreshold: Version
  readonly checkpointVersion: Version
}

interface PassParts {
  readonly limits: Limits
  /** Whether older records of this key may have been deleted before this pass without a sync since. */
  isUnsynced(key: Key): boolean
  /** Whether records may be missing in these bounds. */
  isDamaged(bounds: KeyBounds): boolean
}

/**
 * One pass of collection over the records of a span. For each key it deletes everything older than the newest version
 * at or below the limit, and that version too if it is a tombstone and nothing that it hides can come back. The limit
 * is the floor, but at most the clock of the last checkpoint: so replay still finds what it reads.
 *
 * A tombstone is deleted in the same batch as everything that it hides, or after a sync covers those deletes. Otherwise
 * a power cut could preserve the delete of the tombstone but not that of an older value, and a deleted key would
 * return. A tombstone also stays if records after it may have been lost to damage: only the tombstone shows that the
 * key is deleted.
 */
export class CollectPass {
  readonly #work: CollectWork
  readonly #limit: Version
  readonly #parts: PassParts
  bounds: KeyBounds
  /** Keys whose tombstone had to be left, because what it hides may come back. */
  readonly left: Key[] = []
  #rows = 0
  #key: Key | null = null
  /** The newest version at or below the limit was reached. */
  #found = false
  #tombstone: Uint8Array | null = null
  /** Some of the versions that the tombstone hides were deleted with an earlier piece. */
  #isCut = false
  /** Set when the pass is to end with this key. */
  #last: Key | null = null

  constructor(work: CollectWork, parts: PassParts) {
    const { storage, span } = work
    this.#work = work
    this.#limit = work.gcThreshold < work.checkpointVersion ? work.gcThreshold : work.checkpointVersion
    this.#parts = parts
    const lt = span.end === null ? endOfStorage(storage) : startOfKey(storage, span.end)
    this.bounds = { gte: startOfKey(storage, span.start), lt }
  }

  /** The pass has covered the keys from the span's start to before this one. */
  get end(): Key {
    return this.#key === null ? this.#work.span.start : (`${this.#key}\0` as Key)
  }

  /** Returns the records of a piece that are to be deleted. */
  take(found: readonly StoredRow[]): { victims: Uint8Array[]; finished: boolean } {
    const victims: Uint8Array[] = []
    let ofKey = 0
    let last: Version | null = null
    for (const { put, record } of found) {
      const { key, version, value } = record
      last = version
      if (key !== this.#key) {
        this.#endKey(victims)
        this.#key = key
        ofKey = 0
      }
      if (version > this.#limit) continue
      if (this.#found) {
        victims.push(put.key)
        ofKey++
      } else {
        this.#found = true
        if (value === null) this.#tombstone = put.key
      }
    }
    this.#rows += found.length
    const finished = this.#goOn(found, last, ofKey, victims)
    return { victims, finished }
  }

  /** The key where the next pass begins. */
  get next(): Key | null {
    if (this.#last === null) return null
    const next = `${this.#last}\0` as Key
    const { end } = this.#work.span
    return end !== null && next >= end ? null : next
  }

  #goOn(found: readonly StoredRow[], last: Version | null, ofKey: number, victims: Uint8Array[]): boolean {
    if (
      !isCut(
        found.map(({ put }) => put),
        this.#parts.limits,
      ) ||
      last === null ||
      this.#key === null
    ) {
      this.#endKey(victims)
      return true
    }
    if (ofKey > 0) this.#isCut = true
    const { storage } = this.#work
    const { limits } = this.#parts
    if (limits.exceeds('gcPassRowsMax', this.#rows + 1)) this.#last = this.#key
    const lt = this.#last === null ? this.bounds.lt : endOfKey(storage, this.#last)
    const version = this.#found ? last - 1 : this.#limit
    this.bounds = version < 0 ? { gte: lt, lt } : { gte: recordKey(storage, this.#key, version as Version), lt }
    return false
  }

  #endKey(victims: Uint8Array[]): void {
    if (this.#tombstone !== null && this.#isInFrontOfDamage(this.#tombstone)) this.#tombstone = null
    const isSafe = this.#tombstone !== null && !this.#isCut && !this.#parts.isUnsynced(this.#key!)
    if (isSafe) victims.push(this.#tombstone!)
    else if (this.#tombstone !== null) this.left.push(this.#key!)
    this.#found = false
    this.#tombstone = null
    this.#isCut = false
  }

  #isInFrontOfDamage(tombstone: Uint8Array): boolean {
    return this.#parts.isDamaged({ gte: tombstone, lt: endOfKey(this.#work.storage, this.#key!) })
  }
}

/** The piece is full, so there may be more records after it. */
export function isCut(found: readonly DbRow[], limits: Limits): boolean {
  if (limits.exceeds('stateReadRowsMax', found.length + 1)) return true
  let bytes = 0
  for (const { key, value } of found) bytes += key.length + value.length
  return limits.exceeds('stateReadBytesMax', bytes + 1)
}
