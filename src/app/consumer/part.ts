/**
 * A part of a consumer reads a slice of its source's groups. It is the only entity of a group of its own, with its offset
 * as its state. So offset, rows and messages are one fenced commit.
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
 * How far a group of the source is consumed. Unlike a token it never expires: commits are rows that are written once, and
 * their versions grow within a group.
 */
export interface Cursor {
  /** All commits up to this version. */
  readonly after: number
  /** Of those above it up to the version `upTo`, the ones up to this commit, in the order of `compareCommits`. */
  readonly partly?: CommitName & { readonly upTo: number }
  /** To compare with `changes` of the group's head. */
  readonly changes: number
}

export interface Offset {
  /** For `db.changes`, and not behind any commit that has yet to be consumed. Null: the rows have to be scanned. */
  token: string | null
  /** By the number of the group. */
  readonly cursors: Record<number, Cursor>
}

export interface PartState {
  /** Null: at its origin. */
  offset: Offset | null
  /** Entities with commits in 'held' rows. */
  held: { readonly id: string; commits: number; skipUpTo: number }[]
  gaps: number
}

/** `commit`: the encoded row. `error`: null if it only waits behind another one. */
export interface HeldRow {
  readonly commit: Uint8Array
  readonly error: string | null
}

const events = {
  /** `held`: the entity of each commit that is set aside. */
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
    /** The driver tries again after any call. */
    retry() {},
    skip(t: PartTurn, id: string, n: number) {
      expectArgument('the number of the commit', n, 'a whole number')
      if (!t.state.held.some((each) => each.id === id)) throw new RejectedError('NOT_FOUND', `nothing of ${id} is set aside`)
      t.emit('skipped', { id, n })
    },
  }
  return builtInEntity('consumer', name, { shards: parts, retention: '10m', initialState, events }, { commands })
}

/** The id of its entity: the first that belongs to its group. */
export function partId(part: number, parts: number): string {
  for (let salt = 0; ; salt++) if (shardNumber(`${part}.${salt}`, parts) === part) return `${part}.${salt}`
}

/** The part that reads a group of the source. Each has neighbouring groups, which are one span of keys. */
export function partOf(group: number, { groups, parts }: { groups: number; parts: number }): number {
  return Math.floor((group * parts) / groups)
}

/** The order of a reverse scan, which has the commits of each entity oldest first. */
export function compareCommits(a: CommitName, b: CommitName): number {
  return compareIds(b.id, a.id) || a.n - b.n
}

export function isConsumed({ after, partly }: Cursor, commit: CommitName, version: number): boolean {
  return version <= after || (partly !== undefined && version <= partly.upTo && compareCommits(commit, partly) <= 0)
}
