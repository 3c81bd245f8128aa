/**
 * The caller's side of `Run.delete`, which erases a run with all its descendants (decision 0142).
 *
 * The children of a run are found in its log, as the messages that started them. If the logs may have a gap, an index
 * of all descendants is searched too.
 */

import { RejectedError } from '../../model/entity/calls/outcome.js'
import type { StoredCommit } from '../../model/entity/log/commit.js'
import type { LogTail } from '../../model/entity/log/log-tail.js'
import { EntityMachine } from '../../model/entity/machine.js'
import { type EntityKey, entityName, keys, parseDescendantKey, shardNumber } from '../../model/entity/rows.js'
import { decode } from '../../model/entity/values/values.js'
import { genericWorkflow } from '../../model/workflow/definitions/definition.js'
import { CHILD_ID_PREFIX } from '../../model/workflow/graphs/graph.js'
import { hasOutcome, type RunEntityState, type RunState, stopOf } from '../../model/workflow/state/run.js'
import { deletionObstacle } from '../../model/workflow/views/deletion.js'
import { readEntity, rowsNewestFirst } from '../base/log.js'
import type { Obstacle } from '../base/messages.js'
import { readShardRecords, shardsOf } from '../storage/inspect/lists.js'
import type { AppContext } from './built-in.js'
import { passTombstones, requestErasure, untilUnobstructed } from './erasure.js'

/** How many children of the named run are deleted at a time. Deeper runs go one by one, which bounds the total. */
const CHILD_CONCURRENCY = 32

interface StoredRun {
  readonly key: EntityKey
  readonly tail: LogTail
  /** Undefined if the id has only received calls that were rejected. */
  readonly run: RunState | undefined
  readonly obstacle: Obstacle | null
}

/** Implements `Run.delete`. With `startedAt`, it deletes only the run that started then. */
export async function deleteRun(context: AppContext, key: EntityKey, startedAt?: number): Promise<boolean> {
  const stored = await readStoredRun(context, key)
  if (stored === null) return false
  const { run } = stored
  if (run !== undefined && run.startedAt !== (startedAt ?? run.startedAt)) throw replacedError(key)
  if (run !== undefined && !hasOutcome(run) && stopOf(run) === undefined)
    throw new RejectedError('INVALID_STATE', `${entityName(key)} is ${run.status}; cancel or terminate it first`)
  await new TreeDeletion(context, stored).run()
  await passTombstones(context)
  return run !== undefined
}

/** Deletes a run after its descendants, so that a deletion that has failed can be repeated. */
class TreeDeletion {
  readonly #context: AppContext
  readonly #top: StoredRun
  /** A log has been trimmed or a child has expired, so the logs may not lead to all descendants. */
  #hasGap = false

  constructor(context: AppContext, top: StoredRun) {
    this.#context = context
    this.#top = top
  }

  run(): Promise<void> {
    return this.#delete(this.#top)
  }

  /** Deletes a run's descendants and then the run. `first` is the run as it was read before the first attempt. */
  #delete(first: StoredRun): Promise<void> {
    const context = this.#context
    const { key } = first
    return untilUnobstructed(context, `${entityName(key)} was not deleted`, async (attempt) => {
      const stored = attempt === 0 ? first : await readStoredRun(context, key)
      // The run is gone, or the id has a new log, so somebody else has completed the deletion.
      if (stored === null || stored.tail.snapshot.createdAt !== first.tail.snapshot.createdAt) return null
      if (stored.run?.startedAt !== first.run?.startedAt) throw replacedError(key)
      if (stored.obstacle !== null) return stored.obstacle
      await this.#deleteAll(first, this.#loggedChildren(stored))
      if (first === this.#top && this.#hasGap) await this.#deleteAll(first, this.#indexedRelatives())
      const { revision, timeMs } = stored.tail
      return requestErasure(context, { op: 'deleteRun', type: key.shard.type, id: key.id, revision, timeMs })
    })
  }

  async #deleteAll(ancestor: StoredRun, candidates: AsyncIterable<EntityKey>): Promise<void> {
    const deleteRemaining = async () => {
      for await (const key of candidates) {
        const stored = await readStoredRun(this.#context, key)
        if (stored !== null && descendsFrom(stored, ancestor)) await this.#delete(stored)
        else this.#hasGap = true
      }
    }
    // The concurrent loops share one iterator, so each candidate goes to one of them.
    await Promise.all(Array.from({ length: ancestor === this.#top ? CHILD_CONCURRENCY : 1 }, deleteRemaining))
  }

  /** Yields the runs that a log has tried to start as children. */
  async *#loggedChildren({ key, tail }: StoredRun): AsyncGenerator<EntityKey> {
    const { db, directory } = this.#context
    let oldestRevision = 0
    for await (const { rowType, revision, bytes } of rowsNewestFirst(db, key, { upTo: tail.revision })) {
      oldestRevision = revision
      const { sends = [] } = rowType === 'commit' ? decode<StoredCommit>(bytes) : {}
      for (const { type, to } of sends.filter(({ name }) => name === 'startChild')) {
        if (!directory.entityTypes.has(type)) await directory.refresh()
        const row = directory.entityTypes.get(type)
        if (row?.category === 'workflow')
          yield { shard: { app: directory.app, type, number: shardNumber(to, row.shards) }, id: to }
      }
    }
    if (oldestRevision !== 1) this.#hasGap = true
  }

  /** Yields all runs under the same root. This asks every shard that has runs, which is why the logs are tried first. */
  async *#indexedRelatives(): AsyncGenerator<EntityKey> {
    const { db, directory } = this.#context
    // `parentScope` begins with the workflow and the id of the root. A run without one is a root itself.
    const root = this.#top.run?.parentScope?.slice(0, 2).join('/') ?? entityName(this.#top.key)
    await directory.refresh()
    for (const [type, { category, shards }] of directory.entityTypes) {
      if (category !== 'workflow') continue
      const workflow = { app: directory.app, type, shards }
      const records = await readShardRecords(db, workflow)
      for (const shard of shardsOf(workflow).filter(({ number }) => records[number]?.counts !== undefined)) {
        for await (const { key } of db.scan({ prefix: keys.index(shard, 'descendants', root), keysOnly: true }))
          yield { shard, id: parseDescendantKey(key).id }
      }
    }
  }
}

/**
 * Whether a run really is a descendant. A parent may have chosen an id for its child that somebody else had already
 * taken. A run's `parentScope` lists the workflow and id of each ancestor. An id without a run counts if it is
 * generated.
 */
function descendsFrom({ key, run }: StoredRun, { key: ancestor }: StoredRun): boolean {
  if (run === undefined) return key.id.startsWith(CHILD_ID_PREFIX)
  const scope = run.parentScope ?? []
  return scope.some((element, at) => element === ancestor.shard.type && scope[at + 1] === ancestor.id)
}

async function readStoredRun({ db, limits }: AppContext, key: EntityKey): Promise<StoredRun | null> {
  const { tail } = await readEntity(db, key)
  if (tail === null) return null
  const machine = new EntityMachine(genericWorkflow(key.shard.type), key, tail, limits)
  const { run } = machine.state as RunEntityState
  return { key, tail, run, obstacle: deletionObstacle(machine) }
}

function replacedError(key: EntityKey): RejectedError {
  return new RejectedError('INVALID_STATE', `${entityName(key)} has been started again; delete it once it has ended`)
}
