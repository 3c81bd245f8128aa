/**
 * The watchdog's worker thread, started by `WatchdogThread`. It observes the main thread through shared memory. If user
 * code blocks that thread for too long, it records the culprit in the store, so that the next host does not run it
 * again, and kills the process.
 *
 * One loop watches *invocations*: calls of the synchronous code of entities, each identified by the value of a shared
 * counter. One that blocks has its input quarantined, or else its entity suspended. The other loop watches asynchronous
 * handlers, such as tasks and consumers.
 */
import { randomUUID } from 'node:crypto'
import { writeSync } from 'node:fs'
import { Session } from 'node:inspector'
import { setTimeout as sleep } from 'node:timers/promises'
import { isDeepStrictEqual } from 'node:util'
import { workerData } from 'node:worker_threads'
import type { Holdfast } from '../../client/types.js'
import { killProcess } from '../../common/process/kill-process.js'
import type { EntityKey, QuarantinedInput, Suspension } from '../model/entity/rows.js'
import type { Invocation } from '../runtime/base/ports.js'
import { handlesOneInput, reportInput } from './input-report.js'
import type { ProbeResult, WatchdogData } from './watchdog.js'
import { PULSE, RUNNING } from './watchdog-memory.js'

/** `slow` is provisional. It is followed by `stuck` if the code reaches the limit, and by `returned` if it does not. */
type Verdict = 'slow' | 'stuck' | 'returned'

/** A quarantine expires, because the code may have been fixed, or the state may have changed. */
const QUARANTINE_MS = 3_600_000
/** An invocation during which the process grows by this much may run out of memory before its time limit. */
const SUSPECT_GROWTH_BYTES = 64 * 1024 * 1024
const POLL_MS = 50
const PROBE_INTERVAL_MS = 250
const PROBE_TIMEOUT_MS = 250
const {
  app,
  entityTypes,
  cluster,
  limitMs,
  handlerLimitMs,
  runnerFd,
  running,
  invocationBytes,
  pulse,
  probeKey,
  wasDebuggedAtStart,
} = workerData as WatchdogData
const reason = `its code did not return within ${limitMs} ms, so its host was killed`
const provisionalSuspension: Suspension = {
  reason: 'its code is blocking a host; this suspension expires by itself',
  ttlMs: limitMs + 10_000,
}

/** A blocking system call such as `execSync` cannot be interrupted, so its caller remains unknown. */
const UNKNOWN_HANDLER: ProbeResult['handler'] = {
  description: 'a synchronous system call, probably of a task or consumer,',
  timeoutMs: handlerLimitMs,
}

let pendingProbe: Promise<ProbeResult | null> | null = null
const blockedByInput = { entity: false, handler: false }

await Promise.all([watchEntities(), watchHandlers()])

/** Polls the shared counter. If it keeps the same odd value, one call of an entity's code has not returned. */
async function watchEntities(): Promise<never> {
  for (;;) {
    const invocation = Atomics.load(running, RUNNING.counter)
    const rssBytes = invocation % 2 === 0 ? 0 : process.memoryUsage.rss()
    await sleep(POLL_MS)
    const isRunning = invocation % 2 !== 0 && Atomics.load(running, RUNNING.counter) === invocation
    reportBlocking('entity', isRunning && running[RUNNING.isFromClient] === 1)
    if (!isRunning || !(await keepsRunning(invocation, limitMs / 20))) continue
    if (await isDebugged()) await keepsRunning(invocation, Number.POSITIVE_INFINITY)
    else await handleSlowInvocation(invocation, rssBytes)
  }
}

/**
 * Samples which task or consumer is running while the event loop is blocked. Kills the process once the samples of one
 * handler add up to its time limit.
 */
async function watchHandlers(): Promise<never> {
  const blockedMs = new Map<string, number>()
  for (;;) {
    const before = Atomics.load(pulse, PULSE.beats)
    await sleep(PROBE_INTERVAL_MS)
    const result = Atomics.load(pulse, PULSE.beats) === before ? await probe() : null
    const handler = result === null && Atomics.load(pulse, PULSE.openHandlers) > 0 ? UNKNOWN_HANDLER : result?.handler
    reportBlocking('handler', handlesOneInput(handler))
    if (Atomics.load(pulse, PULSE.beats) !== before || result?.isDebugged) blockedMs.clear()
    else if (handler) {
      const { description, timeoutMs, job } = handler
      const key = job?.name ?? description
      const maxMs = Math.max(limitMs, Math.min(timeoutMs, handlerLimitMs))
      if ((blockedMs.get(key) ?? 0) >= maxMs) await killBlockedHost(handler, maxMs)
      blockedMs.set(key, (blockedMs.get(key) ?? 0) + PROBE_INTERVAL_MS + (result === null ? PROBE_TIMEOUT_MS : 0))
    }
  }
}

/**
 * Tells the runner that supervises this host whether one input is blocking it, so that a crash is not blamed on the
 * release. The report cannot wait for the time limit, because the code may run out of memory first.
 */
function reportBlocking(source: keyof typeof blockedByInput, isBlocked: boolean): void {
  if (blockedByInput[source] === isBlocked) return
  blockedByInput[source] = isBlocked
  reportInput(runnerFd, blockedByInput.entity || blockedByInput.handler)
}

/**
 * Interrupts the main thread through the inspector, which works in an endless loop and at a breakpoint, and opens no
 * port. Returns null if there is no prompt answer, as during a blocking system call.
 */
function probe(): Promise<ProbeResult | null> {
  pendingProbe ??= askMainThread()
    .catch(resultWithoutInspector)
    .finally(() => {
      pendingProbe = null
    })
  return Promise.race([pendingProbe, sleep(PROBE_TIMEOUT_MS, null)])
}

function askMainThread(): Promise<ProbeResult | null> {
  return new Promise((resolve, reject) => {
    const session = new Session()
    const expression = `globalThis[Symbol.for('${probeKey}')]()`
    session.connectToMainThread()
    session.post('Runtime.evaluate', { expression, returnByValue: true }, (error, reply) => {
      session.disconnect()
      if (error === null) resolve(reply.result.value ?? null)
      else reject(error)
    })
  })
}

/** Bun and Deno cannot interrupt the main thread, so only what is in shared memory is known. */
function resultWithoutInspector(): ProbeResult {
  const isHandlerRunning = Atomics.load(pulse, PULSE.openHandlers) > 0
  const handler = { description: 'probably a task or consumer', timeoutMs: handlerLimitMs }
  return { isDebugged: wasDebuggedAtStart, handler: isHandlerRunning ? handler : null }
}

async function isDebugged(): Promise<boolean> {
  return (await probe())?.isDebugged === true
}

async function killBlockedHost(
  { description, job }: NonNullable<ProbeResult['handler']>,
  durationMs: number,
): Promise<never> {
  const advice = 'look for an endless loop, or move the computation to a worker thread'
  const error = `blocked the event loop for ${durationMs} ms, so its host was killed; ${advice}`
  try {
    writeSync(2, `holdfast: ${description} ${error}\n`)
    const db = job && (await connectToStore())
    if (job && db) {
      const { recordBlockedJob } = await import('../runtime/drivers/runs/blocked-jobs.js')
      await recordBlockedJob(db, app, { ...job, durationMs, error: `the task ${error}` })
    }
  } catch {
    // Without the record, the job is treated like any other that was lost with its host.
  }
  return killProcess()
}

function connectToStore(): Promise<Holdfast | null> {
  return import('../../client/connect.js')
    .then(({ connect }) => connect({ ...cluster, timeout: 15_000 }))
    .catch(() => null)
}

/**
 * Returns whether the invocation is still running after `ms`. It counts polls instead of elapsed time, so that user
 * code is not blamed when the whole process was paused.
 */
async function keepsRunning(invocation: number, ms: number): Promise<boolean> {
  for (
    let remainingMs = ms;
    remainingMs > 0 && Atomics.load(running, RUNNING.counter) === invocation;
    remainingMs -= POLL_MS
  )
    await sleep(POLL_MS)
  return Atomics.load(running, RUNNING.counter) === invocation
}

/**
 * Quarantines the invocation's input and kills the process if the invocation reaches the limit. Code that has no input,
 * such as a replay, suspends its entity instead.
 *
 * Callers fail over to the next host after one second, and would block that host too. So a provisional row is written
 * well before the limit. It is undone if the code returns in time, and expires if the process dies first.
 */
async function handleSlowInvocation(invocation: number, rssBytes: number): Promise<void> {
  const id = String.fromCharCode(...running.subarray(RUNNING.idStart, RUNNING.idStart + running[RUNNING.idLength]!))
  const entity: EntityKey = {
    shard: { app, type: entityTypes[running[RUNNING.entityType]!]!, number: running[RUNNING.shardNumber]! },
    id,
  }
  const input = runningInput()
  const connected = connectToStore()
  const recording = input && recordIfAllocating(connected, { invocation, rssBytes, entity, handler: input.handler })
  // The three waits add up to the limit: 1/20 of it in `watchEntities`, 1/5 here, and 3/4 below.
  if (await keepsRunning(invocation, limitMs / 5)) {
    const provisionalWrite = connected.then((db) => writeVerdict(db, entity, input, 'slow'))
    const isStuck = (await keepsRunning(invocation, (limitMs * 3) / 4)) && !(await isDebugged())
    await provisionalWrite
    const isWritten = await writeVerdict(await connected, entity, input, isStuck ? 'stuck' : 'returned')
    if (isStuck) {
      const subject = `${input ? `an input to ${input.handler} of ` : ''}${entity.shard.type}/${id}`
      const consequence = input ? ' is quarantined' : ' is suspended'
      // Write directly, because a worker's console output goes through the main thread, which is blocked.
      writeSync(2, `holdfast: ${subject}${isWritten ? consequence : ''}: ${reason}\n`)
      killProcess()
    }
  }
  await recording
  await (await connected)?.close()
}

/**
 * A process that runs out of memory cannot write a verdict. So as soon as an invocation has allocated much, its handler
 * is added to the stored list of those that hosts run under a time limit. It is removed again if the invocation
 * returns.
 */
async function recordIfAllocating(
  connected: Promise<Holdfast | null>,
  suspect: { invocation: number; rssBytes: number; entity: EntityKey; handler: string },
): Promise<void> {
  const { invocation, rssBytes, entity, handler } = suspect
  try {
    const { recordSuspectedHandler } = await import('../runtime/owner/blocking-handlers.js')
    const db = await connected
    while (process.memoryUsage.rss() - rssBytes < SUSPECT_GROWTH_BYTES) {
      if (!(await keepsRunning(invocation, POLL_MS))) return
    }
    if (db === null || Atomics.load(running, RUNNING.counter) !== invocation) return
    const remove = await recordSuspectedHandler(db, entity.shard, {
      handler,
      ttlMs: QUARANTINE_MS,
      token: randomUUID(),
    })
    await keepsRunning(invocation, Number.POSITIVE_INFINITY)
    await remove()
  } catch {
    // The next host writes a missing entry, and one that is left over expires.
  }
}

function runningInput(): Invocation | null {
  if (running[RUNNING.handlerEnd] === 0) return null
  const handler = Buffer.from(invocationBytes.subarray(0, running[RUNNING.handlerEnd])).toString()
  return {
    handler,
    input: Uint8Array.from(invocationBytes.subarray(running[RUNNING.handlerEnd], running[RUNNING.inputEnd])),
  }
}

/** Returns the entity's new row. Earlier quarantined inputs are kept, so that two of them cannot take turns. */
function suspensionFor(verdict: Verdict, input: QuarantinedInput | null, before?: Suspension): Suspension | null {
  if (input === null) return { slow: provisionalSuspension, stuck: { reason }, returned: null }[verdict]
  const others = before?.quarantined?.filter((each) => !isDeepStrictEqual(each, input)) ?? []
  const quarantined = verdict === 'returned' ? others : [...others, input]
  if (verdict === 'slow') return { ...provisionalSuspension, quarantined }
  return quarantined.length === 0 ? null : { reason, ttlMs: QUARANTINE_MS, quarantined }
}

/** Updates the entity's suspension row, but leaves a permanent one unchanged. Returns false on failure. */
async function writeVerdict(
  db: Holdfast | null,
  entity: EntityKey,
  input: Invocation | null,
  verdict: Verdict,
): Promise<boolean> {
  if (db === null) return false
  const { keys, suspensionRows } = await import('../model/entity/rows.js')
  const { fingerprintOf } = await import('../runtime/owner/quarantine.js')
  const { operationOf } = await import('../runtime/owner/fence.js')
  const { recordBlockingHandler } = await import('../runtime/owner/blocking-handlers.js')
  const key = keys.entity(entity)
  try {
    const found = await db.getEntry<Suspension>(key)
    if (found !== undefined && found.value.ttlMs === undefined) return true
    await db.batch([
      { check: key, ifVersion: found?.version ?? 0 },
      ...suspensionRows(entity, suspensionFor(verdict, input && fingerprintOf(input), found?.value)).map(operationOf),
    ])
    if (verdict === 'stuck' && input !== null)
      await recordBlockingHandler(db, entity.shard, { handler: input.handler, ttlMs: QUARANTINE_MS })
    return true
  } catch {
    return false
  }
}
