import { type EntityKey, keys, type RowKey } from '../../entity/rows.js'
import { ABSENT, isFinished } from '../../workflow/run.js'
import { workflowOf } from '../../workflow/workflow.js'
import type { Shard } from '../owner/shard.js'
import { coalesced, every } from '../timing.js'

const PAGE_RUNS = 32
/** With its marks and the head this fits into a batch of the store. */
const ERASED_ROWS_MAX = 900

/** Erases the finished runs of a group once their time is over. Returns a function that ends that. */
export function startRetention(group: Shard): () => void {
  const { clock, limits } = group.host.ports
  const { keepMs } = workflowOf(group.definition)
  /** All before it is erased, and scans would only meet tombstones there. */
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

/** Returns the time at which the next pass has to begin. */
async function eraseAll(group: Shard, is: string, { fromMs, beforeMs }: { fromMs: number; beforeMs: number }) {
  const end = keys.index(group.key, 'status', is, beforeMs)
  let nextMs = beforeMs
  for (let start = keys.index(group.key, 'status', is, fromMs); ; ) {
    // Marks of runs that have just ended are written first; and the deletes of one page before the next is read.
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

/** All its rows go in one batch, so a run is whole or gone. A long log is cut down to its last snapshot first. */
async function maybeErase(group: Shard, id: string, beforeMs: number): Promise<boolean> {
  const { machine: found, key, isIdle } = await group.load(id)
  if (!isIdle || !found?.listing || !isFinished(found.listing.status) || found.listing.updatedAt >= beforeMs) return false
  const { revision, pending } = found
  const rows =
    found.snapshotBytes === 0
      ? Array.from({ length: revision }, (_, at) => keys.commit(key, at + 1))
      : await readKeys(group, { start: keys.commit(key, revision), end: keys.commit(key, 0), limit: ERASED_ROWS_MAX + 1 })
  // It may have taken a step, or left memory.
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

/** Up to commit `n`, oldest first. Unlike trimming it is fenced: a later run with this id has the same keys. */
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
