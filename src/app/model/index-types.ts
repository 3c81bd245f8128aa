/**
 * The public types for reading and maintaining an index, which finds the entities of a type by fields of their state.
 */
import type { RowPage, RowQuery } from '../../client/tables/types.js'
import type { Duration } from '../../common/base/duration.js'

/** How far an index is built. See {@link IndexHandle.status}. */
export interface IndexStatus {
  /** The name of the index. */
  readonly name: string
  /** Tells apart the indexes that have had this name. A changed declaration or a rebuild gets a new id. @diagnostic */
  readonly id: number
  /** The fields by which the index is sorted. */
  readonly on: readonly string[]
  /** The fields that the index's rows have besides those in `on`. */
  readonly include: readonly string[]
  /** Only a `ready` index can be read. A `blocked` build waits for the entities in `blockedBy`. */
  readonly state: 'building' | 'blocked' | 'ready'
  /** False if the latest release does not declare the index, which is then kept only for a rollback. @diagnostic */
  readonly isCurrent: boolean
  /**
   * Whether the entries are being brought up to date with the migrations of a new release. After a change of
   * `version` that has a migration, `state` is `building` meanwhile. Otherwise reads work.
   *
   * @diagnostic
   */
  readonly isRefreshing: boolean
  /** The number of shards of the entity type. @diagnostic */
  readonly shards: number
  /** The number of shards whose entities are all indexed. @diagnostic */
  readonly readyShards: number
  /** The number of entities indexed so far in the shards that are not ready yet. @diagnostic */
  readonly entities: number
  /** The entities that cannot be indexed, at most one for each shard and 100 in all. */
  readonly blockedBy: readonly { readonly id: string; readonly error: string }[]
}

/**
 * Reads an index over the states of an entity type, as returned by `app.index`. A read shows every command that was
 * acknowledged before it began, and loads no entity.
 *
 * All calls fail with `NOT_FOUND` if no host has declared the index. A read waits up to three seconds for an incomplete
 * index, and then fails with `FAILED_PRECONDITION`, which says how far the build is.
 */
export interface IndexHandle<Row, Values extends readonly unknown[]> {
  /**
   * Returns one page of rows, all read at one point in time, and a cursor for the next. Rows are ordered by the index's
   * fields, and then by id. A page of large rows ends early, at about 512 KiB.
   *
   * @throws HoldfastError `INVALID_ARGUMENT` if a bound cannot be a key, or the cursor is not from this query.
   * @example
   * ```ts
   * const { rows, cursor } = await app.index('auction', 'ending').scanPage({ prefix: ['acme', 'open'], limit: 20 })
   * ```
   */
  scanPage(query?: RowQuery<Values>): Promise<RowPage<Row>>
  /**
   * Iterates over the rows as they were at one moment, so commands that run meanwhile neither add, hide nor repeat one.
   *
   * @throws HoldfastError `COMPACTED` if the scan runs for over a day, or pauses for over an hour.
   */
  scan(query?: RowQuery<Values>): AsyncIterable<Row>
  /** Counts the rows within the bounds at one point in time. Its cost grows with their number. */
  count(bounds?: Pick<RowQuery<Values>, 'prefix' | 'start' | 'end'>): Promise<number>
  /** Returns how far the index is built. */
  status(): Promise<IndexStatus>
  /**
   * Waits until the index can be read, by default for at most an hour.
   *
   * @throws HoldfastError `FAILED_PRECONDITION` with the progress of the build, if the time has run out.
   */
  ready(options?: { readonly timeout?: Duration | undefined }): Promise<void>
  /** Discards all entries and starts to build the index again, as a repair. It cannot be read until that has finished. */
  rebuild(): Promise<void>
  /**
   * Deletes an index that is kept only for a rollback, instead of waiting for the next release to do that.
   *
   * @throws HoldfastError `FAILED_PRECONDITION` if a running host declares it.
   */
  drop(): Promise<void>
}
