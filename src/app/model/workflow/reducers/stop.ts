/**
 * A run that fails or is cancelled *stops* (decision 0063). It first waits until none of its *forward* steps, the
 * ordinary ones, is running, so that a refund cannot overtake its charge. It then runs its compensations. They run one
 * at a time, starting with the last step's.
 *
 * A child that is stuck in its own compensations holds back only the compensations of the step that started it
 * (decision 0088). The others *overtake* those. A compensation is *untouched* until it is started or left to an
 * operator.
 */

import { type ActionNode, noChildren } from '../state/node.js'
import { isForwardStep, isUntouched } from '../state/node-groups.js'
import { indexOf } from '../state/node-index.js'
import {
  functionNodeOf,
  isFunctionRun,
  nodesOf,
  type RunState,
  type Stop,
  setRunStatus,
  undoneBy,
} from '../state/run.js'
import { hasValue, isRunningTask, isSettled, setStatus } from '../state/status.js'
import { resetAction, startAction, stopNode } from '../steps/action.js'
import { advanceChildren, reopenItems, stopChildren } from '../steps/children.js'
import { compensationsOf, decide } from '../steps/compensation.js'
import { awaitDecision } from '../steps/errors.js'
import { loseJob } from '../steps/function-steps.js'
import { forwardSteps, isStuckUndoing, openStatusOf } from '../steps/stuck.js'

export function stop(run: RunState, reason: Stop, at: number): void {
  run.stop = reason
  delete run.isWaiting
  // Running tasks need not be awaited unless this run or its parent may compensate afterwards, or other runs may be
  // waiting for its permits.
  const awaitsTasks = run.parent !== undefined || compensationsOf(run).length > 0 || Boolean(run.permits?.length)
  for (const node of nodesOf(run)) {
    // The compensation of a race's loser may be under way, and must finish.
    if (node.spec.compensates === undefined) stopChildren(node)
    if (isRunningTask(node) && !awaitsTasks) setStatus(node, 'cancelled', at)
  }
  advanceStop(run, reason, at)
}

/** Takes a stopping run as far as it can go: it ends the steps, runs the compensations, and then ends the run. */
export function advanceStop(run: RunState, reason: Stop, at: number): void {
  const index = indexOf(run)
  if (isFunctionRun(run) && functionNodeOf(run).status !== 'running') loseJob(run, at)
  for (const node of index.agenda()) if (isForwardStep(node)) stopNode(run, node, at)
  // These steps wait only for children that are stuck in their own compensations, so they can have no further effect.
  const undoing = index.members('mayNeedRepair').filter((node) => isForwardStep(node) && isStuckUndoing(node))
  const hasStopped = index.total('unsettled') === undoing.length
  if (!hasStopped && index.total('begunCompensations') === 0) return setRunStatus(run, openStatusOf(run), at)
  // The first compensation that has started and not ended holds back all later ones.
  const compensations = index.members('openCompensations')
  for (const node of compensations) {
    const isReady = hasStopped && isSettled(undoneBy(run, node))
    // A compensation that was held back must not start beside one that has overtaken it.
    if (isUntouched(node) && (!isReady || index.size('compensationsUnderWay') > 0)) continue
    advanceCompensation(run, node, at)
    if (!isSettled(node)) return setRunStatus(run, openStatusOf(run), at)
  }
  if (index.total('unsettled') > 0) return setRunStatus(run, openStatusOf(run), at)
  // The loop has passed over a compensation because another was under way. That other one has now ended, so look again.
  if (!compensations.every(isSettled)) return advanceStop(run, reason, at)
  // The stop may have come too late to prevent anything. A child that has done all its work and has no compensations
  // completes instead, so that its parent knows that there is something to undo.
  const hasDoneAll =
    compensationsOf(run).length === 0 && forwardSteps(run).every((node) => hasValue(node) || node.status === 'skipped')
  if (run.parent === undefined || !hasDoneAll) return setRunStatus(run, reason.status, at)
  delete run.stop
  setRunStatus(run, 'completed', at)
}

/** Takes a compensation whose turn has come as far as it can go. */
export function advanceCompensation(run: RunState, node: ActionNode, at: number): void {
  if (node.status === 'pending') startCompensation(run, node, at)
  if (node.kind === 'children') advanceChildren(run, node, at)
  if (node.missedLateResult && isSettled(node)) reopenCompensation(run, node, at)
}

function startCompensation(run: RunState, node: ActionNode, at: number): void {
  const decision = decide(run, node)
  if (decision === 'run') startAction(run, node, at)
  else if (decision === 'skip') setStatus(node, 'skipped', at)
  else awaitDecision(run, node, at)
}

/**
 * Handles a compensation whose step has reported a success after the compensation had been started or skipped. Only an
 * operator can find out whether that effect came before or after the compensation.
 */
function reopenCompensation(run: RunState, node: ActionNode, at: number): void {
  const items = node.kind === 'children' ? node.lateItems : undefined
  delete node.missedLateResult
  if (node.kind === 'children') {
    delete node.lateItems
    if (items === undefined) node.children = noChildren()
    else reopenItems(run, node, items)
  }
  // With the old idempotency key, the other system would ignore a second run of the compensation.
  node.execution++
  resetAction(node, at)
  const finding = 'succeeded after it had been given up, and possibly after its compensation'
  awaitDecision(run, node, at, { finding, ...(items && { items }) })
}
