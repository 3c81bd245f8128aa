/**
 * Keeps a signal from winning against a deadline that has long passed, however late the run gets to either (decision 0122).
 *
 * There are three ways in which it otherwise could. The run's timer may not have fired, as in a paused app. The function may
 * be offered the signal before it ends. Or the function may reach a wait only after that wait's date.
 */

import { dueTimeOf } from '../../../../common/base/deadline.js'
import type { StepSpec } from '../graphs/graph.js'
import type { StepState } from '../state/step.js'

/** A signal that comes at most this long after a deadline, or after the end of a step, may still go before that. */
export const CLOSE_CALL_MS = 5_000

/** Returns the time up to which signals may overtake the outcome of a step, if the function would end on that outcome. */
export function offerLimitOf({ spec, startedAt, updatedAt }: StepState, nowMs: number): number {
  const endedAt = spec.ms === undefined ? updatedAt : (spec.notBefore ?? dueTimeOf(spec, startedAt ?? updatedAt))
  return Math.min(nowMs, endedAt + CLOSE_CALL_MS)
}

/** If the date of a wait has long passed, returns the time up to which signals still go before it. */
export function pastDateLimitOf({ notBefore }: Pick<StepSpec, 'notBefore'>, nowMs: number): number | undefined {
  return notBefore !== undefined && notBefore + CLOSE_CALL_MS < nowMs ? notBefore + CLOSE_CALL_MS : undefined
}
