/** Brings a run's timer and outbox in line with its state, in the same commit that changes the state. */

import { type RunContext, requireRun } from './commands.js'
import { applyFunctionEffects } from './functions/effects.js'
import { maybeReportStuck, reportToParent, sendDueMessages } from './outgoing.js'
import { resetRestartedSteps } from './output.js'
import { maybeResolveWaiter, syncPermits } from './permits.js'
import { findNumber, isFinished, nodesOf, type RunEntityState } from './run.js'

/** Every handler of a run goes through this. `beforeMs` is the time for which the run's timer is set. */
export function withEffects<T>(ctx: RunContext, handler: () => T, beforeMs = nextDueMs(ctx)): T {
  const wasFinished = isFinished(ctx.state.run?.status ?? 'running')
  const result = handler()
  const { run } = ctx.state as RunEntityState
  if (run === undefined) return result
  // Each can give the other more to do: a step that fails in either may stop the run, or start the steps after a catch.
  let needsCommit: boolean
  do needsCommit = sendDueMessages(ctx, run)
  while (maybeResolveWaiter(ctx, run))
  if (run.function !== undefined) applyFunctionEffects(ctx, run, run.function, wasFinished)
  syncPermits(ctx, run)
  resetRestartedSteps(ctx, run)
  if (maybeReportStuck(ctx, run)) needsCommit = true
  if (run.parent !== undefined && !wasFinished && isFinished(run.status)) reportToParent(ctx, run, run.parent)
  const dueMs = needsCommit ? ctx.nowMs : nextDueMs(ctx)
  if (dueMs === beforeMs) return result
  if (dueMs === null) ctx.cancelTimer('due')
  else ctx.setTimer('due', dueMs - ctx.nowMs)
  return result
}

/** Handles the run's entity timer. All sleeps, delays, scheduled signals and timeouts share that one timer. */
export function fireDueTimers(ctx: RunContext): void {
  const run = requireRun(ctx)
  for (let dueMs = nextDueMs(ctx); dueMs !== null && dueMs <= ctx.nowMs; dueMs = nextDueMs(ctx)) {
    const node = findNumber(run, ({ dueAt }) => dueAt === dueMs)
    if (node < 0) ctx.emit('timedOut', { at: ctx.nowMs })
    else ctx.emit('timerFired', { at: ctx.nowMs, node })
  }
}

function nextDueMs(ctx: RunContext): number | null {
  const { run } = ctx.state as RunEntityState
  if (run === undefined || isFinished(run.status)) return null
  let first = run.stop === undefined ? (run.deadline ?? null) : null
  for (const { dueAt } of nodesOf(run)) if (dueAt !== null && (first === null || dueAt < first)) first = dueAt
  return first
}
