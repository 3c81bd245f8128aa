import { writeSync } from 'node:fs'
import { setTimeout as sleep } from 'node:timers/promises'
import { workerData } from 'node:worker_threads'
import type { Holdfast } from '../client/types.js'
import type { EntityKey, Parked } from './entity/rows.js'
import { endProcess } from '../common/process/end-process.js'
import type { WatchdogData } from './watchdog.js'

const BEAT_MS = 50
const { app, kinds, cluster, limitMs, running } = workerData as WatchdogData
const reason = `its code did not return within ${limitMs} ms, so its host was ended`
const suspicion: Parked = { reason: 'only for a few seconds, while its code held up a host', forMs: limitMs + 10_000 }

for (;;) {
  const turn = Atomics.load(running, 0)
  await sleep(BEAT_MS)
  if (turn % 2 !== 0 && (await lasts(turn, limitMs / 20))) await attend(turn)
}

/** Counts beats instead of time: if the whole process was paused, the code is not to blame. */
async function lasts(turn: number, ms: number): Promise<boolean> {
  for (let left = ms; left > 0 && Atomics.load(running, 0) === turn; left -= BEAT_MS) await sleep(BEAT_MS)
  return Atomics.load(running, 0) === turn
}

/**
 * Callers take their call to the next host after a second. So the entity is parked long before the limit, and that is
 * taken back if its code returns after all; or it lapses, if the process ends before either.
 */
async function attend(turn: number): Promise<void> {
  const id = String.fromCharCode(...running.subarray(4, 4 + running[3]!))
  const entity: EntityKey = { group: [app, kinds[running[1]!]!, running[2]!], id }
  const connected = import('../client/connect.js')
    .then(({ connect }) => connect({ ...cluster, timeout: 15_000 }))
    .catch(() => null)
  if (await lasts(turn, limitMs / 5)) {
    const marked = connected.then((db) => mark(db, entity, suspicion))
    const isStuck = await lasts(turn, (limitMs * 3) / 4)
    await marked
    const isMarked = await mark(await connected, entity, isStuck ? { reason } : null)
    if (isStuck) {
      // The console of a worker goes through the main thread.
      writeSync(2, `holdfast: ${entity.group[1]}/${id}${isMarked ? ' is parked' : ''}: ${reason}\n`)
      endProcess()
    }
  }
  await (await connected)?.close()
}

/** Writes or deletes the mark, unless the entity is parked for good. Returns false if that failed. */
async function mark(db: Holdfast | null, entity: EntityKey, parked: Parked | null): Promise<boolean> {
  if (db === null) return false
  const { keys, parkedRows } = await import('./entity/rows.js')
  const { operationOf } = await import('./host/owner/fence.js')
  const key = keys.entity(entity)
  try {
    const found = await db.getEntry<Parked>(key)
    if (found !== undefined && found.value.forMs === undefined) return true
    await db.batch([{ check: key, ifVersion: found?.version ?? 0 }, ...parkedRows(entity, parked).map(operationOf)])
    return true
  } catch {
    return false
  }
}
