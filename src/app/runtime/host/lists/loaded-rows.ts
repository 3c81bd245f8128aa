/**
 * The first rows of a list, as they were at one version of the store. "First" and "after" refer to the list's order,
 * which may be the reverse of that of its keys.
 *
 * A watcher sees the list's first page, and all further rows up to a key, which is called `through`. That is null for a
 * watcher who has not asked for more.
 */

import type { Key } from '../../../../common/base/ids.js'
import type { BoundedSpan } from '../../../../common/base/index-keys.js'
import { visibleFields } from '../../../model/entity/collections/as-index.js'
import type { IndexSpec } from '../../../model/entity/indexes/definition.js'
import type { AppLimits } from '../../../model/entity/limits.js'
import { decode } from '../../../model/entity/values/values.js'

export interface ListShape {
  /** The keys of the whole list. */
  readonly span: BoundedSpan
  readonly reverse: boolean
  /** The number of rows of a page. */
  readonly limit: number
  readonly limits: AppLimits
  /** Says which fields of a collection's rows the list has. */
  readonly index?: IndexSpec
}

/** A stored entry of the index, or its deletion. */
interface KeyChange {
  readonly key: Key
  readonly value: Uint8Array | null
}

interface Entry {
  readonly key: Key
  readonly row: unknown
  readonly bytes: number
}

/** What follows the loaded rows. */
type Rest =
  | { readonly kind: 'nothing' }
  | { readonly kind: 'unread' }
  | {
      readonly kind: 'rows'
      /** All rows up to this key are loaded. */
      readonly last: Key
      /** A later key that has a row. Until that is deleted, no change after `last` matters to anybody. */
      readonly next: Key
      /** Whether more rows were wanted, but exceed the limits of a list. */
      readonly isFull: boolean
    }

/** What one watcher sees. */
export interface VisibleRows {
  readonly rows: unknown[]
  /** The key after which the list continues, or null if these are all its rows. */
  readonly last: Key | null
  readonly isFull: boolean
}

/** It is immutable. A row that has not changed keeps its identity, so comparing two versions does not read it. */
export class LoadedRows {
  readonly #shape: ListShape
  readonly #entries: readonly Entry[]
  readonly #rest: Rest

  constructor(shape: ListShape, entries: readonly Entry[] = [], rest: Rest = { kind: 'unread' }) {
    this.#shape = shape
    this.#entries = entries
    this.#rest = rest
  }

  get length(): number {
    return this.#entries.length
  }

  get bytes(): number {
    return this.#entries.reduce((sum, { bytes }) => sum + bytes, 0)
  }

  /** The keys on which these rows depend. */
  get span(): BoundedSpan {
    const { span, reverse } = this.#shape
    if (this.#rest.kind !== 'rows') return span
    const { next } = this.#rest
    return reverse ? { start: next, end: span.end } : { start: span.start, end: `${next}\0` as Key }
  }

  /** The keys after the last row. */
  get unreadSpan(): BoundedSpan {
    const { span, reverse } = this.#shape
    const last = this.#entries.at(-1)?.key
    if (last === undefined) return span
    return reverse ? { start: span.start, end: last } : { start: `${last}\0` as Key, end: span.end }
  }

  /** Returns whichever comes later in the list. */
  later<T extends Key | null>(key: T, other: Key | null): T | Key {
    return other !== null && (key === null || this.#isAfter(other, key)) ? other : key
  }

  /** Whether a watcher can be answered from these rows. */
  covers(through: Key | null): boolean {
    return !this.#lacksRows(through) || (this.#rest.kind === 'rows' && this.#rest.isFull)
  }

  isAffectedBy(change: KeyChange): boolean {
    return this.#isLoaded(change.key) || this.#deletesNext(change)
  }

  /** Applies all changes of `span` up to a later version. */
  withChanges(changes: readonly KeyChange[]): LoadedRows {
    const values = new Map(changes.filter(({ key }) => this.#isLoaded(key)).map(({ key, value }) => [key, value]))
    const entries = this.#entries.filter(({ key }) => !values.has(key))
    for (const [key, value] of values) if (value !== null) entries.push(entryOf({ key, value }, this.#shape))
    entries.sort((a, b) => (this.#isAfter(a.key, b.key) ? 1 : -1))
    const hasLostNext = changes.some((change) => this.#deletesNext(change))
    return new LoadedRows(this.#shape, entries, hasLostNext ? { kind: 'unread' } : this.#rest)
  }

  /** Appends the first rows of `unreadSpan`. */
  withRows(rows: readonly { readonly key: Key; readonly value: Uint8Array }[]): LoadedRows {
    return new LoadedRows(this.#shape, [...this.#entries, ...rows.map((row) => entryOf(row, this.#shape))])
  }

  /** Records that `unreadSpan` is empty. */
  completed(): LoadedRows {
    return new LoadedRows(this.#shape, this.#entries, { kind: 'nothing' })
  }

  /** Keeps just what the watcher sees who has loaded the most. Returns null if more rows must be read first. */
  trimmedTo(through: Key | null): LoadedRows | null {
    const length = this.#countVisible(through)
    const firstHidden = this.#entries[length]
    if (firstHidden !== undefined)
      return this.#cutAt(length, { through, next: firstHidden.key, isFull: this.#isWanted(length, through) })
    if (this.#rest.kind === 'nothing') return this
    if (this.#rest.kind === 'unread') return null
    const wantsMore = this.#lacksRows(through)
    if (wantsMore && this.#hasRoomAfter({ rows: length, bytes: this.bytes })) return null
    return this.#cutAt(length, { through, next: this.#rest.next, isFull: wantsMore })
  }

  /** Counts the leading rows that have not changed since an earlier version. */
  countSharedWith(earlier: LoadedRows): number {
    const firstChanged = this.#entries.findIndex((entry, at) => entry !== earlier.#entries[at])
    return firstChanged === -1 ? this.#entries.length : firstChanged
  }

  /** These rows must have been trimmed, and cover `through`. */
  visibleTo(through: Key | null): VisibleRows {
    const entries = this.#entries.slice(0, this.#countVisible(through))
    const rows = entries.map(({ row }) => row)
    const hasAll = entries.length === this.#entries.length
    if (hasAll && this.#rest.kind === 'nothing') return { rows, last: null, isFull: false }
    const isFull = hasAll && this.#lacksRows(through)
    return { rows, last: this.later(entries.at(-1)!.key, isFull ? null : through), isFull }
  }

  #cutAt(length: number, { through, next, isFull }: { through: Key | null; next: Key; isFull: boolean }): LoadedRows {
    const entries = this.#entries.slice(0, length)
    const last = this.later(entries.at(-1)!.key, isFull ? null : through)
    return new LoadedRows(this.#shape, entries, { kind: 'rows', last, next, isFull })
  }

  #countVisible(through: Key | null): number {
    let bytes = 0
    for (const [at, entry] of this.#entries.entries()) {
      if (!this.#isWanted(at, through) || !this.#hasRoomAfter({ rows: at, bytes })) return at
      bytes += entry.bytes
    }
    return this.#entries.length
  }

  /** Whether a list of this size may get another row. */
  #hasRoomAfter({ rows, bytes }: { rows: number; bytes: number }): boolean {
    const { limits } = this.#shape
    return !limits.exceeds('listRowsMax', rows + 1) && !limits.exceeds('listBytesMax', bytes)
  }

  #isWanted(at: number, through: Key | null): boolean {
    return at < this.#shape.limit || (through !== null && !this.#isAfter(this.#entries[at]!.key, through))
  }

  /** Whether a watcher may want rows that are not loaded. */
  #lacksRows(through: Key | null): boolean {
    if (this.#rest.kind !== 'rows') return this.#rest.kind === 'unread'
    return this.#entries.length < this.#shape.limit || (through !== null && !this.#isLoaded(through))
  }

  #isLoaded(key: Key): boolean {
    return this.#rest.kind !== 'rows' || !this.#isAfter(key, this.#rest.last)
  }

  #deletesNext({ key, value }: KeyChange): boolean {
    return value === null && this.#rest.kind === 'rows' && key === this.#rest.next
  }

  #isAfter(key: Key, other: Key): boolean {
    return this.#shape.reverse ? key < other : key > other
  }
}

function entryOf({ key, value }: { readonly key: Key; readonly value: Uint8Array }, { index }: ListShape): Entry {
  return { key, row: index ? visibleFields(index, decode(value)) : decode(value), bytes: value.length }
}
