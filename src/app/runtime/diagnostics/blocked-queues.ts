/**
 * Finds the long queues of limits whose holders are failing. While the holders wait for their retries, nothing fails and
 * no task is queued, so no other check sees that nothing gets done.
 */
import type { Holdfast } from '../../../client/types.js'
import { type EntityKey, keys, parseIdIndexKey, type ShardKey } from '../../model/entity/rows.js'
import { LIMITER } from '../../model/limit/protocol.js'
import { estimateLength } from '../../model/limit/queue.js'
import type { LimiterState } from '../../model/limit/state.js'
import { type LimitHolder, readHoldersOf } from '../storage/inspect/limit-holders.js'
import { readLimiter } from '../storage/inspect/limits.js'
import { type RegisteredType, shardsOf } from '../storage/inspect/lists.js'
import type { Problem } from './problems.js'

/** Each queue costs the reads of its limiter and of a few runs. */
const QUEUES_PER_SHARD_MAX = 8

interface BlockedQueue {
  /** The id of the limiter, which is `name` or `name/key`. */
  readonly limit: string
  readonly waiting: number
  readonly holder: LimitHolder
}

/** Returns a problem for each of these workflows whose runs hold up a queue. It names the holder of the longest one. */
export async function readBlockedQueues(
  db: Holdfast,
  app: string,
  workflows: readonly RegisteredType[],
): Promise<Problem[]> {
  const ofShards = await Promise.all(shardsOf({ app, ...LIMITER }).map((shard) => readLongQueues(db, shard)))
  const isPartial = ofShards.some(({ length }) => length > QUEUES_PER_SHARD_MAX)
  const limiters = ofShards.flatMap((ofShard) => ofShard.slice(0, QUEUES_PER_SHARD_MAX))
  const found = await Promise.all(limiters.map((limiter) => readIfBlocked(db, limiter, workflows)))
  const blocked = found.filter((queue) => queue !== undefined).sort((a, b) => b.waiting - a.waiting)
  return workflows.flatMap(({ type }): Problem[] => {
    const queues = blocked.filter(({ holder }) => holder.workflow === type)
    const [longest] = queues
    if (longest === undefined) return []
    const count = queues.reduce((sum, { waiting }) => sum + waiting, 0)
    const cause = describeQueue(longest, queues.length - 1)
    return [{ kind: 'blockedQueue', app, type, category: 'workflow', count, isPartial, id: longest.holder.id, cause }]
  })
}

function describeQueue({ limit, waiting, holder }: BlockedQueue, others: number): string {
  const alike = others === 0 ? '' : `, and ${others} more ${others === 1 ? 'queue is' : 'queues are'} held up too`
  return `${holder.failure}; it holds the limit ${limit}, for which ${waiting.toLocaleString('en')} wait${alike}`
}

/** A queue is long if it has overflowed into rows. One key beyond the maximum shows that there are more. */
async function readLongQueues(db: Holdfast, shard: ShardKey): Promise<EntityKey[]> {
  const prefix = keys.index(shard, 'waiters')
  const found: EntityKey[] = []
  while (found.length <= QUEUES_PER_SHARD_MAX) {
    const last = found.at(-1)
    const start = last === undefined ? prefix : [...prefix, last.id, Number.MAX_SAFE_INTEGER]
    const before = found.length
    // Numbers sort after strings, so 0 is beyond all ids.
    for await (const { key } of db.scan({ start, end: [...prefix, 0], limit: 1, keysOnly: true }))
      found.push({ shard, id: parseIdIndexKey(key).id })
    if (found.length === before) break
  }
  return found
}

async function readIfBlocked(
  db: Holdfast,
  key: EntityKey,
  workflows: readonly RegisteredType[],
): Promise<BlockedQueue | undefined> {
  const state = (await readLimiter(db, key)).state as LimiterState
  const holders = await readHoldersOf({ db, app: key.shard.app }, state, workflows)
  const [holder] = holders
  if (holder === undefined || holders.some(({ failure }) => failure === undefined)) return undefined
  return { limit: key.id, waiting: estimateLength(state.queue), holder }
}
