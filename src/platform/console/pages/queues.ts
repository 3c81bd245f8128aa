/** The queues of an app. Their lengths come from counters, so the page costs the same for any backlog. */

import { messageOf } from '../../../app/model/entity/calls/outcome.js'
import { keys } from '../../../app/model/entity/rows.js'
import { laneCounter, lanesIn } from '../../../app/model/entity/shard/listing.js'
import { taskLabel } from '../../../app/model/workflow/api/task-label.js'
import type { RunningAttempt } from '../../../app/runtime/base/operations.js'
import { unlessAborted } from '../../../app/runtime/diagnostics/problems.js'
import { readConsumerProgress } from '../../../app/runtime/storage/inspect/consumers.js'
import { readLimitQueues } from '../../../app/runtime/storage/inspect/limits.js'
import { readEntityTypes, readHosts, readShardRecords } from '../../../app/runtime/storage/inspect/lists.js'
import type { Holdfast } from '../../../client/types.js'
import type { Version } from '../../../common/base/ids.js'
import { versionMs } from '../../../common/base/version.js'
import type { ActivityHistory } from '../activity/history.js'
import { UNKNOWN } from '../activity/text.js'
import { type Content, html } from '../html.js'
import { count, dim, duration, link, note, PATHS, section, table, withoutChildIds } from '../layout.js'
import { type ConsoleRequest, PAGE_ROWS } from '../request.js'

/** Each key of a limit is an entity that has to be loaded. */
const LIMIT_KEYS_MAX = 50
const LONG_WAIT_MS = 30_000
/** A shorter attempt has probably ended by the time that the page is read. */
const NAMED_ATTEMPT_MS = 3_000

interface Queue {
  readonly name: string
  readonly kind: 'task' | 'consumer' | 'limit'
  readonly length: number
  /** Since when its oldest entry has waited. It is 0 or infinite if that is unknown. */
  readonly sinceMs: number
  readonly remark?: Content
}

type Types = Awaited<ReturnType<typeof readEntityTypes>>

export async function queuesSection(request: ConsoleRequest, app: string, history: ActivityHistory): Promise<Content> {
  try {
    const queues = await unlessAborted(readQueues(request, app, history), request.query.signal)
    const longest = queues.sort((a, b) => b.length - a.length).slice(0, PAGE_ROWS)
    const rows = longest.map((queue) => [queue.name, dim(queue.kind), count(queue.length), ageOf(queue), queue.remark])
    return rows.length > 0 && section('Queues', table(['Queue', 'Kind', 'Waiting', 'Oldest', ''], rows))
  } catch (error) {
    return section('Queues', note('warn', `The queues could not be read: ${messageOf(error)}`))
  }
}

async function readQueues(request: ConsoleRequest, app: string, history: ActivityHistory): Promise<Queue[]> {
  const { db } = request
  const types = await readEntityTypes(db, [app])
  const ofCategory = (category: string) => types.filter((each) => each.category === category)
  const parts = await Promise.all([
    readTaskQueues(db, app, ofCategory('workflow'), history),
    Promise.all(ofCategory('consumer').map((consumer) => readConsumerQueue(request, consumer))),
    ofCategory('limiter').length > 0 ? readLimits(db, app) : [],
  ])
  return parts.flat()
}

async function readTaskQueues(db: Holdfast, app: string, workflows: Types, history: ActivityHistory): Promise<Queue[]> {
  const hosts = (await readHosts(db, [app], Date.now())).filter(({ up }) => up)
  const queued =
    hosts.length > 0 ? hosts.flatMap(({ queued }) => Object.entries(queued)) : await readReady(db, workflows)
  const lengths = sumByName(queued)
  const slotsOf = (field: 'running' | 'concurrency') =>
    sumByName(hosts.flatMap(({ tasks }) => Object.entries(tasks).map(([task, slots]) => [task, slots[field]] as const)))
  const [running, slots] = [slotsOf('running'), slotsOf('concurrency')]
  return [...new Set([...lengths.keys(), ...slots.keys()])].sort().map((task) => ({
    name: taskLabel(task),
    kind: 'task',
    length: lengths.get(task) ?? 0,
    sinceMs: history.latest?.queuedSince.get(task) ?? 0,
    remark: slots.has(task)
      ? [
          dim(`${count(running.get(task) ?? 0)} of ${count(slots.get(task) ?? 0)} slots in use`),
          longAttemptNote(app, history.latest?.longestRunning.get(task)),
        ]
      : dim('no host runs it'),
  }))
}

/** A call that hangs is in no row of the operations until it times out, so this is what names it. */
function longAttemptNote(app: string, attempt: RunningAttempt | undefined): Content {
  if (attempt === undefined || attempt.elapsedMs < NAMED_ATTEMPT_MS) return null
  const { step, elapsedMs } = attempt
  // Only such texts can be encoded for a URL.
  const [type, id] = [attempt.workflow.toWellFormed(), attempt.runId.toWellFormed()]
  const run = link(PATHS.run, { app, type, id }, withoutChildIds(`${type}/${id}`))
  const elapsed = html`<span class="figure ${elapsedMs > LONG_WAIT_MS && 'warn'}">${duration(elapsedMs)}</span>`
  return html`<div>${step === undefined ? 'The attempt' : html`The step <b>${step}</b>`} of ${run} has been running for ${elapsed}</div>`
}

/** The shards count the runs that have a task to execute. Without a host, all of those are waiting. */
async function readReady(db: Holdfast, workflows: Types): Promise<(readonly [task: string, runs: number])[]> {
  const records = (await Promise.all(workflows.map((workflow) => readShardRecords(db, workflow)))).flat()
  return records
    .filter((record) => record !== undefined)
    .flatMap((record) => lanesIn(record).map((lane) => [lane.task, record.counts?.[laneCounter(lane)] ?? 0] as const))
}

async function readConsumerQueue(request: ConsoleRequest, consumer: Types[number]): Promise<Queue> {
  const { db } = request
  const { status, oldestMs } = await readConsumerProgress(db, consumer)
  // A consumer that has never got anywhere has been behind since it was registered.
  const registration = oldestMs === 0 ? await db.getEntry(keys.entityTypes(consumer.app, consumer.type)) : undefined
  const estimateMs = registration === undefined ? oldestMs : versionMs(registration.version as Version)
  const failed = status.deadLetters.reduce((sum, { commits }) => sum + commits, 0)
  return {
    name: consumer.type,
    kind: 'consumer',
    length: status.lag - status.missed,
    // After a quiet hour, the estimate would make a new backlog look an hour old.
    sinceMs: Math.max(estimateMs, request.caughtUpAtMs(consumer)),
    remark: [
      dim(`commits of ${status.source}`),
      failed > 0 && [dim(', and '), link('/consumers', {}, `${count(failed)} that it cannot consume`)],
    ],
  }
}

async function readLimits(db: Holdfast, app: string): Promise<Queue[]> {
  const { queues, isPartial } = await readLimitQueues(db, app, LIMIT_KEYS_MAX)
  return [...sumByName(queues.map(({ name, waiting }) => [name, waiting]))].map(([name, length]) => ({
    name,
    kind: 'limit',
    length,
    sinceMs: Math.min(...queues.filter((each) => each.name === name).map(({ sinceMs }) => sinceMs)),
    remark: isPartial && dim(html`only some of the keys; <code>holdfast limit list</code> has all`),
  }))
}

function ageOf({ kind, length, sinceMs }: Queue): Content {
  if (length === 0 || sinceMs === 0 || !Number.isFinite(sinceMs)) return dim(UNKNOWN)
  const ageMs = Date.now() - sinceMs
  return html`<span class="figure ${ageMs > LONG_WAIT_MS && 'warn'}">${kind === 'consumer' && 'about '}${duration(ageMs)}</span>`
}

function sumByName(entries: readonly (readonly [name: string, value: number])[]): Map<string, number> {
  const sums = new Map<string, number>()
  for (const [name, value] of entries) sums.set(name, (sums.get(name) ?? 0) + value)
  return sums
}
