/**
 * Measures the time that counts toward `cleanupTimeout`, so that a queue or a pause does not cost a run its cleanup
 * (decision 0120).
 *
 * A run cannot tell whether a step that is 'running' still waits for a slot. So the clock stands still while any work is under
 * way. When an attempt ends, its worker reports how long its code has run, and that time is counted afterwards.
 */

import type { FunctionRun, FunctionState, RunState } from '../state/run.js'
import { indexOf } from '../state/step-index.js'
import { awaitsRepairAfterReturn } from '../steps/function-steps.js'

/** Call it whenever a cleanup gets a new deadline. */
export function resetCleanupClock(state: FunctionState): void {
  state.cleanupClock = { uncountedMs: 0 }
}

/** Returns when the cleanup times out, if it has begun and its clock is running. A cancelled run has that deadline between rounds too. */
export function cleanupDeadlineOf({ phase, cancellation, cleanupClock }: FunctionState): number | undefined {
  const firstDeadline = phase.name === 'cleanup' ? phase.deadline : cancellation?.deadline
  if (firstDeadline === undefined || cleanupClock === undefined) return firstDeadline
  const { uncountedMs, stoppedAt } = cleanupClock
  const deadline = firstDeadline + uncountedMs
  return stoppedAt !== undefined && stoppedAt < deadline ? undefined : deadline
}

/** Stops or starts the clock after an event. A stuck run may never go on by itself, so its time counts, unless the timeout would hide a failure. */
export function advanceCleanupClock(run: FunctionRun, at: number): void {
  if (run.function.cleanupClock === undefined) return
  const mayBeQueued = run.status !== 'stuck' && indexOf(run).total('workUnderWay') > 0
  if (mayBeQueued || awaitsRepairAfterReturn(run)) stopCleanupClock(run, at)
  else startCleanupClock(run, at)
}

/** Counts the time for which the code of an attempt has run. What overlaps with an earlier attempt is counted only once. */
export function countAttempt(run: RunState, { at, durationMs }: { at: number; durationMs?: number }): void {
  if (durationMs !== undefined) startCleanupClock(run, at - durationMs)
}

export function stopCleanupClock(run: RunState, at: number): void {
  const clock = run.function?.cleanupClock
  if (clock !== undefined) clock.stoppedAt ??= at
}

function startCleanupClock(run: RunState, at: number): void {
  const clock = run.function?.cleanupClock
  if (clock?.stoppedAt === undefined) return
  clock.uncountedMs += Math.max(0, at - clock.stoppedAt)
  delete clock.stoppedAt
}
