/** The public types of limits, which bound the concurrency or the rate of tasks and runs across all hosts. */
import type { Duration } from '../../../common/base/duration.js'

/** The options of {@link limit}. At least one of `concurrency` and `rate` is required. */
export interface LimitOptions {
  /** How many attempts or runs may be in progress at once, from 1 to 1,000. */
  readonly concurrency?: number
  /** At most `count` attempts or runs start in any period of length `per`. Each retry counts as a start. */
  readonly rate?: { readonly count: number; readonly per: Duration }
  /**
   * Applies the numbers to each key separately. The key is the run's `fairnessKey`, unless {@link Limit.key} names
   * another. All runs without a fairness key share one key.
   * @defaultValue false
   */
  readonly perKey?: boolean
}

/** A limit definition, as returned by {@link limit}. */
export interface Limit {
  /** The name given to `limit`. */
  readonly name: string
  /**
   * Returns this limit for the given key, in place of the run's fairness key.
   *
   * @throws HoldfastError `INVALID_ARGUMENT` if the limit lacks `perKey`, or `id` does not have 1 to 256 characters.
   */
  key(id: string): Limit
}

/** One limit, or up to four that all apply. */
export type Limits = Limit | readonly Limit[]

/** Work with priority 1 goes first, and work with priority 5 last. */
export type Priority = 1 | 2 | 3 | 4 | 5
