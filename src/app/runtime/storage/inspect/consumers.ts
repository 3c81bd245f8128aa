/**
 * Reads the progress of a consumer directly from the store, so no host is needed.
 *
 * A partition's offset has a position in each shard of the source that it reads. Both the shard and the position count
 * commits in `changes`, so the lag is the difference.
 */
import type { Holdfast } from '../../../../client/types.js'
import type { Version } from '../../../../common/base/ids.js'
import { versionMs } from '../../../../common/base/version.js'
import {
  type DeadLetterRow,
  type PartitionState,
  partitionDefinition,
  partitionId,
  partitionOf,
  type ShardPosition,
} from '../../../model/consumer/partition.js'
import type { ConsumerStatus } from '../../../model/consumer/types.js'
import { appLimits } from '../../../model/entity/limits.js'
import { EntityMachine } from '../../../model/entity/machine.js'
import { type EntityTypeRow, keys, parseFailedCommitKey, type ShardKey } from '../../../model/entity/rows.js'
import { readTail } from '../../base/log.js'
import { isEntityTypeRow, readChecked } from '../../base/row-shapes.js'
import { readOrigin, START_POSITION } from '../consumers/source.js'
import { readShardRecords, type StoredEntityType, shardsOf } from './lists.js'

/** A consumer needs attention once a commit has waited this long. */
const LAGGING_MS = 30_000
/** Up to this many unconsumed commits in a shard may just be on their way to a consumer that keeps up. */
const IN_FLIGHT_COMMITS = 10

/** Reads a consumer's lag and dead letters. */
export async function readConsumer(db: Holdfast, consumer: StoredEntityType & EntityTypeRow): Promise<ConsumerStatus> {
  return (await readConsumerProgress(db, consumer)).status
}

/**
 * Like `readConsumer`, but can also tell lag that needs attention from commits that are about to be consumed. `oldestMs`
 * estimates the time of the oldest unconsumed commit. It is infinite without one, and 0 if it is unknown.
 * `hasWork` is whether a host could consume anything, which it cannot in a partition that has stopped at a gap.
 */
export async function readConsumerProgress(db: Holdfast, consumer: StoredEntityType & EntityTypeRow) {
  const { app, source = '', shards: partitions, retentionHoldMs = null } = consumer
  const { shards } = (await readChecked<EntityTypeRow>(db, keys.entityTypes(app, source), isEntityTypeRow))!.value
  const states = await Promise.all(
    shardsOf(consumer).map((partition) => readPartition(db, partition, source, partitions)),
  )
  const records = await readShardRecords(db, { app, type: source, shards })
  const sum = (numbers: readonly number[]) => numbers.reduce((a, b) => a + b, 0)
  const positions: Record<number, ShardPosition> = Object.assign({}, ...states.map((state) => state.positions))
  const unconsumed = records.map((record, shard) => {
    const { changes, initialAfterId } = positions[shard] ?? START_POSITION
    // `initialAfterId` is set while a new consumer still reads the entities' initial states. That counts as one commit,
    // so that the lag is not 0 before it has finished.
    return (record?.changes ?? 0) - changes + (initialAfterId === undefined ? 0 : 1)
  })
  const lag = sum(unconsumed)
  const deadLetters = states.flatMap((state) => state.deadLetters)
  const missed = sum(states.map((state) => state.missed))
  const status: ConsumerStatus = {
    source,
    partitions,
    lag: Math.max(0, lag) + missed,
    deadLetters,
    missed,
    isStopped: states.some((state) => state.isStopped),
    retentionHoldMs,
  }
  // Estimate when each shard's oldest unconsumed commit was made. It lies between the time of the consumer's position
  // and the time of the shard's last commit. With a large backlog, take the former. With a small one, take the latter:
  // after an idle hour, the position is an hour old, although the one new commit has only just been made.
  const behindSinceMs = unconsumed.map((commits, shard) => {
    if (commits <= 0) return Number.POSITIVE_INFINITY
    return commits > IN_FLIGHT_COMMITS
      ? versionMs((positions[shard]?.after ?? 0) as Version)
      : (records[shard]!.lastCommitAt ?? 0)
  })
  const oldestMs = lag > 0 ? Math.min(...behindSinceMs) : Number.POSITIVE_INFINITY
  const hasWork = unconsumed.some(
    (commits, shard) => commits > 0 && !states[partitionOf(shard, { shards, partitions })]!.isStopped,
  )
  return { status, hasWork, oldestMs, isLaggingAt: (nowMs: number) => nowMs - oldestMs > LAGGING_MS }
}

/** Reads the committed state of a partition. One that has not started yet gets the offset at which it will start. */
export async function readPartitionState(db: Holdfast, shard: ShardKey, source: string, partitions: number) {
  const key = { shard, id: partitionId(shard.number, partitions) }
  const { tail } = await readTail(db, key)
  const state = new EntityMachine(partitionDefinition(shard.type, partitions), key, tail, appLimits)
    .state as PartitionState
  return { ...state, offset: state.offset ?? (await readOrigin(db, keys.origin(shard, source, partitions))) }
}

/**
 * Reads a partition's progress. For each source entity with dead letters, it reports the oldest, which blocks the rest.
 */
async function readPartition(db: Holdfast, shard: ShardKey, source: string, partitions: number) {
  const { offset, deadLetters, missed, isStopped } = await readPartitionState(db, shard, source, partitions)
  const failures = []
  for (const { id, commits } of deadLetters) {
    for await (const { key: row, value } of db.scan<DeadLetterRow>({
      prefix: keys.index(shard, 'failedCommits', id),
      limit: 1,
    })) {
      failures.push({
        id,
        revision: parseFailedCommitKey(row).revision,
        commits,
        error: value.error ?? 'waiting to be retried',
      })
    }
  }
  return { positions: offset.positions, deadLetters: failures, missed, isStopped }
}
