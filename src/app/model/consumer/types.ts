/**
 * The public types of consumers. A commit on which the handler keeps failing is dead-lettered and retried later, so
 * that other entities can go on.
 */
import type { Duration } from '../../../common/base/duration.js'
import type { TupleElement } from '../../../common/base/tuple.js'
import type { Entity, EntityContext, EventOf } from '../entity/types.js'

/** The options of {@link consumer}. */
export interface ConsumerOptions<E, S = unknown> {
  /** The entity type whose events are consumed. Fixed when the consumer is first hosted. */
  readonly source: Entity<S, E>
  /**
   * Where a new consumer starts. One that has started keeps its position.
   * - `'earliest'`: at the source's first commit. If any have been deleted, it {@link ConsumerStatus.isStopped | stops}.
   * - `'now'`: with the commits after its first host has started.
   * - `'state'`: like `'now'`, but it first gets the state that each entity had at that point. This implies `withState`.
   * @defaultValue `'earliest'`
   */
  readonly from?: 'earliest' | 'now' | 'state'
  /**
   * Whether each commit comes with the entity's state; see {@link ConsumedState}. That costs up to one read per commit,
   * and time in proportion to the size of the state.
   * @defaultValue true with `from: 'state'`, and otherwise false
   */
  readonly withState?: boolean
  /**
   * The number of partitions, which run concurrently on any hosts. Each reads 1 to 4,096 shards of the source. Fixed
   * when the consumer is first hosted. Each has its own rows, so this option is required if the handler calls `ctx.get`.
   * For a total over all entities, set it to 1.
   * @defaultValue the stored number. A new consumer gets 4, or the nearest number that the source's shards allow
   */
  readonly partitions?: number
  /** How commits are grouped into batches. */
  readonly batch?: {
    /**
     * The maximum number of commits in a batch.
     * @defaultValue 500
     */
    readonly maxSize?: number
    /**
     * The maximum size of a batch in bytes, at most 4 MiB. A larger commit is delivered alone. Commits count with
     * their stored size, which includes their changes to the state, and the state itself under `withState`.
     * @defaultValue 1 MiB
     */
    readonly maxBytes?: number
    /**
     * How long a batch that is not full waits for more commits, at most `'1m'`.
     * @defaultValue 0
     */
    readonly linger?: Duration
  }
  /**
   * After this many failed attempts, a batch is bisected until the failing commits are found and dead-lettered.
   * @defaultValue 3
   */
  readonly maxAttempts?: number
  /**
   * The time limit for one call of the handler.
   * @defaultValue `'1m'`
   */
  readonly timeout?: Duration
  /**
   * How long the source keeps commits beyond its `retention` while this consumer has not read them, at least one
   * second. A consumer that falls further behind misses commits, and {@link ConsumerStatus.isStopped | stops}. A shorter
   * hold deletes nothing sooner until that time has passed since its deploy.
   * @defaultValue `'7d'`
   */
  readonly retentionHold?: Duration | 'forever'
}

/** One commit of a source entity. Commits without events are not delivered, unless they delete or restore the entity. */
export interface ConsumedCommit<E> {
  /** The id of the entity. */
  readonly id: string
  /**
   * The entity's revision, which increases with each commit. To update an external database exactly once, store the
   * last `timestamp` and `revision` of each `id` there, and compare them in that order: after a restore from a backup,
   * other commits get the revisions that were lost.
   */
  readonly revision: number
  /** When the commit was made: cluster time, in milliseconds since the Unix epoch. */
  readonly timestamp: number
  /** The commit's events in order, each as `[name, data]`. */
  readonly events: readonly EventOf<E>[]
  /** Set if the entity was deleted after these events. If it is created again, its revisions continue to increase. */
  readonly deleted?: true
  /** Set if an operator has restored an earlier state, perhaps after a deletion. To get that state, use `withState`. */
  readonly restored?: true
}

/**
 * What a consumer `withState` gets with each commit. It also gets the commits that create or rebuild a state without events.
 */
export type ConsumedState<S> =
  | {
      /** The state just after this commit, migrated to the version of the consumer's `source`. It is a private copy. */
      readonly state: S
      /** Marks the state from which a consumer with `from: 'state'` starts. It has no `events`. */
      readonly initial?: true
      /** The entity exists. */
      readonly deleted?: undefined
    }
  | {
      /** A deleted entity has no state. */
      readonly state?: undefined
      /** A consumer starts only from entities that exist. */
      readonly initial?: undefined
      /** The commit has deleted the entity. */
      readonly deleted: true
    }

/**
 * The second argument of a consumer's handler. If the handler succeeds, its writes and messages are committed
 * atomically with the consumer's offset.
 */
export interface ConsumerContext extends Pick<EntityContext<unknown, unknown>, 'send'> {
  /**
   * The partition number, starting at 0. An entity always maps to the same partition, and each partition has its own
   * rows.
   */
  readonly partition: number
  /**
   * When the app was last resumed after a restore from a backup or the recovery of a lost majority, in milliseconds since
   * the Unix epoch, or 0 if it never was. Store it with a copy in another system. Once it differs, that copy may have
   * commits that the source has lost, and must be rebuilt. docs/guides/export.md has an example.
   */
  readonly restoredAt: number
  /** Aborted on timeout, and when the partition moves to another host. */
  readonly signal: AbortSignal
  /**
   * Reads a row of this partition, including the writes of the current batch. Keys are limited to 1 KiB.
   *
   * @throws HoldfastError `INVALID_ARGUMENT` unless the consumer has set `partitions`, or `CANCELLED` if the partition
   * has moved to another host.
   */
  get<T = unknown>(key: readonly TupleElement[]): Promise<T | undefined>
  /** Writes a row of this partition. */
  put(key: readonly TupleElement[], value: unknown): void
  /** Deletes a row of this partition. */
  delete(key: readonly TupleElement[]): void
}

/** A consumer definition, as returned by {@link consumer}. */
export interface Consumer {
  /** Distinguishes consumers from other definitions. */
  readonly category: 'consumer'
  /** The name given to `consumer`. */
  readonly type: string
}

/** The progress of a consumer, summed over its partitions. */
export interface ConsumerStatus {
  /** The entity type that is consumed. */
  readonly source: string
  /** The number of partitions. */
  readonly partitions: number
  /**
   * The number of commits that have not been delivered, including the `missed` ones. With `from: 'state'`, each source
   * shard counts as one more until its initial states are delivered.
   */
  readonly lag: number
  /** One entry per entity with a failed commit. That entity's later commits wait behind it. */
  readonly deadLetters: readonly {
    /** The id of the entity. */
    readonly id: string
    /** The revision of the commit that failed. */
    readonly revision: number
    /** The number of dead-lettered commits, including the one that failed. */
    readonly commits: number
    /** The handler's last error. */
    readonly error: string
  }[]
  /**
   * The number of commits that were deleted before the consumer read them: they had expired or were erased when it started
   * from `'earliest'`, or it exceeded its `retentionHold`.
   * They are counted when the consumer reaches the gap, and until {@link ConsumerHandle.acknowledgeMissed} is called.
   */
  readonly missed: number
  /** Whether a partition has stopped at `missed` commits. It delivers nothing beyond them until they are acknowledged. */
  readonly isStopped: boolean
  /** The `retentionHold` that was deployed last, in milliseconds, or null for `'forever'`. */
  readonly retentionHoldMs: number | null
}

/** Inspects and repairs a consumer from any process. `status` and `rows` work even if no host is running. */
export interface ConsumerHandle {
  /** Reads the consumer's lag and dead letters. */
  status(): Promise<ConsumerStatus>
  /**
   * Iterates over the rows that the handler has written under `prefix`, one partition after another.
   *
   * @throws HoldfastError `FAILED_PRECONDITION` while the consumer has {@link ConsumerStatus.missed | missed} commits.
   */
  rows<T = unknown>(
    prefix?: readonly TupleElement[],
  ): AsyncIterable<{ partition: number; key: TupleElement[]; value: T }>
  /** Retries all dead letters now. They are also retried automatically, with delays that grow to a minute. */
  retry(): Promise<void>
  /**
   * Accepts the loss of the `missed` commits, which then no longer count in the status, and of those that were deleted
   * while the consumer was stopped. It continues with the commits that are left.
   */
  acknowledgeMissed(): Promise<void>
  /**
   * Permanently drops an entity's dead-lettered commits up to and including `revision`.
   *
   * @throws RejectedError `NOT_FOUND` if there are none.
   */
  skip(id: string, revision: number): Promise<void>
  /**
   * Permanently deletes the consumer with its position, rows, dead letters and undelivered messages. Its source then no
   * longer keeps commits for it. Resolves with false if there is no such consumer. A host that starts with the consumer
   * later creates a new one, which begins at its `from`. It needs no host, and is safe to repeat after any error.
   *
   * @throws HoldfastError `FAILED_PRECONDITION` while a live host runs the consumer.
   */
  delete(): Promise<boolean>
}
