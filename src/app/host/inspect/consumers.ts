import type { Holdfast } from '../../../client/types.js'
import { type DeadLetterRow, type PartitionState, partitionDefinition, partitionId } from '../../consumer/partition.js'
import type { ConsumerStatus } from '../../consumer/types.js'
import { appLimits } from '../../entity/limits.js'
import { EntityMachine } from '../../entity/machine.js'
import { type EntityTypeRow, keys, type RowKey, type ShardKey } from '../../entity/rows.js'
import { readOrigin } from '../consumers/source.js'
import { readTail } from '../log.js'
import { readShardRecords, type StoredEntityType, shardsOf } from './lists.js'

/** Reads a consumer's lag and dead letters directly from the store, so no host is needed. */
export async function readConsumer(db: Holdfast, consumer: StoredEntityType & EntityTypeRow): Promise<ConsumerStatus> {
  const { app, source = '', shards: partitions, retentionHoldMs = null } = consumer
  const { shards } = (await db.get<EntityTypeRow>(keys.entityTypes(app, source)))!
  const states = await Promise.all(
    shardsOf(consumer).map((partition) => readPartition(db, partition, source, partitions)),
  )
  const records = await readShardRecords(db, { app, type: source, shards })
  const sum = (numbers: readonly number[]) => numbers.reduce((a, b) => a + b, 0)
  const lag = sum(records.map((record) => record?.changes ?? 0)) - sum(states.flatMap(({ consumed }) => consumed))
  const deadLetters = states.flatMap((state) => state.deadLetters)
  const missed = sum(states.map((state) => state.missed))
  return { source, partitions, lag: Math.max(0, lag) + missed, deadLetters, missed, retentionHoldMs }
}

/** Reads the committed state of a partition. One that has not started yet gets the offset at which it will start. */
export async function readPartitionState(db: Holdfast, shard: ShardKey, source: string, partitions: number) {
  const key = { shard, id: partitionId(shard[2], partitions) }
  const { tail } = await readTail(db, key)
  const state = new EntityMachine(partitionDefinition(shard[1], partitions), key, tail, appLimits)
    .state as PartitionState
  return { ...state, offset: state.offset ?? (await readOrigin(db, keys.origin(shard, source, partitions))) }
}

async function readPartition(db: Holdfast, shard: ShardKey, source: string, partitions: number) {
  const { offset, deadLetters, missed } = await readPartitionState(db, shard, source, partitions)
  const failures = []
  for (const { id, commits } of deadLetters) {
    for await (const { key: row, value } of db.scan<DeadLetterRow>({
      prefix: keys.index(shard, 'failedCommits', id),
      limit: 1,
    })) {
      failures.push({
        id,
        revision: (row as RowKey)[3] as number,
        commits,
        error: value.error ?? 'waiting to be retried',
      })
    }
  }
  return { consumed: Object.values(offset.positions).map(({ changes }) => changes), deadLetters: failures, missed }
}
