/**
 * The state of one consumer partition, which reads a contiguous slice of the source's shards.
 *
 * Each partition is a built-in entity, alone in its own shard, whose state has its offset. The new offset and the
 * handler's rows and messages are therefore written in one fenced commit, which makes them exactly-once.
 *
 * A dead-lettered commit is copied to a row and retried later, while the later commits of its entity queue behind it.
 */
import { expectArgument } from '../../../common/base/arguments.js'
import { RejectedError } from '../entity/calls/outcome.js'
import {
  type CommandHandlers,
  command,
  defineCommands,
  type NoFields,
  toEntityCommands,
} from '../entity/calls/typed-commands.js'
import { builtInEntity, type EntityDefinition } from '../entity/definition.js'
import { compareIds, type RowKey, shardNumber } from '../entity/rows.js'
import type { EntityContext } from '../entity/types.js'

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
   * Set if a scan is partly consumed. A scan reads all commits whose versions are above `after` and at most `upTo`.
   *
   * The scan is ordered by entity (see `compareCommits`), so a version cannot say how far it has got. Instead, `id` and
   * `revision` name the last commit that was consumed.
   */
  readonly partial?: CommitId & { readonly upTo: number }
  /**
   * The number of consumed or missed *changes*: commits that have events, or that replace the state. The source shard
   * counts its changes too, and the consumer's lag is the difference between the two counts.
   */
  readonly changes: number
  /**
   * A consumer with `from: 'state'` first reads the current state of each entity. Unlike a scan of commits, that goes
   * by ascending id. This field is set meanwhile, and the entities whose ids are above it are still to come.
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
  /** Set while the partition waits for that acknowledgement. Before format 10, it went on instead. */
  isStopped?: true
  /**
   * Calls of the handler that never returned, and so may have crashed their hosts. `CrashGuard` uses them to find the
   * commit that is to blame. There is at most one record for each `id`.
   */
  unfinished: {
    /** The source entity, if the call had a single commit. Null for a larger batch. */
    readonly id: string | null
    /** The hosts that have attempted the call. */
    readonly hosts: readonly string[]
    /** The time of the latest attempt. */
    readonly at: number
    /** The number of commits in the call. */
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

/** The outcome of a batch. */
interface Advance extends ConsumerOffset, Pick<PartitionState, 'missed' | 'isStopped'> {
  /** One entity id for each commit that was dead-lettered. */
  readonly deadLetters: readonly string[]
}

const events = {
  advanced(state: PartitionState, { watchCursor, positions, deadLetters, missed, isStopped }: Advance) {
    state.offset = { watchCursor, positions: Object.assign(state.offset?.positions ?? {}, positions) }
    state.missed += missed
    if (isStopped) state.isStopped = true
    for (const id of deadLetters) {
      const known = state.deadLetters.find((each) => each.id === id)
      if (known === undefined) state.deadLetters.push({ id, commits: 1, skipUpTo: 0 })
      else known.commits++
    }
  },
  missedAcknowledged(state: PartitionState) {
    state.missed = 0
    delete state.isStopped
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

export type PartitionContext = EntityContext<PartitionState, typeof events>

/** The commands with which an operator repairs a consumer. `ConsumerHandle` sends them to the partitions. */
export const partitionCommands = defineCommands({
  retry: command<NoFields>({}),
  acknowledgeMissed: command<NoFields>({}),
  // The numbers are the positions of the fields in the list of arguments.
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

/** Says what to do about a consumer that has missed commits. */
export function adviceOnGap(app: string, consumer: string): string {
  const acknowledge = `accept the loss with \`holdfast consumer acknowledge ${consumer} --app ${app}\``
  return `${acknowledge}, or delete the consumer and add one with from: 'state' or from: 'now'`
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

/**
 * Orders commits by descending entity id, and oldest first within an entity. A log is stored newest first, under the
 * keys `[shard, id, -revision]`. So a consumer scans in reverse to get the oldest first, which also reverses the ids.
 */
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
