import {
  type ChannelVersions,
  type Checkpoint,
  type CheckpointMetadata,
  type PendingWrite,
  WRITES_IDX_MAP,
} from '@langchain/langgraph-checkpoint'
import { ConditionFailedError, HoldfastError } from '../../client/index.js'
import { type CheckpointAddress, type CheckpointRow, ROW_KINDS, type StoredChannel, type TaskRow } from './layout.js'
import { RowWriter, type SaverContext } from './row-writer.js'

const ATTEMPTS_MAX = 20
/** Even the longest keys then fit into one transaction. */
const DELETES_PER_TRANSACTION = 400

interface NewCheckpoint {
  readonly address: CheckpointAddress
  readonly parentId: string | null
  readonly checkpoint: Checkpoint
  readonly metadata: CheckpointMetadata
  readonly newVersions: ChannelVersions
}

interface NewWrites {
  readonly address: CheckpointAddress
  readonly taskId: string
  readonly taskPath: string
  readonly writes: readonly PendingWrite[]
}

/** Stores a checkpoint. It shares chunks with its parent, and is complete even if the parent has been deleted. */
export function writeCheckpoint(context: SaverContext, input: NewCheckpoint): Promise<void> {
  const { db, layout } = context
  const { address, parentId } = input
  const parentKey = parentId === null ? null : layout.checkpoint({ ...address, checkpointId: parentId })
  return retryConflicts(address, async () => {
    const parent = parentKey === null ? undefined : await db.getEntry<CheckpointRow>(parentKey)
    const inherited = parent?.value.channels ?? []
    const existing = inherited.map(({ value }) => value)
    const writer = new RowWriter(context, address.threadId, existing)
    const row: CheckpointRow = {
      ...address,
      parentId,
      checkpoint: await writer.add({ ...input.checkpoint, channel_values: {} }),
      metadata: await writer.add(input.metadata),
      channels: await addChannels(writer, input, inherited),
    }
    const guards = parent === undefined ? [] : [{ check: parent.key, ifVersion: parent.version }]
    await writer.commit([...guards, { put: layout.checkpoint(address), value: row }])
  })
}

/**
 * Versions are compared only with those of the parent. They do not identify a value within the thread, because each of
 * its branches counts them up for itself.
 */
async function addChannels(
  writer: RowWriter,
  { checkpoint, metadata, newVersions, parentId }: NewCheckpoint,
  inherited: readonly StoredChannel[],
): Promise<StoredChannel[]> {
  // A first checkpoint has only the channels that it declares as new, unless it is the copy of another.
  const isFirst = parentId === null && metadata?.source !== 'fork'
  const channels: StoredChannel[] = []
  for (const [name, value] of Object.entries(checkpoint.channel_values ?? {})) {
    const isNew = Object.hasOwn(newVersions, name)
    if (isFirst && !isNew) continue
    const version = checkpoint.channel_versions[name] ?? null
    const old = inherited.find((channel) => channel.name === name)
    // An inline value is added again, so that it counts towards the size of the row.
    const isReusable = !isNew && old?.version === version && 'chunks' in old.value
    channels.push(isReusable ? old : { name, version, value: await writer.add(value) })
  }
  return channels
}

/** Adds pending writes. A repeated write is ignored, but an error, interrupt or the like replaces the previous one. */
export function writePending(context: SaverContext, { address, taskId, taskPath, writes }: NewWrites): Promise<void> {
  const key = context.layout.task(address, taskId)
  return retryConflicts(address, async () => {
    const stored = await context.db.getEntry<TaskRow>(key)
    const byIndex = new Map(stored?.value.writes.map((write) => [write.index, write]))
    const writer = new RowWriter(context, address.threadId)
    for (const [position, [channel, value]] of writes.entries()) {
      const index = Object.hasOwn(WRITES_IDX_MAP, channel) ? WRITES_IDX_MAP[channel]! : position
      if (index >= 0 && byIndex.has(index)) continue
      byIndex.set(index, { index, taskPath, channel, value: await writer.add(value) })
    }
    const row: TaskRow = { taskId, writes: [...byIndex.values()] }
    await writer.commit([{ put: key, value: row, ifVersion: stored?.version ?? 0 }])
  })
}

/**
 * Deletes all rows of a thread. A transaction deletes chunks only if it leaves no row that could refer to them, so
 * neither a crash nor a graph that is still running can leave a checkpoint without its values. The newest checkpoints go
 * first, because a delta channel is rebuilt from the older ones.
 */
export async function deleteThread({ db, layout }: SaverContext, threadId: string): Promise<void> {
  for (let isDone = false; !isDone;) {
    isDone = await db.transaction(async (tx) => {
      let limit = DELETES_PER_TRANSACTION
      for (const kind of ROW_KINDS) {
        const { entries } = await tx.scanPage({
          prefix: layout.key(kind, threadId),
          keysOnly: true,
          reverse: true,
          limit,
        })
        for (const { key } of entries) tx.delete(key)
        limit -= entries.length
        if (limit === 0) return false
      }
      return true
    })
  }
}

/** A transaction cannot do this, because the chunks of a row may need several batches. */
async function retryConflicts({ threadId }: CheckpointAddress, attempt: () => Promise<void>): Promise<void> {
  for (let count = 0; count < ATTEMPTS_MAX; count++) {
    try {
      return await attempt()
    } catch (error) {
      if (!(error instanceof ConditionFailedError)) throw error
    }
  }
  const problem = `others changed the thread ${JSON.stringify(threadId)} during each of ${ATTEMPTS_MAX} attempts to save`
  throw new HoldfastError('CONFLICT', `${problem}; run only one graph on a thread at a time`)
}
