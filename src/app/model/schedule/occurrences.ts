/**
 * Decides what happens to the *occurrences* of a schedule, the times at which its cron pattern is due. Each is either
 * skipped, or queued and then started from the queue. The scheduler entity calls these functions.
 *
 * Two options of the schedule decide. `catchUp` says which occurrences still run after an outage: 'all', only the
 * 'latest', or 'none' that is late. `overlap` says what happens while an earlier run is open: 'skip' the occurrence,
 * 'queue' one, or 'allow' it to start.
 */
import { HandlerContext } from '../entity/context.js'
import { idInQueue } from '../workflow/api/queue-ids.js'
import { CHILD_ID_PREFIX } from '../workflow/graphs/graph.js'
import { childCommands } from '../workflow/state/child-protocol.js'
import { nextTimeOf } from './cron.js'
import { QUEUED_MAX, RUNNING_MAX, requireSchedule, type SchedulerContext } from './state.js'
import type { Occurrence, ScheduledRun } from './types.js'

/** With `catchUp: 'none'`, an occurrence that is later than this is skipped. */
const LATE_AFTER_MS = 60_000
/**
 * One commit looks at this many occurrences, and the next follows after this delay, so that a long outage does not
 * block the host.
 */
const BATCH = { size: 3 * QUEUED_MAX, delayMs: 10 }
const MISSED = 'no host was running in time'

/** Handles a schedule's timer. One commit records the due occurrences, starts their runs and sets the next timer. */
export function onDue(ctx: SchedulerContext, name: string): void {
  const schedule = requireSchedule(ctx.state, name)
  const nextAfter = nextTimeOf(schedule)
  const due: number[] = []
  let { nextAt } = schedule
  for (; nextAt !== null && nextAt <= ctx.nowMs; nextAt = nextAfter(nextAt)) {
    due.push(nextAt)
    if (due.length < BATCH.size) continue
    // The batch is full. At most the last `QUEUED_MAX` occurrences can ever run, so count all earlier ones as skipped,
    // and let the next commit start again from the first of those last ones.
    skip(ctx, name, due.length - QUEUED_MAX, MISSED)
    return plan(ctx, name, due.at(-QUEUED_MAX)!)
  }
  if (due.length > 0) enqueue(ctx, name, due)
  startQueued(ctx, name)
  plan(ctx, name, nextAt)
}

export function planFromNow(ctx: SchedulerContext, name: string): void {
  plan(ctx, name, nextTimeOf(requireSchedule(ctx.state, name))(ctx.nowMs))
}

/** Counts the queued and overdue occurrences as skipped, and of a long outage only the first batch. */
export function skipWaiting(ctx: SchedulerContext, name: string, reason: string): void {
  const schedule = requireSchedule(ctx.state, name)
  const nextAfter = nextTimeOf(schedule)
  let overdue = 0
  for (let at = schedule.nextAt; at !== null && at <= ctx.nowMs && overdue < BATCH.size; at = nextAfter(at)) overdue++
  skip(ctx, name, schedule.queued.length + overdue, reason)
}

/** Records that `count` occurrences were skipped. It does nothing if `count` is zero or negative. */
function skip(ctx: SchedulerContext, name: string, count: number, reason: string): void {
  if (count > 0) ctx.emit('skipped', { name, count, reason, timestamp: ctx.nowMs })
}

/** Returns why a schedule may not start another run now, or null if it may. */
export function overlapProblem({ state }: SchedulerContext, name: string): string | null {
  const { overlap, running } = requireSchedule(state, name)
  const [oldest] = running
  if (oldest === undefined) return null
  if (overlap !== 'allow') return `the run ${oldest.workflow}/${oldest.id} is still open`
  const total = [...state.schedules.values(), ...(state.removed?.values() ?? [])].reduce(
    (sum, each) => sum + each.running.length,
    0,
  )
  return running.length < RUNNING_MAX.schedule && total < RUNNING_MAX.app ? null : 'too many scheduled runs are open'
}

export function startQueued(ctx: SchedulerContext, name: string): void {
  for (const scheduledAt of requireSchedule(ctx.state, name).queued) {
    if (overlapProblem(ctx, name) !== null) return
    startRun(ctx, { schedule: name, scheduledAt }, { isTriggered: false })
  }
}

/** Starts a run as a child of the scheduler. `isTriggered` says that an operator has asked for an extra run. */
export function startRun(
  ctx: SchedulerContext,
  occurrence: Occurrence,
  { isTriggered }: { isTriggered: boolean },
): ScheduledRun {
  const {
    name,
    workflow,
    started,
    priority,
    labels,
    version,
    queue,
    input = occurrence,
  } = requireSchedule(ctx.state, occurrence.schedule)
  // The id contains the time, so each occurrence has its own. Its prefix is reserved, so no caller can take the id
  // first.
  const time = new Date(occurrence.scheduledAt).toISOString().replace('.000', '')
  const id = `${CHILD_ID_PREFIX}${name}-${time}${isTriggered ? `-manual-${started + 1}` : ''}`
  const run = { workflow, id: queue === undefined ? id : idInQueue(queue, id) }
  const options = {
    ...(priority && { priority }),
    ...(labels && { labels }),
    ...(version && { pins: { workflow: version } }),
  }
  ctx.emit('started', { name, run, isTriggered })
  const start = childCommands.startChild({ input, fairnessKey: '', depth: 1, tag: null, options })
  HandlerContext.senderOf(ctx).send({ type: workflow, to: run.id, ...start })
  return run
}

/**
 * Queues or skips the due occurrences. The latest is *current* unless it counts as missed, and only it is subject to
 * `overlap` here. `wasInTime` says that it is late only because it has waited for an open run.
 */
export function enqueue(ctx: SchedulerContext, name: string, due: readonly number[], { wasInTime = false } = {}): void {
  const { catchUp, overlap, queued } = requireSchedule(ctx.state, name)
  const latest = due.at(-1)!
  const hasCurrent = wasInTime || catchUp === 'latest' || ctx.nowMs - latest <= LATE_AFTER_MS
  const missed = hasCurrent ? due.slice(0, -1) : [...due]
  const toQueue = catchUp === 'all' ? missed : []
  skip(ctx, name, missed.length - toQueue.length, MISSED)
  if (hasCurrent) {
    const problem = overlapProblem(ctx, name)
    if (problem === null || (overlap === 'queue' && queued.length === 0)) toQueue.push(latest)
    else skip(ctx, name, 1, problem)
  }
  skip(ctx, name, queued.length + toQueue.length - QUEUED_MAX, `only the last ${QUEUED_MAX} are caught up`)
  if (toQueue.length > 0) ctx.emit('queued', { name, times: toQueue })
}

/**
 * Stores the time of the next occurrence and sets the timer. That time is in the past while an outage is being counted.
 */
function plan(ctx: SchedulerContext, name: string, nextAt: number | null): void {
  ctx.emit('planned', { name, nextAt })
  if (nextAt !== null) ctx.setTimer(`due:${name}`, nextAt > ctx.nowMs ? new Date(nextAt) : BATCH.delayMs)
}
