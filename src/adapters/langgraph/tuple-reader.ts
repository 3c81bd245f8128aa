import { Buffer } from 'node:buffer'
import {
  type Checkpoint,
  type CheckpointMetadata,
  type CheckpointPendingWrite,
  type CheckpointTuple,
  maxChannelVersion,
  TASKS,
} from '@langchain/langgraph-checkpoint'
import { type Entry, HoldfastError } from '../../client/index.js'
import type { CheckpointAddress, CheckpointRow, StoredValue, StoredWrite, TaskRow } from './layout.js'
import type { SaverContext } from './row-writer.js'

/** Checkpoints of earlier formats left their `Send`s in the pending writes of their parent. */
const FORMAT_WITH_TASKS_CHANNEL = 4

export function configOf({ threadId, namespace, checkpointId }: CheckpointAddress): CheckpointTuple['config'] {
  return { configurable: { thread_id: threadId, checkpoint_ns: namespace, checkpoint_id: checkpointId } }
}

/**
 * Loads the checkpoint whose row was just read. Returns undefined if its metadata does not contain `filter`, or if it has
 * been deleted since.
 *
 * This needs no snapshot. A thread's checkpoints are deleted before its other rows, so if the row still exists afterwards,
 * nothing was missing in between.
 */
export async function readTuple(
  context: SaverContext,
  entry: Entry<CheckpointRow>,
  filter?: object,
): Promise<CheckpointTuple | undefined> {
  const reader = new TupleReader(context, entry.value)
  const currentVersion = async () => (await context.db.getEntry(entry.key))?.version
  try {
    if (filter && !contains(await reader.metadata(), filter)) return undefined
    const tuple = await reader.tuple()
    return (await currentVersion()) === undefined ? undefined : tuple
  } catch (error) {
    const isChunkMissing = error instanceof HoldfastError && error.code === 'DATA_LOSS'
    if (isChunkMissing && (await currentVersion()) !== entry.version) return undefined
    throw error
  }
}

/** Reads what ties a checkpoint to others. `rootId` is the checkpoint of the outermost graph that has called a subgraph. */
export async function readDependencies(context: SaverContext, row: CheckpointRow) {
  const loaded = await new TupleReader(context, row).load([row.checkpoint, row.metadata])
  const [checkpoint, metadata] = loaded as [Checkpoint, Partial<CheckpointMetadata> | undefined]
  return {
    needsParent: checkpoint.v < FORMAT_WITH_TASKS_CHANNEL,
    deltaChannels: Object.keys(metadata?.counters_since_delta_snapshot ?? {}),
    rootId: metadata?.parents?.[''],
  }
}

class TupleReader {
  readonly #context: SaverContext
  readonly #row: CheckpointRow

  constructor(context: SaverContext, row: CheckpointRow) {
    this.#context = context
    this.#row = row
  }

  async metadata(): Promise<CheckpointMetadata> {
    const [metadata] = await this.load([this.#row.metadata])
    return metadata as CheckpointMetadata
  }

  async tuple(): Promise<CheckpointTuple> {
    const row = this.#row
    const [checkpoint, metadata, pendingWrites] = await Promise.all([
      this.#checkpoint(),
      this.metadata(),
      this.#pendingWrites(row),
    ])
    const tuple = { config: configOf(row), checkpoint, metadata, pendingWrites }
    if (row.parentId === null) return tuple
    const parent = { ...row, checkpointId: row.parentId }
    if (checkpoint.v < FORMAT_WITH_TASKS_CHANNEL) addSends(checkpoint, await this.#pendingWrites(parent))
    return { ...tuple, parentConfig: configOf(parent) }
  }

  async #checkpoint(): Promise<Checkpoint> {
    const { checkpoint, channels } = this.#row
    const [loaded, ...values] = await this.load([checkpoint, ...channels.map(({ value }) => value)])
    const entries = channels.map(({ name }, at) => [name, values[at]])
    return { ...(loaded as Checkpoint), channel_values: Object.fromEntries(entries) }
  }

  /** Returns the writes in the order in which LangGraph applies them. */
  async #pendingWrites(address: CheckpointAddress): Promise<CheckpointPendingWrite[]> {
    const writes: (StoredWrite & { taskId: string })[] = []
    const { db, layout } = this.#context
    for await (const { value: task } of db.scan<TaskRow>({ prefix: layout.writes(address) })) {
      for (const write of task.writes) writes.push({ ...write, taskId: task.taskId })
    }
    // LangGraph exports this order only in recent versions.
    writes.sort(
      (a, b) => compareCodePoints(a.taskPath, b.taskPath) || compareCodePoints(a.taskId, b.taskId) || a.index - b.index,
    )
    const values = await this.load(writes.map(({ value }) => value))
    return writes.map(({ taskId, channel }, at) => [taskId, channel, values[at]])
  }

  async load(values: readonly StoredValue[]): Promise<unknown[]> {
    const chunks = await this.#fetchChunks(values)
    const bytesOf = (value: StoredValue) =>
      'bytes' in value ? value.bytes : concat(value.chunks.map((hash) => chunks.get(hash)!))
    return Promise.all(values.map((value) => this.#context.serde.loadsTyped(value.type, bytesOf(value))))
  }

  async #fetchChunks(values: readonly StoredValue[]): Promise<Map<string, Uint8Array>> {
    const { threadId, checkpointId } = this.#row
    const hashes = [...new Set(values.flatMap((value) => ('chunks' in value ? value.chunks : [])))]
    if (hashes.length === 0) return new Map()
    const keys = hashes.map((hash) => this.#context.layout.key('chunks', threadId, hash))
    const chunks = await this.#context.db.getMany<Uint8Array>(keys)
    if (!chunks.includes(undefined)) return new Map(hashes.map((hash, at) => [hash, chunks[at]!]))
    const problem = `a part of checkpoint ${checkpointId} of the thread ${JSON.stringify(threadId)} is missing`
    const cause =
      "rows under the checkpointer's prefix were deleted or lost; call deleteThread to start the thread again"
    throw new HoldfastError('DATA_LOSS', `${problem}: ${cause}`, { mayHaveBeenApplied: false })
  }
}

/** The order of UTF-8 bytes is that of code points, unlike the order of `<`. */
function compareCodePoints(a: string, b: string): number {
  return a === b ? 0 : Buffer.compare(Buffer.from(a), Buffer.from(b))
}

function addSends(checkpoint: Checkpoint, parentWrites: readonly CheckpointPendingWrite[]): void {
  const versions = Object.values(checkpoint.channel_versions)
  const sends = parentWrites.filter(([, channel]) => channel === TASKS).map(([, , send]) => send)
  checkpoint.channel_values[TASKS] = sends
  checkpoint.channel_versions[TASKS] = versions.length === 0 ? 1 : maxChannelVersion(...versions)
}

/** Unlike `Buffer.concat`, this returns a plain Uint8Array, which is what a channel of bytes was given. */
function concat(chunks: readonly Uint8Array[]): Uint8Array {
  const bytes = new Uint8Array(chunks.reduce((sum, chunk) => sum + chunk.length, 0))
  let offset = 0
  for (const chunk of chunks) {
    bytes.set(chunk, offset)
    offset += chunk.length
  }
  return bytes
}

/** Containment of JSON, like the `@>` of PostgreSQL, with which LangGraph's checkpointer for it filters. */
function contains(value: unknown, part: unknown): boolean {
  if (typeof part !== 'object' || part === null) return value === part
  if (typeof value !== 'object' || value === null) return false
  if (Array.isArray(part)) return Array.isArray(value) && part.every((each) => value.some((it) => contains(it, each)))
  const expected = Object.entries(part).filter(([, each]) => each !== undefined)
  return expected.every(([name, each]) => contains(Reflect.get(value, name), each))
}
