import type { Duration } from '../../common/base/duration.js'
import type { TupleElement } from '../../common/base/tuple.js'
import type { Entity, EventOf, Context } from '../entity/types.js'

export interface ConsumerOptions<E> {
  /** The kind whose events it gets. Fixed when first run. */
  readonly source: Entity<unknown, E>
  /** Where it begins when first run: with all commits that the entities' `history` has, or with new ones. Default 'earliest'. */
  readonly from?: 'earliest' | 'now'
  /**
   * Its parts, which run side by side, on any hosts. Each takes 1 to 4,096 groups of the kind. Fixed when first run.
   * Default 4, or the nearest possible number.
   */
  readonly partitions?: number
  readonly batch?: {
    /** Commits in a batch. Default 500. */
    readonly maxSize?: number
    /** Their size; a larger commit comes alone. At most 4 MiB, default 1 MiB. */
    readonly maxBytes?: number
    /** How long a batch that is not full waits for more, up to 60,000. Default 0. */
    readonly linger?: Duration
  }
  /** After this many failures a batch is halved, until the commits that fail are found and set aside. Default 3. */
  readonly maxAttempts?: number
  /** Time for one batch. Default '1m'. */
  readonly timeout?: Duration
}

/** A step of an entity that has events. */
export interface ConsumedCommit<E> {
  readonly id: string
  /** Grows for each entity. To write to a database of your own exactly once, keep the last `n` of each `id` there. */
  readonly revision: number
  /** The cluster's time in milliseconds since the Unix epoch. */
  readonly timestamp: number
  readonly events: readonly EventOf<E>[]
}

/** What a handler does in the cluster. It is stored with the offset, in one commit, if the handler succeeds. */
export interface ConsumerContext extends Pick<Context<unknown, unknown>, 'send'> {
  /** From 0. An entity always has the same part, and each part has rows of its own. */
  readonly partition: number
  /** Aborted after the time-out, and when the part moves to another host. */
  readonly signal: AbortSignal
  /** A row of this part, with what this batch has put. Keys take at most 1 KiB. */
  get<T = unknown>(key: readonly TupleElement[]): Promise<T | undefined>
  put(key: readonly TupleElement[], value: unknown): void
  delete(key: readonly TupleElement[]): void
}

/** A consumer, as `consumer` returns it. */
export interface Consumer {
  readonly category: 'consumer'
  readonly type: string
}

export interface ConsumerStatus {
  readonly source: string
  readonly partitions: number
  /** Commits that it has yet to get. */
  readonly lag: number
  /** The entities whose commit `n` has failed. `commits` counts that one, and those that wait behind it. */
  readonly deadLetters: readonly {
    readonly id: string
    readonly revision: number
    readonly commits: number
    readonly error: string
  }[]
  /** How often an entity's `history` had cut commits that it may not have had; the log of the host names the entities. */
  readonly gaps: number
}

/** A consumer of an app, wherever it runs. Reading needs no host. */
export interface ConsumerHandle {
  status(): Promise<ConsumerStatus>
  /** The rows that it has put, part by part. */
  rows<T = unknown>(prefix?: readonly TupleElement[]): AsyncIterable<{ partition: number; key: TupleElement[]; value: T }>
  /** Tries what is set aside now. It does that by itself too, with pauses that grow to a minute. */
  retry(): Promise<void>
  /**
   * Gives up the commits of an entity up to `n` that are set aside.
   * @throws Refused NOT_FOUND
   */
  skip(id: string, revision: number): Promise<void>
}
