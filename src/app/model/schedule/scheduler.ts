/**
 * The built-in entity that holds all schedules of an app, and is the parent of their runs.
 *
 * Each schedule has a timer `due:<name>` for its next occurrence, whose handler starts a run. The run reports its end
 * with `childEnded`, as any child does.
 *
 * Hosts register their schedules when they start. A deployed host passes the generation of its deploy. A self-managed
 * host has generation 0.
 *
 * With one entity, a deploy replaces all schedules in one commit, and their number is limited by the size of a state. A
 * schedule has no code, so a host of any release can own the scheduler.
 */

import { FORMAT_OF_0_9 } from '../../../common/base/library.js'
import type { HostedType } from '../entity/app-format.js'
import { messageOf, type Outcome, RejectedError, unwrapOutcome } from '../entity/calls/outcome.js'
import { type CommandHandlers, command, defineCommands, toEntityCommands } from '../entity/calls/typed-commands.js'
import { HandlerContext } from '../entity/context.js'
import { builtInEntity, type EntityDefinition, type Handler } from '../entity/definition.js'
import type { PendingMessage } from '../entity/rows.js'
import type { RunStatus } from '../workflow/api/types.js'
import { parentCommands } from '../workflow/state/child-protocol.js'
import { enqueue, onDue, overlapProblem, planFromNow, skipWaiting, startQueued, startRun } from './occurrences.js'
import {
  ERROR_LENGTH_MAX,
  expectScheduleCount,
  reducers,
  requireSchedule,
  type SchedulerContext,
  type SchedulerState,
  type Skip,
} from './state.js'
import type { Schedule, ScheduledRun } from './types.js'

export const SCHEDULER = { category: 'scheduler', type: 'holdfast.scheduler', id: 'main' } as const
const REGISTRATION_POLL_MS = 100

/** What an operator can do to the schedule `name`. */
const operatorCommands = defineCommands({
  pause: command<{ name: string }>({ name: 0 }),
  resume: command<{ name: string }>({ name: 0 }),
  trigger: command<{ name: string }, ScheduledRun>({ name: 0 }),
  delete: command<{ name: string }>({ name: 0 }),
})

/** Only hosts may call the other commands, with which a user could start any workflow. */
export const OPERATOR_COMMANDS: readonly string[] = Object.keys(operatorCommands)

export const schedulerCommands = {
  ...defineCommands({
    /** Stores a host's schedules. `generation` is the number of the host's deploy, or 0 for a self-managed host. */
    register: command<{ generation: number; definitions: readonly Schedule[] }>({ generation: 0, definitions: 1 }),
  }),
  ...operatorCommands,
  // The scheduler has no output, so its runs do not send `childWrote`.
  childEnded: parentCommands.childEnded,
  childStuck: parentCommands.childStuck,
  childSucceededLate: parentCommands.childSucceededLate,
}

/**
 * Whether to store the schedules of a host with this generation. Of a deploy, only the first host counts. Self-managed
 * hosts count every time, until the app is first deployed.
 */
export function acceptsGeneration(state: { readonly generation: number }, generation: number): boolean {
  return generation > state.generation || state.generation === 0
}

const handlers: CommandHandlers<typeof schedulerCommands, SchedulerContext> = {
  register(ctx, { generation, definitions }) {
    if (!acceptsGeneration(ctx.state, generation)) return
    if (generation > 0) ctx.emit('deployed', generation)
    // The definitions come first, so that no schedule that returns is forgotten to make room for those that go.
    for (const definition of definitions) define(ctx, definition)
    // A self-managed host removes nothing, because it may run only a part of the app.
    for (const { name, isPaused } of [...ctx.state.schedules.values()])
      if (generation > 0 && !definitions.some((each) => each.name === name)) remove(ctx, { name, isPaused })
    expectScheduleCount(ctx.state.schedules.size)
  },

  pause(ctx, { name }) {
    skipWaiting(ctx, name, 'it was paused')
    ctx.emit('paused', { name })
    ctx.cancelTimer(`due:${name}`)
  },

  resume(ctx, { name }) {
    if (requireSchedule(ctx.state, name).isPaused) planFromNow(ctx, name)
  },

  trigger(ctx, { name }) {
    const problem = overlapProblem(ctx, name)
    if (problem !== null) throw new RejectedError('ALREADY_RUNNING', `${problem}; wait, or cancel a run of ${name}`)
    return startRun(ctx, { schedule: name, scheduledAt: ctx.nowMs }, { isTriggered: true })
  },

  delete: (ctx, { name }) => remove(ctx, { name, isPaused: false }),

  /** A stuck run counts as running, and is repaired like any other run. */
  childStuck() {},

  childEnded(ctx, { outcome }) {
    endRun(ctx, ctx.caller!, outcome.status, outcome.status === 'completed' ? undefined : outcome.error.message)
  },

  /**
   * A task of the run has succeeded too late for its result to be used. The run itself shows that, and a schedule has
   * nothing to undo.
   */
  childSucceededLate() {},
}

export const scheduler: EntityDefinition = {
  ...builtInEntity(
    SCHEDULER.category,
    SCHEDULER.type,
    {
      shards: 1,
      retention: '1d',
      initialState: (): SchedulerState => ({ generation: 0, schedules: new Map() }),
      events: reducers,
    },
    { commands: toEntityCommands(schedulerCommands, handlers), timers: { due: onDue } },
  ),
  onSettled,
  warningOf(event, data) {
    if (event !== 'skipped') return undefined
    const { name, count, reason } = data as Skip
    return `the schedule ${name} skipped ${count === 1 ? 'an occurrence' : `${count} occurrences`}: ${reason}`
  },
}

export interface HostedScheduler extends EntityDefinition {
  /** Tells the scheduler that its host has registered its schedules. */
  readonly onRegistered: () => void
}

/**
 * Returns the scheduler for one host, which may own it before it has registered its schedules. Until it has, occurrences
 * wait, or those that became due in an outage would run with the options that this host is about to replace.
 */
export function hostedScheduler(): HostedScheduler {
  let hasRegistered = false
  const due = (ctx: SchedulerContext, name: string) => {
    if (hasRegistered) onDue(ctx, name)
    else ctx.setTimer(`due:${name}`, new Date(ctx.nowMs + REGISTRATION_POLL_MS))
  }
  const onRegistered = () => {
    hasRegistered = true
  }
  return { ...scheduler, timers: new Map([['due', due as Handler]]), onRegistered }
}

/** Adds or replaces a definition, and applies its options to the occurrences that are waiting. */
function define(ctx: SchedulerContext, definition: Schedule): void {
  const { name, cron, timeZone, overlap, catchUp } = definition
  const old = ctx.state.schedules.get(name)
  if (old?.cron !== cron || old.timeZone !== timeZone) {
    if (old !== undefined) skipWaiting(ctx, name, 'its pattern or time zone was changed')
    ctx.emit('defined', { ...definition, queued: [] })
    if (!requireSchedule(ctx.state, name).isPaused) planFromNow(ctx, name)
  } else if (old.queued.length > 0 && (old.overlap !== overlap || old.catchUp !== catchUp)) {
    const queued = [...old.queued]
    ctx.emit('defined', { ...definition, queued: [] })
    enqueue(ctx, name, queued, { wasInTime: old.catchUp === 'none' })
    startQueued(ctx, name)
  } else ctx.emit('defined', definition)
}

/** Removes a schedule. If it returns, it has the given `isPaused`, and its open runs still count for `overlap`. */
function remove(ctx: SchedulerContext, { name, isPaused }: { name: string; isPaused: boolean }): void {
  const running = [...requireSchedule(ctx.state, name).running]
  ctx.emit('deleted', name)
  ctx.cancelTimer(`due:${name}`)
  // Hosts of 0.8.0 cannot replay the event.
  const format = (HandlerContext.senderOf(ctx).definition as HostedType).appFormat?.() ?? 0
  if (format >= FORMAT_OF_0_9 && (isPaused || running.length > 0)) ctx.emit('remembered', { name, isPaused, running })
}

/**
 * Handles the reply to the start of a run. Repeats the start if its outcome is unknown, and counts a rejected one as a
 * failed run.
 */
function onSettled(ctx: SchedulerContext, { type, to, name, args }: PendingMessage, outcome: Outcome): void {
  if ('failed' in outcome && outcome.failed === 'OUTCOME_UNKNOWN') {
    // A run is kept until its parent has heard of its end. So if it was started, it still exists, and ignores the
    // repeated start.
    if (findOpenRun(ctx, `${type}/${to}`)) HandlerContext.senderOf(ctx).send({ type, to, name, args })
    return
  }
  try {
    unwrapOutcome(outcome)
  } catch (error) {
    endRun(ctx, `${type}/${to}`, 'failed', `it could not be started: ${messageOf(error)}`)
  }
}

function endRun(ctx: SchedulerContext, runName: string, status: RunStatus, error?: string): void {
  const open = findOpenRun(ctx, runName)
  if (open === null) return
  const removed = ctx.state.removed?.get(open.name)
  if (removed !== undefined) {
    const running = removed.running.filter(({ id }) => id !== open.run.id)
    return ctx.emit('remembered', { name: open.name, isPaused: removed.isPaused, running })
  }
  const run = { ...open.run, status, ...(error && { error: error.slice(0, ERROR_LENGTH_MAX).toWellFormed() }) }
  ctx.emit('ended', { name: open.name, run })
  startQueued(ctx, open.name)
}

function findOpenRun({ state }: SchedulerContext, runName: string): { name: string; run: ScheduledRun } | null {
  for (const [name, { running }] of [...state.schedules, ...(state.removed ?? [])]) {
    const run = running.find(({ workflow, id }) => `${workflow}/${id}` === runName)
    if (run !== undefined) return { name, run }
  }
  return null
}
