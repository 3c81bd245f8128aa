/**
 * Turns the reports of workers into events of a run. A job is one attempt at a task. After a failover, several workers
 * may be running copies of the same job, and only one result is accepted.
 */

import { type RunContext, requireRun, sizeLimitError } from './commands.js'
import { outcomeOf } from './compensation.js'
import { withEffects } from './effects.js'
import {
  type AttemptFailure,
  inputValues,
  LOSSES_UNTIL_SUSPECT,
  type NodeState,
  type Progress,
  type RunState,
  type SizedValue,
} from './run.js'
import { BACKOFF_DEFAULT, retryDelayMs } from './task.js'

/** A task is sidelined once it has been lost with its host this many times while running as a suspect. */
const CRASHES_MAX = 3

/** Identifies a job within a run. `startedAt` distinguishes the run from deleted earlier runs with the same id. */
export interface JobId {
  readonly startedAt: number
  readonly node: number
  readonly jobNumber: number
  readonly execution: number
}

export type JobOutcome =
  | ({ readonly type: 'completed' } & SizedValue)
  /** The handler returned after it had timed out or been aborted. */
  | ({ readonly type: 'late'; readonly error: string } & SizedValue)
  /** `delayMs` is the wait before the next attempt. It is missing if the worker has died. */
  | ({ readonly type: 'failed'; readonly maxAttempts: number; readonly delayMs?: number } & AttemptFailure)
  /** Notices that leave the job open: it is about to start as a suspect, has progressed, or was aborted by a shutdown. */
  | { readonly type: 'suspected' }
  | { readonly type: 'progressed' }
  | { readonly type: 'interrupted' }
  /** The run has cancelled the job, and the handler has ended without a reliable outcome. */
  | { readonly type: 'aborted' }
  | { readonly type: 'skipped'; readonly error: string }

export interface JobReport {
  readonly jobId: JobId
  readonly host: string
  readonly durationMs: number
  readonly outcome: JobOutcome
  readonly progress?: Progress
}

export function isNotice({ type }: JobOutcome): boolean {
  return type === 'suspected' || type === 'progressed' || type === 'interrupted'
}

/** Whether the run is still waiting for this job. */
export function isCurrentJob(run: RunState | undefined, { startedAt, node, jobNumber }: JobId): boolean {
  return (
    run?.startedAt === startedAt && run.nodes[node]?.status === 'running' && run.nodes[node].jobNumber === jobNumber
  )
}

/** Whether a task was lost so often that it may be crashing its hosts. A worker runs only one suspect at a time. */
export function isSuspect({ losses }: NodeState): boolean {
  return losses >= LOSSES_UNTIL_SUSPECT
}

export function argumentsOf(run: RunState, node: NodeState): unknown[] {
  const { compensates } = node.spec
  const values = inputValues(run, node)
  return compensates === undefined ? values : [...values, outcomeOf(run.nodes[compensates]!)]
}

/**
 * Whether a report should be committed. Failures of obsolete jobs are ignored, and so are duplicates of the report that
 * completed the task.
 */
export function shouldRecordReport(run: RunState | undefined, { jobId, outcome }: JobReport): boolean {
  const node = run?.startedAt === jobId.startedAt ? run.nodes[jobId.node] : undefined
  if (node === undefined || node.notice === outcome.type) return false
  if (outcome.type === 'late' || isCurrentJob(run, jobId)) return true
  return outcome.type === 'completed' && (node.jobNumber !== jobId.jobNumber || node.status !== 'completed')
}

/** Emits the event for a job's outcome, and schedules a retry if the task failed and has attempts left. */
export function recordReport(ctx: RunContext, { jobId, host, durationMs, outcome, progress }: JobReport): void {
  const run = requireRun(ctx)
  const node = run.nodes[jobId.node]!
  const baseEvent = { at: ctx.nowMs, node: jobId.node, host, durationMs }
  withEffects(ctx, () => {
    // Reports are retried independently, so an older checkpoint can arrive after a newer one.
    const isNewer = progress !== undefined && (outcome.type !== 'progressed' || progress.at > (node.progress?.at ?? 0))
    if (isNewer && sizeLimitError(run, node, progress.bytes) === null)
      ctx.emit('progressed', { ...baseEvent, value: progress.value, bytes: progress.bytes, reportedAt: progress.at })
    if (outcome.type === 'progressed') return
    if (outcome.type === 'suspected' || outcome.type === 'interrupted' || outcome.type === 'aborted')
      return ctx.emit(outcome.type, baseEvent)
    if (outcome.type === 'skipped')
      return ctx.emit('skipped', { ...baseEvent, ...(outcome.error && { error: outcome.error }) })
    if (outcome.type === 'failed') {
      const { delayMs = retryDelayMs(BACKOFF_DEFAULT, node.count + 1, 0) } = outcome
      const dueAt = node.count + 1 < outcome.maxAttempts ? ctx.nowMs + delayMs : null
      const { error, failure, killedHost, isDefinite } = outcome
      return ctx.emit('failed', {
        ...baseEvent,
        error,
        ...(failure && { failure }),
        ...(killedHost && { killedHost }),
        ...(isDefinite && { isDefinite }),
        dueAt,
      })
    }
    const { value, bytes } = outcome
    if (outcome.type === 'late' || !isCurrentJob(run, jobId)) {
      const error = outcome.type === 'late' ? outcome.error : 'the result is no longer needed'
      return ctx.emit('discarded', { ...baseEvent, execution: jobId.execution, value, error })
    }
    const sizeError = sizeLimitError(run, node, bytes)
    if (sizeError === null) ctx.emit('completed', { at: ctx.nowMs, node: jobId.node, host, durationMs, value, bytes })
    else ctx.emit('failed', { ...baseEvent, error: `${sizeError.code}: ${sizeError.message}`, dueAt: null })
  })
}

/**
 * Records that a job which may already have started is being dispatched again, or sidelines its task if it keeps
 * crashing its hosts.
 */
export function reassign(ctx: RunContext, node: number, reason: string, wasLost: boolean): void {
  const baseEvent = { at: ctx.nowMs, node }
  const { notice, crashes } = requireRun(ctx).nodes[node]!
  if (!wasLost || notice !== 'suspected' || crashes + 1 < CRASHES_MAX)
    return ctx.emit('reassigned', { ...baseEvent, error: reason, wasLost })
  const error = `the task was lost with its host ${CRASHES_MAX} times while it was the only suspect; check whether it crashes or blocks the process`
  withEffects(ctx, () => ctx.emit('failed', { ...baseEvent, error, dueAt: null }))
}

/** Ends a task of a stopping run that no worker has. */
export function abortJob(ctx: RunContext, node: number, mayHaveStarted: boolean): void {
  withEffects(ctx, () => ctx.emit('aborted', { at: ctx.nowMs, node, ...(!mayHaveStarted && { isDefinite: true }) }))
}

export function markNoWorker(ctx: RunContext, node: number, reason?: string): void {
  ctx.emit('noWorker', { at: ctx.nowMs, node, error: reason ?? noWorkerMessage(requireRun(ctx).nodes[node]!) })
}

export function noWorkerMessage({ spec }: NodeState): string {
  if (spec.type !== 'task')
    return `no host accepts messages for ${spec.target}; the run continues once it is hosted, and not suspended`
  return `no worker for task ${spec.target}; the run continues once the deployed file exports it, or a host lists it in createApp(db, { tasks })`
}
