/**
 * Reads, counts and searches workflow runs directly in the store. A run is an entity whose code is built in, so neither
 * a host nor the user's code is needed to load it.
 *
 * `RunDescription` shows the steps of both graphs and workflow functions. A function's finished steps leave the run's state,
 * and are then only in its journal, which is stored in separate rows. The journals of old rounds are erased.
 *
 * For searching, each shard of a workflow has an index of its runs by status and time. The shard record counts the runs
 * of each status, and buffers the newest index entries until they are written as rows.
 */

import { clusterIdOf } from '../../../../client/cluster-id.js'
import type { Holdfast } from '../../../../client/types.js'
import { HoldfastError } from '../../../../common/base/errors.js'
import { epochMsOf } from '../../../../common/base/instant.js'
import { appLimits } from '../../../model/entity/limits.js'
import { decodeCommit } from '../../../model/entity/log/commit.js'
import { formatOfSnapshot } from '../../../model/entity/log/log-policy.js'
import { EntityMachine } from '../../../model/entity/machine.js'
import { type EntityKey, entityName, type Snapshot, shardNumber } from '../../../model/entity/rows.js'
import { decode } from '../../../model/entity/values/values.js'
import type { RunCounts, RunFilter, RunSummary } from '../../../model/workflow/api/run-types.js'
import type { HistoryEvent, Journal, Labels, RunDescription, RunStatus } from '../../../model/workflow/api/types.js'
import { replacesRun } from '../../../model/workflow/commands/id-reuse.js'
import { genericWorkflow } from '../../../model/workflow/definitions/definition.js'
import { rejection, runNotFound } from '../../../model/workflow/reducers/context.js'
import { type JournalId, journalKeys } from '../../../model/workflow/rows/journal.js'
import { expectRunFormat, RunFormatError } from '../../../model/workflow/rows/run-format.js'
import { isFinished, type RunEntityState, type RunState } from '../../../model/workflow/state/run.js'
import { describeCause } from '../../../model/workflow/steps/stuck.js'
import { describeRun, historyOf, type StoredHistoryEvent } from '../../../model/workflow/views/run-views.js'
import { readTail, rethrowExpiredScan, rowsOldestFirst } from '../../base/log.js'
import { hostsOfCluster, readRegistry } from '../../routing/registry.js'
import { isMissingRow } from '../journal-reader.js'
import { journalOfRun, withDeliveredSteps } from './functions.js'
import { readShardRecords, type StoredEntityType, shardsOf } from './lists.js'
import { codeCountsOf, fleetOf } from './run-code.js'
import { compareRuns, RunIndexReader, type RunPosition } from './run-index.js'

export const RUN_STATUSES: readonly RunStatus[] = ['running', 'stuck', 'completed', 'failed', 'cancelled', 'terminated']

/** The statuses of unfinished runs. No other status sorts between them, so one scan of the index can cover both. */
export const OPEN_STATUSES: readonly RunStatus[] = ['running', 'stuck']
const SCAN_CONCURRENCY = 64
/** A search remembers the ids of its first runs. Those that have changed during the search are the newest, and come first. */
const REMEMBERED_RUNS_MAX = 100_000
const ROUND_ATTEMPTS_MAX = 10

/** Loads a run's current state. Throws RejectedError `NOT_FOUND` if there is no such run. */
export async function readDescription(db: Holdfast, key: EntityKey): Promise<RunDescription> {
  try {
    return await readInCurrentRound(db, key, async (run) => {
      const description = describeRun(key.shard.type, key.id, run)
      return run.function === undefined ? description : withDeliveredSteps(db, key, run, description)
    })
  } catch (error) {
    if (!isMissingRow(error)) rethrowExpiredScan(error)
    // Part of the journal is gone, so show what the state alone has. Either retention is erasing the run, which starts
    // with the journal, or the journal is damaged, and an operator must still be able to see the run.
    return readDescriptionOfOpenSteps(db, key)
  }
}

/** Like `readGraph`, but leaves out the steps that a function has finished with, and so never reads a journal. */
export async function readDescriptionOfOpenSteps(db: Holdfast, key: EntityKey): Promise<RunDescription> {
  return describeRun(key.shard.type, key.id, await readRun(db, key))
}

/** Reads the journal of a function's current round. Throws RejectedError `NOT_FOUND` or `INVALID_STATE`. */
export function readJournal(db: Holdfast, key: EntityKey): Promise<Journal> {
  return readWithRun(db, key, (run) => {
    if (run.function !== undefined) return journalOfRun(db, key, run)
    throw rejection(
      'INVALID_STATE',
      `${key.id} is a run of a graph, which has no journal; call describe() or history()`,
    )
  })
}

/**
 * Reads a run's state, and calls `read` for the rows that it refers to. Throws RejectedError `NOT_FOUND` if there is no
 * such run, or if retention has begun to erase it.
 */
export async function readWithRun<T>(db: Holdfast, key: EntityKey, read: (run: RunState) => Promise<T>): Promise<T> {
  try {
    return await readInCurrentRound(db, key, read)
  } catch (error) {
    if (!isMissingRow(error)) rethrowExpiredScan(error)
    // Retention erases a long journal up to a minute before its run. So missing rows mean damage only if the run is
    // open.
    const { status } = await readRun(db, key)
    throw isFinished(status) ? runNotFound(key.id) : error
  }
}

/**
 * Calls `read` with the run's state. If `read` misses a row, the run may have started a new round meanwhile, or been
 * replaced, and its old rows been erased. In that case this starts over with the new state.
 */
async function readInCurrentRound<T>(db: Holdfast, key: EntityKey, read: (run: RunState) => Promise<T>): Promise<T> {
  let run = await readRun(db, key)
  for (let attempt = 1; attempt <= ROUND_ATTEMPTS_MAX; attempt++) {
    try {
      return await read(run)
    } catch (error) {
      if (!isMissingRow(error) && !isMissingValue(error)) throw error
      const current = await readRun(db, key)
      if (current.startedAt === run.startedAt && current.function?.round === run.function?.round) throw error
      run = current
    }
  }
  throw new HoldfastError('UNAVAILABLE', `${entityName(key)} starts new rounds faster than they can be read; try again`)
}

function isMissingValue(error: unknown): boolean {
  return error instanceof HoldfastError && error.code === 'NOT_FOUND'
}

export async function readRun(db: Holdfast, key: EntityKey): Promise<RunState> {
  const { tail } = await readTail(db, key).catch(rethrowExpiredScan)
  const { run } = new EntityMachine(genericWorkflow(key.shard.type), key, tail, appLimits).state as RunEntityState
  if (run === undefined) throw runNotFound(key.id)
  return run
}

/** Rebuilds a run's history from its log. Throws RejectedError `NOT_FOUND` if there is no such run. */
export async function readHistory(db: Holdfast, key: EntityKey): Promise<HistoryEvent[]> {
  const { tail } = await readTail(db, key).catch(rethrowExpiredScan)
  if (tail !== null) expectRunFormat(key, formatOfSnapshot(tail.snapshot))
  const entries: StoredHistoryEvent[] = []
  // Replay the commits: `historyOf` applies each to `replayed.state`, and returns its events. A snapshot is used only
  // to bridge a gap, which exists if retention has already deleted the start of the log.
  let replayed = { revision: 0, state: {} as RunEntityState }
  for await (const { rowType, revision, bytes } of rowsOldestFirst(db, key)) {
    if (rowType === 'snapshot' && revision > replayed.revision + 1)
      replayed = { revision, state: decode<Snapshot>(bytes).state as RunEntityState }
    if (rowType === 'commit' && revision === replayed.revision + 1) {
      replayed.revision = revision
      const commit = decodeCommit(bytes)
      if (replacesRun(commit)) entries.length = 0
      entries.push(...historyOf(replayed.state, revision, commit))
    }
  }
  if (replayed.revision === 0) throw runNotFound(key.id)
  const journal = { run: key, startedAt: replayed.state.run?.startedAt ?? 0 }
  const events: HistoryEvent[] = []
  for (let at = 0; at < entries.length; at += SCAN_CONCURRENCY) {
    const page = entries.slice(at, at + SCAN_CONCURRENCY)
    events.push(...(await Promise.all(page.map((event) => withStoredValue(db, journal, event)))))
  }
  return events
}

/** Adds a step's result to its event, if it is stored in a journal row. It is left out if that row has been erased. */
async function withStoredValue(
  db: Holdfast,
  journal: Omit<JournalId, 'round'>,
  { valueRow, ...event }: StoredHistoryEvent,
): Promise<HistoryEvent> {
  if (valueRow === undefined) return event
  const row = await db.get<[unknown]>(journalKeys.value({ ...journal, round: valueRow.round }, valueRow.node))
  return row === undefined ? event : { ...event, value: row[0] }
}

/** Returns why a run is stuck, or an empty string if it is not. */
export async function readStuckReason(
  db: Holdfast,
  { app, type, shards }: StoredEntityType,
  { id, status }: RunSummary,
): Promise<string> {
  if (status !== 'stuck') return ''
  try {
    const { stuckOn } = await readDescriptionOfOpenSteps(db, {
      shard: { app, type, number: shardNumber(id, shards) },
      id,
    })
    if (stuckOn === undefined) return ''
    return stuckOn.workflow === type && stuckOn.id === id ? `${stuckOn.step}: ${stuckOn.error}` : describeCause(stuckOn)
  } catch (error) {
    if (error instanceof RunFormatError) return error.message
    throw error
  }
}

/** Counts a workflow's runs by status. `labels` restricts these counts, but not the others. */
export async function countRuns(db: Holdfast, workflow: StoredEntityType, labels: Labels = {}): Promise<RunCounts> {
  const sums = new Map<string, number>()
  const [records, { hosts }, cluster] = await Promise.all([
    readShardRecords(db, workflow),
    readRegistry(db, workflow.app),
    clusterIdOf(db),
  ])
  for (const record of records) {
    for (const [name, count] of Object.entries(record?.counts ?? {})) sums.set(name, (sums.get(name) ?? 0) + count)
  }
  const byStatus = Object.fromEntries(RUN_STATUSES.map((status) => [status, sums.get(status) ?? 0])) as Record<
    RunStatus,
    number
  >
  // The shards keep no counters per label, since there can be any number of labels. So count the matching runs.
  if (Object.keys(labels).length > 0) {
    for (const status of RUN_STATUSES) byStatus[status] = 0
    for await (const { status } of searchRuns(db, workflow, RUN_STATUSES, { labels })) byStatus[status]++
  }
  // A counter that is named after a task, as `name@version`, counts the runs that still need it.
  const requiredTasks = Object.fromEntries([...sums].filter(([name]) => /^[^#].*@/.test(name)).sort())
  const fleet = fleetOf(workflow.type, hostsOfCluster(hosts, cluster))
  return { ...byStatus, ...codeCountsOf(workflow.type, records, fleet), requiredTasks }
}

/**
 * Lists runs, newest first. It is a k-way merge of sorted sources: one for each shard and status, and one for the
 * buffered index entries of all shards.
 *
 * The shard records are read before the index rows. An entry moves from the record to a row, so in the other order it
 * could be missed in both places.
 */
export async function* searchRuns(
  db: Holdfast,
  workflow: StoredEntityType,
  statuses: readonly RunStatus[],
  {
    labels,
    diverged,
    since = 0,
    until = Number.MAX_SAFE_INTEGER,
    after,
    limit = Number.POSITIVE_INFINITY,
  }: Omit<RunFilter, 'workflow' | 'status'>,
): AsyncGenerator<RunSummary> {
  const sinceMs = Math.ceil(epochMsOf(since))
  // Only runs that are older than `last` are yielded. The empty id sorts first, so `until` itself is excluded.
  let last: RunPosition = { updatedAt: Math.ceil(epochMsOf(until)), id: '' }
  if (after !== undefined && compareRuns(after, last) < 0) last = after
  if (last.updatedAt < sinceMs) return
  const records = await readShardRecords(db, workflow)
  const index = new RunIndexReader(db, { labels, diverged })
  const buffered = records
    .flatMap((record) => index.buffered(record))
    .filter((run) => statuses.includes(run.status) && run.updatedAt >= sinceMs)
  // The sources whose next run has to be fetched before the newest candidate can be chosen.
  const sourcesToAdvance: (Iterator<RunSummary> | AsyncIterator<RunSummary>)[] = shardsOf(workflow).flatMap((shard) => {
    const usedStatuses = statuses.filter((status) => records[shard.number]?.counts?.[status])
    return usedStatuses.map((status) => index.newestFirst(shard, { status, sinceMs, before: last }))
  })
  sourcesToAdvance.push(buffered.sort((a, b) => compareRuns(b, a)).values())
  /** The next run of each source, oldest first. */
  const candidates: { run: RunSummary; source: (typeof sourcesToAdvance)[number] }[] = []
  const advance = async (source: (typeof sourcesToAdvance)[number]) => {
    const { value: run, done } = await source.next()
    if (done) return
    const lastOlder = candidates.findLastIndex((candidate) => compareRuns(candidate.run, run) < 0)
    candidates.splice(lastOlder + 1, 0, { run, source })
  }
  const listed = new Set<string>()
  for (let remaining = limit; remaining > 0;) {
    while (sourcesToAdvance.length > 0) await Promise.all(sourcesToAdvance.splice(-SCAN_CONCURRENCY).map(advance))
    const candidate = candidates.pop()
    if (candidate === undefined) return
    sourcesToAdvance.push(candidate.source)
    // Skip a run that was found twice, or a buffered one that is newer than the filter allows.
    if (compareRuns(candidate.run, last) >= 0) continue
    // A run that has changed between two reads is also found at its former position.
    if (listed.has(candidate.run.id)) continue
    if (listed.size < REMEMBERED_RUNS_MAX) listed.add(candidate.run.id)
    last = candidate.run
    remaining--
    yield candidate.run
  }
}

/**
 * Returns the running and stuck runs that match a filter, newest first. Unlike `searchRuns`, it cannot miss
 * a run that changes between these two statuses, because it reads both indexes of a shard with one scan, at one version.
 */
export async function selectOpenRuns(
  db: Holdfast,
  workflow: StoredEntityType,
  { status, labels, diverged, since = 0, until = Number.MAX_SAFE_INTEGER, after, limit }: Omit<RunFilter, 'workflow'>,
): Promise<RunSummary[]> {
  const statuses = OPEN_STATUSES.filter((each) => each === (status ?? each))
  const [sinceMs, untilMs] = [Math.ceil(epochMsOf(since)), Math.ceil(epochMsOf(until))]
  if (statuses.length === 0 || untilMs <= sinceMs) return []
  const selected = new Map<string, RunSummary>()
  const consider = (run: RunSummary) => {
    const isInPeriod = run.updatedAt >= sinceMs && run.updatedAt < untilMs && !(after && compareRuns(run, after) >= 0)
    if (isInPeriod && statuses.includes(run.status)) selected.set(run.id, run)
  }
  const records = await readShardRecords(db, workflow)
  const index = new RunIndexReader(db, { labels, diverged })
  const span = { start: [statuses[0]!, sinceMs], end: [statuses.at(-1)!, untilMs] }
  const shards = shardsOf(workflow).values()
  // The concurrent calls share one iterator, so each shard is scanned once.
  const scanRemainingShards = async () => {
    for (const shard of shards) {
      const record = records[shard.number]
      if (!statuses.some((each) => record?.counts?.[each])) continue
      for (const run of index.buffered(record)) consider(run)
      for (const run of await index.snapshot(shard, span)) consider(run)
    }
  }
  await Promise.all(Array.from({ length: SCAN_CONCURRENCY }, scanRemainingShards))
  const newestFirst = [...selected.values()].sort((a, b) => compareRuns(b, a))
  return newestFirst.slice(0, limit)
}
