/**
 * Handles the reports of a function's job, on the owner of its run (decision 0083).
 *
 * A report has three parts, which one commit records in this order: the results of inline steps, the turns that the
 * function has taken (turns.ts), and whether the job wants to end. The reply has the job's next work (function-work.ts).
 */

import { decode } from '../../entity/values.js'
import { withEffects } from '../effects/effects.js'
import { type RunContext, requireRun } from '../reducers/context.js'
import { indexOf } from '../state/node-index.js'
import { asFunctionRun, type FunctionRun, isFunctionRun, type RunState } from '../state/run.js'
import { isActionNode } from '../state/status.js'
import { hasWork } from '../steps/function-steps.js'
import type { FaultReport, FunctionReport } from './function-protocol.js'
import { isCurrentJob, type JobReport, recordReport, reportToRecord } from './jobs.js'
import { appendEntries, recordTurns } from './turns.js'

/**
 * Decides whether a report comes from the one job that may append to the journal.
 *
 * A job becomes that one with its first report. It may have been dispatched from a state that was never committed, by a
 * host that has lost the shard since. So that report is accepted only under the *claim*, the host's period of ownership,
 * that dispatched it. `claimId` is the current claim, or null if the job has been given to another worker.
 */
export function classifyReport(
  run: RunState | undefined,
  report: FunctionReport,
  claimId: string | null,
): 'new' | 'repeated' | 'fenced' {
  if (!isFunctionRun(run) || !isCurrentJob(run, report.jobId)) return 'fenced'
  const { job, entries } = run.function
  if (job === undefined)
    return report.sequence === 1 && report.claimId === claimId && report.entries === entries ? 'new' : 'fenced'
  if (job.host !== report.host || job.serial !== report.serial) return 'fenced'
  return report.sequence > job.sequence ? 'new' : 'repeated'
}

/** Whether a report about an inline step comes from another host than the one that runs the function now. */
export function isStrayInlineReport(run: RunState | undefined, { jobId, host }: JobReport): boolean {
  return run?.nodes[jobId.node]?.spec.type === 'step' && run.function?.job?.host !== host
}

/** Whether a new report only asks for work, and so needs no commit. */
export function isPoll(run: RunState, { state, results, turns }: FunctionReport): boolean {
  return run.function?.job !== undefined && state === 'busy' && results.length + turns.length === 0
}

/** Records a new report. Returns which limit a turn would have exceeded, if any. */
export function recordFunctionReport(ctx: RunContext, report: FunctionReport): string | undefined {
  const { host, serial, sequence } = report
  const run = asFunctionRun(requireRun(ctx))
  ctx.emit('jobReported', { host, serial, sequence })
  const completed = recordResults(ctx, report.results, false)
  const refusal = withEffects(ctx, () => recordTurns(ctx, run, report, completed))
  // A job that is told of a refusal reports it as its fault, and ends then.
  if (refusal === undefined && mayEnd(run, report)) endJob(ctx, run, report)
  return refusal
}

/** Records the results of inline steps by the rules for tasks. Returns the steps that they have completed. */
export function recordResults(ctx: RunContext, results: readonly Uint8Array[], isSuperseded: boolean): Set<number> {
  const completed = new Set<number>()
  for (const bytes of results) {
    const run = requireRun(ctx)
    const report = reportToRecord(run, decode<JobReport>(bytes), isSuperseded)
    if (report === null) continue
    recordReport(ctx, report)
    const { node } = report.jobId
    if (report.outcome.type === 'completed' && run.nodes[node]?.status === 'completed') completed.add(node)
  }
  return completed
}

/** An idle job must go on if work has come while its report was under way. */
function mayEnd(run: FunctionRun, { jobId, state }: FunctionReport): boolean {
  if (state === 'busy' || !isCurrentJob(run, jobId)) return false
  return state === 'leaving' || run.stop !== undefined || !hasWork(run)
}

function endJob(ctx: RunContext, run: FunctionRun, { jobId, host, serial, fault }: FunctionReport): void {
  if (fault === undefined) return withEffects(ctx, () => ctx.emit('jobEnded', { at: ctx.nowMs }))
  const { uncaught, abandonsSteps, ...outcome } = fault
  const hasBlamedStep = uncaught !== undefined && maybeBlameStep(ctx, run, uncaught)
  if (hasBlamedStep) return
  // Without `jobEnded`, the job counts as lost, and its inline steps as possibly started.
  if (!abandonsSteps) ctx.emit('jobEnded', { at: ctx.nowMs, hasFailed: true })
  recordReport(ctx, { jobId, host, serial, durationMs: 0, outcome })
}

/** Makes the step whose failure was not caught wait for a repair, instead of counting a failure of the function. */
function maybeBlameStep(
  ctx: RunContext,
  run: FunctionRun,
  { step, withdraws }: NonNullable<FaultReport['uncaught']>,
): boolean {
  const node = indexOf(run).named(step)
  const isWithdrawn = withdraws !== undefined
  // The placeholder that a restart has made for a step is a wait, and cannot be retried.
  const canBeRetried = isActionNode(node) && node.delivery === (isWithdrawn ? 'delivered' : 'ready')
  if (!canBeRetried || run.stop !== undefined) return false
  withEffects(ctx, () => {
    ctx.emit('uncaught', { at: ctx.nowMs, node: node.number, ...(isWithdrawn && { isWithdrawn }) })
    if (isWithdrawn) appendEntries(ctx, run, [{ withdraws }])
    ctx.emit('jobEnded', { at: ctx.nowMs })
  })
  return true
}
