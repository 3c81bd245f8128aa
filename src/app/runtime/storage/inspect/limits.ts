/**
 * Reads the state of concurrency and rate limits directly from the store, so no host is needed.
 *
 * The front of a limiter's queue of waiters is in its state. The rest, the overflow, has one row per waiter. A waiter's
 * position is a tuple that starts with its priority, and by which the queue is sorted.
 */
import type { Holdfast } from '../../../../client/types.js'
import { appLimits } from '../../../model/entity/limits.js'
import { EntityMachine } from '../../../model/entity/machine.js'
import { type EntityKey, keys, shardNumber } from '../../../model/entity/rows.js'
import { ARRIVALS_PER_MS, type QueueEntry } from '../../../model/entity/shard/queue-index.js'
import { limiterDefinition } from '../../../model/limit/limiter.js'
import { PRIORITY_DEFAULT } from '../../../model/limit/priority.js'
import {
  LIMITER,
  type LimitSettings,
  parseLimiterId,
  parsePermitName,
  QUEUE_SETTINGS,
  type QueuePosition,
  queueNameOf,
} from '../../../model/limit/protocol.js'
import { estimateLength, type Waiter } from '../../../model/limit/queue.js'
import type { LimiterState } from '../../../model/limit/state.js'
import { readEntity } from '../../base/log.js'
import { entityIds, readEntityTypes, type StoredEntityType } from './lists.js'
import { readQueues } from './queues.js'

/** A definition that can load any stored limiter. It declares no limits, since the state has their settings. */
export const genericLimiter = limiterDefinition(new Map(), appLimits)

/** A run that holds a permit or waits for one. `since` is a cluster time. */
interface LimitUser {
  readonly run: string
  readonly since: number
}

/** One key of a limit that has holders, waiters or recent starts. */
export interface LimitStatus extends LimitSettings {
  readonly name: string
  readonly key?: string
  readonly holders: readonly LimitUser[]
  /** The number of waiters. `next` lists the first few, in the order in which they will be served. */
  readonly waiting: number
  readonly next: readonly (LimitUser & { readonly priority: number })[]
}

const WAITERS_LISTED = 20

/** Yields the status of each key in use, of all limits or of the one with this name. */
export async function* readLimits(db: Holdfast, app: string, name?: string): AsyncGenerator<LimitStatus> {
  for await (const id of entityIds(db, { app, ...LIMITER }, 'all')) {
    if (name !== undefined && parseLimiterId(id).name !== name) continue
    const key: EntityKey = { shard: { app, type: LIMITER.type, number: shardNumber(id, LIMITER.shards) }, id }
    const machine = await readLimiter(db, key)
    if (machine.exists) yield await statusOf(db, key, machine.state as LimiterState)
  }
  yield* readWorkflowQueues(db, app, name)
}

/** Yields the queues of the workflows that have the option `queue`, each as the key of an ordered limit. */
async function* readWorkflowQueues(db: Holdfast, app: string, name?: string): AsyncGenerator<LimitStatus> {
  for (const workflow of await readEntityTypes(db, [app])) {
    if (!workflow.hasQueue || ![undefined, workflow.type, queueNameOf(workflow.type)].includes(name)) continue
    for await (const { key, holder, next, waiting } of readQueues(db, workflow)) {
      yield {
        name: queueNameOf(workflow.type),
        key,
        ...QUEUE_SETTINGS,
        holders: holder === undefined ? [] : [userOf(workflow, holder)],
        waiting,
        next: next
          .slice(0, WAITERS_LISTED)
          .map((entry) => ({ ...userOf(workflow, entry), priority: PRIORITY_DEFAULT })),
      }
    }
  }
}

function userOf({ type }: StoredEntityType, { id, order }: QueueEntry): LimitUser {
  return { run: `${type}/${id}`, since: Math.floor(order / ARRIVALS_PER_MS) }
}

/**
 * Measures the queues of the first `keysMax` keys in use, without reading their overflow. So `sinceMs` is that of the
 * oldest waiter at the front. `isPartial` says that there are more keys.
 */
export async function readLimitQueues(db: Holdfast, app: string, keysMax: number) {
  const ids: string[] = []
  for await (const id of entityIds(db, { app, ...LIMITER }, 'all')) {
    ids.push(id)
    if (ids.length > keysMax) break
  }
  const queues = ids.slice(0, keysMax).map(async (id) => {
    const shard = { app, type: LIMITER.type, number: shardNumber(id, LIMITER.shards) }
    const { queue } = (await readLimiter(db, { shard, id })).state as LimiterState
    const sinceMs = queue.front.reduce((min, { since }) => Math.min(min, since), Number.POSITIVE_INFINITY)
    return { name: parseLimiterId(id).name, waiting: estimateLength(queue), sinceMs }
  })
  const measured = await Promise.all(queues)
  for await (const { name, waiting, next } of readWorkflowQueues(db, app)) {
    if (measured.length >= keysMax) return { queues: measured, isPartial: true }
    measured.push({ name, waiting, sinceMs: next[0]?.since ?? Number.POSITIVE_INFINITY })
  }
  return { queues: measured, isPartial: ids.length > keysMax }
}

/** Loads a limiter from its log. `state` of the result is a `LimiterState`. */
export async function readLimiter(db: Holdfast, key: EntityKey): Promise<EntityMachine> {
  return new EntityMachine(genericLimiter, key, (await readEntity(db, key)).tail, appLimits)
}

async function statusOf(
  db: Holdfast,
  key: EntityKey,
  { settings, holders, queue }: LimiterState,
): Promise<LimitStatus> {
  const listed = queue.front.slice(0, WAITERS_LISTED)
  let waiting = queue.front.length
  // `overflowFrom` is a lower bound of the positions in the overflow, or null if that is empty.
  for await (const waiter of queue.overflowFrom === null ? [] : overflowOf(db, key, { from: queue.overflowFrom })) {
    waiting++
    if (listed.length < WAITERS_LISTED) listed.push(waiter)
  }
  return {
    ...parseLimiterId(key.id),
    ...settings,
    holders: [...holders].map(([name, { since }]) => ({ run: runOf(name), since })),
    waiting,
    next: listed.map(({ name, since, position }) => ({ run: runOf(name), since, priority: position[0] })),
  }
}

/** Yields the waiters of a limiter that are stored in rows, in the order of their positions. */
export async function* overflowOf(
  db: Holdfast,
  { shard, id }: EntityKey,
  { from, count = Number.POSITIVE_INFINITY }: { from: QueuePosition; count?: number },
): AsyncGenerator<Waiter> {
  const start = keys.index(shard, 'waiters', id, ...from)
  const end = keys.index(shard, 'waiters', id, Number.MAX_SAFE_INTEGER)
  for await (const { value } of db.scan<Waiter>({ start, end, limit: count })) yield value
}

function runOf(permitName: string): string {
  const { workflow, id } = parsePermitName(permitName)
  return `${workflow}/${id}`
}
