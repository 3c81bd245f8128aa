/** Formats entity commits and run history as text, for the console and the CLI. */

import type { Commit } from '../../app/model/entity/log/commit.js'
import type { HeartbeatRow, HostRow } from '../../app/model/entity/rows.js'
import { hostLabel } from '../../app/model/entity/shard/host-name.js'
import { taskLabel } from '../../app/model/workflow/api/task-label.js'
import type { HistoryEvent, RunDescription, StepDescription } from '../../app/model/workflow/api/types.js'
import { isFinished } from '../../app/model/workflow/state/run.js'
import { timerLabel } from '../../app/runtime/storage/inspect/failures.js'
import { valueToJson } from '../../client/data/value-json.js'
import { assertNever } from '../../common/base/assert.js'
import { formatDuration } from '../../common/base/duration.js'

const PRESENT_NAMES_MAX = 50

export function causeOf({ cause, deleted, sends }: Commit): string {
  switch (cause.kind) {
    case 'call': {
      const { name, caller, user } = cause.call
      if (name === ':cancel') return 'call cancelled by its caller'
      const call = caller === null ? `call ${name}` : `call ${name} by ${caller}`
      // The user comes first, because the sender has chosen the rest, and could push it out of sight.
      return user === undefined ? call : `user ${user}: ${call}`
    }
    case 'timer':
      return timerLabel(cause.name)
    case 'tick':
      return 'tick'
    case 'settlement':
      return cause.isDiscarded ? `operator discarded ${cause.messageId}` : `reply to ${cause.messageId}`
    case 'connect':
      return `${cause.caller} connected`
    case 'disconnect':
      return `${cause.caller} disconnected`
    case 'presenceCleared':
      return 'presence removed by a deploy'
    case 'restore':
    case 'rebuild':
      return 'operator'
    case 'erasure':
      return 'the history up to here is no longer kept'
    case 'maintenance':
      return deleted || sends?.[0]?.isResent ? 'operator' : 'maintenance'
    default:
      return assertNever(cause)
  }
}

export function* effectsOf({
  cause,
  events = [],
  timers = [],
  sends = [],
  outcome = {},
  deleted,
}: Commit): Generator<string> {
  for (const [name, ...data] of events) yield ['event', name, ...data.map(jsonOf)].join(' ')
  for (const change of timers) {
    if (change.kind === 'cancel') yield `${timerLabel(change.name)} cancelled`
    else yield `${timerLabel(change.timer.name)} at ${timeOf(change.timer.dueMs)}`
  }
  for (const { type, to, name, args } of sends) yield `send ${messageLabel(name)} ${jsonOf(args)} to ${type}/${to}`
  if (deleted) yield 'entity deleted'
  if (cause.kind === 'rebuild') yield 'state rebuilt'
  if (cause.kind === 'restore')
    yield `state restored from revision ${cause.source.revision} of ${timeOf(cause.source.timeMs)}`
  if ('reply' in outcome) yield `reply ${jsonOf(outcome.reply)}`
  if ('rejected' in outcome)
    yield `rejected ${outcome.rejected}${'details' in outcome ? ` ${jsonOf(outcome.details)}` : ''}`
  if ('failed' in outcome) yield `${outcome.failed}: ${outcome.message}`
}

export function describePresent(callers: ReadonlySet<string>): string {
  const omitted = callers.size - PRESENT_NAMES_MAX
  return [...callers].slice(0, PRESENT_NAMES_MAX).join(', ') + (omitted > 0 ? `, and ${omitted} more` : '')
}

/** Only the library's own messages start with a colon. */
export function messageLabel(name: string): string {
  return name === ':release' ? 'acknowledgement' : name
}

export function jsonOf(value: unknown): string {
  return JSON.stringify(valueToJson(value))
}

export function timeOf(ms: number): string {
  return new Date(ms).toISOString()
}

/** Formats a measured duration with the precision that a reader needs, as in `40 ms` or `2 min 5 s`. */
export function durationText(exactMs: number): string {
  const ms = Math.max(0, Math.round(exactMs))
  const whole = (unitMs: number) => Math.floor(ms / unitMs)
  if (ms < 1_000) return `${ms} ms`
  if (ms < 60_000) return `${whole(100) / 10} s`
  if (ms < 3_600_000) return `${whole(60_000)} min ${whole(1_000) % 60} s`
  if (ms < 86_400_000) return `${whole(3_600_000)} h ${whole(60_000) % 60} min`
  return `${whole(86_400_000)} d ${whole(3_600_000) % 24} h`
}

export function describeRetentionHold(ms: number | null): string {
  return ms === null ? 'forever' : formatDuration(ms)
}

/** Describes an event's execution number, attempt and host, as far as it has them. */
export function describeAttempt({ host, durationMs, execution, attempt }: HistoryEvent): string {
  const parts = [
    execution && `execution ${execution}`,
    attempt && `attempt ${attempt}`,
    host && `${durationMs} ms on ${hostLabel(host)}`,
  ]
  return parts.filter(Boolean).join(', ')
}

export function changesOf({ step, type, changes }: HistoryEvent): string {
  const relevant = Object.entries(changes).filter(([name, status]) => name !== step || status !== type)
  return relevant.map(([name, status]) => `${name} → ${status}`).join(', ')
}

/** Returns the label for a step's `dueAt`. */
export function dueText(step: StepDescription): string {
  if (step.type === 'task' || step.status === 'retrying' || step.hasNoWorker) return 'next attempt at'
  if (step.type === 'condition') return 'expires at'
  return step.type === 'signal' && !step.isScheduled ? 'expires at' : 'due at'
}

/** Returns the name under which a signal is sent. A function's second wait for `name` is the step `name#2`. */
export function signalNameOf({ round }: RunDescription, { name }: StepDescription): string {
  return round === undefined ? name : name.replace(/#\d+$/, '')
}

/** Returns the kind of a step, or the id of its task. */
export function stepKindOf({ type, task }: StepDescription): string {
  return type === 'step' ? 'inline step' : taskLabel(task ?? type)
}

/**
 * Returns a warning if an open run needs a workflow or task that no live host has, otherwise null. A run without an
 * owner cannot record this itself.
 */
export function missingHostWarning(
  { workflow, status, steps }: RunDescription,
  hosts: readonly (Pick<HostRow & HeartbeatRow, 'entityTypes' | 'tasks'> & { up: boolean })[],
) {
  const hosted = hosts.flatMap(({ up, entityTypes, tasks }) =>
    up ? [...entityTypes.map(({ type }) => type), ...Object.keys(tasks)] : [],
  )
  const needed = new Set([
    workflow,
    ...steps.flatMap((step) =>
      step.status === 'running' && !step.hasNoWorker
        ? (step.task ?? step.children?.workflow ?? step.entity?.type ?? [])
        : [],
    ),
  ])
  const absent = [...needed].filter((name) => !hosted.includes(name))
  return absent.length === 0 || isFinished(status)
    ? null
    : `No running host has the code of ${absent.map(taskLabel).join(', ')}.`
}

/** Completes a sentence that says which limit a step or a run is waiting for. It is empty if no permit is held meanwhile. */
export function heldLimitsText(heldLimits: readonly string[] | undefined): string {
  if (heldLimits === undefined) return ''
  return `, and holding ${heldLimits.length === 1 ? 'a permit' : 'permits'} of ${heldLimits.join(', ')}`
}
