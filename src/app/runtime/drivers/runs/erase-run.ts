/** Deletes the rows of one run, when its retention has passed or when a caller asks for it. */
import { keys, type RowKey } from '../../../model/entity/rows.js'
import { journalKeys } from '../../../model/workflow/rows/journal.js'
import { isLargeValue } from '../../../model/workflow/rows/large-values.js'
import type { RunEntityState } from '../../../model/workflow/state/run.js'
import { deletionObstacle } from '../../../model/workflow/views/deletion.js'
import { readTail } from '../../base/log.js'
import type { DeleteRunRequest, Obstacle } from '../../base/messages.js'
import type { Activation } from '../../owner/activation.js'
import { type ErasureTrace, eraseEntity } from '../../owner/erasure/erase-entity.js'
import {
  deletesOf,
  eraseLog,
  eraseRecords,
  eraseSpan,
  findRetentionEntries,
  sharedDelete,
  spanUnder,
  write,
} from '../../owner/erasure/rows.js'
import type { Shard } from '../../owner/shard.js'
import { eraseValuesOf } from '../values/sweep.js'
import { countErasedRun } from './erased-runs.js'
import { trimOutput } from './output-store.js'
import { ERASED_ROWS_MAX, readKeys } from './read-keys.js'

export const RUN_IN_USE = 'it keeps changing; try again'

/** Deletes a run for a caller, unless it has changed since the caller has read it and deleted its children. */
export async function deleteRun(shard: Shard, { id, revision, timeMs }: DeleteRunRequest): Promise<Obstacle | null> {
  const { db, limits } = shard.host.ports
  const key = { shard: shard.key, id }
  const { tail } = await shard.fetch(() => readTail(db, key))
  if (tail === null) return null
  if (tail.revision !== revision || tail.timeMs !== timeMs) return RUN_IN_USE
  const version = await lastVersionOf(shard, id, revision)
  if ((await eraseRecords(shard, key, version)) > 0) {
    const { idempotencyRecordMs } = limits
    const period = { fromMs: tail.snapshot.createdAt + idempotencyRecordMs, toMs: timeMs + idempotencyRecordMs }
    for (const entry of await findRetentionEntries(shard, id, period)) write(shard, [sharedDelete(entry)])
  }
  const activation = await shard.load(id)
  const isErased =
    activation.requireMachine().revision === revision && (await maybeErase(shard, activation, 'tombstone'))
  if (!isErased) return RUN_IN_USE
  await eraseValuesOf(shard, id, version)
  return null
}

/** Deletes a run if it has ended before the given time, and returns whether it did. */
export async function maybeEraseExpired(shard: Shard, id: string, beforeMs: number): Promise<boolean> {
  const activation = await shard.load(id)
  const { machine } = activation
  if (!machine?.listing || machine.listing.updatedAt >= beforeMs) return false
  if (!isLargeValue((machine.state as RunEntityState).run?.input)) return maybeErase(shard, activation, 'erasedAt')
  // The sweeper spares a recent input, and a deployed app may be asleep for good by the time that it would not.
  const { revision } = machine
  const version = await lastVersionOf(shard, id, revision)
  const reloaded = await shard.load(id)
  const isErased = reloaded.machine?.revision === revision && (await maybeErase(shard, reloaded, 'erasedAt'))
  if (isErased) await eraseValuesOf(shard, id, version)
  return isErased
}

async function lastVersionOf(shard: Shard, id: string, revision: number): Promise<number> {
  const entry = await shard.fetch(() => shard.host.ports.db.getEntry(keys.commit({ shard: shard.key, id }, revision)))
  return entry?.version ?? 0
}

/**
 * Deletes a run if it has ended and is idle, and returns whether it did. All its rows go in one batch, so a run is either
 * readable or gone. A log that is too long for one batch is truncated to a new snapshot, and deleted by the next call.
 */
async function maybeErase(shard: Shard, loaded: Activation, trace: ErasureTrace): Promise<boolean> {
  const found = loaded.requireMachine()
  if (!loaded.isIdle || deletionObstacle(found) !== null) return false
  const { key, revision, snapshotBytes } = found
  const { run, predecessor } = found.state as RunEntityState
  const lastOutputRow = run?.hasOutput ? await trimOutput(shard, { key, startedAt: run.startedAt }, revision + 1) : null
  const limit = ERASED_ROWS_MAX + 1
  const rows: RowKey[] =
    snapshotBytes === 0
      ? Array.from({ length: revision }, (_, at) => keys.commit(key, at + 1))
      : await readKeys(shard, { start: keys.commit(key, revision), end: keys.commit(key, 0), limit })
  // A log without a journal is harmless, since the run has ended. A journal without a log would never be found.
  if (run !== undefined && (run.function !== undefined || predecessor !== undefined)) {
    const start = journalKeys.all(key)
    const span = { start, end: spanUnder([...start, run.startedAt]).end }
    const journalRows = await readKeys(shard, { ...span, limit })
    if (rows.length + journalRows.length <= ERASED_ROWS_MAX) rows.push(...journalRows)
    else await eraseSpan(shard, span)
  }
  // The run may have committed again or been evicted during the read.
  const activation = await shard.load(key.id)
  const { machine } = activation
  if (machine?.revision !== revision || !activation.isIdle || shard.phase !== 'owned') return false
  if (rows.length > ERASED_ROWS_MAX) {
    machine.requireSnapshot()
    if (activation.step(() => {})) await eraseLog(shard, key, revision)
    return false
  }
  if (lastOutputRow !== null) rows.push(lastOutputRow)
  eraseEntity(activation, [...deletesOf(rows), ...countErasedRun(activation)], trace)
  return true
}
