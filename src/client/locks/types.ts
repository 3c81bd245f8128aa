/// <reference lib="esnext.disposable" preserve="true" />

import type { Duration } from '../../common/base/duration.js'
import type { Guard } from '../transactions/types.js'

/** Options of {@link Holdfast.lock}, {@link Holdfast.tryLock} and {@link Election.campaign}. */
export interface LockOptions {
  /**
   * How long the lock outlives a holder that has died, from one second to one day. The client renews the lock every
   * third of this time. An outage of about half of it can cost the lock.
   *
   * @defaultValue `'10s'`
   */
  readonly ttl?: Duration
  /**
   * How long acquiring the lock may take. At most ten minutes; use `signal` for longer limits.
   *
   * @defaultValue unlimited, except for `tryLock`, which has the client's default timeout
   */
  readonly timeout?: Duration
  /** Stops waiting for the lock, with `CANCELLED`. It has no effect once the lock is acquired. */
  readonly signal?: AbortSignal | undefined
}

/**
 * An acquired lock. A process can be paused and lose its lock without noticing, so protect the work with `guard` or
 * `token`.
 */
export interface Lock {
  /**
   * The fencing token, which is higher for each later holder of the key. Pass it to other systems, and let them reject
   * tokens below the highest that they have seen.
   */
  readonly token: number
  /** A condition that holds only while this lock is held. Add it to a batch, or pass it to {@link Transaction.check}. */
  readonly guard: Guard
  /**
   * Aborts when the lock is released or lost, the client closes, or no renewal has succeeded for 80% of the TTL. The
   * lock is then no longer renewed. This depends on clocks, so it can come late.
   */
  readonly signal: AbortSignal
  /**
   * Releases the lock. This is harmless, and never fails, if it is already released or lost.
   *
   * @throws HoldfastError if the cluster cannot be reached. The lock then expires after its TTL.
   */
  release(): Promise<void>
  /** Calls `release` at the end of an `await using` block, and ignores its errors. */
  [Symbol.asyncDispose](): Promise<void>
}

/** A leader election: a lock whose holder publishes a value, such as its address. See {@link Holdfast.election}. */
export interface Election<T> {
  /** Waits until this caller is the leader, like {@link Holdfast.lock}. Release the returned lock to resign. */
  campaign(value: T, options?: LockOptions): Promise<Lock>
  /** Returns the value of the current leader, or undefined if there is none. The options are those of any call. */
  leader(options?: Omit<LockOptions, 'ttl'>): Promise<T | undefined>
  /**
   * Yields the current leader's value, and then that of each new leader, with undefined while there is none. The options
   * are those of {@link Holdfast.watch}.
   */
  observe(options?: Omit<LockOptions, 'ttl'>): AsyncIterable<T | undefined>
}
