/** Decides what a stopped run knows about the effects of its steps, and which compensations they need. */

import { isEqualValue } from '../../entity/values/equality.js'
import type { StepOutcome } from '../api/types.js'
import { isEdge } from '../graphs/graph.js'
import { actionAt, actionsOf, isMainStep, type RunState, stepAt, stopOf, undoneBy } from '../state/run.js'
import { childrenOf, hasCompensation, hasFailed, isSettled, touch } from '../state/status.js'
import type { ActionStep } from '../state/step.js'
import { byCompensationOrder } from '../state/step-groups.js'
import { completedItems } from './children.js'
import { stepErrorOf } from './errors.js'

/** Describes the effect of a step that has started and ended. */
export function outcomeOf(step: ActionStep): StepOutcome<unknown> {
  const { status, spec, value } = step
  const children = childrenOf(step)
  // An operator who completes a rejected command or a failed transaction may have applied it by hand, or waived it.
  if (spec.type === 'command' && status === 'completed' && step.failures > 0) return { status: 'unknown' }
  if (spec.isTransaction && status === 'completed' && step.isUncertain) return { status: 'unknown' }
  // A step can have done its work without being 'completed'. For example, a command or a child has succeeded, but its
  // result was too large to store.
  const hasSucceeded =
    spec.type === 'child' ? Boolean(children?.completed) : spec.type === 'command' && step.isResultLost
  if (status === 'completed' || hasSucceeded) return { status: 'completed', value }
  const error = step.error === null ? {} : { error: stepErrorOf(step) }
  if (!step.isUncertain && !children?.completed) return { status: 'failed', ...error }
  return { status: 'unknown', ...error, ...(children && { completedItems: completedItems(children) }) }
}

/** Returns the compensations in the order in which they run: the last step is undone first. */
export function compensationsOf(run: RunState): ActionStep[] {
  const compensations = actionsOf(run).filter(({ spec }) => spec.compensates !== undefined)
  return compensations.sort(byCompensationOrder)
}

/**
 * Decides whether a compensation runs, is skipped, or waits for an operator. A compensation that is a task runs
 * whenever its step has started, because it is told the step's outcome and decides for itself. A command, child or map
 * is not told, so the run decides for it.
 */
export function decide(run: RunState, compensation: ActionStep): 'run' | 'skip' | 'wait' {
  const { spec, jobNumber, awaitsDecision } = compensation
  const step = undoneBy(run, compensation)
  const children = childrenOf(step)
  if (step.startedAt === undefined) return 'skip'
  if (spec.type === 'task') return 'run'
  // An operator has retried the compensation.
  if (awaitsDecision || jobNumber > 0) return 'run'
  // No child has completed, and the failed ones have undone their own work, so compensating here would undo it twice.
  const isUndoneByChildren = children?.completed === 0 && !children.uncertain?.length
  if (spec.type === 'map') return isUndoneByChildren ? 'skip' : 'run'
  const { status } = outcomeOf(step)
  if (status === 'completed') return 'run'
  return status === 'failed' || isUndoneByChildren ? 'skip' : (spec.onUnknown ?? 'wait')
}

/**
 * Records that a step has a late result. Its compensation may already have been started or skipped, and so may have
 * missed the effect. For example, a refund finds nothing to refund, and then the charge that had timed out goes
 * through. Such a compensation is marked with `missedLateResult`, so that it is decided again.
 *
 * Returns whether any was marked. If the handler ran in a child, `item` is the child's item.
 */
export function noteLateResult(run: RunState, stepNumber: number, item?: number): boolean {
  actionAt(run, stepNumber).isUncertain = true
  if (run.status === 'terminated') return false
  const overtaken = actionsOf(run).filter((step) => step.spec.compensates === stepNumber && isDecided(step))
  for (const compensation of overtaken) {
    compensation.missedLateResult = true
    touch(compensation)
    if (compensation.kind === 'children' && compensation.spec.type === 'map' && item !== undefined)
      compensation.lateItems = [...new Set(compensation.lateItems).add(item)]
  }
  return overtaken.length > 0
}

/**
 * Whether the run's parent can leave a late result of this step alone. That is so in two cases. The step is itself a
 * compensation, which is never undone. Or this run has its own compensation for the step, and runs it, because the run
 * is stopping or has stopped, or because the step has lost a race.
 */
export function handlesLateResult(run: RunState, stepNumber: number): boolean {
  const step = stepAt(run, stepNumber)
  if (step.spec.compensates !== undefined) return true
  const isUndoing = stopOf(run) !== undefined || (step.kind !== 'wait' && step.lostRace !== undefined)
  return isUndoing && run.status !== 'terminated' && hasCompensation(step)
}

function isDecided({ status, startedAt }: ActionStep): boolean {
  return startedAt !== undefined || status === 'skipped'
}

/**
 * Checks an operator's override, which would give the step `source` this value. Returns a compensation that would then
 * undo something other than what its step has done. For example, a charge and its refund take the same amount. If the
 * amount is changed from 100 to 50 after the charge, the refund would return only half.
 */
export function compensationChangedBy(run: RunState, source: number, value: unknown): ActionStep | undefined {
  const before = stepAt(run, source).value
  const takesValue = ({ spec }: ActionStep) => spec.inputs.some((it) => isEdge(it) && it.node === source && !it.after)
  // `Object` lets this index a value that is not a list, even null.
  const changesItem = (item: number) => !isEqualValue(Object(before)[item], Object(value)[item])
  return compensationsOf(run).find((compensation) => {
    const step = undoneBy(run, compensation)
    // Overriding the input of a compensation that has failed is a deliberate repair.
    if (isSettled(compensation) || hasFailed(compensation) || step.startedAt === undefined || !takesValue(step))
      return false
    if (step.kind === 'children' && step.spec.type === 'map')
      return (
        (compensation.spec.type === 'map' || takesValue(compensation)) &&
        completedItems(step.children).some(changesItem)
      )
    return takesValue(compensation) && outcomeOf(step).status === 'completed' && !isEqualValue(before, value)
  })
}

/** Whether each step of a finished run has had no effect, or has been compensated. */
export function isUndone(run: RunState): boolean {
  return run.status !== 'terminated' && run.function?.firstEffect === undefined && stepsNotUndone(run).length === 0
}

/** Returns the steps of a finished run that may have had an effect, and have not been compensated. */
export function stepsNotUndone(run: RunState): ActionStep[] {
  const completed = actionsOf(run).filter(({ status }) => status === 'completed')
  const compensated = new Set(completed.flatMap(({ spec }) => spec.compensates ?? []))
  return actionsOf(run).filter((step) => {
    if (isMainStep(run, step) || step.spec.compensates !== undefined) return false
    if (step.startedAt === undefined || compensated.has(step.number)) return false
    // A run that is terminated does not wait for the outcomes of its steps.
    return run.status === 'terminated' || outcomeOf(step).status !== 'failed'
  })
}
