import { type EntityKey, keys, type RowKey } from '../../entity/rows.js'
import { ABSENT, isFinished } from '../../workflow/run.js'
import { workflowOf } from '../../workflow/workflow.js'
import type { Shard } from '../owner/shard.js'
import { coalesced, every } from '../timing.js'

const PAGE_RUNS = 32
/** This many deletes fit into one store batch, together with the run's index entries and the shard record. */
const ERASED_ROWS_MAX = 900

/**
 * Periodically deletes a shard's finished runs whose retention period has passed. Returns a function that stops this.
 */
export function startRetention(group: Shard): () => void {
  const { clock, limits } = group.host.ports
  const { keepMs } = workflowOf(group.definition)
  /**
   * Where the next scan of each status index starts. Earlier entries are deleted, and scanning them would only read
   * tombstones.
   */
  const fromMs = { completed: 0, terminated: 0, [ABSENT]: 0 }
  const pass = coalesced(async () => {
    const beforeMs = group.nowMs() - keepMs
    const { counts = {} } = group.fence.summary.stored
    for (const is of Object.keys(fromMs) as (keyof typeof fromMs)[]) {
      if (is in counts && beforeMs > fromMs[is])
        fromMs[is] = await eraseAll(group, is, { fromMs: fromMs[is], beforeMs })
    }
  })
  return every(clock, limits.timerIndexPeriodMs, () => void pass().catch(group.end))
}

/**
 * Deletes the runs that reached a status in [`fromMs`, `beforeMs`). Returns the time from which the next pass must
 * scan.
 */
async function eraseAll(group: Shard, is: string, { fromMs, beforeMs }: { fromMs: number; beforeMs: number }) {
  const end = keys.index(group.key, 'status', is, beforeMs)
  let nextMs = beforeMs
  for (let start = keys.index(group.key, 'status', is, fromMs); ; ) {
    // Flush first, so that the scan sees the entries of runs that just finished, and the deletes of the previous page.
    await group.commits.flushed()
    const page = await readKeys(group, { start, end, limit: PAGE_RUNS })
    const eraseOne = async ([, , , ms, id]: RowKey) => {
      if (!(await maybeErase(group, id as string, beforeMs))) nextMs = Math.min(nextMs, ms as number)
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
async function maybeErase(group: Shard, id: string, beforeMs: number): Promise<boolean> {
  const { machine: found, key, isIdle } = await group.load(id)
  if (!isIdle || !found?.listing || !isFinished(found.listing.status) || found.listing.updatedAt >= beforeMs) return false
  const { revision, pending } = found
  const rows =
    found.snapshotBytes === 0
      ? Array.from({ length: revision }, (_, at) => keys.commit(key, at + 1))
      : await readKeys(group, { start: keys.commit(key, revision), end: keys.commit(key, 0), limit: ERASED_ROWS_MAX + 1 })
  // The run may have committed again or been evicted during the read.
  const resident = await group.load(id)
  const { machine } = resident
  if (machine?.revision !== revision || !resident.isIdle || group.phase !== 'owned') return false
  if (rows.length > ERASED_ROWS_MAX) {
    machine.requireSnapshot()
    if (resident.step(() => {})) await eraseLog(group, key, revision)
    return false
  }
  if (pending.wakeAt !== null) rows.push(keys.index(group.key, 'timers', pending.wakeAt, id))
  resident.erase(rows.map((row) => ({ key: row, value: null })))
  return true
}

/**
 * Deletes a run's log up to the given revision, oldest first. Unlike ordinary log trimming this is fenced, because a
 * later run with the same id reuses the keys.
 */
async function eraseLog(group: Shard, key: EntityKey, n: number): Promise<void> {
  const span = { start: keys.commit(key, n), end: keys.commit(key, 0), limit: ERASED_ROWS_MAX, reverse: true }
  for (let rows = await readKeys(group, span); rows.length > 0; rows = await readKeys(group, span)) {
    if (group.phase !== 'owned') return
    group.commits.add(rows.map((row) => ({ key: row, value: null })))
    await group.commits.flushed()
  }
}

function readKeys(group: Shard, span: { start: RowKey; end: RowKey; limit: number }): Promise<RowKey[]> {
  return group.fetch(async () => {
    const found: RowKey[] = []
    for await (const { key } of group.host.ports.db.scan({ ...span, keysOnly: true })) found.push(key as RowKey)
    return found
  })
}
