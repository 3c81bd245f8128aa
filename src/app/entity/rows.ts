/**
 * The rows of an app in the store, all in msgpack. G is `['$app', app, kind, group]`, so no split separates the rows of a group.
 *
 * | key | value |
 * |---|---|
 * | `[G]` | `Head` |
 * | `[G, id]` | `Parked`, if it is |
 * | `[G, id, -n]` | `Commit` n; a scan meets the newest first |
 * | `[G, id, -n, 'state']` | `Snapshot` after commit n: after the first, then from time to time |
 * | `[G, ['all'], id]`, `[G, ['suspended'], id]` | null: indexes |
 * | `[G, ['deadLetters'], id, message id]` | `SetAside` |
 * | `[G, ['timers'], ms, id]` | null: the entity may owe something from this time on |
 * | `[G, ['status'], status, ms, id]`, `[G, ['busy'], key, id]` | null: the `Mark`s of runs, which are not in 'all' |
 * | `[G, ['failedCommits'], id, n]` | a commit that a consumer has set aside |
 * | `[G, ['rows'], ...key]` | what a consumer has put |
 * | `[['$app', app], 'origins', consumer, source, parts, part]` | where a consumer begins, unless at the beginning |
 * | `[['$app', app], 'epoch']` | null: rewritten by every claim |
 * | `[['$app', app], 'hosts', name]` | `HostRow` |
 * | `[['$app', app], 'hostsLeft']` | null: rewritten by every host that deletes its row |
 * | `[['$app', app], 'hostedTypes', kind]` | `EntityTypeRow` |
 * | `[['$app', app], 'restored']` | `RestoredRow`, from a restore until `holdfast resume` |
 * | `[['$app'], app]` | null: index |
 */
import { APP_KEY_TAG } from '../../common/base/app-keys.js'
import { utf8FromText } from '../../common/base/text.js'
import type { TupleElement } from '../../common/base/tuple.js'
import type { EntityCategory } from './definition.js'
import type { Outcome } from './outcome.js'
import type { Message } from './types.js'
import { encode } from './values.js'

export type ShardKey = readonly [app: string, type: string, shard: number]
export type RowKey = readonly TupleElement[]

/** Where an entity is stored. */
export interface EntityKey {
  readonly shard: ShardKey
  readonly id: string
}

/** An entry of an index of runs: by status and time, or of those that owe tasks. */
export type RunIndexEntry = readonly ['status', status: string, ms: number, id: string] | readonly ['busy', key: string, id: string]

/** See `Summary`. What is left out is 0, or empty. */
export interface StoredShardSummary {
  /** No commit of the group has a later time. */
  readonly lastCommitAt?: number
  /** The same for the commits of entities that were erased. */
  readonly erasedAt?: number
  /** The number of commits with events, ever. */
  readonly changes?: number
  /** Entities by status and by tag. */
  readonly counts?: Readonly<Record<string, number>>
  /** Marks that have no row yet. Whoever scans an index reads these first. */
  readonly bufferedEntries?: readonly RunIndexEntry[]
}

/** The fence of a group: every batch of its owner checks and rewrites it. */
export interface ShardRecord extends StoredShardSummary {
  /** The claim that owns the group: `host name.number`. */
  readonly claimId: string
  /** Grows with every batch. */
  readonly sequence: number
  /** The highest shape that has claimed the group. */
  readonly schemaVersion: number
}

export type StoredEvent = readonly [name: string, data?: unknown]

/** A message from the commit that sends it until the commit that settles it. */
export interface PendingMessage extends Message {
  /** `kind/id#n.position`; the id of the call at the receiver. */
  readonly id: string
  /** Number and time of the commit that sent it. */
  readonly revision: number
  readonly issuedAt: number
}

/** One step of an entity. Empty parts are left out. */
export interface Commit {
  /** Cluster time in milliseconds. Never below that of the commit before it, nor below `since` of its call. */
  timeMs: number
  call?: { readonly id: string; readonly name: string; readonly caller: string | null }
  /** Of the call. */
  outcome?: Outcome
  /** The timer that fired; it is no longer owed, unless `timers` sets it again. */
  fired?: string
  /** Id of the message that its receiver has answered; it is no longer owed. */
  settled?: string
  events?: StoredEvent[]
  timers?: (readonly [name: string, dueMs: number | null])[]
  sends?: PendingMessage[]
  /** The time of the entity's wake row from now on; null: it has none. */
  wakeAt?: number | null
  /** It is commit 1, and needs no snapshot: the state before it is `{}`. */
  isOrigin?: true
}

/** An entity after a commit. */
export interface Snapshot {
  readonly schemaVersion: number
  readonly state: unknown
  readonly timers: readonly (readonly [name: string, dueMs: number])[]
  readonly messages: readonly PendingMessage[]
  readonly wakeAt: number | null
  /** Time of commit 1. */
  readonly createdAt: number
}

/** The entity before a commit with `isOrigin`. */
export function emptySnapshotBefore({ timeMs }: Commit): Snapshot {
  return { schemaVersion: 1, state: {}, timers: [], messages: [], wakeAt: null, createdAt: timeMs }
}

export interface Suspension {
  readonly reason: string
  /** A watchdog's suspicion, which lapses this long after it was written. */
  readonly ttlMs?: number
}

/** A message that was refused with no handler to take it back, or whose outcome can't be known any more. */
export interface DeadLetterMessage {
  readonly message: PendingMessage
  readonly outcome: Outcome
}

/** Rewritten by its host every second. */
export interface HostRow {
  readonly address: string
  readonly entityTypes: readonly { readonly type: string; readonly schemaVersion: number }[]
  /** Groups that it owns, and entities in its memory. */
  readonly shards: number
  readonly activations: number
  /** The tasks that it runs, by id: how many at most, and how many now. */
  readonly tasks: Readonly<Record<string, { readonly concurrency: number; readonly running: number }>>
  /** The tasks of its groups that wait for room, by id. */
  readonly queued: Readonly<Record<string, number>>
}

export interface EntityTypeRow {
  readonly category: EntityCategory
  /** The kind that a consumer reads. */
  readonly source?: string
  readonly shards: number
  /** The highest shape that a host has run, and the names of its fields, events and timers. */
  readonly schemaVersion: number
  readonly members: readonly string[]
}

/** While it exists no host opens the app. */
export interface RestoredRow {
  /** The cluster whose backup this is, and the moment. */
  readonly cluster: string
  readonly atMs: number
}

/** A row to put, with its encoded value, or to delete (null). */
export interface RowWrite {
  readonly key: RowKey
  readonly value: Uint8Array | null
  /** Identifies the key within its group, if several steps may write it. */
  readonly dedupKey?: string
}

export type ShardIndex = 'all' | 'deadLetters' | 'suspended' | 'timers' | RunIndexEntry[0] | 'failedCommits' | 'rows'

export const keys = {
  shardRecord: (shard: ShardKey): RowKey => [[APP_KEY_TAG, ...shard]],
  /** The key of `Parked`, and the prefix of the log. */
  entity: ({ shard, id }: EntityKey): RowKey => [[APP_KEY_TAG, ...shard], id],
  commit: ({ shard, id }: EntityKey, revision: number): RowKey => [[APP_KEY_TAG, ...shard], id, -revision],
  snapshot: ({ shard, id }: EntityKey, revision: number): RowKey => [[APP_KEY_TAG, ...shard], id, -revision, 'state'],
  index: (shard: ShardKey, index: ShardIndex, ...rest: RowKey): RowKey => [[APP_KEY_TAG, ...shard], [index], ...rest],
  apps: (...app: [string] | []): RowKey => [[APP_KEY_TAG], ...app],
  epoch: (app: string): RowKey => [[APP_KEY_TAG, app], 'epoch'],
  restored: (app: string): RowKey => [[APP_KEY_TAG, app], 'restored'],
  hosts: (app: string, ...name: [string] | []): RowKey => [[APP_KEY_TAG, app], 'hosts', ...name],
  hostsLeft: (app: string): RowKey => [[APP_KEY_TAG, app], 'hostsLeft'],
  entityTypes: (app: string, ...type: [string] | []): RowKey => [[APP_KEY_TAG, app], 'hostedTypes', ...type],
  /** Written before the `EntityTypeRow`, which a definition with another source or other parts may still get. */
  origin([app, consumer, partition]: ShardKey, source: string, partitions: number): RowKey {
    return [[APP_KEY_TAG, app], 'origins', consumer, source, partitions, partition]
  },
}

/** The shard that a row belongs to. For a row of the app as a whole, the result has no entity type or number. */
export function shardOfRow(key: RowKey): ShardKey {
  return (key[0] as RowKey).slice(1) as unknown as ShardKey
}

/** `kind/id` */
export function entityName({ shard, id }: EntityKey): string {
  return `${shard[1]}/${id}`
}

/** In the order of their keys. */
export function compareIds(a: string, b: string): number {
  return a === b ? 0 : utf8FromText(a)! < utf8FromText(b)! ? -1 : 1
}

/** The group of an entity. Part of the stored format. */
export function shardNumber(id: string, shards: number): number {
  return hash(id) % shards
}

/** 32 bits: FNV-1a over UTF-16 code units, then the finalizer of MurmurHash3. */
export function hash(text: string): number {
  let bits = 0x811c9dc5
  for (let at = 0; at < text.length; at++) bits = Math.imul(bits ^ text.charCodeAt(at), 0x01000193)
  bits = Math.imul(bits ^ (bits >>> 16), 0x85ebca6b)
  bits = Math.imul(bits ^ (bits >>> 13), 0xc2b2ae35)
  return (bits ^ (bits >>> 16)) >>> 0
}

/** The value of index rows. */
export const NO_VALUE = encode(null)

/** The rows that park an entity; null lets it run again. */
export function suspensionRows(entity: EntityKey, suspension: Suspension | null): RowWrite[] {
  const { shard, id } = entity
  return [
    { key: keys.entity(entity), value: suspension && encode(suspension), dedupKey: `mark ${id}` },
    { key: keys.index(shard, 'suspended', id), value: suspension && NO_VALUE, dedupKey: `parked ${id}` },
  ]
}
