/**
 * Says why a run is stuck, and lets a parent know that about its open children.
 *
 * A child reports its whole condition whenever that changes, so only the last report matters. A parent passes the cause
 * on in its own report, and so every ancestor names the descendant that needs the repair.
 *
 * A run is stuck if one of its steps cannot go on without help: it has failed permanently, its handler is overdue, no
 * host has its code, or one of its children is stuck. A report names the `repair` that would help, the `cause` (the run
 * and step with the problem), and the `phase` of the reporting run: 'working', 'stopping' its steps, or 'undoing' them
 * with compensations.
 */

import type { RunDescription, StuckCause } from '../api/types.js'
import type { StuckReport } from '../state/child-protocol.js'
import { allSteps, asKind, isStopping, type RunState, stopOf } from '../state/run.js'
import { childrenOf, isInDoubt, isOverdue, isRefused, isSafeToRetry, isSettled } from '../state/status.js'
import type { ActionStep, ChildrenStep, StepState, StuckChild } from '../state/step.js'
import { isForwardStep } from '../state/step-groups.js'
import { indexOf } from '../state/step-index.js'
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

function reportsOf(step: StepState): ChildReport[] {
  const stored = childrenOf(step)?.stuck ?? []
  return stored.map(([item, repair, phase, cause]) => ({ item, repair, phase, cause }))
}

/** Returns the status of a run that has not finished. */
export function openStatusOf(run: RunState): 'stuck' | 'running' {
  return indexOf(run).find('mayNeedRepair', (step) => repairOf(run, step) !== null) ? 'stuck' : 'running'
}

/**
 * Whether all the open children of a step are stuck in their compensations. Those children only undo their work from
 * now on, so the step can have no new effect.
 */
export function isStuckUndoing(step: StepState): boolean {
  const children = childrenOf(step)
  if (step.status !== 'running' || children?.stuck === undefined) return false
  return children.stuck.length === children.open.length && reportsOf(step).every(({ phase }) => phase === 'undoing')
}

export function forwardSteps(run: RunState): StepState[] {
  return allSteps(run).filter(isForwardStep)
}

/**
 * Returns the stuck children of a step. If the step is being cancelled, a child that was stuck while 'working' does not
 * count: the cancellation has yet to reach it, and may free it.
 */
export function stuckChildren(run: RunState, step: StepState): readonly ChildReport[] {
  const stuck = step.status === 'running' ? reportsOf(step) : []
  return isStopping(run, step) ? stuck.filter(({ phase }) => phase !== 'working') : stuck
}

/** Returns the items of the stuck children that a retry would help. */
export function retryableItems(run: RunState, step: StepState): number[] {
  return stuckChildren(run, step).flatMap(({ item, repair }) => (repair === 'retry' ? [item] : []))
}

/** Stores the last report of an open child. Null says that the child is not stuck. */
export function storeReport(run: RunState, step: ChildrenStep, item: number, report: StuckReport | null): void {
  const children = step.children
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
  const steps = indexOf(run).members('mayNeedRepair')
  const repairs = steps.map((step) => repairOf(run, step))
  const repair = REPAIRS.find((each) => repairs.includes(each))
  if (repair === undefined) return null
  const step = steps[repairs.indexOf(repair)]!
  const error = (problemOf(step) ?? '').slice(0, ERROR_LENGTH_MAX).toWellFormed()
  const cause = descendantCauseOf(run, step) ?? { ...splitName(runName), step: step.name, error }
  return { repair, phase: phaseOf(run), cause }
}

/** Returns the descendant that a step is stuck on, if any. */
export function descendantCauseOf(run: RunState, step: StepState): StuckCause | undefined {
  const child = mostUrgent(stuckChildren(run, step))
  if (child === undefined) return undefined
  const { item, cause } = child
  if (cause !== undefined) return cause
  const open = asKind('children', step).children.open.find(([each]) => each === item)!
  return { workflow: step.spec.target, id: childId(run, step.number, open) }
}

export function describeCause({ workflow, id, step, error }: StuckCause): string {
  return `the run ${workflow}/${id} is stuck${step === undefined ? '' : ` at ${step}: ${error}`}`
}

/** Says which failure keeps an open run from going on, if one does. */
export function describeCurrentFailure({ stuckOn, steps }: RunDescription): string | undefined {
  if (stuckOn !== undefined)
    return `it is stuck on ${stuckOn.step ?? 'a step'} of ${stuckOn.workflow}/${stuckOn.id}: ${stuckOn.error}`
  const failing = steps.find(
    ({ status, error }) => error !== undefined && (status === 'retrying' || status === 'running'),
  )
  if (failing === undefined) return undefined
  const subject = failing.type === 'function' ? 'its function' : `the step ${failing.name}`
  return `the last attempt of ${subject} failed: ${failing.error}`
}

/** Returns what would let a step go on, or null if it needs no help. */
function repairOf(run: RunState, step: ActionStep): StuckReport['repair'] | null {
  if (step.status === 'stuck' && !isInDoubt(step)) return isSafeToRetry(step) ? 'retry' : 'decision'
  if (isOverdue(step)) return 'decision'
  const child = mostUrgent(stuckChildren(run, step))
  if (child !== undefined) return child.repair
  return step.hasNoWorker || isRefused(step) ? 'host' : null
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
  return forwardSteps(run).every((step) => isSettled(step) || isStuckUndoing(step)) ? 'undoing' : 'stopping'
}

function splitName(runName: string): Pick<StuckCause, 'workflow' | 'id'> {
  const slash = runName.indexOf('/')
  return { workflow: runName.slice(0, slash), id: runName.slice(slash + 1) }
}
