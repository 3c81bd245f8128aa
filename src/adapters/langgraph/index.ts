/**
 * A checkpointer for LangGraph. See {@link HoldfastSaver}.
 *
 * @module holdfast/langgraph
 */

import {
  BaseCheckpointSaver,
  type ChannelVersions,
  type Checkpoint,
  type CheckpointListOptions,
  type CheckpointMetadata,
  type CheckpointTuple,
  getCheckpointId,
  type PendingWrite,
  type SerializerProtocol,
} from '@langchain/langgraph-checkpoint'
import type { Holdfast, TupleElement } from '../../client/index.js'
import { CallOrder } from '../shared/call-order.js'
import { expectClient, expectOptionNames, invalidArgument, prefixOf } from '../shared/options.js'
import { type HistoryQuery, history } from './history.js'
import { type CheckpointAddress, Layout } from './layout.js'
import { pruneThread } from './prune.js'
import type { SaverContext } from './row-writer.js'
import { configOf, readTuple } from './tuple-reader.js'
import { deleteThread, writeCheckpoint, writePending } from './writes.js'

type RunnableConfig = CheckpointTuple['config']

/** Options of {@link HoldfastSaver}. @experimental */
export interface HoldfastSaverOptions {
  /**
   * The prefix of all threads. It must hold nothing else.
   *
   * @defaultValue `['langgraph']`
   */
  readonly prefix?: readonly TupleElement[] | undefined
  /**
   * Serializes channel values, writes and metadata.
   *
   * @defaultValue LangGraph's JSON serializer
   */
  readonly serde?: SerializerProtocol | undefined
}

/**
 * Stores the threads of LangGraph. It needs no setup, and a state may be far larger than a single value of the store.
 * A checkpoint shares what has not changed with its parent, including the earlier part of a list of messages.
 *
 * @experimental
 * @example
 * ```ts
 * const checkpointer = new HoldfastSaver(db) // for graph.compile({ checkpointer })
 * await checkpointer.deleteThread('chat-7')
 * ```
 */
export class HoldfastSaver extends BaseCheckpointSaver {
  readonly #db: Holdfast
  readonly #layout: Layout
  readonly #order = new CallOrder()

  /** Creates a checkpointer. This sends no request, and the client stays yours to close. */
  constructor(db: Holdfast, options: HoldfastSaverOptions = {}) {
    super(options.serde)
    expectClient(db)
    expectOptionNames(options, ['prefix', 'serde'])
    this.#db = db
    this.#layout = new Layout(prefixOf(options.prefix, 'langgraph'))
  }

  /** Returns the checkpoint that `config` names, or the latest of its thread and namespace. */
  override async getTuple(config: RunnableConfig): Promise<CheckpointTuple | undefined> {
    const query = queryOf(config)
    if (query.threadId === undefined) return undefined
    for await (const entry of history(this.#context, { ...query, namespace: query.namespace ?? '' })) {
      return await readTuple(this.#context, entry)
    }
    return undefined
  }

  /**
   * Iterates over checkpoints, newest first. `filter` selects those whose metadata contains it. Without a `thread_id`,
   * this scans the keys of all checkpoints.
   */
  override async *list(config: RunnableConfig, options: CheckpointListOptions = {}): AsyncGenerator<CheckpointTuple> {
    const { before, filter } = options
    let remaining = options.limit ?? Number.POSITIVE_INFINITY
    if (remaining <= 0) return
    const query = { ...queryOf(config), beforeId: before && queryOf(before).checkpointId }
    for await (const entry of history(this.#context, query)) {
      const tuple = await readTuple(this.#context, entry, filter)
      if (tuple === undefined) continue
      yield tuple
      remaining--
      if (remaining <= 0) return
    }
  }

  /** Stores a checkpoint atomically, as a child of the one that `config` names. */
  override async put(
    config: RunnableConfig,
    checkpoint: Checkpoint,
    metadata: CheckpointMetadata,
    newVersions: ChannelVersions = checkpoint.channel_versions,
  ): Promise<RunnableConfig> {
    const query = queryOf(config)
    const address = addressOf({ ...query, checkpointId: checkpoint.id })
    const parentId = query.checkpointId ?? null
    await writeCheckpoint(this.#context, { address, parentId, checkpoint, metadata, newVersions })
    return configOf(address)
  }

  /** Stores the writes of a task atomically. Their checkpoint may be stored later. */
  override async putWrites(
    config: RunnableConfig,
    writes: PendingWrite[],
    taskId: string,
    taskPath = '',
  ): Promise<void> {
    const address = addressOf(queryOf(config))
    // LangGraph does not wait for this call before it replaces the task's interrupt or resume value.
    const task = JSON.stringify([address, taskId])
    await this.#order.exclusive(task, () => writePending(this.#context, { address, taskId, taskPath, writes }))
  }

  /** Deletes everything that is stored for a thread. A long thread takes several steps; if one fails, call it again. */
  override async deleteThread(threadId: string): Promise<void> {
    await deleteThread(this.#context, expectThread(threadIdOf(threadId)))
  }

  /**
   * Deletes all except the newest `keep` checkpoints of a thread, by default 1, and counts the deleted ones. The thread
   * continues as before, also from an interrupt, but cannot travel back to them. A graph may be running on it. Checkpoints
   * from which a delta channel is rebuilt stay. If the call fails, repeat it.
   *
   * @example
   * ```ts
   * await new HoldfastSaver(db).prune('chat-7', { keep: 10 })
   * ```
   */
  async prune(threadId: string, options: { readonly keep?: number | undefined } = {}): Promise<number> {
    expectOptionNames(options, ['keep'])
    const { keep = 1 } = options
    if (!Number.isSafeInteger(keep) || keep < 1)
      throw invalidArgument('keep', keep, 'a positive integer; to keep nothing, call deleteThread')
    return pruneThread(this.#context, expectThread(threadIdOf(threadId)), keep)
  }

  /** `serde` is a public property of the base class, which a caller may replace. */
  get #context(): SaverContext {
    return { db: this.#db, layout: this.#layout, serde: this.serde }
  }
}

function queryOf(config: RunnableConfig): HistoryQuery {
  return {
    threadId: threadIdOf(config.configurable?.thread_id),
    namespace: config.configurable?.checkpoint_ns ?? undefined,
    checkpointId: getCheckpointId(config) || undefined,
  }
}

/** Numbers are common as ids. Anything else could make all users share a thread named "null" or "[object Object]". */
function threadIdOf(id: unknown): string | undefined {
  if (id === undefined) return undefined
  if ((typeof id === 'string' && id !== '') || Number.isFinite(id)) return String(id)
  throw invalidArgument('thread_id', id, 'a string that is not empty, or a number')
}

function expectThread(threadId: string | undefined): string {
  if (threadId !== undefined) return threadId
  throw invalidArgument('thread_id', threadId, "the id of a thread, as in { configurable: { thread_id: 'chat-7' } }")
}

function addressOf({ threadId, namespace = '', checkpointId }: HistoryQuery): CheckpointAddress {
  if (checkpointId === undefined) throw invalidArgument('checkpoint_id', checkpointId, 'the id of a checkpoint')
  return { threadId: expectThread(threadId), namespace, checkpointId }
}
