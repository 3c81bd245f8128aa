/**
 * A limiter for rate-limiter-flexible. See {@link RateLimiterHoldfast}.
 *
 * @module holdfast/rate-limiter-flexible
 */

// The SDK loads first, because it lets a CommonJS package load in an ES module that esbuild has bundled.
import '../client/index.js'
import { RateLimiterRes, type RateLimiterStoreAbstract } from 'rate-limiter-flexible'
// @ts-expect-error The package declares the base class of its stores in its index, but exports it only from this file.
import UntypedStoreLimiter from 'rate-limiter-flexible/lib/RateLimiterStoreAbstract.js'
import type { Holdfast, TupleElement } from '../client/index.js'
import { failFast } from './shared/fail-fast.js'
import { keyElement } from './shared/key-element.js'
import { expectClient, invalidArgument, prefixOf, type Tuple, ttlOf } from './shared/options.js'

const StoreLimiter: typeof RateLimiterStoreAbstract = UntypedStoreLimiter

type StoreOptions = ConstructorParameters<typeof RateLimiterStoreAbstract>[0]

/**
 * Options of {@link RateLimiterHoldfast}: those of the library's other stores, with durations in seconds, and these.
 *
 * @experimental
 */
export interface RateLimiterHoldfastOptions
  extends Omit<StoreOptions, 'storeClient' | 'storeType' | 'dbName' | 'tableName' | 'tableCreated'> {
  /** The client, which stays yours to close. */
  readonly storeClient: Holdfast
  /**
   * The prefix of all counters. Limiters under one prefix are told apart by their `keyPrefix`.
   *
   * @defaultValue `['rate-limits']`
   */
  readonly prefix?: readonly TupleElement[] | undefined
}

interface Counter {
  readonly points: number
  readonly expiresAt?: number | undefined
}

/**
 * A fixed-window rate limiter whose counts are exact across processes and failovers. Points are integers.
 *
 * @experimental
 * @example
 * ```ts
 * const logins = new RateLimiterHoldfast({ storeClient: db, keyPrefix: 'login', points: 5, duration: 60 })
 * const { remainingPoints } = await logins.consume('203.0.113.7')
 * ```
 */
export class RateLimiterHoldfast extends StoreLimiter {
  readonly #db: Holdfast
  readonly #prefix: Tuple

  /** Creates a limiter. This sends no request. */
  constructor(options: RateLimiterHoldfastOptions) {
    super(options)
    expectClient(options.storeClient)
    this.#db = options.storeClient
    this.#prefix = prefixOf(options.prefix, 'rate-limits')
  }

  /** Adds points, or with `replaces` sets them and starts a new window. A window of 0 ms never ends. */
  protected async _upsert(key: string, points: number, windowMs: number, replaces = false): Promise<Counter> {
    const row = this.#row(key)
    const options = { codec: 'msgpack', ...(windowMs > 0 ? ttlOf(windowMs) : {}) } as const
    if (replaces) {
      await failFast(this.#db, (call) => this.#db.put(row, Math.ceil(points), { ...options, ...call }))
      return { points }
    }
    if (!Number.isSafeInteger(Number(points))) throw invalidArgument('the number of points', points, 'an integer')
    // The client keeps the order of calls on a key, so the read need not wait. It only finds the end of the window.
    const [total, entry] = await failFast(this.#db, (call) =>
      Promise.all([this.#db.increment(row, Number(points), { ...options, ...call }), this.#db.getEntry(row, call)]),
    )
    const hasEnded = entry === undefined
    return { points: total, expiresAt: hasEnded ? 0 : entry.expiresAt }
  }

  /** Returns the counter of the current window, or null if there is none. */
  protected async _get(key: string): Promise<Counter | null> {
    const entry = await failFast(this.#db, (call) => this.#db.getEntry<number>(this.#row(key), call))
    return entry === undefined ? null : { points: entry.value, expiresAt: entry.expiresAt }
  }

  /** Deletes a counter, and returns whether it existed. */
  protected async _delete(key: string): Promise<boolean> {
    const { deleted } = await this.#db.delete(this.#row(key))
    return deleted
  }

  /** Converts a counter to the library's result, in which -1 stands for a window that never ends. */
  protected _getRateLimiterRes(_key: string, addedPoints: number, { points, expiresAt }: Counter): RateLimiterRes {
    const msBeforeNext = expiresAt === undefined ? -1 : Math.max(expiresAt - Date.now(), 0)
    return new RateLimiterRes(Math.max(this.points - points, 0), msBeforeNext, points, points === Number(addedPoints))
  }

  #row(key: string): Tuple {
    // Without a `keyPrefix`, the library passes numbers on as they are.
    return [...this.#prefix, keyElement(String(key))]
  }
}
