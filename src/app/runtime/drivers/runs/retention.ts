import { type EntityKey, keys, type RowKey } from '../../../model/entity/rows.js'
import { RUN_FORMAT } from '../../../model/entity/run-format.js'
import { workflowOf } from '../../../model/workflow/definition.js'
import { ANSWERS_ROUND, journalKeys } from '../../../model/workflow/functions/journal.js'
import { ABSENT } from '../../../model/workflow/listing.js'
import { indexOf } from '../../../model/workflow/node-index.js'
import { isFinished, type RunEntityState } from '../../../model/workflow/run.js'
import { readTail } from '../../base/log.js'
import { coalesced, every } from '../../base/timing.js'
import type { Shard } from '../../owner/shard.js'
import { trimOutput } from './output-store.js'
import { readKeys } from './read-keys.js'

const PAGE_RUNS = 32
/** This many deletes fit into one store batch, together with the run's index entries and the shard record. */
const ERASED_ROWS_MAX = 900

interface RetentionHooks {
  readonly isInUse: (id: string) => boolean
  /** Called once the erasure of a run is committed. */
  readonly onErased: () => void
}

/**
 * Periodically deletes a shard's finished runs whose retention period has passed. Returns a function that stops this.
 */
export function startRetention(shard: Shard, hooks: RetentionHooks): () => void {
  if (shard.isPaused) return () => {}
  const { clock, limits } = shard.host.ports
  const { retentionMs } = workflowOf(shard.definition)
  /**
   * Where the next scan of each status index starts. Earlier entries are deleted, and scanning them would only read
   * tombstones.
   */
  const fromMs = { completed: 0, failed: 0, cancelled: 0, terminated: 0, [ABSENT]: 0 }
  const pass = coalesced(async () => {
    const beforeMs = shard.nowMs() - retentionMs
    const { counts = {} } = shard.fence.summary.stored
    for (const status of Object.keys(fromMs) as (keyof typeof fromMs)[]) {
      if (status in counts && beforeMs > fromMs[status])
        fromMs[status] = await eraseAll(shard, status, { fromMs: fromMs[status], beforeMs, ...hooks })
    }
  })
  return every(clock, limits.timerIndexPeriodMs, () => void pass().catch(shard.end))
}

/**
 * Deletes the runs that reached a status in [`fromMs`, `beforeMs`). Returns the time from which the next pass must
 * scan.
 */
async function eraseAll(
  shard: Shard,
  status: string,
  { fromMs, beforeMs, isInUse, onErased }: { fromMs: number; beforeMs: number } & RetentionHooks,
) {
  const end = keys.index(shard.key, 'status', status, beforeMs)
  let nextMs = beforeMs
  for (let start = keys.index(shard.key, 'status', status, fromMs); ; ) {
    // Flush first, so that the scan sees the entries of runs that just finished, and the deletes of the previous page.
    await shard.commits.flushed()
    const page = await readKeys(shard, { start, end, limit: PAGE_RUNS })
    const eraseOne = async ([, , , ms, id]: RowKey) => {
      if (await hasOtherFormat(shard, id as string)) return
      const isErased = !isInUse(id as string) && (await maybeErase(shard, id as string, beforeMs))
      if (isErased) shard.commits.afterCommit(onErased)
      else nextMs = Math.min(nextMs, ms as number)
    }
    await Promise.all(page.map(eraseOne))
    if (page.length < PAGE_RUNS) return nextMs
    start = [...page.at(-1)!, null]
  }
}

/**
 * Deletes a run if it is expired and idle, and returns whether it did. All its rows go in one batch, so a run is either
 * readable or gone. A log that is too long for one batch is truncated to a new snapshot, and deleted in a later pass.
 */
async function maybeErase(shard: Shard, id: string, beforeMs: number): Promise<boolean> {
  const { machine: found, key, isIdle } = await shard.load(id)
  if (!isIdle || !found?.listing || !isFinished(found.listing.status) || found.listing.updatedAt >= beforeMs)
    return false
  const { revision, pending } = found
  const { run, predecessor } = found.state as RunEntityState
  // Its parent, children or receivers still depend on these messages.
  if (pending.messages.size > 0) return false
  // A child that has outlived the run may use its large values, and will report to it.
  if (run?.status === 'completed' && indexOf(run).total('independentChildren') > 0) return false
  const lastOutputRow = run?.hasOutput ? await trimOutput(shard, { key, startedAt: run.startedAt }, revision + 1) : null
  const rows =
    found.snapshotBytes === 0
      ? Array.from({ length: revision }, (_, at) => keys.commit(key, at + 1))
      : await readKeys(shard, {
          start: keys.commit(key, revision),
          end: keys.commit(key, 0),
          limit: ERASED_ROWS_MAX + 1,
        })
  // A log without a journal is harmless, since the run has ended. A journal without a log would never be found.
  if (run !== undefined && (run.function !== undefined || predecessor !== undefined)) {
    const journal = { run: key, startedAt: run.startedAt, round: ANSWERS_ROUND }
    const span = {
      start: journalKeys.round({ ...journal, startedAt: 0 }),
      end: journalKeys.round({ ...journal, round: Number.MAX_VALUE }),
    }
    const journalRows = await readKeys(shard, { ...span, limit: ERASED_ROWS_MAX + 1 })
    if (rows.length + journalRows.length <= ERASED_ROWS_MAX) rows.push(...journalRows)
    else await eraseSpan(shard, span)
  }
  // The run may have committed again or been evicted during the read.
  const activation = await shard.load(id)
  const { machine } = activation
  if (machine?.revision !== revision || !activation.isIdle || shard.phase !== 'owned') return false
  if (rows.length > ERASED_ROWS_MAX) {
    machine.requireSnapshot()
    if (activation.step(() => {})) await eraseLog(shard, key, revision)
    return false
  }
  if (lastOutputRow !== null) rows.push(lastOutputRow)
  if (pending.wakeAt !== null) rows.push(keys.index(shard.key, 'timers', pending.wakeAt, id))
  activation.erase(rows.map((row) => ({ key: row, value: null })))
  return true
}

/**
 * Deletes a run's log up to the given revision, oldest first. The deletes must go through the shard's fence, because a
 * later run with the same id reuses the keys.
 */
export function eraseLog(shard: Shard, key: EntityKey, revision: number): Promise<void> {
  return eraseSpan(shard, { start: keys.commit(key, revision), end: keys.commit(key, 0) })
}

/** Deletes the rows of a span in several batches, starting at its end. */
export async function eraseSpan(shard: Shard, bounds: { start: RowKey; end: RowKey }): Promise<void> {
  const span = { ...bounds, limit: ERASED_ROWS_MAX, reverse: true }
  for (let rows = await readKeys(shard, span); rows.length > 0; rows = await readKeys(shard, span)) {
    if (shard.phase !== 'owned') return
    shard.commits.add(rows.map((row) => ({ key: row, value: null })))
    await shard.commits.flushed()
  }
}

/** Such a run is passed over for good. Loading it would record a failure, although nobody has asked for the run. */
async function hasOtherFormat(shard: Shard, id: string): Promise<boolean> {
  if (shard.activations.get(id)?.machine) return false
  const { tail } = await shard.fetch(() => readTail(shard.host.ports.db, { shard: shard.key, id }))
  return tail !== null && tail.snapshot.schemaVersion !== RUN_FORMAT
}
