/**
 * Stops a run that fails or is cancelled (decision 0120). It first waits until none of its *forward* steps, the
 * ordinary ones, is running, so that a refund cannot overtake its charge. It then runs its compensations. They run one
 * at a time, starting with the last step's.
 *
 * A child that is stuck in its own compensations holds back only the compensations of the step that started it.
 * The others overtake those. A compensation is *untouched* until it is started or left to an operator.
 */

import { allSteps, isFunctionRun, mainStepOf, type RunState, type Stop, setRunStatus, undoneBy } from '../state/run.js'
import { hasValue, isRunningTask, isSettled, setStatus } from '../state/status.js'
import { type ActionStep, noChildren } from '../state/step.js'
import { isForwardStep, isUntouched } from '../state/step-groups.js'
import { indexOf } from '../state/step-index.js'
import { resetAction, startAction, stopStep } from '../steps/action.js'
import { advanceChildren, reopenItems, stopChildren } from '../steps/children.js'
import { compensationsOf, decide } from '../steps/compensation.js'
import { awaitDecision } from '../steps/errors.js'
import { forgetLostJob } from '../steps/function-steps.js'
import { forwardSteps, isStuckUndoing, openStatusOf } from '../steps/stuck.js'

export function stop(run: RunState, reason: Stop, at: number): void {
  run.stop = reason
  delete run.isWaiting
  // Running tasks need not be awaited unless this run or its parent may compensate afterwards, or other runs may be
  // waiting for its permits.
  const awaitsTasks = run.parent !== undefined || compensationsOf(run).length > 0 || Boolean(run.permits?.length)
  for (const step of allSteps(run)) {
    // The compensation of a race's loser may be under way, and must finish.
    if (step.spec.compensates === undefined) stopChildren(step)
    if (isRunningTask(step) && !awaitsTasks) setStatus(step, 'cancelled', at)
  }
  advanceStop(run, reason, at)
}

/** Takes a stopping run as far as it can go: it ends the steps, runs the compensations, and then ends the run. */
export function advanceStop(run: RunState, reason: Stop, at: number): void {
  const index = indexOf(run)
  if (isFunctionRun(run) && mainStepOf(run).status !== 'running') forgetLostJob(run, at)
  for (const step of index.agenda()) if (isForwardStep(step)) stopStep(run, step, at)
  // These steps wait only for children that are stuck in their own compensations, so they can have no further effect.
  const undoing = index.members('mayNeedRepair').filter((step) => isForwardStep(step) && isStuckUndoing(step))
  const hasStopped = index.total('unsettled') === undoing.length
  if (!hasStopped && index.total('begunCompensations') === 0) return setRunStatus(run, openStatusOf(run), at)
  // The first compensation that has started and not ended holds back all later ones.
  const compensations = index.members('openCompensations')
  for (const step of compensations) {
    const isReady = hasStopped && isSettled(undoneBy(run, step))
    // A compensation that was held back must not start beside one that has overtaken it.
    if (isUntouched(step) && (!isReady || index.size('compensationsUnderWay') > 0)) continue
    advanceCompensation(run, step, at)
    if (!isSettled(step)) return setRunStatus(run, openStatusOf(run), at)
  }
  if (index.total('unsettled') > 0) return setRunStatus(run, openStatusOf(run), at)
  // The loop has passed over a compensation because another was under way. That other one has now ended, so look again.
  if (!compensations.every(isSettled)) return advanceStop(run, reason, at)
  // The stop may have come too late to prevent anything. A child that has done all its work and has no compensations
  // completes instead, so that its parent knows that there is something to undo.
  const hasDoneAll =
    compensationsOf(run).length === 0 && forwardSteps(run).every((step) => hasValue(step) || step.status === 'skipped')
  if (run.parent === undefined || !hasDoneAll) return setRunStatus(run, reason.status, at)
  delete run.stop
  setRunStatus(run, 'completed', at)
}

/** Starts or advances a compensation that is next in order. */
export function advanceCompensation(run: RunState, step: ActionStep, at: number): void {
  if (step.status === 'pending') startCompensation(run, step, at)
  if (step.kind === 'children') advanceChildren(run, step, at)
  if (step.missedLateResult && isSettled(step)) reopenCompensation(run, step, at)
}

function startCompensation(run: RunState, step: ActionStep, at: number): void {
  const decision = decide(run, step)
  if (decision === 'run') startAction(run, step, at)
  else if (decision === 'skip') setStatus(step, 'skipped', at)
  else awaitDecision(run, step, at)
}

/**
 * Handles a compensation whose step has reported a success after the compensation had been started or skipped. Only an
 * operator can find out whether that effect came before or after the compensation.
 */
function reopenCompensation(run: RunState, step: ActionStep, at: number): void {
  const items = step.kind === 'children' ? step.lateItems : undefined
  delete step.missedLateResult
  if (step.kind === 'children') {
    delete step.lateItems
    if (items === undefined) step.children = noChildren()
    else reopenItems(run, step, items)
  }
  // With the old idempotency key, the other system would ignore a second run of the compensation.
  step.execution++
  resetAction(step, at)
  const finding = 'succeeded after it had been given up, and possibly after its compensation'
  awaitDecision(run, step, at, { finding, ...(items && { items }) })
}
