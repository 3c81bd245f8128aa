/** Decides what a stopped run knows about the effects of its steps, and which compensations they need. */
import { isEqualValue } from '../entity/equality.js'
import { completedItems } from './children.js'
import { isAction, isEdge } from './graph.js'
import {
  FUNCTION_NODE,
  hasFailed,
  isSettled,
  type NodeState,
  nodesOf,
  numberOf,
  type RunState,
  stepErrorOf,
} from './run.js'
import type { StepOutcome } from './types.js'

/** Describes the effect of a step that has started and ended. */
export function outcomeOf(node: NodeState): StepOutcome<unknown> {
  const { status, spec, children, value } = node
  // An operator who completes a rejected command or a failed transaction may have applied it by hand, or waived it.
  if (spec.type === 'command' && status === 'completed' && node.count > 0) return { status: 'unknown' }
  if (spec.isTransaction && status === 'completed' && node.isUncertain) return { status: 'unknown' }
  // The work of a step can succeed without leaving a value in the run.
  const hasSucceeded = spec.type === 'child' ? children!.completed > 0 : spec.type === 'command' && node.isResultLost
  if (status === 'completed' || hasSucceeded) return { status: 'completed', value }
  const error = node.error === null ? {} : { error: stepErrorOf(node) }
  if (!node.isUncertain && !children?.completed) return { status: 'failed', ...error }
  return { status: 'unknown', ...error, ...(children && { completedItems: completedItems(children) }) }
}

/** Returns the compensations in the order in which they run: those of the last step first. */
export function compensationsOf(run: RunState): NodeState[] {
  const compensations = nodesOf(run).filter(({ spec }) => spec.compensates !== undefined)
  return compensations.reverse().sort((a, b) => b.spec.compensates! - a.spec.compensates!)
}

/** A task is told the outcome and decides for itself. Other compensations cannot, so the run decides for them. */
export function decide({ nodes }: RunState, { spec, jobNumber, awaitsDecision }: NodeState): 'run' | 'skip' | 'wait' {
  const step = nodes[spec.compensates!]!
  if (step.startedAt === undefined) return 'skip'
  if (spec.type === 'task') return 'run'
  // An operator has retried the compensation.
  if (awaitsDecision || jobNumber > 0) return 'run'
  // The unfinished children have run their own compensations, so undoing them here would undo them twice.
  const isUndoneByChildren = step.children?.completed === 0 && !step.children.uncertain?.length
  if (spec.type === 'map') return isUndoneByChildren ? 'skip' : 'run'
  const { status } = outcomeOf(step)
  if (status === 'completed') return 'run'
  return status === 'failed' || isUndoneByChildren ? 'skip' : (spec.onUnknown ?? 'wait')
}

/**
 * Marks a step whose handler has succeeded too late, and the compensations that may have come before its effect.
 * Returns whether there are any. If the handler ran in a child, `item` is the child's item.
 */
export function noteLateResult(run: RunState, step: number, item?: number): boolean {
  run.nodes[step]!.isUncertain = true
  if (run.status === 'terminated') return false
  const overtaken = nodesOf(run).filter((node) => node.spec.compensates === step && isDecided(node))
  for (const node of overtaken) node.missedLateResult = true
  for (const node of overtaken.filter(({ spec }) => spec.type === 'map'))
    node.lateItems = [...new Set(node.lateItems).add(item!)]
  return overtaken.length > 0
}

/** Whether a run's parent need not undo a late success of this step, because the run does, or the step undoes another. */
export function handlesLateResult(run: RunState, step: number): boolean {
  const { stop, status, nodes } = run
  if (nodes[step]!.spec.compensates !== undefined) return true
  return stop !== undefined && status !== 'terminated' && nodesOf(run).some(({ spec }) => spec.compensates === step)
}

/** Whether a compensation has been started or skipped. */
function isDecided({ status, startedAt }: NodeState): boolean {
  return startedAt !== undefined || status === 'skipped'
}

/** Returns a compensation that would no longer mirror what its step has done, if node `source` had this value. */
export function compensationChangedBy(run: RunState, source: number, value: unknown): NodeState | undefined {
  const before = run.nodes[source]!.value
  const takesValue = ({ spec }: NodeState) => spec.inputs.some((it) => isEdge(it) && it.node === source && !it.after)
  const changesItem = (item: number) => !isEqualValue(Object(before)[item], Object(value)[item])
  return compensationsOf(run).find((node) => {
    const step = run.nodes[node.spec.compensates!]!
    // Overriding the input of a compensation that has failed is a deliberate repair.
    if (isSettled(node) || hasFailed(node) || step.startedAt === undefined || !takesValue(step)) return false
    if (step.spec.type === 'map')
      return (node.spec.type === 'map' || takesValue(node)) && completedItems(step.children!).some(changesItem)
    return takesValue(node) && outcomeOf(step).status === 'completed' && !isEqualValue(before, value)
  })
}

/** Whether each step of a finished run has had no effect, or has been compensated. */
export function isUndone(run: RunState): boolean {
  return run.status !== 'terminated' && run.function?.firstEffect === undefined && stepsNotUndone(run).length === 0
}

/** Returns the steps of a finished run that may have had an effect, and have not been compensated. */
export function stepsNotUndone(run: RunState): NodeState[] {
  const compensated = new Set(nodesOf(run).map(({ status, spec }) => status === 'completed' && spec.compensates))
  return nodesOf(run).filter((node) => {
    if (node.number === FUNCTION_NODE) return false
    const hasRun = isAction(node.spec) && node.spec.compensates === undefined && node.startedAt !== undefined
    // A run that is terminated does not wait for the outcomes of its steps.
    return (
      hasRun &&
      !compensated.has(numberOf(run, node)) &&
      (run.status === 'terminated' || outcomeOf(node).status !== 'failed')
    )
  })
}
