/**
 * The state of a consumer partition, which reads a contiguous slice of its source's shards.
 *
 * Each partition is a built-in entity, alone in its own shard, whose state is its offset. The new offset and the
 * handler's rows and messages are therefore written in one fenced commit, which makes them exactly-once.
 *
 * A *consumer* passes the commits of all entities of one type, its *source*, to a handler. A commit that the handler
 * keeps failing on is *dead-lettered*: copied to a row and retried later, while the later commits of its entity queue
 * behind it. A commit is *missed* if it was deleted before the consumer read it. A *version* is the store's timestamp
 * of a write, and a *revision* is the number of a commit in its entity's log.
 */
import { expectArgument } from '../../../common/base/arguments.js'
import { builtInEntity, type EntityDefinition } from '../entity/definition.js'
import { RejectedError } from '../entity/outcome.js'
import { compareIds, type RowKey, shardNumber } from '../entity/rows.js'
import {
  type CommandHandlers,
  command,
  defineCommands,
  type NoFields,
  toEntityCommands,
} from '../entity/typed-commands.js'
import type { Context } from '../entity/types.js'

export interface CommitId {
  readonly id: string
  readonly revision: number
}

/**
 * How far one source shard has been consumed. Unlike a watch cursor, a position never expires: commits are write-once
 * rows, and their versions increase within a shard.
 */
export interface ShardPosition {
  /** All commits up to and including this version are consumed. */
  readonly after: number
  /**
   * Set if a scan is partly consumed. A scan reads the commits with versions above `after` and up to `upTo`. It returns
   * them in the order of `compareCommits`, not by version, so its progress is the `id` and `revision` of the last
   * consumed commit. `changesUpTo` is what `changes` will be at the end of the scan, if that is known.
   */
  readonly partial?: CommitId & { readonly upTo: number; readonly changesUpTo?: number }
  /**
   * The number of consumed *changes*: the commits that the source shard counts for its consumers, such as those with
   * events. The lag is the shard's count minus this one.
   */
  readonly changes: number
  /**
   * Set while a consumer with `from: 'state'` reads the states that it starts from. The entities with higher ids are
   * still to come.
   */
  readonly initialAfterId?: string
}

export interface ConsumerOffset {
  /**
   * The `db.watch` cursor to resume from, which is never past an unconsumed commit. If null, the shards must be
   * scanned.
   */
  watchCursor: string | null
  /** The position in each source shard, by shard number. */
  readonly positions: Record<number, ShardPosition>
}

export interface PartitionState {
  /** Null until the partition has committed its starting offset. */
  offset: ConsumerOffset | null
  /**
   * The source entities that have dead-lettered commits, each of which is stored in a `DeadLetterRow`. `commits` counts
   * them, and an operator has asked to drop those up to the revision `skipUpTo`.
   */
  deadLetters: { readonly id: string; commits: number; skipUpTo: number }[]
  /** The number of missed commits that no operator has acknowledged. */
  missed: number
  /**
   * Calls of the handler that never returned, and so may have crashed their hosts. `CrashGuard` uses them to find the
   * commit that is to blame. `id` is the source entity of a single commit, or null for a larger batch. `hosts` have
   * made the call, the last one `at` that time, and `size` is its number of commits.
   */
  unfinished: {
    readonly id: string | null
    readonly hosts: readonly string[]
    readonly at: number
    readonly size: number
  }[]
}

/**
 * A copy of an encoded commit that was dead-lettered. `error` is null if it is only queued behind a commit that failed.
 */
export interface DeadLetterRow {
  readonly commit: Uint8Array
  readonly error: string | null
}

const events = {
  /** A batch was consumed. `deadLetters` has one entity id for each commit that was dead-lettered. */
  advanced(
    state: PartitionState,
    { watchCursor, positions, deadLetters, missed }: ConsumerOffset & { deadLetters: string[]; missed: number },
  ) {
    state.offset = { watchCursor, positions: Object.assign(state.offset?.positions ?? {}, positions) }
    state.missed += missed
    for (const id of deadLetters) {
      const known = state.deadLetters.find((each) => each.id === id)
      if (known === undefined) state.deadLetters.push({ id, commits: 1, skipUpTo: 0 })
      else known.commits++
    }
  },
  missedAcknowledged(state: PartitionState) {
    state.missed = 0
  },
  /** This many dead-lettered commits of an entity have been handled or dropped. */
  released(state: PartitionState, { id, commits }: { id: string; commits: number }) {
    state.deadLetters.find((each) => each.id === id)!.commits -= commits
    state.deadLetters = state.deadLetters.filter((each) => each.commits > 0)
    state.unfinished = state.unfinished.filter((each) => each.id !== id)
  },
  /** Records a call of the handler before it is made, so that the record remains if the call kills the host. */
  callStarted(state: PartitionState, call: PartitionState['unfinished'][number]) {
    state.unfinished = [...state.unfinished.filter(({ id }) => id !== call.id), call]
  },
  callsCleared(state: PartitionState, ids: (string | null)[]) {
    state.unfinished = state.unfinished.filter(({ id }) => !ids.includes(id))
  },
  /** An operator has asked to drop an entity's dead-lettered commits up to this revision. */
  skipped(state: PartitionState, { id, revision }: CommitId) {
    const deadLetters = state.deadLetters.find((each) => each.id === id)!
    deadLetters.skipUpTo = Math.max(deadLetters.skipUpTo, revision)
  },
}

export type PartitionContext = Context<PartitionState, typeof events>

/** The repairs of `ConsumerHandle`, as they reach one partition. */
export const partitionCommands = defineCommands({
  retry: command<NoFields>({}),
  acknowledgeMissed: command<NoFields>({}),
  skip: command<CommitId>({ id: 0, revision: 1 }),
})

const handlers: CommandHandlers<typeof partitionCommands, PartitionContext> = {
  /** Clears the crash records of `CrashGuard`. The retry itself is done by `PartitionDriver`, after any command. */
  retry(ctx) {
    const ids = ctx.state.unfinished.map(({ id }) => id)
    if (ids.length > 0) ctx.emit('callsCleared', ids)
  },
  acknowledgeMissed: (ctx) => ctx.emit('missedAcknowledged'),
  skip(ctx, { id, revision }) {
    expectArgument('the revision', revision, 'a whole number')
    if (!ctx.state.deadLetters.some((each) => each.id === id))
      throw new RejectedError('NOT_FOUND', `entity ${id} has no dead letters`)
    ctx.emit('skipped', { id, revision })
  },
}

export function partitionDefinition(name: string, partitions: number): EntityDefinition {
  const initialState = (): PartitionState => ({ offset: null, deadLetters: [], missed: 0, unfinished: [] })
  const commands = toEntityCommands(partitionCommands, handlers)
  return builtInEntity('consumer', name, { shards: partitions, retention: '10m', initialState, events }, { commands })
}

/**
 * Returns the entity id of a partition. An entity's shard is a hash of its id, and partition N must be in shard N, so
 * this tries `N.0`, `N.1` and so on until one hashes there.
 */
export function partitionId(partition: number, partitions: number): string {
  for (let salt = 0; ; salt++)
    if (shardNumber(`${partition}.${salt}`, partitions) === partition) return `${partition}.${salt}`
}

/**
 * Returns the partition that reads a source shard. A partition gets adjacent shards, so it can watch a single key span.
 */
export function partitionOf(shard: number, { shards, partitions }: { shards: number; partitions: number }): number {
  return Math.floor((shard * partitions) / shards)
}

/** Orders commits as a reverse scan returns them: by descending entity id, and oldest first within an entity. */
export function compareCommits(a: CommitId, b: CommitId): number {
  return compareIds(b.id, a.id) || a.revision - b.revision
}

export function isConsumed({ after, partial }: ShardPosition, commit: CommitId, version: number): boolean {
  return version <= after || (partial !== undefined && version <= partial.upTo && compareCommits(commit, partial) <= 0)
}

/**
 * Returns the commit that is stored under a key, or null for any other row. The key of a commit is
 * `[shard, id, -revision]`.
 */
export function commitAt([, id, negatedRevision, ...rest]: RowKey): CommitId | null {
  return typeof id === 'string' && typeof negatedRevision === 'number' && rest.length === 0
    ? { id, revision: -negatedRevision }
    : null
}
