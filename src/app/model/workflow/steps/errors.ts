/**
 * Stores why steps have failed, within the room that a run has for that.
 *
 * A step's `error` is a short message. Its `failure` also has the error's name, code, stack and fields.
 */

import { encode } from '../../entity/values/values.js'
import type { StepError, TaskFailure } from '../api/types.js'
import { shrinkFailure, toStepError } from '../errors/failure.js'
import { type RunState, undoneBy } from '../state/run.js'
import { setStatus, touch } from '../state/status.js'
import { type ActionStep, MAIN_STEP, type StepState } from '../state/step.js'
import { isFunctionStep } from '../state/step-groups.js'
import { indexOf } from '../state/step-index.js'

/** The messages of all steps share this many characters equally. */
const ERRORS_LENGTH_MAX = 30_000
/** Whole failures, with their stacks and fields, are kept until together they take this much. */
const FAILURES_BYTES_MAX = 32 * 1024

export interface AttemptFailure {
  readonly error: string
  readonly failure?: TaskFailure
  /** The watchdog killed the host because of this attempt. */
  readonly killedHost?: true
  /** The handler threw `RetryAfter`, so the attempt does not count toward `maxAttempts`. */
  readonly isDeferral?: true
  /** The handler has succeeded, but its result cannot be stored. */
  readonly isResultLost?: true
  /** The attempt is known to have had no effect. */
  readonly isDefinite?: boolean
}

/** Stores a step's message, cut to its share of the room, and as much of its failure as fits or is needed. */
export function recordError(run: RunState, step: ActionStep, { error, failure, isDefinite }: AttemptFailure): void {
  const index = indexOf(run)
  const steps = index.total('nodes')
  step.error = error.slice(0, ERRORS_LENGTH_MAX / steps).toWellFormed()
  if (!isDefinite) step.isUncertain = true
  delete step.failure
  delete step.wholeFailure
  if (failure !== undefined && hasRoomFor(run, failure)) step.failure = failure
  // The steps after a catch may branch on the name or the code.
  else if (failure !== undefined && isCaught(run, step)) step.failure = shrinkFailure(failure, steps)
  // A workflow function must receive the whole error, however many other steps have failed. So a final failure that was
  // truncated is also kept in `wholeFailure`, which the commit then moves to a row.
  const isForFunction = run.function !== undefined && isFunctionStep(step) && step.status !== 'retrying'
  if (failure !== undefined && step.failure?.isTruncated && isForFunction) step.wholeFailure = failure
  touch(step)
}

function hasRoomFor(run: RunState, failure: TaskFailure): boolean {
  let bytes = encode(failure).length
  for (const other of indexOf(run).members('withFailure')) {
    if (bytes > FAILURES_BYTES_MAX) return false
    bytes += encode([other.failure]).length
  }
  return bytes <= FAILURES_BYTES_MAX
}

/**
 * Makes a compensation stuck until an operator decides, because the run does not know whether its step took effect. A
 * guess could refund what was never charged, or keep what was.
 */
export function awaitDecision(
  run: RunState,
  step: ActionStep,
  at: number,
  { finding = 'may have taken effect', items }: { finding?: string; items?: readonly number[] } = {},
): void {
  const advice = `retry ${step.name} by name to undo it, or complete ${step.name} if there is nothing to undo`
  const error = `${undoneBy(run, step).name} ${finding}; ${advice}`
  setStatus(step, 'stuck', at)
  recordError(run, step, { error: items ? `${error} (item indexes: ${items.join(', ')})` : error, isDefinite: true })
  step.awaitsDecision = true
}

export function stepErrorOf({ name, error, failure, wholeFailure }: ActionStep): StepError {
  if (typeof wholeFailure === 'object') return toStepError(name, wholeFailure)
  return toStepError(name, failure ?? { name: 'Error', message: error ?? '' })
}

/** Whether the failure of a step goes to the workflow's own code, instead of making the run stuck or failing it. */
export function isCaught(run: RunState, step: StepState): boolean {
  // A workflow function receives the failure of every step, and may then catch it. Nothing catches a failure of the
  // function itself.
  if (run.function !== undefined) return step.number !== MAIN_STEP
  return indexOf(run)
    .dependentsOf(step)
    .some(({ spec }) => spec.type === 'catch')
}
