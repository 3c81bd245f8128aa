/** Reads the queues of the workflows that have the option `queue` from the store, so no host is needed. */
import type { Holdfast } from '../../../../client/types.js'
import { keys, type ShardKey, type ShardRecord, shardNumber } from '../../../model/entity/rows.js'
import { type QueueEntry, queuedRunsIn } from '../../../model/entity/shard/queue-index.js'
import { readShardRecords, type StoredEntityType, shardsOf } from './lists.js'
import { bufferedHolders, countWaiters, readQueueFronts, readQueueRows } from './queue-rows.js'

export interface StoredQueue {
  readonly key: string
  /** Missing for the moment in which the turn passes on. */
  readonly holder: QueueEntry | undefined
  /** The first of the waiters, in their order. */
  readonly next: readonly QueueEntry[]
  readonly waiting: number
}

/** Yields the queues that have runs, in the shards for which `isWanted` is true. */
export async function* readQueues(
  db: Holdfast,
  workflow: StoredEntityType,
  isWanted = (record: ShardRecord): boolean => queuedRunsIn(record) > 0,
): AsyncGenerator<StoredQueue> {
  const records = await readShardRecords(db, workflow)
  for (const shard of shardsOf(workflow)) {
    const record = records[shard.number]
    if (record && isWanted(record)) yield* readQueuesOfShard(db, shard, record)
  }
}

async function* readQueuesOfShard(db: Holdfast, shard: ShardKey, record: ShardRecord): AsyncGenerator<StoredQueue> {
  const holders = new Map(bufferedHolders(record).map((holder) => [holder.key, holder]))
  for await (const { key, rows, hasMore } of readQueueFronts(db, shard)) {
    const next = rows.filter(({ hasTurn }) => !hasTurn)
    const holder = rows.find(({ hasTurn }) => hasTurn) ?? holders.get(key)
    holders.delete(key)
    yield { key, holder, next, waiting: hasMore ? await countWaiters(db, shard, key) : next.length }
  }
  for (const [key, holder] of holders) yield { key, holder, next: [], waiting: 0 }
}

/** Returns the id of the run that has a queue's turn, or else that of the run which is about to get it. */
export async function readQueueHead(
  db: Holdfast,
  workflow: StoredEntityType,
  key: string,
): Promise<string | undefined> {
  const shard = { app: workflow.app, type: workflow.type, number: shardNumber(key, workflow.shards) }
  const record = await db.get<ShardRecord>(keys.shardRecord(shard))
  const buffered = bufferedHolders(record ?? {}).find((holder) => holder.key === key)
  return (buffered ?? (await readQueueRows(db, shard, { key, limit: 1 }))[0])?.id
}
