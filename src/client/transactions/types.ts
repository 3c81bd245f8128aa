// This reference lets the declarations compile in projects whose `lib` setting lacks Symbol.asyncDispose.
/// <reference lib="esnext.disposable" preserve="true" />

import type { Duration } from '../../common/base/duration.js'
import type { Instant } from '../../common/base/instant.js'
import type { Codec } from '../../common/protocol/codecs.js'
import type { ConditionOptions } from '../data/conditions.js'
import type { Entry, RawOptions } from '../data/entries.js'
import type { KeyInput } from '../data/keys.js'
import type { TtlOptions } from '../data/ttl.js'
import type { SpanOptions } from '../scans/spans.js'
import type { EntryPage, ScanQuery } from '../scans/types.js'

/** The reads that a client, a {@link Snapshot} and a {@link Transaction} have in common. */
export interface Reader {
  /** Returns the value of `key`, or undefined if it does not exist. */
  get<T = unknown>(key: KeyInput, options?: RawOptions): Promise<T | undefined>
  /** Like `get`, but also returns the version and codec. */
  getEntry<T = unknown>(key: KeyInput, options?: RawOptions): Promise<Entry<T> | undefined>
  /** Returns the values of `keys` in the same order, with undefined for missing keys. */
  getMany<T = unknown>(keys: readonly KeyInput[], options?: RawOptions): Promise<(T | undefined)[]>
  /** Iterates over a span of keys in order. */
  scan<T = unknown>(query?: ScanQuery): AsyncIterable<Entry<T>>
  /** Returns one page of a scan, and a cursor for the next. */
  scanPage<T = unknown>(query?: ScanQuery): Promise<EntryPage<T>>
  /** Returns the number of keys in a span. In a transaction, they count as scanned rows. */
  count(span?: SpanOptions): Promise<number>
}

/** A read-only view of some spans at one version. See {@link Holdfast.snapshot}. */
export interface Snapshot extends Reader {
  /** The snapshot contains exactly the writes up to this version. */
  readonly version: number
}

/** A snapshot that stays open until it is closed. See {@link Holdfast.openSnapshot}. */
export interface SnapshotHandle extends Snapshot {
  /** Ends the snapshot, so that the cluster can discard its version. Closing it again does nothing. */
  close(): Promise<void>
  /** Calls `close`, for `await using`. */
  [Symbol.asyncDispose](): Promise<void>
}

/** A condition on the key in `check`, for {@link Transaction.check} or {@link Holdfast.batch}. */
export interface Guard extends ConditionOptions {
  /** The key that the conditions refer to. */
  readonly check: KeyInput
  /** The encoding of `ifValue`. */
  readonly codec?: Codec | undefined
}

/** Options of {@link Transaction.put} and {@link Transaction.increment}. */
export interface TransactionWriteOptions extends TtlOptions {
  /**
   * The encoding of the value, or of a new counter.
   *
   * @defaultValue the `codec` passed to {@link connect}
   */
  readonly codec?: Codec | undefined
}

/**
 * One attempt of {@link Holdfast.transaction}. Writes are buffered until the callback returns, so they need no `await`.
 * A read sees the writes that were made before it began, with version 0, and with the `expiresAt` that they will have. A
 * TTL counts from the commit, or from the first `getEntry` or scan that covers its write.
 */
export interface Transaction extends Reader {
  /** The number of this attempt, starting at 1. */
  readonly attempt: number
  /** Stores `value` under `key`. The value is encoded immediately, so changing it afterwards has no effect. */
  put(key: KeyInput, value: unknown, options?: TransactionWriteOptions & RawOptions): void
  /** Deletes `key`, if it exists. */
  delete(key: KeyInput): void
  /** Adds `by` (1 if omitted) to the integer under `key`. It reads nothing, so concurrent increments do not conflict. */
  increment(key: KeyInput, by?: number, options?: TransactionWriteOptions): void
  /**
   * Makes `key` expire after `ttl` from the commit, at a Date, or never for null, and returns whether it exists. Unlike
   * {@link Holdfast.expire}, this reads the value and writes it again. Await it before other writes to the key.
   */
  expire(key: KeyInput, ttl: Duration | Instant | null): Promise<boolean>
  /** Deletes all keys of a span, and returns their number. Each counts as a write. Await it before other writes. */
  deleteRange(span: SpanOptions): Promise<number>
  /**
   * Makes the commit depend on a condition, which is evaluated before the transaction's own writes. If it does not
   * hold, the transaction fails with a {@link ConditionFailedError} and is not retried.
   */
  check(guard: Guard): void
}

/** Options of {@link Holdfast.transaction}. */
export interface TransactionOptions {
  /**
   * How long all attempts may take together, including the callback. At most ten minutes.
   *
   * @defaultValue `'30s'`
   */
  readonly timeout?: Duration
  /** Cancels the transaction, which then fails with `CANCELLED`, or with `OUTCOME_UNKNOWN` if its commit was sent. */
  readonly signal?: AbortSignal | undefined
  /**
   * The maximum number of times that the callback is called.
   *
   * @defaultValue unlimited
   */
  readonly maxAttempts?: number | undefined
  /**
   * How long an attempt may keep other writers away from the keys that it has read, from 1 to 30 seconds. Attempts do so
   * only after two conflicts. Raise this for a slow callback on busy keys. A write that cannot wait that long fails with
   * `OVERLOADED`.
   *
   * @defaultValue `'3s'`
   */
  readonly reserveFor?: Duration | undefined
}
