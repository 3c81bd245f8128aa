/**
 * Derives all consequences of an event: which nodes start or are skipped, and the status of the run.
 *
 * A run that fails or is cancelled *stops* in two phases (decision 0063). It first waits until none of its steps is
 * running, so that a refund cannot overtake its charge. It then runs its compensations, one at a time. A child
 * that is stuck in its own compensations holds back only those of its step (decision 0088).
 */

import { dueTimeOf } from '../../../common/base/deadline.js'
import { advanceChildren, prepareChildren, reopenItems } from './children.js'
import { compensationsOf, decide } from './compensation.js'
import { collectOutcome, functionSteps, hasWork, loseJob, matchSignal, maybeHoldBack } from './functions/state.js'
import { type Edge, hasChildren, isAction, isEdge, type NodeInput } from './graph.js'
import {
  awaitDecision,
  FUNCTION_NODE,
  type FunctionState,
  hasValue,
  isCaught,
  isRunningTask,
  isSettled,
  type NodeState,
  nodesOf,
  type RunState,
  type Stop,
  setRunStatus,
  setStatus,
  stepErrorOf,
} from './run.js'
import { forwardSteps, isStuckUndoing, needsRepair } from './stuck.js'

export const NO_VALUE = { value: undefined, bytes: 0 }
/** Further transaction steps of a run stay pending, because one commit must be able to delete the rows of all. */
const ACTIVE_TRANSACTIONS_MAX = 100

/** One pass is enough, because nodes are in topological order. */
export function advance(run: RunState, at: number): void {
  if (run.stop !== undefined) return advanceStop(run, run.stop, at)
  if (run.isWaiting) return setRunStatus(run, 'running', at)
  if (run.function !== undefined) return advanceFunction(run, run.function, at)
  let isOpen = false
  let isStuck = false
  for (const node of nodesOf(run)) {
    const { type, compensates } = node.spec
    if (compensates !== undefined || type === 'restartInput') continue
    if (node.status === 'pending') advancePending(run, node, at)
    if (node.status === 'running' && node.children) advanceChildren(run, node, at)
    if (node.status === 'stuck' && !node.isResultLost && isCaught(run, node)) setStatus(node, 'failed', at)
    if (failsRun(run, node)) return stop(run, { status: 'failed', error: stepErrorOf(node) }, at)
    isOpen ||= (type !== 'signal' || node.spec.onTimeout === 'fail') && !isSettled(node)
    isStuck ||= needsRepair(run, node)
  }
  isOpen ||= readiness(run, [run.result]) === 'missing'
  setRunStatus(run, isStuck ? 'stuck' : isOpen ? 'running' : 'completed', at)
}

export function stop(run: RunState, reason: Stop, at: number): void {
  run.stop = reason
  delete run.isWaiting
  // Running tasks need not be awaited unless this run or its parent may compensate afterwards, or other runs may be
  // waiting for its permits.
  const awaitsTasks = run.parent !== undefined || compensationsOf(run).length > 0 || Boolean(run.permits?.length)
  for (const node of nodesOf(run)) {
    if (node.children) node.children.toStop = [...node.children.open]
    if (isRunningTask(node) && !awaitsTasks) setStatus(node, 'cancelled', at)
  }
  advanceStop(run, reason, at)
}

export function startAction(run: RunState, node: NodeState, at: number): void {
  if (node.spec.limits === undefined) beginAttempt(run, node, at)
  else setStatus(node, 'waiting', at)
  node.crashes = 0
  delete node.isSent
  delete node.awaitsDecision
  if (hasChildren(node.spec)) prepareChildren(run, node)
}

export function beginAttempt(run: RunState, node: NodeState, at: number): void {
  setStatus(node, 'running', at)
  node.startedAt ??= at
  node.jobNumber++
  if (node.spec.isTransaction) node.isInDoubt = true
  if (node.spec.type === 'step') run.function!.wakeups++
}

function advanceFunction(run: RunState, state: FunctionState, at: number): void {
  const own = run.nodes[FUNCTION_NODE]!
  const steps = functionSteps(run)
  if (own.status !== 'running') loseJob(run, state, at)
  let activeTransactions = steps.filter(isActiveTransaction).length
  for (const node of steps) {
    if (maybeHoldBack(run, node, at)) continue
    if (node.status === 'pending' && node.spec.isTransaction) {
      if (activeTransactions >= ACTIVE_TRANSACTIONS_MAX) continue
      activeTransactions++
    }
    if (node.status === 'pending') matchSignal(state, node, at)
    if (node.status === 'pending') advancePending(run, node, at)
    if (node.status === 'running' && node.children) advanceChildren(run, node, at)
    collectOutcome(run, state, node, at)
  }
  if (state.ending !== undefined && steps.every(isSettled)) {
    delete state.job
    // The next round needs the owner's code, and so is started by the commit's effects.
    if (state.ending.type === 'continued') return
    setStatus(own, 'completed', at, state.ending)
    state.ending = { type: 'returned', ...NO_VALUE }
    return setRunStatus(run, 'completed', at)
  }
  if (own.status === 'pending' && hasWork(run, state)) startAction(run, own, at)
  const isStuck = needsRepair(run, own) || steps.some((node) => needsRepair(run, node))
  setRunStatus(run, isStuck ? 'stuck' : 'running', at)
}

function isActiveTransaction({ spec, status, isInDoubt }: NodeState): boolean {
  return spec.isTransaction === true && (isInDoubt === true || status === 'retrying' || status === 'waiting')
}

function advancePending(run: RunState, node: NodeState, at: number): void {
  const { type, inputs, ms } = node.spec
  if (type === 'catch') {
    const source = run.nodes[(inputs[0] as Edge).node]!
    if (source.status === 'failed') setStatus(node, 'triggered', at, { value: stepErrorOf(source), bytes: 0 })
    else if (isSettled(source)) setStatus(node, 'skipped', at)
    return
  }
  const state = readiness(run, inputs)
  if (state === 'missing') return
  if (state === 'skipped') return setStatus(node, 'skipped', at, NO_VALUE)
  if (isAction(node.spec)) return startAction(run, node, at)
  node.startedAt ??= at
  if (node.dueAt !== null) return
  if (node.bytes > 0) setStatus(node, 'triggered', at)
  else if (ms !== undefined) node.dueAt = dueTimeOf(node.spec, at)
}

function failsRun(run: RunState, node: NodeState): boolean {
  if (run.onFailure !== 'fail') return false
  // The step has succeeded, so neither a catch nor a parent run may treat it as a failure.
  if (node.isResultLost && (isCaught(run, node) || run.parentScope !== undefined)) return false
  // A map with a failed item cannot succeed any more, so its other children are cancelled instead of awaited.
  const hasFailedItem = node.status === 'running' && node.children !== undefined && node.error !== null
  return node.status === 'stuck' || (hasFailedItem && !isCaught(run, node))
}

function advanceStop(run: RunState, reason: Stop, at: number): void {
  const steps = forwardSteps(run)
  if (run.function !== undefined && steps[0]!.status !== 'running') loseJob(run, run.function, at)
  for (const node of steps) stopNode(run, node, at)
  const isStepStuck = steps.some((node) => needsRepair(run, node))
  const hasStopped = steps.every((node) => isSettled(node) || isStuckUndoing(node))
  const compensations = compensationsOf(run)
  for (const node of compensations) {
    const isReady = hasStopped && isSettled(run.nodes[node.spec.compensates!]!)
    // A compensation that was held back must not start beside one that has overtaken it.
    if (isUntouched(node) && (!isReady || compensations.some(isUnderWay))) continue
    if (node.status === 'pending') startCompensation(run, node, at)
    if (node.status === 'running' && node.children) advanceChildren(run, node, at)
    if (node.missedLateResult && isSettled(node)) reopenCompensation(run, node, at)
    if (!isSettled(node)) return setRunStatus(run, isStepStuck || needsRepair(run, node) ? 'stuck' : 'running', at)
  }
  if (!steps.every(isSettled)) return setRunStatus(run, isStepStuck ? 'stuck' : 'running', at)
  // The compensation that had overtaken another has just ended.
  if (!compensations.every(isSettled)) return advanceStop(run, reason, at)
  // A child that has done all its work and undone none must say so, or its parent would not compensate it.
  const hasDoneAll = compensations.length === 0 && steps.every((node) => hasValue(node) || node.status === 'skipped')
  if (run.parent === undefined || !hasDoneAll) return setRunStatus(run, reason.status, at)
  delete run.stop
  setRunStatus(run, 'completed', at)
}

function isUntouched({ status, startedAt, awaitsDecision }: NodeState): boolean {
  return status === 'pending' && startedAt === undefined && !awaitsDecision
}

function isUnderWay(compensation: NodeState): boolean {
  return !isUntouched(compensation) && !isSettled(compensation)
}

function startCompensation(run: RunState, node: NodeState, at: number): void {
  const decision = decide(run, node)
  if (decision === 'run') startAction(run, node, at)
  else if (decision === 'skip') setStatus(node, 'skipped', at)
  else awaitDecision(run, node, at)
}

/** Only an operator can find out whether the late effect came before or after this compensation. */
function reopenCompensation(run: RunState, node: NodeState, at: number): void {
  const items = node.lateItems
  delete node.missedLateResult
  delete node.lateItems
  if (items === undefined) delete node.children
  else reopenItems(run, node, items)
  // With the old idempotency key, the other system would ignore a second run of the compensation.
  node.execution++
  node.count = 0
  delete node.deferrals
  const finding = 'succeeded after it had been given up, and possibly after its compensation'
  awaitDecision(run, node, at, { finding, ...(items && { items }) })
}

/** Whether the work of a running node may have begun. Only a job that the run has accepted starts inline steps. */
function hasLeftRun(run: RunState, { spec, isSent }: NodeState): boolean {
  if (spec.type === 'step') return run.function!.job !== undefined
  return spec.type !== 'command' || isSent === true
}

/** Ends a node, unless it has work in progress elsewhere. */
function stopNode(run: RunState, node: NodeState, at: number): void {
  if (node.status === 'running' && node.children) advanceChildren(run, node, at)
  const isInProgress = node.status === 'running' ? hasLeftRun(run, node) : node.status === 'stuck' && node.isInDoubt
  if (!isInProgress && !isSettled(node)) setStatus(node, node.status === 'stuck' ? 'failed' : 'cancelled', at)
}

/**
 * Whether a node with these inputs can start. Plain values are always ready, and restart inputs are ignored. The node is
 * skipped if a required input was skipped, or if all of its inputs were.
 */
function readiness({ nodes }: RunState, inputs: readonly NodeInput[]): 'ready' | 'missing' | 'skipped' {
  let [ready, missing, skipped] = [0, 0, 0]
  for (const input of inputs) {
    const source = isEdge(input) ? nodes[input.node]! : null
    if (source?.spec.type === 'restartInput') continue
    if (source !== null && !isSettled(source)) missing++
    else if (source === null || hasValue(source)) ready++
    else if ('optional' in input) skipped++
    else return 'skipped'
  }
  if (missing > 0) return 'missing'
  return skipped > 0 && ready === 0 ? 'skipped' : 'ready'
}
