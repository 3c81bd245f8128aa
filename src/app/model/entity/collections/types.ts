/** The public types of collections. */
import type { Duration } from '../../../../common/base/duration.js'
import type { Schema } from '../../../../common/base/schema.js'
import type { Immutable } from '../immutable.js'

/**
 * A set of rows that each entity of a type owns outside its state, as returned by {@link collection}. `Key` has the
 * values of a row's key, and `New` is what `append` takes.
 * @experimental
 */
export interface Collection<Row = unknown, Key extends readonly unknown[] = readonly unknown[], New = unknown> {
  /** The name of the collection. */
  readonly name: string
  /** Checks each row that is written. */
  readonly schema: Schema
  /** The fields that identify and sort the rows. */
  readonly key: readonly string[]
  /** How long a row lasts after it was last written, in milliseconds, or null if it stays. */
  readonly ttlMs: number | null
  /** Names the row with this key, for the option `reads`. */
  at(key: Key): RowRef
  /** Carries the type parameters for the compiler. It is undefined at run time. @diagnostic */
  readonly types?: { readonly row: Row; readonly key: Key; readonly new: New }
}

/** The options of {@link collection}. @experimental */
export interface CollectionOptions<Row = unknown, Fields = readonly string[]> {
  /** Checks each row that is written, apart from its `seq`. It may have no defaults or transforms: a row is stored as given. */
  readonly schema: Schema<Row>
  /** The fields that identify and sort the rows. If the last is `'seq'`, `append` fills it in. They can never change. */
  readonly key: Fields
  /**
   * How long a row lasts after it was last written, at least a second. If you change it, rows keep their deadlines.
   * @defaultValue rows stay until they or their entity are deleted
   */
  readonly ttl?: Duration | undefined
}

/** A row as it is read. @experimental */
export type CollectionRow<Row> = Row & {
  /** The `ctx.nowMs` from which the row is gone. It is missing if the row was written without a `ttl`. */
  readonly $expiresAt?: number
}

/** The name of one row, as returned by {@link Collection.at}. @experimental */
export interface RowRef {
  /** The collection of the row. */
  readonly collection: Collection
  /** The values of its key. */
  readonly key: readonly unknown[]
}

/**
 * One entity's rows in a collection, as a handler sees them. Its writes commit with the handler's events, or not at all.
 * A row has at most 64 KiB, and its key 2 KiB. A handler writes at most 2,000 rows or 512 KiB, or fails with `TOO_LARGE`.
 * @experimental
 */
export interface Rows<Row, Key, New> {
  /** Returns a row, frozen. The handler fails unless its function in `reads` lists the row, or it has written the row itself. */
  get(key: Key): Immutable<CollectionRow<Row>> | undefined
  /** Adds a row, or replaces the one with the same key. Its `ttl` starts again. */
  put(row: Immutable<Row>): void
  /** Deletes the row with this key, if there is one. */
  delete(key: Key): void
  /** Adds a row to a collection whose key ends with `seq`. Returns that number, which is 1, 2, 3 and so on. */
  append(row: New): number
}

/** The first argument of a function in `reads`. It has the values that the handler will have. @experimental */
export interface ReadContext<S> {
  /** The entity's id. */
  readonly id: string
  /** See {@link EntityContext.caller}. */
  readonly caller: string | null
  /** The entity's state. */
  readonly state: Immutable<S>
  /** See {@link EntityContext.nowMs}. Round it for a key, as to a day. */
  readonly nowMs: number
}

/** The values of a row's `Fields`. @inline */
export type KeyOf<Row, Fields> = { readonly [At in keyof Fields]: Row[Fields[At] & keyof Row] }
