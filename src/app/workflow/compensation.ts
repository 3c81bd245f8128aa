/** Decides what a stopped run knows about the effects of its steps, and which compensations they need. */
import { completedItems } from './children.js'
import { isAction } from './graph.js'
import { type NodeState, type RunState, stepErrorOf } from './run.js'
import type { StepOutcome } from './types.js'

/** Describes the effect of a step that has started and ended. */
export function outcomeOf(node: NodeState): StepOutcome<unknown> {
  const { status, spec, children, value } = node
  // The work of a step can succeed without leaving a value in the run.
  const hasSucceeded = spec.type === 'child' ? children!.completed > 0 : spec.type === 'command' && node.isResultLost
  if (status === 'completed' || hasSucceeded) return { status: 'completed', value }
  const error = node.error === null ? {} : { error: stepErrorOf(node) }
  if (!node.isUncertain && !children?.completed) return { status: 'failed', ...error }
  return { status: 'unknown', ...error, ...(children && { completedItems: completedItems(children) }) }
}

/** Returns the compensations in the order in which they run: those of the last step first. */
export function compensationsOf({ nodes }: RunState): NodeState[] {
  const compensations = nodes.filter(({ spec }) => spec.compensates !== undefined)
  return compensations.reverse().sort((a, b) => b.spec.compensates! - a.spec.compensates!)
}

/** A task is told the outcome and decides for itself. Other compensations cannot, so the run decides for them. */
export function isNeeded({ nodes }: RunState, { spec }: NodeState): boolean {
  const step = nodes[spec.compensates!]!
  if (step.startedAt === undefined) return false
  if (spec.type === 'task') return true
  if (spec.type === 'map') return step.children!.completed > 0
  const { status } = outcomeOf(step)
  // An unfinished child has run its own compensations, so undoing it here would undo it twice.
  return status === 'completed' || (status === 'unknown' && step.spec.type === 'task')
}

/** Whether each step of a finished run has had no effect, or has been compensated. */
export function isUndone(run: RunState): boolean {
  if (run.status === 'terminated') return false
  const compensated = new Set(run.nodes.map(({ status, spec }) => status === 'completed' && spec.compensates))
  return run.nodes.every((node, at) => {
    const hasRun = isAction(node.spec) && node.spec.compensates === undefined && node.startedAt !== undefined
    return !hasRun || compensated.has(at) || outcomeOf(node).status === 'failed'
  })
}
