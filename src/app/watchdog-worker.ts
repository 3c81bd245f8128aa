import { writeSync } from 'node:fs'
import { setTimeout as sleep } from 'node:timers/promises'
import { workerData } from 'node:worker_threads'
import type { Holdfast } from '../client/types.js'
import type { EntityKey, Suspension } from './entity/rows.js'
import { endProcess } from '../common/process/end-process.js'
import type { WatchdogData } from './watchdog.js'

const POLL_MS = 50
const { app, entityTypes, cluster, limitMs, running } = workerData as WatchdogData
const reason = `its code did not return within ${limitMs} ms, so its host was ended`
const provisionalSuspension: Suspension = { reason: 'only for a few seconds, while its code held up a host', ttlMs: limitMs + 10_000 }

for (;;) {
  const invocation = Atomics.load(running, 0)
  await sleep(POLL_MS)
  if (invocation % 2 !== 0 && (await keepsRunning(invocation, limitMs / 20))) await handleSlowInvocation(invocation)
}

/** Counts beats instead of time: if the whole process was paused, the code is not to blame. */
async function keepsRunning(invocation: number, ms: number): Promise<boolean> {
  for (let remainingMs = ms; remainingMs > 0 && Atomics.load(running, 0) === invocation; remainingMs -= POLL_MS) await sleep(POLL_MS)
  return Atomics.load(running, 0) === invocation
}

/**
 * Callers take their call to the next host after a second. So the entity is parked long before the limit, and that is
 * taken back if its code returns after all; or it lapses, if the process ends before either.
 */
async function handleSlowInvocation(invocation: number): Promise<void> {
  const id = String.fromCharCode(...running.subarray(4, 4 + running[3]!))
  const entity: EntityKey = { shard: [app, entityTypes[running[1]!]!, running[2]!], id }
  const connected = import('../client/connect.js')
    .then(({ connect }) => connect({ ...cluster, timeout: 15_000 }))
    .catch(() => null)
  if (await keepsRunning(invocation, limitMs / 5)) {
    const provisionalWrite = connected.then((db) => writeSuspension(db, entity, provisionalSuspension))
    const isStuck = await keepsRunning(invocation, (limitMs * 3) / 4)
    await provisionalWrite
    const isWritten = await writeSuspension(await connected, entity, isStuck ? { reason } : null)
    if (isStuck) {
      // The console of a worker goes through the main thread.
      writeSync(2, `holdfast: ${entity.shard[1]}/${id}${isWritten ? ' is parked' : ''}: ${reason}\n`)
      endProcess()
    }
  }
  await (await connected)?.close()
}

/** Writes or deletes the mark, unless the entity is parked for good. Returns false if that failed. */
async function writeSuspension(db: Holdfast | null, entity: EntityKey, suspension: Suspension | null): Promise<boolean> {
  if (db === null) return false
  const { keys, suspensionRows } = await import('./entity/rows.js')
  const { operationOf } = await import('./host/owner/fence.js')
  const key = keys.entity(entity)
  try {
    const found = await db.getEntry<Suspension>(key)
    if (found !== undefined && found.value.ttlMs === undefined) return true
    await db.batch([{ check: key, ifVersion: found?.version ?? 0 }, ...suspensionRows(entity, suspension).map(operationOf)])
    return true
  } catch {
    return false
  }
}
