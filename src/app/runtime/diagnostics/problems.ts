/**
 * Finds what needs an operator's attention, for the console and the CLI. It reads the counters in each shard's record,
 * the indexes that list problems, and one example of each problem. So its cost depends on the number of shards, and not
 * on the number of entities.
 *
 * The less obvious kinds of problem:
 * - `failing`: too many recent answers of a command, a route or another operation were failures.
 * - `tick`, `presence`: a tick or a presence handler throws.
 * - `size`: an entity still works, but has passed half of a limit on its state or its index entries.
 * - `suspended`: an entity was stopped because its code did not return.
 * - `outbox`: an entity's messages cannot be delivered.
 * - `blockedQueue`: many runs or steps wait for a limit whose holders are stuck or retrying.
 * - `failedCommit`, `missedCommit`: a consumer's handler fails on a commit, or the commit expired before it was read.
 */
import type { Holdfast } from '../../../client/types.js'
import { adviceOnGap } from '../../model/consumer/partition.js'
import { messageOf } from '../../model/entity/calls/outcome.js'
import type { EntityCategory } from '../../model/entity/definition.js'
import {
  type FailureKind,
  isWarning,
  keys,
  parseIdIndexKey,
  parseTimerKey,
  type RowKey,
  type ShardKey,
  type ShardRecord,
  type Suspension,
  shardNumber,
} from '../../model/entity/rows.js'
import { WARNED_ENTITIES_MAX } from '../../model/entity/state/usage.js'
import { readRegistry } from '../routing/registry.js'
import { describeNotReady, readIndexStatuses } from '../storage/indexes/status.js'
import { readConsumerProgress } from '../storage/inspect/consumers.js'
import { readDeadLetters } from '../storage/inspect/dead-letters.js'
import { describeEntityFailure, listFailures } from '../storage/inspect/failures.js'
import {
  COUNTED_ROWS_MAX,
  type RegisteredType,
  readIndexKeys,
  readShardRecords,
  shardsOf,
} from '../storage/inspect/lists.js'
import { readStuckReason, searchRuns } from '../storage/inspect/runs.js'
import { adviceOnLeftover, readSchedulerState, readSchedules } from '../storage/inspect/schedules.js'

const CONCURRENT_SHARDS = 32

/** The name of each kind of problem that is counted, in the singular and the plural. */
const NAMES = {
  failing: ['failing operation', 'failing operations'],
  lostRunner: ['lost runner', 'lost runners'],
  timer: ['entity with a failing timer', 'entities with failing timers'],
  tick: ['entity with a failing tick', 'entities with failing ticks'],
  presence: ['entity with a failing presence handler', 'entities with failing presence handlers'],
  load: ['entity that cannot be loaded', 'entities that cannot be loaded'],
  size: ['entity near a size limit', 'entities near a size limit'],
  nan: ['entity with NaN in its state', 'entities with NaN in their states'],
  suspended: ['suspended entity', 'suspended entities'],
  outbox: ['blocked outbox', 'blocked outboxes'],
  deadLetter: ['dead letter', 'dead letters'],
  index: ['blocked index', 'blocked indexes'],
  stuckRun: ['stuck run', 'stuck runs'],
  rolledBackRun: ['run that needs rolled-back code', 'runs that need rolled-back code'],
  blockedQueue: ['waiter behind a failing run', 'waiters behind failing runs'],
  consumerLag: ['commit of lag', 'commits of lag'],
  failedCommit: ['commit that cannot be consumed', 'commits that cannot be consumed'],
  missedCommit: ['missed commit', 'missed commits'],
  schedule: ['failing schedule', 'failing schedules'],
  leftoverSchedule: ['leftover schedule', 'leftover schedules'],
} as const

export type ProblemKind = keyof typeof NAMES | 'deployment' | 'noHost' | 'overloaded' | 'unchecked'

/** All problems of one kind in one entity type, workflow or consumer, or a problem of the app as a whole. */
export interface Problem {
  /** `unchecked` means that reading has failed, so there may be other problems. */
  readonly kind: ProblemKind
  readonly app: string
  readonly type?: string
  readonly category?: EntityCategory
  readonly count: number
  /** Counting has stopped, so `count` is a lower bound. */
  readonly isPartial?: boolean
  /** One of the affected entities, runs or schedules. `cause` is about this one. */
  readonly id?: string
  readonly cause: string
  /** Says what is wrong with a deployment, such as `crashing`. */
  readonly title?: string
}

export interface ProblemQuery {
  readonly db: Holdfast
  readonly nowMs: number
  /** Once it aborts, whatever has not been read yet is reported as `unchecked`. */
  readonly signal?: AbortSignal | undefined
}

type Finding = Omit<Problem, 'app' | 'type' | 'category'>
type Records = readonly (ShardRecord | undefined)[]
type Check = (query: ProblemQuery, type: RegisteredType, records: Records) => Promise<Finding[]>

const COMMON_CHECKS = [findFailures('load'), findSuspended, findFailures('outbox')]
const CHECKS: Record<EntityCategory, readonly Check[]> = {
  entity: [
    findFailures('timer'),
    findFailures('tick'),
    findFailures('presence'),
    findBlockedIndexes,
    ...COMMON_CHECKS,
    findDeadLetters,
    findFailures('size'),
    findFailures('nan'),
  ],
  workflow: [findStuckRuns, ...COMMON_CHECKS],
  consumer: [findConsumerProblems, ...COMMON_CHECKS, findDeadLetters],
  scheduler: [findFailingSchedules, findLeftoverSchedules, ...COMMON_CHECKS],
  limiter: COMMON_CHECKS,
}

/**
 * Returns the problems of one entity type, workflow or consumer. It never throws. `lacksHost` says that no host runs the
 * type, and that none will be started.
 */
export async function readTypeProblems(
  query: ProblemQuery,
  stored: RegisteredType,
  lacksHost = false,
): Promise<Problem[]> {
  const { app, type, category } = stored
  const records = readShardRecords(query.db, stored)
  const checks = lacksHost ? [findWaitingWork, ...CHECKS[category]] : CHECKS[category]
  const results = await Promise.all(
    checks.map((check) => orUnchecked(query, async () => check(query, stored, await records))),
  )
  const findings = results.flat()
  const found = findings.filter(({ kind }) => kind !== 'unchecked')
  const unchecked = findings.filter(({ kind }) => kind === 'unchecked').slice(0, 1)
  return [...found, ...unchecked].map((finding) => ({ app, type, category, ...finding }))
}

/**
 * Turns a read that fails or is too slow into an `unchecked` finding. The other checks can then still report theirs,
 * and the failure is not mistaken for a healthy result.
 */
export async function orUnchecked<T>({ signal }: ProblemQuery, read: () => Promise<T[]>): Promise<(T | Finding)[]> {
  try {
    return await unlessAborted(read(), signal)
  } catch (error) {
    return [
      { kind: 'unchecked', count: 1, cause: signal?.aborted ? 'the store did not answer in time' : messageOf(error) },
    ]
  }
}

/** Stops waiting for a read when the signal aborts. The read itself ends at the client's timeout. */
export function unlessAborted<T>(read: Promise<T>, signal: AbortSignal | undefined): Promise<T> {
  if (signal === undefined) return read
  return new Promise((resolve, reject) => {
    const abort = () => reject(signal.reason)
    if (signal.aborted) abort()
    signal.addEventListener('abort', abort)
    read.finally(() => signal.removeEventListener('abort', abort)).then(resolve, reject)
  })
}

/** Returns a phrase such as "4 dead letters". */
export function problemTitle({ kind, count, isPartial, category, title }: Problem): string {
  if (kind === 'deployment') return title!
  if (kind === 'noHost') return 'no host'
  if (kind === 'overloaded') return 'overloaded'
  if (kind === 'unchecked') return 'could not be checked'
  const name: string = NAMES[kind][count === 1 ? 0 : 1]
  const noun = category === 'workflow' ? 'run' : category === 'consumer' ? 'partition' : null
  const text = noun === null ? name : name.replace('entity', noun).replace('entities', `${noun}s`)
  return `${count.toLocaleString('en')}${isPartial ? '+' : ''} ${text}`
}

function findFailures(kind: FailureKind): Check {
  return async ({ db }, type, records) => {
    const count = sum(records.map((record) => record?.failures?.[kind] ?? 0))
    const first = count === 0 ? undefined : await firstOf(listFailures(db, type, kind))
    if (first === undefined) return []
    // A shard records only a limited number of failures, so there may be more if one has reached that limit.
    const isFull = ({ failures = {} }: ShardRecord) =>
      sum(Object.values(failures)) >= COUNTED_ROWS_MAX ||
      (isWarning(kind) && (failures[kind] ?? 0) >= WARNED_ENTITIES_MAX)
    const isPartial = records.some((record) => record !== undefined && isFull(record))
    return [{ kind, count, isPartial, id: first.id, cause: describeEntityFailure(first.failure) }]
  }
}

async function findSuspended(query: ProblemQuery, type: RegisteredType, records: Records): Promise<Finding[]> {
  const { first, ...counted } = await countRows(query, type, records, 'suspended')
  if (first === undefined) return []
  const { id } = parseIdIndexKey(first)
  const shard: ShardKey = { app: type.app, type: type.type, number: shardNumber(id, type.shards) }
  const suspension = await query.db.get<Suspension>(keys.entity({ shard, id }))
  return [{ kind: 'suspended', ...counted, id, cause: suspension?.reason ?? 'it has just been resumed' }]
}

async function findDeadLetters(query: ProblemQuery, type: RegisteredType, records: Records): Promise<Finding[]> {
  const { first, ...counted } = await countRows(query, type, records, 'deadLetters')
  if (first === undefined) return []
  // A message id has the form `type/id#revision.position`. No message has revision 0, so the list after this id starts
  // at the sender's first dead letter.
  const after = `${type.type}/${parseIdIndexKey(first).id}#0.0`
  const letter = await firstOf(readDeadLetters(query.db, type, { after }))
  if (letter === undefined) return []
  const cause = `${letter.name} to ${letter.type}/${letter.to} failed: ${letter.reason}`
  return [{ kind: 'deadLetter', ...counted, id: letter.from, cause }]
}

async function findBlockedIndexes({ db }: ProblemQuery, type: RegisteredType, records: Records): Promise<Finding[]> {
  if (!records.some((record) => record?.indexes?.builds.length)) return []
  const blocked = (await readIndexStatuses(db, type)).filter(({ state }) => state === 'blocked')
  const [first] = blocked
  if (first === undefined) return []
  return [
    { kind: 'index', count: blocked.length, id: first.blockedBy[0]!.id, cause: describeNotReady(type.type, first) },
  ]
}

async function findStuckRuns({ db }: ProblemQuery, type: RegisteredType, records: Records): Promise<Finding[]> {
  const count = sum(records.map((record) => record?.counts?.stuck ?? 0))
  const run = count === 0 ? undefined : await firstOf(searchRuns(db, type, ['stuck'], { limit: 1 }))
  return run === undefined ? [] : [{ kind: 'stuckRun', count, id: run.id, cause: await readStuckReason(db, type, run) }]
}

async function findConsumerProblems({ db, nowMs }: ProblemQuery, type: RegisteredType): Promise<Finding[]> {
  const { status, isLaggingAt } = await readConsumerProgress(db, type)
  const { source, lag, missed, isStopped, deadLetters } = status
  const [failed] = deadLetters
  const findings: Finding[] = []
  if (failed !== undefined) {
    const count = sum(deadLetters.map(({ commits }) => commits))
    findings.push({
      kind: 'failedCommit',
      count,
      cause: `revision ${failed.revision} of ${source}/${failed.id}: ${failed.error}`,
    })
  }
  if (!isStopped && isLaggingAt(nowMs)) {
    const cause = `it is not keeping up with ${source}; its handler is slow, or no host runs it`
    findings.push({ kind: 'consumerLag', count: lag - missed, cause })
  }
  if (missed > 0) {
    const problem = `commits of ${source} were deleted before it had read them${isStopped ? ', so it has stopped' : ''}`
    findings.push({ kind: 'missedCommit', count: missed, cause: `${problem}; ${adviceOnGap(type.app, type.type)}` })
  }
  return findings
}

async function findFailingSchedules({ db }: ProblemQuery, { app }: RegisteredType): Promise<Finding[]> {
  const failing = (await readSchedules(db, app)).filter(
    ({ isPaused, lastRun }) => !isPaused && lastRun?.status === 'failed',
  )
  const [first] = failing
  if (first === undefined) return []
  const cause = `its last run has failed: ${first.lastRun!.error ?? 'see the run'}`
  return [{ kind: 'schedule', count: failing.length, id: first.name, cause }]
}

/** Finds the schedules that no self-managed host has, although one runs their workflow. */
async function findLeftoverSchedules({ db }: ProblemQuery, { app }: RegisteredType): Promise<Finding[]> {
  const [{ generation, schedules }, registry] = await Promise.all([readSchedulerState(db, app), readRegistry(db, app)])
  const hosts = [...registry.hosts.values()].filter((host) => host.silentSinceMs === null)
  const types = hosts.flatMap(({ entityTypes }) => entityTypes.map(({ type }) => type))
  const names = hosts.flatMap((host) => host.schedules)
  const leftovers = [...schedules.values()].filter(
    ({ name, workflow, isPaused }) => !isPaused && types.includes(workflow) && !names.includes(name),
  )
  const [first] = leftovers
  if (first === undefined || generation > 0) return []
  const cause = `it still starts ${first.workflow}, but no running host has it; ${adviceOnLeftover(app, first.name)}`
  return [{ kind: 'leftoverSchedule', count: leftovers.length, id: first.name, cause }]
}

/** Having no host is a problem only while there is work to do. A consumer's work shows as lag. */
async function findWaitingWork(query: ProblemQuery, type: RegisteredType, records: Records): Promise<Finding[]> {
  const finding = (work: string): Finding[] => [
    { kind: 'noHost', count: 1, cause: `no running host has its code, so ${work}` },
  ]
  if (records.some((record) => record?.counts?.running)) return finding('its open runs cannot continue')
  for (const shards of usedShards(query, type, records)) {
    const firstTimers = await Promise.all(shards.map((shard) => readIndexKeys(query.db, shard, 'timers', 1)))
    if (firstTimers.flat().some((key) => parseTimerKey(key).ms <= query.nowMs))
      return finding('timers or messages that are due have to wait')
  }
  return []
}

/** Counts the rows of an index up to about `COUNTED_ROWS_MAX`, and returns the first key. */
async function countRows(
  query: ProblemQuery,
  type: RegisteredType,
  records: Records,
  index: 'suspended' | 'deadLetters',
) {
  const found: RowKey[] = []
  for (const shards of usedShards(query, type, records)) {
    const rows = await Promise.all(shards.map((shard) => readIndexKeys(query.db, shard, index)))
    found.push(...rows.flat())
    if (found.length >= COUNTED_ROWS_MAX) return { count: COUNTED_ROWS_MAX, isPartial: true, first: found[0] }
  }
  return { count: found.length, first: found[0] }
}

/** Yields the shards that have ever been claimed, in groups that may be read concurrently. */
function* usedShards({ signal }: ProblemQuery, type: RegisteredType, records: Records): Generator<ShardKey[]> {
  const shards = shardsOf(type).filter(({ number }) => records[number] !== undefined)
  while (shards.length > 0) {
    signal?.throwIfAborted()
    yield shards.splice(0, CONCURRENT_SHARDS)
  }
}

async function firstOf<T>(items: AsyncIterable<T>): Promise<T | undefined> {
  for await (const item of items) return item
  return undefined
}

function sum(numbers: readonly number[]): number {
  return numbers.reduce((a, b) => a + b, 0)
}
