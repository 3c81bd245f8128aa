/**
 * Tells retention and erasure which commits of a shard its consumers still have to read. Each partition stores its
 * position in the shards that it reads.
 */
import type { Version } from '../../../common/base/ids.js'
import { versionMs } from '../../../common/base/version.js'
import { partitionOf } from '../../model/consumer/partition.js'
import { holdMsAt } from '../../model/consumer/retention-hold.js'
import { currentPosition, START_POSITION } from '../storage/consumers/source.js'
import { readPartitionState } from '../storage/inspect/consumers.js'
import type { ShardServices } from './services.js'

/** A consumer's claim on the commits of one source shard, which keeps them beyond their retention. */
export interface RetentionHold {
  readonly consumer: string
  /** The partition that reads the shard. */
  readonly partition: number
  /** The consumer needs no commit up to and including this store version. */
  readonly consumedVersion: number
  /** The time of the oldest commit that the consumer may still need, or Infinity if it has caught up. */
  readonly neededFromMs: number
  /** How long after their retention the hold keeps commits. */
  readonly holdMs: number
  /** Whether the partition has stopped at a gap, and so will not catch up by itself. */
  readonly isStopped: boolean
}

/** Reads the committed offsets of all registered consumers of a shard, whether or not a host is running them. */
export async function readRetentionHolds({ host, key, definition }: ShardServices): Promise<RetentionHold[]> {
  const { db } = host.ports
  const { directory } = host.router
  const { app, type, number } = key
  await directory.refresh()
  const consumers = [...directory.entityTypes].filter(([, { source }]) => source === type)
  if (consumers.length === 0) return []
  const current = await currentPosition(db, key)
  return Promise.all(
    consumers.map(async ([consumer, row]) => {
      const partitions = row.shards
      const partition = partitionOf(number, { shards: definition.shards, partitions })
      const { offset, isStopped = false } = await readPartitionState(
        db,
        { app, type: consumer, number: partition },
        type,
        partitions,
      )
      const { after, changes, initialAfterId } = offset.positions[number] ?? START_POSITION
      // A new consumer may first read the state of every entity, and `initialAfterId` is set until it has. `changes`
      // counts the commits that matter to consumers. With both done, it needs no commit that the shard has now.
      const hasCaughtUp = initialAfterId === undefined && changes >= current.changes
      return {
        consumer,
        partition,
        consumedVersion: hasCaughtUp ? current.after : after,
        neededFromMs: hasCaughtUp ? Number.POSITIVE_INFINITY : versionMs(after as Version),
        holdMs: holdMsAt(row, directory.nowMs()),
        isStopped,
      }
    }),
  )
}
