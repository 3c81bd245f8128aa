/**
 * Says why a run is stuck, and lets a parent know that about its open children (decision 0088).
 *
 * A child reports its whole condition whenever that changes, so only the last report matters. A parent passes the cause
 * on in its own report, and so every ancestor names the descendant that needs the repair.
 *
 * A run is *stuck* if one of its steps cannot go on without help: it has failed permanently, its handler is *overdue*
 * (still running long after its attempt has failed), no host has its code, or one of its children is stuck. A report
 * names the `repair` that would help, the `cause` (the run and step with the problem), and the `phase` of the reporting
 * run: 'working', 'stopping' its steps, or 'undoing' them with compensations.
 */

import type { StuckCause } from '../api/types.js'
import type { StuckReport } from '../state/child-protocol.js'
import type { ActionNode, ChildrenNode, NodeState, StuckChild } from '../state/node.js'
import { isForwardStep } from '../state/node-groups.js'
import { indexOf } from '../state/node-index.js'
import { asKind, isStopping, nodesOf, type RunState, stopOf } from '../state/run.js'
import { childrenOf, isInDoubt, isOverdue, isRefused, isSafeToRetry, isSettled } from '../state/status.js'
import { problemOf } from '../state/step-problems.js'
import { childId, forgetStuck } from './children.js'

/** A run stores the causes of this many stuck children. For any others, it stores only the repair and the phase. */
const CAUSES_MAX = 16
const ERROR_LENGTH_MAX = 500
/** A run with several problems reports the one whose repair comes first here. */
const REPAIRS = ['retry', 'decision', 'host'] as const

/** A `StuckChild` with names for its elements. */
interface ChildReport extends Omit<StuckReport, 'cause'> {
  readonly item: number
  /** Missing if the run already stores `CAUSES_MAX` others. */
  readonly cause: StuckCause | undefined
}

function reportsOf(node: NodeState): ChildReport[] {
  const stored = childrenOf(node)?.stuck ?? []
  return stored.map(([item, repair, phase, cause]) => ({ item, repair, phase, cause }))
}

/** Returns the status of a run that has not finished. */
export function openStatusOf(run: RunState): 'stuck' | 'running' {
  return indexOf(run).find('mayNeedRepair', (node) => repairOf(run, node) !== null) ? 'stuck' : 'running'
}

/**
 * Whether all the open children of a step are stuck in their compensations. Those children only undo their work from
 * now on, so the step can have no new effect.
 */
export function isStuckUndoing(node: NodeState): boolean {
  const children = childrenOf(node)
  if (node.status !== 'running' || children?.stuck === undefined) return false
  return children.stuck.length === children.open.length && reportsOf(node).every(({ phase }) => phase === 'undoing')
}

/** Returns the steps that a stopping run waits for before it compensates. */
export function forwardSteps(run: RunState): NodeState[] {
  return nodesOf(run).filter(isForwardStep)
}

/**
 * Returns the stuck children of a step. If the step is being cancelled, a child that was stuck while 'working' does not
 * count: the cancellation has yet to reach it, and may free it.
 */
export function stuckChildren(run: RunState, node: NodeState): readonly ChildReport[] {
  const stuck = node.status === 'running' ? reportsOf(node) : []
  return isStopping(run, node) ? stuck.filter(({ phase }) => phase !== 'working') : stuck
}

/** Returns the items of the stuck children that a retry would help. */
export function retryableItems(run: RunState, node: NodeState): number[] {
  return stuckChildren(run, node).flatMap(({ item, repair }) => (repair === 'retry' ? [item] : []))
}

/** Stores the last report of an open child. Null says that the child is not stuck. */
export function storeReport(run: RunState, node: ChildrenNode, item: number, report: StuckReport | null): void {
  const children = node.children
  forgetStuck(children, (each) => each === item)
  if (report === null) return
  const { repair, phase, cause } = report
  const causes = indexOf(run)
    .members('mayNeedRepair')
    .flatMap(reportsOf)
    .filter((each) => each.cause !== undefined)
  const child: StuckChild = causes.length < CAUSES_MAX ? [item, repair, phase, cause] : [item, repair, phase]
  children.stuck = [...(children.stuck ?? []), child]
}

/** Returns the condition of the run `workflow/id`, or null if it is not stuck. */
export function stuckReportOf(runName: string, run: RunState): StuckReport | null {
  if (run.status !== 'stuck') return null
  const nodes = indexOf(run).members('mayNeedRepair')
  const repairs = nodes.map((node) => repairOf(run, node))
  const repair = REPAIRS.find((each) => repairs.includes(each))
  if (repair === undefined) return null
  const node = nodes[repairs.indexOf(repair)]!
  const error = (problemOf(node) ?? '').slice(0, ERROR_LENGTH_MAX).toWellFormed()
  const cause = descendantCauseOf(run, node) ?? { ...splitName(runName), step: node.name, error }
  return { repair, phase: phaseOf(run), cause }
}

/** Returns the descendant that a step is stuck on, if any. */
export function descendantCauseOf(run: RunState, node: NodeState): StuckCause | undefined {
  const child = mostUrgent(stuckChildren(run, node))
  if (child === undefined) return undefined
  const { item, cause } = child
  if (cause !== undefined) return cause
  const open = asKind('children', node).children.open.find(([each]) => each === item)!
  return { workflow: node.spec.target, id: childId(run, node.number, open) }
}

export function describeCause({ workflow, id, step, error }: StuckCause): string {
  return `the run ${workflow}/${id} is stuck${step === undefined ? '' : ` at ${step}: ${error}`}`
}

/** Returns what would let a step go on, or null if it needs no help. */
function repairOf(run: RunState, node: ActionNode): StuckReport['repair'] | null {
  if (node.status === 'stuck' && !isInDoubt(node)) return isSafeToRetry(node) ? 'retry' : 'decision'
  if (isOverdue(node)) return 'decision'
  const child = mostUrgent(stuckChildren(run, node))
  if (child !== undefined) return child.repair
  return node.hasNoWorker || isRefused(node) ? 'host' : null
}

/** Picks a child whose repair comes first in `REPAIRS`, and if possible one whose cause is known. */
function mostUrgent(children: readonly ChildReport[]): ChildReport | undefined {
  if (children.length === 0) return undefined
  const urgent = REPAIRS.find((each) => children.some(({ repair }) => repair === each))
  const candidates = children.filter(({ repair }) => repair === urgent)
  return candidates.find(({ cause }) => cause !== undefined) ?? candidates[0]
}

function phaseOf(run: RunState): StuckReport['phase'] {
  if (run.stop === undefined) return stopOf(run) === undefined ? 'working' : 'stopping'
  return forwardSteps(run).every((node) => isSettled(node) || isStuckUndoing(node)) ? 'undoing' : 'stopping'
}

function splitName(runName: string): Pick<StuckCause, 'workflow' | 'id'> {
  const slash = runName.indexOf('/')
  return { workflow: runName.slice(0, slash), id: runName.slice(slash + 1) }
}
