/**
 * Answers the requests that wait for a workflow function: for the answer to an update, or for a value of `ctx.publish`.
 * The host asks again after each commit, for as long as the outcome is null.
 *
 * In the phase 'closed', the function runs no more.
 */

import { type Outcome, rejectionOutcome } from '../../entity/calls/outcome.js'
import { rejection } from '../reducers/context.js'
import { nextMatch } from '../reducers/inbox.js'
import { type FunctionRun, hasResult, isFinished, mainStepOf } from '../state/run.js'
import { isBroken, needsFirstTurn } from '../steps/function-steps.js'

/** The reply to a read of a published value. `version` is 0 if there is none. */
export interface PublishedReply {
  readonly value: unknown
  readonly version: number
  readonly isFinal: boolean
  /** Keeps a watch from going on with a later run of the same id, which may have another owner. */
  readonly startedAt: number
}

/** Returns 'answered' if the answer is in its row, a rejection if there will be none, or null to keep waiting. */
export function updateOutcome(id: string, run: FunctionRun, update: string): Outcome | 'answered' | null {
  const { answeredUpdates, openUpdates, signals, phase } = run.function
  if (!openUpdates.some(([each]) => each === update))
    return answeredUpdates.some(([each]) => each === update) ? 'answered' : forgottenAnswer(id)
  const isOver = run.stop !== undefined || isFinished(run.status) || (phase.name === 'closed' && hasResult(run))
  if (!isOver) return null
  const fate = signals.some((each) => each.update === update)
    ? 'reading the update'
    : 'finishing the handler of the update'
  return rejectionOutcome(rejection('FINISHED', `the function of ${id} has ended without ${fate}`))
}

export function forgottenAnswer(id: string): Outcome {
  return { failed: 'OUTCOME_UNKNOWN', message: `${id} has received the update, but no longer has its answer` }
}

/**
 * Returns the reply to a read of a published value, or null to keep waiting. A first read has no `after`, and waits
 * until the function has received the signals that came by `sinceMs`. A later read gives the version that it knows as
 * `after`, and waits for another.
 */
export function publishedOutcome(
  run: FunctionRun,
  { name, after }: { name: string; after: number | null },
  sinceMs: number,
): Outcome | null {
  const { value, version = 0 } = run.function.published.find((each) => each.name === name) ?? {}
  const isFinal = isFinished(run.status)
  const mustWait = after === null ? isBehind(run, sinceMs) : version === after
  return mustWait && !isFinal
    ? null
    : { reply: { value, version, isFinal, startedAt: run.startedAt } satisfies PublishedReply }
}

/**
 * Whether the function has yet to be called, or to receive a signal that came by `sinceMs`. A caller that sends a
 * signal and then reads a published value must see what the function has made of that signal.
 */
function isBehind(run: FunctionRun, sinceMs: number): boolean {
  if (mainStepOf(run).status !== 'running' || isBroken(run)) return false
  // After `continueAsNew` (a round above 0), wait for the new call only if there are signals for it. Otherwise a read
  // of a function that keeps continuing as new might wait for ever.
  const isStarting =
    needsFirstTurn(run.function) && (run.function.round === 0 || run.function.signals.some(({ at }) => at <= sinceMs))
  const mayHaveNewHandler = run.function.mustCheckHandlers === true && run.function.job === undefined
  return isStarting || mayHaveNewHandler || (nextMatch(run)?.signal.at ?? Number.POSITIVE_INFINITY) <= sinceMs
}
