/**
 * Finds the limits that have a long queue because the runs that hold their permits keep failing. While those runs wait
 * for their retries, nothing fails and no task is queued, so no other check notices that the queue does not move.
 */
import type { Holdfast } from '../../../client/types.js'
import { appLimits } from '../../model/entity/limits.js'
import {
  type EntityKey,
  keys,
  parseIdIndexKey,
  type RowKey,
  type ShardKey,
  type ShardRecord,
} from '../../model/entity/rows.js'
import { QUEUE_COUNTERS } from '../../model/entity/shard/queue-index.js'
import { LIMITER, limiterIdOf, queueSpecOf } from '../../model/limit/protocol.js'
import { estimateLength } from '../../model/limit/queue.js'
import type { LimiterState } from '../../model/limit/state.js'
import { holdersOf, type LimitHolder, readHoldersOf } from '../storage/inspect/limit-holders.js'
import { readLimiter } from '../storage/inspect/limits.js'
import { type RegisteredType, shardsOf } from '../storage/inspect/lists.js'
import { readQueues } from '../storage/inspect/queues.js'
import type { Problem } from './problems.js'

/** Only this many queues of a shard are examined, because each costs the reads of its limiter and of a few runs. */
const QUEUES_PER_SHARD_MAX = 8
/** The search among a workflow's own queues ends here, because it has to read the short ones too. */
const QUEUES_SEEN_MAX = 10_000
/** Limiter ids are strings, and in a tuple key every number sorts after every string. */
const AFTER_ALL_LIMITER_IDS = 0
/** A `QueuePosition` begins with a priority, which is a smaller number than this. */
const AFTER_ALL_POSITIONS = Number.MAX_SAFE_INTEGER

interface BlockedQueue {
  /** The id of the limiter, which is `name` or `name/key`. */
  readonly limit: string
  readonly waiting: number
  readonly holder: LimitHolder
}

/** Returns a problem for each of these workflows whose runs block a queue. It names a holder of the longest queue. */
export async function readBlockedQueues(
  db: Holdfast,
  app: string,
  workflows: readonly RegisteredType[],
): Promise<Problem[]> {
  const ofShards = await Promise.all(shardsOf({ app, ...LIMITER }).map((shard) => readLongQueues(db, shard)))
  const limiters = ofShards.flatMap((ofShard) => ofShard.slice(0, QUEUES_PER_SHARD_MAX))
  const found = await Promise.all(limiters.map((limiter) => readIfBlocked(db, limiter, workflows)))
  const own = await Promise.all(workflows.filter(({ hasQueue }) => hasQueue).map((each) => readOwnQueues(db, each)))
  const isPartial = ofShards.some(({ length }) => length > QUEUES_PER_SHARD_MAX) || own.some((each) => each.isPartial)
  const blocked = [...found.filter((queue) => queue !== undefined), ...own.flatMap((each) => each.blocked)]
  blocked.sort((a, b) => b.waiting - a.waiting)
  return workflows.flatMap(({ type }): Problem[] => {
    const queues = blocked.filter(({ holder }) => holder.workflow === type)
    const [longest] = queues
    if (longest === undefined) return []
    const count = queues.reduce((sum, { waiting }) => sum + waiting, 0)
    const cause = describeQueue(longest, queues.length - 1)
    return [{ kind: 'blockedQueue', app, type, category: 'workflow', count, isPartial, id: longest.holder.id, cause }]
  })
}

/** Examines the queues of a workflow with the option `queue` that are as long as a limiter's with rows. */
async function readOwnQueues(
  db: Holdfast,
  workflow: RegisteredType,
): Promise<{ blocked: BlockedQueue[]; isPartial: boolean }> {
  const { app, type, shards } = workflow
  const isLong = (waiting = 0) => waiting > appLimits.inlineWaitersMax
  const mayHaveLongQueue = ({ counts }: ShardRecord) => isLong(counts?.[QUEUE_COUNTERS.waiters])
  const blocked: BlockedQueue[] = []
  let [seen, examined] = [0, 0]
  for await (const { key, holder: head, waiting } of readQueues(db, workflow, mayHaveLongQueue)) {
    seen++
    if (seen > QUEUES_SEEN_MAX || examined >= QUEUES_PER_SHARD_MAX * shards) return { blocked, isPartial: true }
    if (head === undefined || !isLong(waiting)) continue
    examined++
    const [holder] = await readHoldersOf({ db, app }, [{ workflow: type, id: head.id }], [workflow])
    if (holder?.failure !== undefined) blocked.push({ limit: limiterIdOf(queueSpecOf(type, key), ''), waiting, holder })
  }
  return { blocked, isPartial: false }
}

function describeQueue({ limit, waiting, holder }: BlockedQueue, others: number): string {
  const alike = others === 0 ? '' : `, and ${others} more ${others === 1 ? 'queue is' : 'queues are'} held up too`
  const waiters = `${waiting.toLocaleString('en')} ${waiting === 1 ? 'waiter' : 'waiters'}`
  return `${holder.failure}; this run holds the limit ${limit}, which has ${waiters}${alike}`
}

/**
 * Returns the shard's limiters whose queues are long, which means that they have overflowed from the limiter's state
 * into rows. It returns up to one more than `QUEUES_PER_SHARD_MAX`, which shows the caller that the list is partial.
 *
 * The rows' keys are `[...prefix, limiterId, ...position, permit]`, and one limiter can have very many. So this is a skip
 * scan: it reads one key, and then seeks past all other rows of that limiter.
 */
async function readLongQueues(db: Holdfast, shard: ShardKey): Promise<EntityKey[]> {
  const prefix = keys.index(shard, 'waiters')
  const end = [...prefix, AFTER_ALL_LIMITER_IDS]
  const limiters: EntityKey[] = []
  let start = prefix
  while (limiters.length <= QUEUES_PER_SHARD_MAX) {
    const id = await readFirstLimiterId(db, { start, end })
    if (id === undefined) break
    limiters.push({ shard, id })
    start = [...prefix, id, AFTER_ALL_POSITIONS]
  }
  return limiters
}

async function readFirstLimiterId(db: Holdfast, span: { start: RowKey; end: RowKey }): Promise<string | undefined> {
  for await (const { key } of db.scan({ ...span, limit: 1, keysOnly: true })) return parseIdIndexKey(key).id
  return undefined
}

/** A queue is blocked if its limiter has holders, and all those that `readHoldersOf` samples are failing. */
async function readIfBlocked(
  db: Holdfast,
  key: EntityKey,
  workflows: readonly RegisteredType[],
): Promise<BlockedQueue | undefined> {
  const state = (await readLimiter(db, key)).state as LimiterState
  const holders = await readHoldersOf({ db, app: key.shard.app }, holdersOf(state), workflows)
  const [holder] = holders
  if (holder === undefined || holders.some(({ failure }) => failure === undefined)) return undefined
  return { limit: key.id, waiting: estimateLength(state.queue), holder }
}
