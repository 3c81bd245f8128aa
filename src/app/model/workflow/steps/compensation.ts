/**
 * Decides what a stopped run knows about the effects of its steps, and which compensations they need.
 *
 * A step `isUncertain` if one of its attempts has ended without a result, and may have had an effect nevertheless.
 */

import { isEqualValue } from '../../entity/equality.js'
import type { StepOutcome } from '../api/types.js'
import { isEdge } from '../graphs/graph.js'
import type { ActionNode } from '../state/node.js'
import { byCompensationOrder } from '../state/node-groups.js'
import { actionAt, actionsOf, isFunctionNode, nodeAt, type RunState, stopOf, undoneBy } from '../state/run.js'
import { childrenOf, hasCompensation, hasFailed, isSettled, touch } from '../state/status.js'
import { completedItems } from './children.js'
import { stepErrorOf } from './errors.js'

/** Describes the effect of a step that has started and ended. */
export function outcomeOf(node: ActionNode): StepOutcome<unknown> {
  const { status, spec, value } = node
  const children = childrenOf(node)
  // An operator who completes a rejected command or a failed transaction may have applied it by hand, or waived it.
  if (spec.type === 'command' && status === 'completed' && node.failures > 0) return { status: 'unknown' }
  if (spec.isTransaction && status === 'completed' && node.isUncertain) return { status: 'unknown' }
  // A step can have done its work without being 'completed'. For example, a command or a child has succeeded, but its
  // result was too large to store.
  const hasSucceeded =
    spec.type === 'child' ? Boolean(children?.completed) : spec.type === 'command' && node.isResultLost
  if (status === 'completed' || hasSucceeded) return { status: 'completed', value }
  const error = node.error === null ? {} : { error: stepErrorOf(node) }
  if (!node.isUncertain && !children?.completed) return { status: 'failed', ...error }
  return { status: 'unknown', ...error, ...(children && { completedItems: completedItems(children) }) }
}

/** Returns the compensations in the order in which they run: the last step is undone first. */
export function compensationsOf(run: RunState): ActionNode[] {
  const compensations = actionsOf(run).filter(({ spec }) => spec.compensates !== undefined)
  return compensations.sort(byCompensationOrder)
}

/**
 * Decides whether a compensation runs, is skipped, or waits for an operator. A compensation that is a task runs
 * whenever its step has started, because it is told the step's outcome and decides for itself. A command, child or map
 * is not told, so the run decides for it.
 */
export function decide(run: RunState, node: ActionNode): 'run' | 'skip' | 'wait' {
  const { spec, jobNumber, awaitsDecision } = node
  const step = undoneBy(run, node)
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
export function noteLateResult(run: RunState, step: number, item?: number): boolean {
  actionAt(run, step).isUncertain = true
  if (run.status === 'terminated') return false
  const overtaken = actionsOf(run).filter((node) => node.spec.compensates === step && isDecided(node))
  for (const node of overtaken) {
    node.missedLateResult = true
    touch(node)
    if (node.kind === 'children' && node.spec.type === 'map' && item !== undefined)
      node.lateItems = [...new Set(node.lateItems).add(item)]
  }
  return overtaken.length > 0
}

/**
 * Whether the run's parent can leave a late result of this step alone. That is so in two cases. The step is itself a
 * compensation, which is never undone. Or this run has its own compensation for the step, and runs it, because the run
 * is stopping or has stopped, or because the step has lost a race.
 */
export function handlesLateResult(run: RunState, step: number): boolean {
  const node = nodeAt(run, step)
  if (node.spec.compensates !== undefined) return true
  const isUndoing = stopOf(run) !== undefined || (node.kind !== 'wait' && node.lostRace !== undefined)
  return isUndoing && run.status !== 'terminated' && hasCompensation(node)
}

/** Whether a compensation has been started or skipped. */
function isDecided({ status, startedAt }: ActionNode): boolean {
  return startedAt !== undefined || status === 'skipped'
}

/**
 * Checks an operator's override, which would give the node `source` this value. Returns a compensation that would then
 * undo something other than what its step has done. For example, a charge and its refund take the same amount. If the
 * amount is changed from 100 to 50 after the charge, the refund would return only half.
 */
export function compensationChangedBy(run: RunState, source: number, value: unknown): ActionNode | undefined {
  const before = nodeAt(run, source).value
  const takesValue = ({ spec }: ActionNode) => spec.inputs.some((it) => isEdge(it) && it.node === source && !it.after)
  // `Object` lets this index a value that is no list, even null.
  const changesItem = (item: number) => !isEqualValue(Object(before)[item], Object(value)[item])
  return compensationsOf(run).find((node) => {
    const step = undoneBy(run, node)
    // Overriding the input of a compensation that has failed is a deliberate repair.
    if (isSettled(node) || hasFailed(node) || step.startedAt === undefined || !takesValue(step)) return false
    if (step.kind === 'children' && step.spec.type === 'map')
      return (node.spec.type === 'map' || takesValue(node)) && completedItems(step.children).some(changesItem)
    return takesValue(node) && outcomeOf(step).status === 'completed' && !isEqualValue(before, value)
  })
}

/** Whether each step of a finished run has had no effect, or has been compensated. */
export function isUndone(run: RunState): boolean {
  // `firstEffect` names a step that may have had an effect, and has since left the state of a function's run.
  return run.status !== 'terminated' && run.function?.firstEffect === undefined && stepsNotUndone(run).length === 0
}

/** Returns the steps of a finished run that may have had an effect, and have not been compensated. */
export function stepsNotUndone(run: RunState): ActionNode[] {
  const completed = actionsOf(run).filter(({ status }) => status === 'completed')
  const compensated = new Set(completed.flatMap(({ spec }) => spec.compensates ?? []))
  return actionsOf(run).filter((node) => {
    if (isFunctionNode(run, node) || node.spec.compensates !== undefined) return false
    if (node.startedAt === undefined || compensated.has(node.number)) return false
    // A run that is terminated does not wait for the outcomes of its steps.
    return run.status === 'terminated' || outcomeOf(node).status !== 'failed'
  })
}
