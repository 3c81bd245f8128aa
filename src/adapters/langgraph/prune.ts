/** Deletes the old checkpoints of a thread, and then whatever only they have referred to. */
import { ConditionFailedError, type Holdfast } from '../../client/index.js'
import type { Tuple } from '../shared/options.js'
import type { CheckpointRow, StoredValue, TaskRow } from './layout.js'
import type { SaverContext } from './row-writer.js'
import { readDependencies } from './tuple-reader.js'

const DELETES_PER_BATCH = 400

/** What decides whether a checkpoint is still needed. */
interface Summary extends Awaited<ReturnType<typeof readDependencies>> {
  readonly threadId: string
  readonly namespace: string
  readonly checkpointId: string
  readonly parentId: string | null
  readonly channels: readonly string[]
}

/** Returns the number of deleted checkpoints. A graph may be running on the thread. */
export async function pruneThread(context: SaverContext, threadId: string, keep: number): Promise<number> {
  const { db, layout } = context
  const namespaces = await readNamespaces(context, threadId)
  const oldestId = namespaces.get('')?.slice(0, keep).at(-1)?.checkpointId ?? ''
  const inUse = [...namespaces.values()].filter(([newest]) => !isPastCall(newest!, oldestId))
  const kept = new Set(inUse.flatMap((summaries) => withDependencies(summaries, keep)))
  // The newest go first, so that no remaining checkpoint lacks the ancestors from which a delta channel is rebuilt.
  const pruned = [...namespaces.values()].flat().filter((summary) => !kept.has(summary))
  const checkpointKeys = pruned.map((summary) => layout.checkpoint(summary))
  await deleteKeys(db, checkpointKeys)

  const writesOf = (summary: Summary) => JSON.stringify(layout.writes(summary))
  const [keptWrites, prunedWrites] = [new Set([...kept].map(writesOf)), new Set(pruned.map(writesOf))]
  // Old writes without a checkpoint are left from an interrupted call. New ones may precede their checkpoint.
  const isUnused = (key: Tuple) => {
    const owner = JSON.stringify(key.slice(0, -1))
    return prunedWrites.has(owner) || (!keptWrites.has(owner) && (key.at(-2) as string) < oldestId)
  }
  const writes = await readKeys(db, layout.key('writes', threadId))
  await deleteKeys(db, writes.map(({ key }) => key).filter(isUnused))
  await deleteUnusedChunks(context, threadId)
  return pruned.length
}

/** Returns the checkpoints of each namespace, newest first. */
async function readNamespaces(context: SaverContext, threadId: string): Promise<Map<string, Summary[]>> {
  const namespaces = new Map<string, Summary[]>()
  const prefix = context.layout.key('checkpoints', threadId)
  for await (const { value: row } of context.db.scan<CheckpointRow>({ prefix, reverse: true })) {
    const { namespace, checkpointId, parentId } = row
    const channels = row.channels.map(({ name }) => name)
    const summaries = namespaces.getOrInsert(namespace, [])
    summaries.push({ threadId, namespace, checkpointId, parentId, channels, ...(await readDependencies(context, row)) })
  }
  return namespaces
}

/** Each call of a subgraph has a namespace `node:task`, unless the subgraph keeps its state from call to call. */
function isPastCall({ namespace, rootId }: Summary, oldestId: string): boolean {
  return namespace.includes(':') && rootId !== undefined && rootId < oldestId
}

/** Returns the newest checkpoints, and their ancestors back to the last full value of each delta channel. */
function withDependencies(newestFirst: readonly Summary[], keep: number): Summary[] {
  const deltaChannels = [...new Set(newestFirst.flatMap((summary) => summary.deltaChannels))]
  /** The needed checkpoints, each with the channels that are rebuilt through it. */
  const needed = new Map(newestFirst.slice(0, keep).map(({ checkpointId }) => [checkpointId, new Set(deltaChannels)]))
  for (const [position, { checkpointId, parentId, channels, needsParent }] of newestFirst.entries()) {
    const missing = [...(needed.get(checkpointId) ?? [])].filter((name) => !channels.includes(name))
    if (parentId !== null && (missing.length > 0 || (needsParent && position < keep)))
      needed.set(parentId, new Set([...(needed.get(parentId) ?? []), ...missing]))
  }
  return newestFirst.filter(({ checkpointId }) => needed.has(checkpointId))
}

/**
 * A row that is stored meanwhile either inherits a chunk from a row that is seen here, or writes it again, which changes
 * its version. An upload in several batches could have written it before, so those are made to start over.
 */
async function deleteUnusedChunks({ db, layout }: SaverContext, threadId: string): Promise<void> {
  const chunks = await readKeys(db, layout.key('chunks', threadId))
  await db.deleteRange({ prefix: layout.key('uploads', threadId) })
  const used = new Set<unknown>()
  const markUsed = (values: readonly StoredValue[]) => {
    for (const hash of values.flatMap((value) => ('chunks' in value ? value.chunks : []))) used.add(hash)
  }
  for await (const { value: row } of db.scan<CheckpointRow>({ prefix: layout.key('checkpoints', threadId) }))
    markUsed([row.checkpoint, row.metadata, ...row.channels.map(({ value }) => value)])
  for await (const { value: row } of db.scan<TaskRow>({ prefix: layout.key('writes', threadId) }))
    markUsed(row.writes.map(({ value }) => value))
  const unused = chunks.filter(({ key }) => !used.has(key.at(-1)))
  const deleteIfUnchanged = ({ key, version }: (typeof unused)[number]) =>
    db.delete(key, { ifVersion: version }).catch((error: unknown) => {
      if (!(error instanceof ConditionFailedError)) throw error
    })
  while (unused.length > 0) await Promise.all(unused.splice(0, DELETES_PER_BATCH).map(deleteIfUnchanged))
}

function readKeys(db: Holdfast, prefix: Tuple): Promise<{ key: Tuple; version: number }[]> {
  return Array.fromAsync(db.scan({ prefix, keysOnly: true }), ({ key, version }) => ({ key: key as Tuple, version }))
}

async function deleteKeys(db: Holdfast, keys: readonly Tuple[]): Promise<void> {
  for (let at = 0; at < keys.length; at += DELETES_PER_BATCH)
    await db.batch(keys.slice(at, at + DELETES_PER_BATCH).map((key) => ({ delete: key })))
}
