/**
 * A host keeps entities in three nested levels. Each level owns the next, which calls back through an interface,
 * so that the imports have no cycle.
 *
 * | level | class | as seen from below |
 * |---|---|---|
 * | the host: one per process and app | `ShardOwner` | {@link HostServices} |
 * | a shard: a hash partition of one type's entities, written by one host at a time | `Shard` | {@link ShardServices} |
 * | an entity in memory | `Activation` | `ActiveEntity` |
 *
 * Another host can claim the shard at any moment, and this host finds out only when it next reads or writes the shard's
 * record. Transitions apply to memory first and are committed later. So memory can be both outdated and ahead of the
 * store: before revealing it, wait for `confirmOwnership` and for `commits.afterCommit`.
 */

import type { LogFields } from '../../model/entity/calls/log-fields.js'
import type { EntityDefinition } from '../../model/entity/definition.js'
import type { ShardKey } from '../../model/entity/rows.js'
import type { BackgroundSource } from '../base/host-scheduler.js'
import type { AppPorts } from '../base/ports.js'
import type { Router } from '../routing/router.js'
import type { BlockingHandlers } from './blocking-handlers.js'
import type { CommitBatcher } from './commit-batcher.js'
import type { CpuQuotas } from './cpu-quotas.js'
import type { Fence } from './fence.js'
import type { LateMessages } from './late-messages.js'
import type { FeedBudget } from './watch/feed-budget.js'
import type { PollBudget } from './watch/poll-budget.js'

/** What all shards of a host share. */
export interface HostServices {
  /** The store client, clock, logger and limits. */
  readonly ports: AppPorts
  /** Sends a request to the owner of any entity, which may be this host. */
  readonly router: Router
  /** Outstanding work summed over all shards of the host, for admission control. */
  readonly load: {
    /** The size of unanswered requests, apart from long polls, and of uncommitted rows. */
    bytes: number
    /** The number of waiting long polls. */
    watchers: number
    /** Their size. It is not part of `bytes`, or else they could keep out the calls and reports that they wait for. */
    pollBytes: number
    /** The size of query results that have not been sent yet. */
    viewBytes: number
    /** The part of `bytes` that is rows of collections, which handlers are about to get. */
    rowBytes: number
    /** The number of store reads in flight. */
    reads: number
    /** The size of the Bloom filters that tell which entity ids exist (`StoredIds`). */
    idFilterBytes: number
  }
  readonly blockingHandlers: BlockingHandlers
  readonly cpuQuotas: CpuQuotas
  readonly pollBudget: PollBudget
  readonly lateMessages: LateMessages
  /** Every read of an index awaits this first, so that it does not get the entries from before a migration. */
  readonly refreshWaits: { wait(type: string): Promise<void> }
  readonly memory: { readonly feeds: FeedBudget }
}

/** One claim of a shard by this host. A later claim of the same shard is a new object. */
export interface ShardServices {
  readonly host: HostServices
  /** The user's code and options for the shard's entity type. */
  readonly definition: EntityDefinition
  /** Returns the labels for the lines that are logged about an entity, or undefined if it is not a run. */
  logFieldsOf(id: string): LogFields | undefined
  /** The app, the entity type and the shard number. */
  readonly key: ShardKey
  /** Makes writes fail once another host has claimed the shard. It also holds the totals in the shard's record. */
  readonly fence: Fence
  /** Writes rows in batches through the fence, and runs callbacks once they are durable. */
  readonly commits: CommitBatcher
  /** Whether the app was paused when the claim began. The shard then serves requests, but starts no work by itself. */
  readonly isPaused: boolean
  /** Only moves forward. Entities take transitions only while it is 'owned'; 'releasing' waits for the last batch. */
  readonly phase: 'claiming' | 'owned' | 'releasing' | 'ended'
  /** Lets a read that has started in the phase 'claiming' wait for the end of that phase. */
  readonly claimSettled: Promise<void>
  /**
   * Ends the claim, drops unsent writes, and makes the callers of outstanding requests retry. This is the safe response
   * to any unexpected error, because the next claim starts from the store. `error` is null for a voluntary release.
   */
  readonly end: (error: unknown) => void
  /**
   * Calls `action` once the store has shown that this host still owned the shard at some point after this call. If the
   * shard was lost, the claim ends and `action` is never called.
   */
  confirmOwnership(action: () => void): void
  /** Like `confirmOwnership`, but also waits until all transitions so far are committed. */
  afterConfirmedCommit(action: () => void): void
  /**
   * Queues a store read, and repeats it after transient errors. Neither callback runs once the shard is no longer owned.
   *
   * @param watcherLoadOf The entity's id, if the read loads it only for watchers. Such a read waits behind all others,
   * until another request needs that entity.
   */
  read<T>(read: () => Promise<T>, callbacks: ReadCallbacks<T>, watcherLoadOf?: string): void
  /**
   * Wakes an entity at the cluster time `atMs` to fire timers and send messages, loading it if necessary. Only its
   * earliest alarm is kept. Distant times are ignored, because a later scan of the stored timer index finds them.
   */
  setAlarm(id: string, atMs: number): void
  /** Runs `action` when the host has time for it, unless the shard is no longer owned. An error ends the claim. */
  inBackground(source: BackgroundSource, action: () => void): void
  /** Returns a name that no other feed of a view has had, on any host. */
  newFeedName(): string
  /** Adds an unsent query result to `load.viewBytes`. Pass the negated size once it has been sent. */
  trackViewBytes(bytes: number): void
  /** Adds loaded rows to `load.bytes` and `load.rowBytes`. Pass the negated size once they are released. */
  trackRowBytes(bytes: number): void
  /** The estimated cluster time, in milliseconds since the Unix epoch. */
  nowMs(): number
}

/** Receives the result of a read, or its permanent error. A callback that throws ends the claim. */
export interface ReadCallbacks<T> {
  done(value: T): void
  failed(error: unknown): void
}
