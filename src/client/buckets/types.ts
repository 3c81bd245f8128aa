// This reference lets the declarations compile in projects whose `lib` setting lacks Symbol.asyncDispose.
/// <reference lib="esnext.disposable" preserve="true" />

import type { Duration } from '../../common/base/duration.js'
import type { Instant } from '../../common/base/instant.js'
import type { TupleElement } from '../../common/base/tuple.js'
import type { Codec } from '../../common/protocol/codecs.js'
import type { ConditionOptions } from '../data/conditions.js'
import type { TtlOptions } from '../data/ttl.js'

/** A key in a {@link Bucket}: a string or a tuple. Strings sort before tuples. */
export type BucketKey = string | readonly TupleElement[]

/** Options that every call of a {@link Bucket} accepts. */
export interface BucketCallOptions {
  /**
   * How long each request may take. A large value needs about one request per 2 MiB.
   *
   * @defaultValue the `timeout` passed to {@link connect}, or `'5s'`
   */
  readonly timeout?: Duration
  /** Cancels the call, including the reading of a stream that it has returned. */
  readonly signal?: AbortSignal | undefined
}

/**
 * Options of {@link Bucket.putStream}. The conditions are evaluated when the whole value has been uploaded.
 * @inline
 */
export interface BucketWriteOptions extends BucketCallOptions, TtlOptions, Omit<ConditionOptions, 'ifValue'> {}

/** Options of {@link Bucket.put}. */
export interface BucketPutOptions extends BucketWriteOptions {
  /**
   * The encoding of the value.
   *
   * @defaultValue the `codec` passed to {@link connect}
   */
  readonly codec?: Codec | undefined
}

/**
 * Options of {@link Bucket.delete} and {@link Bucket.expire}.
 * @inline
 */
export interface BucketChangeOptions extends BucketCallOptions, Pick<ConditionOptions, 'ifVersion'> {}

/**
 * Selects values of a bucket.
 * @inline
 */
export interface BucketSpanOptions extends BucketCallOptions {
  /** Selects the strings that begin with this string, or the tuples that begin with these elements. */
  readonly prefix?: BucketKey
  /** The inclusive lower bound. It can be combined with `prefix`. */
  readonly start?: BucketKey
  /** The exclusive upper bound. It can be combined with `prefix`. */
  readonly end?: BucketKey
}

/** Options of {@link Bucket.scan}. Without bounds, it covers the whole bucket. */
export interface BucketScanOptions extends BucketSpanOptions {
  /**
   * Returns entries in descending order.
   *
   * @defaultValue false
   */
  readonly reverse?: boolean | undefined
  /**
   * The maximum number of entries.
   *
   * @defaultValue unlimited
   */
  readonly limit?: number
  /**
   * Does not load the values, so that each entry's `value` is undefined.
   *
   * @defaultValue false
   */
  readonly keysOnly?: boolean | undefined
}

/**
 * Options of {@link Bucket.sweep}.
 * @inline
 */
export interface BucketSweepOptions extends BucketCallOptions {
  /**
   * Only counts what would be deleted, which needs no permission to write.
   *
   * @defaultValue false
   */
  readonly dryRun?: boolean | undefined
}

/** Describes a value in a {@link Bucket}. */
export interface BucketInfo {
  /** The key within the bucket. */
  readonly key: BucketKey
  /** The size of the encoded value, in bytes. */
  readonly size: number
  /** The version of the key's last write, for `ifVersion`. */
  readonly version: number
  /** The encoding of the value. It is `'bytes'` for a value that was streamed in. */
  readonly codec: Codec
  /** When the key expires, in milliseconds since the Unix epoch by the cluster's clock. Absent if it has no TTL. */
  readonly expiresAt?: number
}

/** A value in a {@link Bucket}, with its description. */
export interface BucketEntry<T = unknown> extends BucketInfo {
  /** The decoded value. */
  readonly value: T
}

/**
 * The encoded bytes of one version of a value, even if it is replaced or deleted meanwhile. It can be iterated once, and
 * closes itself when the loop ends. Close it yourself if you do not iterate.
 */
export interface BucketStream extends BucketInfo, AsyncIterable<Uint8Array> {
  /** Returns the bytes as a web stream, as in `new Response(file.toReadableStream())`. Cancelling it calls `close`. */
  toReadableStream(): ReadableStream<Uint8Array>
  /** Lets the cluster discard this version. A stream that is not read for an hour does so by itself. */
  close(): Promise<void>
  /** Calls `close`, for `await using`. */
  [Symbol.asyncDispose](): Promise<void>
}

/**
 * Stores values of any size under one key prefix. See {@link Holdfast.bucket}.
 *
 * A value of up to 256 KiB is one row, and costs one request. A larger one is stored in parts, and appears atomically
 * once all of them are written. Unlike plain puts, calls that you do not await may take effect in any order.
 */
export interface Bucket {
  /**
   * Stores `value`, which can be anything that {@link Holdfast.put} accepts, and replaces the old one atomically.
   *
   * @returns The version of the write.
   * @throws ConditionFailedError if a condition does not hold.
   * @throws HoldfastError `TOO_LARGE` if the value consists of over 8 million elements and properties.
   */
  put(key: BucketKey, value: unknown, options?: BucketPutOptions): Promise<{ version: number }>
  /**
   * Stores the bytes of a stream, such as a Node.js `Readable` or a web `ReadableStream`. It holds about 2 MiB in memory.
   * If the stream fails, the old value stays and the error is passed on.
   *
   * @returns The version of the write, and the number of bytes.
   * @throws ConditionFailedError if a condition does not hold.
   * @throws HoldfastError `DEADLINE_EXCEEDED` if the upload stood still for several minutes, and was given up.
   * @example
   * ```ts
   * const response = await fetch('https://example.com/intro.mp4')
   * await db.bucket(['files']).putStream('intro.mp4', response.body!, { ttl: '7d' })
   * ```
   */
  putStream(
    key: BucketKey,
    source: AsyncIterable<Uint8Array> | Iterable<Uint8Array>,
    options?: BucketWriteOptions,
  ): Promise<{ version: number; size: number }>
  /**
   * Returns the value of `key`, or undefined if it does not exist. The read is linearizable.
   *
   * @throws HoldfastError `TOO_LARGE` above 1 GiB; use `getStream`. `DATA_LOSS` if someone has changed its parts.
   */
  get<T = unknown>(key: BucketKey, options?: BucketCallOptions): Promise<T | undefined>
  /** Like `get`, but also returns the version, size and expiry. */
  getEntry<T = unknown>(key: BucketKey, options?: BucketCallOptions): Promise<BucketEntry<T> | undefined>
  /**
   * Opens the value of `key` as a stream, or returns undefined if it does not exist. Parts are fetched as you iterate.
   *
   * @example
   * ```ts
   * const stream = await db.bucket(['files']).getStream('intro.mp4')
   * for await (const chunk of stream ?? []) console.log(chunk.length)
   * ```
   */
  getStream(key: BucketKey, options?: BucketCallOptions): Promise<BucketStream | undefined>
  /** Describes the value of `key` without loading its parts, or returns undefined if it does not exist. */
  stat(key: BucketKey, options?: BucketCallOptions): Promise<BucketInfo | undefined>
  /**
   * Deletes `key`. It is not an error if the key does not exist.
   *
   * @throws ConditionFailedError if `ifVersion` does not hold.
   */
  delete(key: BucketKey, options?: BucketChangeOptions): Promise<{ deleted: boolean; version: number }>
  /**
   * Deletes the values with a prefix, or between two bounds. Like {@link Holdfast.deleteRange}, it is not atomic. Their
   * parts are freed by a later {@link Bucket.sweep}.
   *
   * @returns The number of deleted values.
   * @throws HoldfastError `INVALID_ARGUMENT` without a non-empty `prefix`, or both `start` and `end`. `OUTCOME_UNKNOWN` if
   * it failed after deleting some values; call it again.
   * @example
   * ```ts
   * const { deleted } = await db.bucket(['files']).deleteRange({ prefix: ['ann'] })
   * ```
   */
  deleteRange(options: BucketSpanOptions): Promise<{ deleted: number }>
  /**
   * Makes `key` expire after `ttl` from now, at a Date, or never for null. It rewrites no parts, but changes the version.
   *
   * @returns Whether the key existed, and the version of the write.
   * @throws ConditionFailedError if `ifVersion` does not hold.
   */
  expire(
    key: BucketKey,
    ttl: Duration | Instant | null,
    options?: BucketChangeOptions,
  ): Promise<{ updated: boolean; version: number }>
  /**
   * Iterates over entries in key order, loading one large value at a time. All are from one moment, even if they are
   * replaced or deleted meanwhile.
   *
   * @throws HoldfastError `COMPACTED` as for `db.scan`.
   */
  scan<T = unknown>(options?: BucketScanOptions): AsyncIterable<BucketEntry<T>>
  /**
   * Deletes the parts of values that were replaced, deleted or have expired, and of uploads that were abandoned. Clients
   * that write to a bucket do this in the background. Call it yourself if they exit right after writing.
   *
   * @returns The number of values whose parts were deleted.
   */
  sweep(options?: BucketSweepOptions): Promise<{ deleted: number }>
}
