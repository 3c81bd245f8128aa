/**
 * The state of a consumer partition, which reads a contiguous slice of its source's shards.
 *
 * Each partition is a built-in entity, alone in its own shard, whose state is its offset. The new offset and the
 * handler's rows and messages are therefore written in one fenced commit, which makes them exactly-once.
 */
import { expectArgument } from '../../common/base/arguments.js'
import { builtInEntity, type EntityDefinition } from '../entity/definition.js'
import { RejectedError } from '../entity/outcome.js'
import { compareIds, shardNumber } from '../entity/rows.js'
import type { Context } from '../entity/types.js'

export interface CommitName {
  readonly id: string
  readonly n: number
}

/**
 * How far one source shard has been consumed. Unlike a watch cursor, a position never expires: commits are write-once
 * rows, and their versions increase within a shard.
 */
export interface Cursor {
  /** All commits up to and including this version are consumed. */
  readonly after: number
  /**
   * Progress among the commits with versions in (`after`, `upTo`]: those up to and including this one, in
   * `compareCommits` order, are consumed too.
   */
  readonly partly?: CommitName & { readonly upTo: number }
  /** The number of consumed commits that had events. The lag is the shard record's count minus this one. */
  readonly changes: number
}

export interface Offset {
  /**
   * The `db.watch` cursor to resume from, which is never past an unconsumed commit. If null, the shards must be
   * scanned.
   */
  token: string | null
  /** The position in each source shard, by shard number. */
  readonly cursors: Record<number, Cursor>
}

export interface PartState {
  /** Null until the partition has committed its starting offset. */
  offset: Offset | null
  /** The source entities that have dead-lettered commits, each of which is stored in a `DeadLetterRow`. */
  held: { readonly id: string; commits: number; skipUpTo: number }[]
  gaps: number
}

/**
 * A copy of an encoded commit that was dead-lettered. `error` is null if it is only queued behind a commit that failed.
 */
export interface HeldRow {
  readonly commit: Uint8Array
  readonly error: string | null
}

const events = {
  /** A batch was consumed. `deadLetters` has one entity id for each commit that was dead-lettered. */
  advanced(state: PartState, { token, cursors, held, gaps }: Offset & { held: string[]; gaps: number }) {
    state.offset = { token, cursors: Object.assign(state.offset?.cursors ?? {}, cursors) }
    state.gaps += gaps
    for (const id of held) {
      const known = state.held.find((each) => each.id === id)
      if (known === undefined) state.held.push({ id, commits: 1, skipUpTo: 0 })
      else known.commits++
    }
  },
  released(state: PartState, { id, commits }: { id: string; commits: number }) {
    state.held.find((each) => each.id === id)!.commits -= commits
    state.held = state.held.filter((each) => each.commits > 0)
  },
  skipped(state: PartState, { id, n }: CommitName) {
    const held = state.held.find((each) => each.id === id)!
    held.skipUpTo = Math.max(held.skipUpTo, n)
  },
}

export type PartTurn = Context<PartState, typeof events>

export function partDefinition(name: string, parts: number): EntityDefinition {
  const initialState = (): PartState => ({ offset: null, held: [], gaps: 0 })
  const commands = {
    /** Needs no code, because `PartitionDriver` retries the dead letters after any call. */
    retry() {},
    skip(t: PartTurn, id: string, n: number) {
      expectArgument('the revision', n, 'a whole number')
      if (!t.state.held.some((each) => each.id === id)) throw new RejectedError('NOT_FOUND', `entity ${id} has no dead letters`)
      t.emit('skipped', { id, n })
    },
  }
  return builtInEntity('consumer', name, { shards: parts, retention: '10m', initialState, events }, { commands })
}

/** Returns the entity id of a partition: the first candidate that hashes to the shard with the partition's number. */
export function partId(part: number, parts: number): string {
  for (let salt = 0; ; salt++) if (shardNumber(`${part}.${salt}`, parts) === part) return `${part}.${salt}`
}

/**
 * Returns the partition that reads a source shard. A partition gets adjacent shards, so it can watch a single key span.
 */
export function partOf(group: number, { groups, parts }: { groups: number; parts: number }): number {
  return Math.floor((group * parts) / groups)
}

/** Orders commits as a reverse scan returns them: by descending entity id, and oldest first within an entity. */
export function compareCommits(a: CommitName, b: CommitName): number {
  return compareIds(b.id, a.id) || a.n - b.n
}

export function isConsumed({ after, partly }: Cursor, commit: CommitName, version: number): boolean {
  return version <= after || (partly !== undefined && version <= partly.upTo && compareCommits(commit, partly) <= 0)
}
