/**
 * Carries a cancel or a timeout from one round of a workflow function to the next, so that it reaches the same `catch` and
 * `finally` blocks as in a plain loop (decision 0120).
 *
 * Say that a run is cancelled during the last step of a round, and that the step succeeds anyway. The function then
 * continues as new without having noticed. So the next round begins, and its first step rejects with `CancelledError`.
 *
 * A loop that swallows that error would clean up again in each iteration. So a function that has received it gets only one
 * more round, and none if it has cleaned up.
 */

import { isAction } from '../graphs/graph.js'
import type { FunctionRun, FunctionState } from '../state/run.js'
import { needsFirstTurn } from '../steps/function-steps.js'
import { resetCleanupClock } from './cleanup-clock.js'
import type { NewStep, TurnActions } from './turn-actions.js'

const CLEANUP_TIMEOUT_MS_DEFAULT = 3_600_000

/** Returns when a cleanup that begins at this time is given up, if all of its time counts. See cleanup-clock.ts. */
export function cleanupDeadlineAfter({ cleanupTimeoutMs }: FunctionRun, at: number): number {
  return at + (cleanupTimeoutMs ?? CLEANUP_TIMEOUT_MS_DEFAULT)
}

export function beginCancellation(run: FunctionRun, at: number): void {
  const state = run.function
  const deadline = cleanupDeadlineAfter(run, at)
  state.cancellation = { stage: 'pending', at, precedesRound: needsFirstTurn(state), deadline }
  resetCleanupClock(state)
  // A round that has continued as new may have used up most of its own time for cleanup.
  if (state.phase.name === 'cleanup') state.phase = { name: 'cleanup', deadline }
}

interface Turn extends Pick<TurnActions, 'hasReceivedCancellation'> {
  readonly steps?: readonly NewStep[]
}

/** Call it for each turn. */
export function trackCancellation(run: FunctionRun, { hasReceivedCancellation, steps = [] }: Turn): void {
  const { cancellation } = run.function
  if (cancellation === undefined) return
  if (cancellation.stage === 'pending' && hasReceivedCancellation) cancellation.stage = 'received'
  if (cancellation.stage === 'received' && steps.some(isCleanup)) cancellation.stage = 'lastRound'
}

/** Whether the function has continued as new, and gets that round although its run is stopping. */
export function continuesWhileStopping({ cancellation, ending }: FunctionState): boolean {
  return ending?.type === 'continued' && cancellation !== undefined && cancellation.stage !== 'lastRound'
}

/** A stopping run refuses all other steps that do work. */
function isCleanup({ spec }: NewStep): boolean {
  return spec.isNonCancellable === true && isAction(spec)
}
