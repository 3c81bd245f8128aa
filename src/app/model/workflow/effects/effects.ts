/** Brings a run's timer and outbox in line with its state, in the same commit that changes the state. */

import { type RunContext, requireRun } from '../reducers/context.js'
import { indexOf } from '../state/node-index.js'
import { hasOutcome, hasResult, isFinished, isFunctionRun, type RunEntityState, type RunState } from '../state/run.js'
import { applyFunctionEffects } from './function-effects.js'
import { maybeReportStuck, reportToParent, sendDueMessages } from './outgoing.js'
import { resetRestartedSteps } from './output.js'
import { maybeResolveWaiter, syncPermits } from './permits.js'

/** Every handler of a run goes through this. `beforeMs` is the time for which the run's timer is set. */
export function withEffects<T>(ctx: RunContext, handler: () => T, beforeMs = nextDueMs(ctx)): T {
  const before = (ctx.state as RunEntityState).run
  const wasFinished = before !== undefined && isFinished(before.status)
  const hadOutcome = before !== undefined && hasOutcome(before)
  const result = handler()
  const { run } = ctx.state as RunEntityState
  if (run === undefined) return result
  const isSameRun = run.startedAt === before?.startedAt
  // Each can give the other more to do: a step that fails in either may stop the run, or start the steps after a catch.
  let needsCommit: boolean
  do needsCommit = sendDueMessages(ctx, run)
  while (maybeResolveWaiter(ctx, run))
  if (isFunctionRun(run)) applyFunctionEffects(ctx, run, isSameRun && wasFinished)
  syncPermits(ctx, run)
  resetRestartedSteps(ctx, run)
  if (maybeReportStuck(ctx, run)) needsCommit = true
  if (run.parent !== undefined && !(isSameRun && hadOutcome) && hasOutcome(run)) reportToParent(ctx, run, run.parent)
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
    const node = indexOf(run).nextDue()
    if (node?.dueAt === dueMs) ctx.emit('timerFired', { at: ctx.nowMs, node: node.number })
    else ctx.emit(run.function?.phase.name === 'cleanup' ? 'cleanupTimedOut' : 'timedOut', { at: ctx.nowMs })
  }
}

function nextDueMs(ctx: RunContext): number | null {
  const { run } = ctx.state as RunEntityState
  if (run === undefined || isFinished(run.status)) return null
  const deadline = deadlineOf(run)
  const dueAt = indexOf(run).nextDue()?.dueAt ?? null
  return deadline === undefined ? dueAt : Math.min(deadline, dueAt ?? deadline)
}

function deadlineOf(run: RunState): number | undefined {
  if (run.stop !== undefined) return undefined
  if (run.function?.phase.name === 'cleanup') return run.function.phase.deadline
  return hasResult(run) ? undefined : run.deadline
}
