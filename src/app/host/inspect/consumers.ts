import type { Holdfast } from '../../../client/types.js'
import { type HeldRow, type PartState, partDefinition, partId } from '../../consumer/part.js'
import type { ConsumerStatus } from '../../consumer/types.js'
import { appLimits } from '../../entity/limits.js'
import { EntityMachine } from '../../entity/machine.js'
import { type ShardKey, type EntityTypeRow, keys, type RowKey } from '../../entity/rows.js'
import { readOrigin } from '../consumers/source.js'
import { readTail } from '../log.js'
import { shardsOf, readShardRecords, type StoredEntityType } from './lists.js'

/** Reads a consumer's lag and dead letters directly from the store, so no host is needed. */
export async function readConsumer(db: Holdfast, consumer: StoredEntityType & EntityTypeRow): Promise<ConsumerStatus> {
  const { app, source = '', shards: partitions } = consumer
  const { shards } = (await db.get<EntityTypeRow>(keys.entityTypes(app, source)))!
  const states = await Promise.all(shardsOf(consumer).map((part) => readPart(db, part, source, partitions)))
  const heads = await readShardRecords(db, { app, type: source, shards })
  const sum = (numbers: readonly number[]) => numbers.reduce((a, b) => a + b, 0)
  const behind = sum(heads.map((head) => head?.changes ?? 0)) - sum(states.flatMap(({ consumed }) => consumed))
  const deadLetters = states.flatMap((state) => state.deadLetters)
  return { source, partitions, lag: Math.max(0, behind), deadLetters, gaps: sum(states.map(({ gaps }) => gaps)) }
}

async function readPart(db: Holdfast, group: ShardKey, source: string, parts: number) {
  const key = { shard: group, id: partId(group[2], parts) }
  const { tail } = await readTail(db, key)
  const { offset, held, gaps } = new EntityMachine(partDefinition(group[1], parts), key, tail, appLimits).state as PartState
  const { cursors } = offset ?? (await readOrigin(db, keys.origin(group, source, parts)))
  const deadLetters = []
  for (const { id, commits } of held) {
    for await (const { key: row, value } of db.scan<HeldRow>({ prefix: keys.index(group, 'failedCommits', id), limit: 1 })) {
      deadLetters.push({ id, revision: (row as RowKey)[3] as number, commits, error: value.error ?? 'waiting to be retried' })
    }
  }
  return { consumed: Object.values(cursors).map(({ changes }) => changes), deadLetters, gaps }
}
