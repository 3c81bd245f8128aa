/**
 * Keeps a signal that has arrived after a deadline from going before it, however late the run gets to either (decision 0122).
 *
 * There are three ways in which it otherwise could. The run's timer may not have fired, as in a paused app. The function may
 * be offered the signal before it ends. Or the function may reach a wait only after that wait's date.
 */

import { dueTimeOf } from '../../../../common/base/deadline.js'
import type { StepSpec } from '../graphs/graph.js'
import { type FunctionRun, keepsRulesOf09, type RunState } from '../state/run.js'
import type { StepState } from '../state/step.js'

/** A signal that meets the ending of a function may still go before an outcome that is at most this old. */
const CLOSE_CALL_MS = 5_000

/** Returns by how much a signal may miss a deadline. A run of 0.8.0 has that grace everywhere, and not just at its ending. */
export function graceMsOf(run: RunState): number {
  return keepsRulesOf09(run) ? 0 : CLOSE_CALL_MS
}

/** Returns the deadline of a wait that has one. It may be before the wait has begun. */
export function deadlineOfWait({ spec, startedAt, updatedAt }: StepState): number {
  return spec.notBefore ?? dueTimeOf(spec, startedAt ?? updatedAt)
}

/**
 * Returns the time up to which signals may overtake the outcome of a step, if the function would end on that outcome. A
 * signal that has missed a deadline has not met the ending if that comes much later, and a prompt run would have rejected it.
 */
export function offerLimitOf(run: FunctionRun, step: StepState, nowMs: number): number {
  const endedAt = step.spec.ms === undefined ? step.updatedAt : deadlineOfWait(step)
  if (nowMs <= endedAt + CLOSE_CALL_MS && !hadLateSignal(run, step)) return nowMs
  return endedAt + (step.spec.ms === undefined ? CLOSE_CALL_MS : graceMsOf(run))
}

/** Whether a signal that had missed the date of a wait was queued before that wait began, and so has met no ending. */
function hadLateSignal(run: FunctionRun, { spec: { notBefore }, asked }: StepState): boolean {
  if (!keepsRulesOf09(run) || notBefore === undefined || asked === undefined) return false
  return run.function.signals.some(({ at }) => notBefore < at && at <= asked.at)
}

/** If the date of a wait has passed, returns the time up to which signals still go before it. */
export function pastDateLimitOf(
  run: RunState,
  { notBefore }: Pick<StepSpec, 'notBefore'>,
  nowMs: number,
): number | undefined {
  const limit = notBefore === undefined ? nowMs : notBefore + graceMsOf(run)
  return limit < nowMs ? limit : undefined
}
