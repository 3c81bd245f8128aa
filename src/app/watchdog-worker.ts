import { writeSync } from 'node:fs'
import { setTimeout as sleep } from 'node:timers/promises'
import { workerData } from 'node:worker_threads'
import type { Holdfast } from '../client/types.js'
import type { EntityKey } from '../entity/rows.js'
import { endProcess } from '../server/end-process.js'
import type { WatchdogData } from './watchdog.js'

const BEAT_MS = 50
const { app, kinds, endpoints, limitMs, running } = workerData as WatchdogData
const reason = `its code did not return within ${limitMs} ms, so its host was ended`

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
 * taken back if its code returns after all.
 */
async function attend(turn: number): Promise<void> {
  const id = String.fromCharCode(...running.subarray(4, 4 + running[3]!))
  const entity: EntityKey = { group: [app, kinds[running[1]!]!, running[2]!], id }
  const connected = import('../client/connect.js').then(({ connect }) => connect({ endpoints })).catch(() => null)
  if (await lasts(turn, limitMs / 5)) {
    const parked = connected.then((db) => mark(db, entity, 0))
    const isStuck = await lasts(turn, (limitMs * 3) / 4)
    const version = await parked
    if (isStuck) {
      // The console of a worker goes through the main thread.
      writeSync(2, `holdfast: ${entity.group[1]}/${id}${version === null ? '' : ' is parked'}: ${reason}\n`)
      endProcess()
    }
    if (version !== null) await mark(await connected, entity, version)
  }
  await (await connected)?.close()
}

/** Writes the mark (version 0), or deletes that of this version. Returns the version of the write; null: it failed. */
async function mark(db: Holdfast | null, entity: EntityKey, ifVersion: number): Promise<number | null> {
  const { keys, parkedRows } = await import('../entity/rows.js')
  const { operationOf } = await import('../host/owner/fence.js')
  const rows = parkedRows(entity, ifVersion === 0 ? { reason } : null).map(operationOf)
  const written = await db?.batch([{ check: keys.entity(entity), ifVersion }, ...rows]).catch(() => null)
  return written?.version ?? null
}
