/** Reads, counts and searches runs directly in the store. Their reducers are built in, so no host is needed. */
import type { Holdfast } from '../../../client/types.js'
import { appLimits } from '../../entity/limits.js'
import { EntityMachine } from '../../entity/machine.js'
import {
  type Commit,
  compareIds,
  type EntityKey,
  type ShardKey,
  shardNumber,
  keys,
  type RowKey,
  type Snapshot,
} from '../../entity/rows.js'
import { decode } from '../../entity/values.js'
import { notFound } from '../../workflow/commands.js'
import type { State } from '../../workflow/run.js'
import { auditOf, graphOf } from '../../workflow/sight.js'
import type { HistoryEvent, RunGraph, RunStatus } from '../../workflow/types.js'
import { anyWorkflow } from '../../workflow/workflow.js'
import { readTail, rowsOldestFirst } from '../log.js'
import type { RunSummary, RunCounts, RunFilter } from '../run-types.js'
import { shardsOf, readShardRecords, type StoredEntityType } from './lists.js'

export const RUN_STATUSES: readonly RunStatus[] = ['running', 'stuck', 'completed', 'terminated']

const PAGE_ROWS = { first: 16, last: 512 }
const SCANS_AT_ONCE = 64

type Position = Pick<RunSummary, 'id' | 'updatedAt'>

/** Loads a run's current state. Throws RejectedError `NOT_FOUND` if there is no such run. */
export async function readGraph(db: Holdfast, key: EntityKey): Promise<RunGraph> {
  const [, kind] = key.shard
  const { tail } = await readTail(db, key)
  const { run } = new EntityMachine(anyWorkflow(kind), key, tail, appLimits).state as State
  if (run === undefined) throw notFound(key.id)
  return graphOf(kind, key.id, run)
}

/** Rebuilds a run's history from its log. Throws RejectedError `NOT_FOUND` if there is no such run. */
export async function readAudit(db: Holdfast, key: EntityKey): Promise<HistoryEvent[]> {
  const entries: HistoryEvent[] = []
  // If retention has already truncated the log, start from its snapshot.
  let folded = { n: 0, state: {} as State }
  for await (const { rowType, revision, bytes } of rowsOldestFirst(db, key)) {
    if (rowType === 'snapshot' && revision > folded.n + 1) folded = { n: revision, state: decode<Snapshot>(bytes).state as State }
    if (rowType === 'commit' && revision === folded.n + 1)
      entries.push(...auditOf(folded.state, ++folded.n, decode<Commit>(bytes)))
  }
  if (folded.n === 0) throw notFound(key.id)
  return entries
}

/** Returns why a run is stuck, or an empty string if it is not. */
export async function readProblem(
  db: Holdfast,
  { app, type, shards }: StoredEntityType,
  { id, status }: RunSummary,
): Promise<string> {
  if (status !== 'stuck') return ''
  const { nodes } = await readGraph(db, { shard: [app, type, shardNumber(id, shards)], id })
  const node = nodes.find((each) => each.status === 'sidelined' || each.hasNoWorker)
  return node === undefined ? '' : `${node.name}: ${node.error}`
}

export async function countRuns(db: Holdfast, kind: StoredEntityType): Promise<RunCounts> {
  const sums = new Map<string, number>()
  for (const head of await readShardRecords(db, kind)) {
    for (const [name, count] of Object.entries(head?.counts ?? {})) sums.set(name, (sums.get(name) ?? 0) + count)
  }
  const byStatus = Object.fromEntries(RUN_STATUSES.map((is) => [is, sums.get(is) ?? 0])) as Record<RunStatus, number>
  return { ...byStatus, requiredTasks: Object.fromEntries([...sums].filter(([name]) => name.includes('@')).sort()) }
}

/**
 * Lists runs, newest first, by merging the status indexes of all shards. Shard records are read before index rows,
 * because entries move from the record to a row and could otherwise be missed.
 */
export async function* searchRuns(
  db: Holdfast,
  kind: StoredEntityType,
  statuses: readonly RunStatus[],
  { since = 0, until = Number.MAX_SAFE_INTEGER, after, limit = Number.POSITIVE_INFINITY }: Omit<RunFilter, 'workflow' | 'status'>,
): AsyncGenerator<RunSummary> {
  const sinceMs = Math.ceil(Number(since))
  let last: Position = { updatedAt: Math.ceil(Number(until)), id: '' }
  if (after !== undefined && compare(after, last) < 0) last = after
  if (last.updatedAt < sinceMs) return
  const heads = await readShardRecords(db, kind)
  const buffered = heads
    .flatMap((head) => head?.bufferedEntries ?? [])
    .flatMap((mark) => (mark[0] === 'status' ? [foundIn(mark)] : []))
    .filter((found) => statuses.includes(found.status) && found.updatedAt >= sinceMs)
  const unread: (Iterator<RunSummary> | AsyncIterator<RunSummary>)[] = shardsOf(kind).flatMap((group) => {
    const present = statuses.filter((is) => heads[group[2]]?.counts?.[is])
    return present.map((is) => scanIndex(db, group, { is, sinceMs, before: last }))
  })
  unread.push(buffered.sort((a, b) => compare(b, a)).values())
  /** The next run of each source, oldest first. */
  const fronts: { found: RunSummary; source: (typeof unread)[number] }[] = []
  const advance = async (source: (typeof unread)[number]) => {
    const { value: found, done } = await source.next()
    if (!done) fronts.splice(fronts.findLastIndex((front) => compare(front.found, found) < 0) + 1, 0, { found, source })
  }
  for (let left = limit; left > 0; ) {
    while (unread.length > 0) await Promise.all(unread.splice(-SCANS_AT_ONCE).map(advance))
    const front = fronts.pop()
    if (front === undefined) return
    unread.push(front.source)
    if (compare(front.found, last) >= 0) continue
    last = front.found
    left--
    yield front.found
  }
}

/**
 * Scans one status index of a shard. Each page is a separate scan, so a slow reader does not hold back MVCC garbage
 * collection.
 */
async function* scanIndex(
  db: Holdfast,
  group: ShardKey,
  { is, sinceMs, before }: { is: RunStatus; sinceMs: number; before: Position },
): AsyncGenerator<RunSummary> {
  const start = keys.index(group, 'status', is, sinceMs)
  for (let limit = PAGE_ROWS.first, last = before; ; limit = Math.min(PAGE_ROWS.last, 2 * limit)) {
    const end = keys.index(group, 'status', is, last.updatedAt, last.id)
    const page: RunSummary[] = []
    for await (const { key } of db.scan({ start, end, limit, reverse: true, keysOnly: true })) {
      page.push(foundIn(key as RowKey))
    }
    yield* page
    if (page.length < limit) return
    last = page.at(-1)!
  }
}

/** Decodes a status index entry, or the key of its row. */
function foundIn(elements: readonly unknown[]): RunSummary {
  const [status, updatedAt, id] = elements.slice(-3) as [RunStatus, number, string]
  return { id, status, updatedAt }
}

function compare(a: Position, b: Position): number {
  return a.updatedAt - b.updatedAt || compareIds(a.id, b.id)
}
