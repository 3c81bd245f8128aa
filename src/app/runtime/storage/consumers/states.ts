/**
 * Reads the states of entities for a consumer that wants them with its commits. They are computed from
 * the snapshots in the entities' logs and the deltas of later commits, so this needs neither a host nor user code.
 *
 * A consumer's *position* in a shard is the store version up to which it has handled the commits. Cleanup shortens a
 * log only up to a snapshot that all consumers have passed, unless one is behind by more than its `retentionHold`. So
 * the state at the position, and at every later commit, can normally be read. If not, the commit is reported as missed.
 *
 * No version of the store stays pinned, and the source's owners do no extra work. In exchange, each commit costs the
 * consumer time in proportion to the state, and a partition delivers no commit before all its initial states.
 */
import type { Holdfast } from '../../../../client/types.js'
import { HoldfastError } from '../../../../common/base/errors.js'
import { type CommitId, commitAt, type ShardPosition } from '../../../model/consumer/partition.js'
import { applyDelta } from '../../../model/entity/delta/format.js'
import type { StoredCommit } from '../../../model/entity/log/commit.js'
import type { LogTail } from '../../../model/entity/log/log-tail.js'
import {
  type EntityKey,
  keys,
  parseLogKey,
  type RowKey,
  type ShardKey,
  type Snapshot,
} from '../../../model/entity/rows.js'
import { decode, encode } from '../../../model/entity/values/values.js'
import { entityExists, readTail, rethrowExpiredScan } from '../../base/log.js'
import type { DeliveredCommit, SourceItem } from './items.js'

const PAGE_ROWS = 500
/** The number of states that a partition reads at a time. Each can be as large as a row. */
const STATES_PER_READ = 16

/** The revision that an entity had at some version of the store. */
interface LogPosition extends CommitId {
  /** Whether the log has commits that were written after that version. */
  readonly hasLaterRows: boolean
}

/**
 * Yields the state of each entity of a shard as of the consumer's starting position, and then the position from which
 * the commits follow. `initialAfterId` is the last id that is already done. Without it, no initial states are needed.
 */
export async function* readInitialStates(
  db: Holdfast,
  shard: ShardKey,
  { initialAfterId, ...start }: ShardPosition,
): AsyncGenerator<SourceItem[]> {
  if (initialAfterId === undefined) return
  const read = async ({ id, revision, hasLaterRows }: LogPosition): Promise<SourceItem> => {
    const entity = { shard, id }
    // Erasing an entity's history overwrites a commit's row, which gives the row a new version. `erased.version` is the
    // original one. If that is within the position, the commit belongs to the initial state after all.
    const next = hasLaterRows ? await db.get<StoredCommit>(keys.commit(entity, revision + 1)) : undefined
    const includesNext = next?.erased !== undefined && next.erased.version <= start.after
    const item = await readInitialState(db, entity, includesNext ? revision + 1 : revision)
    return { ...item, positions: [[shard.number, { ...start, initialAfterId: id }]] }
  }
  for await (const page of revisionsAt(db, shard, start.after, initialAfterId)) {
    while (page.length > 0) yield await Promise.all(page.splice(0, STATES_PER_READ).map(read))
  }
  yield [{ positions: [[shard.number, start]], changesStatus: true }]
}

/** Adds its state to each commit that leaves one. A commit whose state is no longer kept is reported as missed. */
export async function* withStates(
  db: Holdfast,
  items: readonly SourceItem[],
  entityKeyOf: (id: string) => EntityKey,
): AsyncGenerator<SourceItem[]> {
  for (let at = 0; at < items.length; at += STATES_PER_READ) {
    const part = items.slice(at, at + STATES_PER_READ)
    const commits = part
      .flatMap(({ commit }) => commit ?? [])
      .filter(({ bytes }) => !decode<StoredCommit>(bytes).deleted)
    const read = async (id: string) => {
      const revisions = commits.filter((commit) => commit.id === id).map(({ revision }) => revision)
      return [id, await readStates(db, entityKeyOf(id), revisions)] as const
    }
    const states = new Map(await Promise.all(Array.from(new Set(commits.map(({ id }) => id)), read)))
    yield part.map((item) => {
      const { commit, ...progress } = item
      if (commit === undefined || !commits.includes(commit)) return item
      const state = states.get(commit.id)?.get(commit.revision)
      if (state === undefined) return { ...progress, missed: 1 }
      return { ...progress, commit: { ...commit, state } }
    })
  }
}

/** Returns an entity's encoded `Snapshot` at each of the ascending `revisions`, unless it is no longer kept. */
export async function readStates(
  db: Holdfast,
  entity: EntityKey,
  revisions: readonly number[],
): Promise<Map<number, Uint8Array>> {
  const states = new Map<number, Uint8Array>()
  for (const revision of revisions.toReversed()) {
    if (states.has(revision)) continue
    const tail = await readRetainedTail(db, entity, revision)
    if (tail === null) break
    for (const [at, state] of statesIn(tail, revisions)) states.set(at, state)
  }
  return states
}

/**
 * Yields pages with the revision that each entity had at a store version, in the order of their ids. If a log starts
 * after that version, this is the revision before its first commit.
 */
async function* revisionsAt(
  db: Holdfast,
  shard: ShardKey,
  version: number,
  afterId: string,
): AsyncGenerator<LogPosition[]> {
  // The index of all entities would lack those that have been deleted since, so this scans the logs.
  const endOfLog = (id: string) => keys.commit({ shard, id }, 0)
  const end = [...keys.shardRecord(shard), []]
  let start = endOfLog(afterId)
  // The entity being scanned. Its commits come newest first, so its revision is final at the first commit that is old
  // enough. The next page can then skip the rest of its log.
  let current = null as (LogPosition & { readonly isFinal: boolean }) | null
  for (let rows = PAGE_ROWS; rows === PAGE_ROWS;) {
    const page: LogPosition[] = []
    rows = 0
    for await (const row of db.scan({ start, end, limit: PAGE_ROWS, keysOnly: true })) {
      const key = row.key as RowKey
      const commit = commitAt(key)
      rows++
      if (current !== null && current.id !== parseLogKey(key).id) {
        page.push(current)
        current = null
      }
      if (commit !== null && !current?.isFinal) {
        const isFinal = row.version <= version
        const hasLaterRows: boolean = current !== null || !isFinal
        current = { id: commit.id, revision: isFinal ? commit.revision : commit.revision - 1, hasLaterRows, isFinal }
      }
      start = current?.isFinal ? endOfLog(current.id) : [...key, null]
    }
    yield page
  }
  if (current !== null) yield [current]
}

async function readInitialState(db: Holdfast, entity: EntityKey, revision: number): Promise<SourceItem> {
  if (revision === 0) return {}
  // Between two pages of the first read, the log may have been replaced by a snapshot of this very revision.
  const tail = (await readRetainedTail(db, entity, revision)) ?? (await readRetainedTail(db, entity, revision))
  if (tail === null) {
    // The state is no longer kept. That is a loss only if the entity existed then, and still does.
    const createdRevision = (await readTail(db, entity)).tail?.snapshot.createdRevision ?? null
    return createdRevision !== null && createdRevision <= revision ? { missed: 1 } : {}
  }
  if (!entityExists(tail)) return {}
  const bytes = encode({ timeMs: tail.timeMs, initial: true } satisfies DeliveredCommit)
  return { commit: { id: entity.id, revision, bytes, state: statesIn(tail, [revision]).get(revision) } }
}

async function readRetainedTail(db: Holdfast, entity: EntityKey, revision: number): Promise<LogTail | null> {
  try {
    return (await readTail(db, entity, revision).catch(rethrowExpiredScan)).tail
  } catch (error) {
    if (error instanceof HoldfastError && error.code === 'COMPACTED') return null
    throw error
  }
}

/** Applies a tail's deltas, and encodes the state at each of the `revisions` that the tail covers. */
function statesIn(
  { snapshot, commits, revision: last }: LogTail,
  revisions: readonly number[],
): Map<number, Uint8Array> {
  const states = new Map<number, Uint8Array>()
  const cost = { addedBytes: 0, operations: 0 }
  let { state } = snapshot
  let revision = last - commits.length
  // The empty list comes first, for the revision of the snapshot itself.
  for (const deltas of [[], ...commits.map((commit) => commit.deltas ?? [])]) {
    for (const delta of deltas) state = applyDelta(state, decode(delta), cost)
    if (revisions.includes(revision))
      states.set(revision, encode({ ...snapshot, state, timers: [], messages: [], present: [] } satisfies Snapshot))
    revision++
  }
  return states
}
