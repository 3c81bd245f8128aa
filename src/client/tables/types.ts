import type { Schema } from '../../common/base/schema.js'
import type { TupleElement } from '../../common/base/tuple.js'
import type { SpanOptions } from '../scans/spans.js'
import type { Snapshot, Transaction, TransactionOptions } from '../transactions/types.js'
import type { Holdfast } from '../types.js'

/** The fields of `Row` whose values can be part of a key. */
export type KeyField<Row> = {
  [Name in keyof Row & string]: NonNullable<Row[Name]> extends TupleElement | Date ? Name : never
}[keyof Row & string]

/** The values of some fields of a row, in order. */
export type ValuesOf<Row, Fields extends readonly unknown[]> = {
  readonly [At in keyof Fields]: NonNullable<Row[Fields[At] & keyof Row]>
}

/** A secondary index. A row is not in the index if one of these fields is null or missing. */
export interface IndexDefinition<Row> {
  /** The fields by which the index is sorted. A Date is sorted as its milliseconds. */
  readonly on: readonly KeyField<Row>[]
  /**
   * Refuses a second row with the same values.
   *
   * @defaultValue false
   */
  readonly unique?: boolean
}

/** The indexes of a table, by name. */
export type IndexDefinitions<Row> = Readonly<Record<string, IndexDefinition<Row>>>

/** The second argument of {@link table}. */
export interface TableDefinition<Row, Key, Indexes> {
  /** The fields of the primary key. They cannot be changed once the table exists. */
  readonly key: Key
  /**
   * The secondary indexes by name. They take effect when {@link Table.migrate} builds them.
   *
   * @defaultValue none
   */
  readonly indexes?: Indexes
  /**
   * Validates each row that is written. The schema's output is stored, and is not validated again when it is read.
   *
   * @defaultValue no validation
   */
  readonly schema?: Schema<Row>
}

/** Selects rows by the leading fields of a key or index. If several bounds are given, all apply. */
export interface RowQuery<Values extends readonly unknown[]> {
  /** Only rows whose leading fields have these values. */
  readonly prefix?: Partial<Values>
  /** The inclusive lower bound, from the first field on. */
  readonly start?: Partial<Values>
  /** The exclusive upper bound, from the first field on. */
  readonly end?: Partial<Values>
  /**
   * Returns rows in descending order.
   *
   * @defaultValue false
   */
  readonly reverse?: boolean | undefined
  /**
   * The maximum number of rows. A page can have at most 500.
   *
   * @defaultValue unlimited for `scan`, and 100 for `scanPage`
   */
  readonly limit?: number
  /** Continues after the page that returned this cursor. */
  readonly cursor?: string | null | undefined
}

/** One page of rows. */
export interface RowPage<Row> {
  /** The rows, in order. */
  readonly rows: Row[]
  /** The `cursor` of the next page, or null after the last. It is URL-safe, and reveals the last row's keys. */
  readonly cursor: string | null
}

/** Reads rows in the order of the primary key or of an index. */
export interface RowScanner<Row, Values extends readonly unknown[]> {
  /**
   * Iterates over rows, all read at one point in time.
   *
   * @throws HoldfastError `COMPACTED` outside a transaction, if the loop runs for a day or pauses for an hour.
   */
  scan(query?: RowQuery<Values>): AsyncIterable<Row>
  /** Returns one page of rows, all read at one point in time, and a cursor for the next. */
  scanPage(query?: RowQuery<Values>): Promise<RowPage<Row>>
}

/** Reads rows by the primary key or by a unique index. */
export interface UniqueIndex<Row, Values extends readonly unknown[]> extends RowScanner<Row, Values> {
  /** Returns the row with these values, or undefined if there is none. */
  get(values: Values): Promise<Row | undefined>
}

/** The reads of a table. They fail with `FAILED_PRECONDITION` if {@link Table.migrate} has not created what they need. */
export interface TableReader<Row, Key extends readonly unknown[], Indexes extends IndexDefinitions<Row>>
  extends UniqueIndex<Row, ValuesOf<Row, Key>> {
  /** The secondary indexes by name. */
  readonly index: {
    readonly [Name in keyof Indexes]: Indexes[Name] extends { readonly unique: true }
      ? UniqueIndex<Row, ValuesOf<Row, Indexes[Name]['on']>>
      : RowScanner<Row, ValuesOf<Row, Indexes[Name]['on']>>
  }
}

/**
 * The reads and writes of a table. A write changes a row and its index entries atomically, and must be awaited even in
 * a transaction. If it fails, because the row is invalid or `insert` finds its key taken, it has changed nothing, and the
 * transaction may continue.
 *
 * Unique indexes are checked when the transaction commits, so rows can swap their values. If two rows still share values
 * then, the transaction fails with a {@link UniqueViolationError}. Until then, the index lists only the earlier row.
 */
export interface TableWriter<Row, Key extends readonly unknown[], Indexes extends IndexDefinitions<Row>, Input = Row>
  extends TableReader<Row, Key, Indexes> {
  /** Adds a row. Its primary key must be new. Fields for which the schema has a default can be left out. */
  insert(row: Row | Input): Promise<void>
  /** Adds a row, or replaces the one with the same primary key. */
  put(row: Row | Input): Promise<void>
  /**
   * Replaces a row with the result of `change`, which must keep the primary key and may be called several times.
   * Fields that the schema strips from the stored row are kept, provided that `change` passes them on.
   *
   * @returns The new row, or undefined if there is no row with this key.
   * @throws HoldfastError `FAILED_PRECONDITION` if such a field cannot be kept, as when `change` moves or changes it.
   */
  update(key: ValuesOf<Row, Key>, change: (row: Row) => Row): Promise<Row | undefined>
  /** Deletes a row, and returns whether it existed. */
  delete(key: ValuesOf<Row, Key>): Promise<boolean>
}

/** What {@link Table.migrate} is doing. */
export interface MigrationProgress {
  /** The name of the index. */
  readonly index: string
  /** Each change begins with `waiting`, for about twelve seconds, until all writers must know of it. */
  readonly phase: 'waiting' | 'building' | 'ready' | 'dropping' | 'dropped'
  /** The rows indexed so far, also by interrupted calls, or the entries that this call has deleted. */
  readonly rows: number
}

/** Options of {@link Table.migrate}. */
export interface MigrateOptions {
  /**
   * The names of indexes to delete, if they exist. They must not be in the definition any more.
   *
   * @defaultValue none
   */
  readonly drop?: readonly string[] | undefined
  /**
   * The names of defined indexes to delete and build again, as a one-time repair. Meanwhile they are neither readable
   * nor enforced, so do not pass this at every startup.
   *
   * @defaultValue none
   */
  readonly rebuild?: readonly string[] | undefined
  /** Interrupts the migration with `CANCELLED`. The next call resumes it. */
  readonly signal?: AbortSignal | undefined
  /** Called at each new phase, and after each batch of rows. */
  readonly onProgress?: ((progress: MigrationProgress) => void) | undefined
}

/** A table, as returned by {@link table}. It is not tied to a client. `Input` is what its schema accepts. */
export interface Table<Row, Key extends readonly unknown[], Indexes extends IndexDefinitions<Row>, Input = Row> {
  /** The name of the table. */
  readonly name: string
  /** All keys of the table, to pass to `db.snapshot`. */
  readonly span: SpanOptions
  /**
   * Creates the table and builds its missing indexes, while other clients keep reading and writing. Every process may
   * call this at startup: it costs one read if there is nothing to do. Indexes that are not in the definition are kept.
   *
   * @throws UniqueViolationError if existing rows violate a new unique index. The unfinished indexes are removed.
   * @throws HoldfastError `FAILED_PRECONDITION` if the primary key or an existing index has other fields;
   * `INVALID_ARGUMENT` if a row cannot be indexed.
   */
  migrate(db: Holdfast, options?: MigrateOptions): Promise<void>
  /** Uses the table with one transaction per call. */
  in(db: Holdfast, options?: TransactionOptions): TableWriter<Row, Key, Indexes, Input>
  /** Uses the table within a transaction. */
  in(tx: Transaction | Holdfast): TableWriter<Row, Key, Indexes, Input>
  /** Reads the table in a snapshot that covers {@link Table.span}. */
  in(snapshot: Snapshot): TableReader<Row, Key, Indexes>
}
