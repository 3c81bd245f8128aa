import { writeSync } from 'node:fs'
import { setTimeout as sleep } from 'node:timers/promises'
import { workerData } from 'node:worker_threads'
import type { Holdfast } from '../client/types.js'
import { killProcess } from '../common/process/kill-process.js'
import type { EntityKey, Suspension } from './entity/rows.js'
import type { WatchdogData } from './watchdog.js'

const POLL_MS = 50
const { app, entityTypes, cluster, limitMs, running } = workerData as WatchdogData
const reason = `its code did not return within ${limitMs} ms, so its host was killed`
const provisionalSuspension: Suspension = {
  reason: 'its code is blocking a host; this suspension expires by itself',
  ttlMs: limitMs + 10_000,
}

for (;;) {
  const invocation = Atomics.load(running, 0)
  await sleep(POLL_MS)
  if (invocation % 2 !== 0 && (await keepsRunning(invocation, limitMs / 20))) await handleSlowInvocation(invocation)
}

/**
 * Returns whether the invocation is still running after `ms`. It counts polls instead of elapsed time, so that user
 * code is not blamed when the whole process was paused.
 */
async function keepsRunning(invocation: number, ms: number): Promise<boolean> {
  for (let remainingMs = ms; remainingMs > 0 && Atomics.load(running, 0) === invocation; remainingMs -= POLL_MS)
    await sleep(POLL_MS)
  return Atomics.load(running, 0) === invocation
}

/**
 * Suspends the entity and kills the process if the invocation reaches the limit.
 *
 * Callers fail over to the next host after one second, and would block that host too. So the entity is suspended
 * provisionally well before the limit. That suspension is removed if the code returns in time, and expires if the
 * process dies first.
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
      // Write directly, because a worker's console output goes through the main thread, which is blocked.
      writeSync(2, `holdfast: ${entity.shard[1]}/${id}${isWritten ? ' is suspended' : ''}: ${reason}\n`)
      killProcess()
    }
  }
  await (await connected)?.close()
}

/** Writes or deletes the entity's suspension, but leaves a permanent one unchanged. Returns false on failure. */
async function writeSuspension(
  db: Holdfast | null,
  entity: EntityKey,
  suspension: Suspension | null,
): Promise<boolean> {
  if (db === null) return false
  const { keys, suspensionRows } = await import('./entity/rows.js')
  const { operationOf } = await import('./host/owner/fence.js')
  const key = keys.entity(entity)
  try {
    const found = await db.getEntry<Suspension>(key)
    if (found !== undefined && found.value.ttlMs === undefined) return true
    await db.batch([
      { check: key, ifVersion: found?.version ?? 0 },
      ...suspensionRows(entity, suspension).map(operationOf),
    ])
    return true
  } catch {
    return false
  }
}
