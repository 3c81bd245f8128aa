/**
 * Derives what a workflow function has to do from the state of its run.
 *
 * The state holds only the steps that are open or have a compensation, so its size does not grow with the journal. A
 * step is open until a turn has delivered its outcome.
 */
import { outcomeOf } from '../compensation.js'
import { isAction } from '../graph.js'
import { setMayHaveStarted } from '../permit-state.js'
import {
  FUNCTION_NODE,
  type FunctionState,
  hasCompensation,
  hasFailed,
  isSettled,
  type NodeState,
  nodesOf,
  type RunState,
  recordError,
  setStatus,
} from '../run.js'

/** Returns the steps that the function has asked for and that are still in the state, without their compensations. */
export function functionSteps(run: RunState): NodeState[] {
  return nodesOf(run).filter(({ number, spec }) => number !== FUNCTION_NODE && spec.compensates === undefined)
}

export function isRunningInline({ status, spec }: NodeState): boolean {
  return status === 'running' && spec.type === 'step'
}

/** Whether the function needs a job. This is derived, so an outcome that races with a suspension cannot be lost. */
export function hasWork(run: RunState, state: FunctionState): boolean {
  return needsFirstTurn(state) || state.ready.length > 0 || nodesOf(run).some(isRunningInline)
}

export function needsFirstTurn({ entries, startsOver }: FunctionState): boolean {
  return entries === 0 || startsOver === true
}

/** Ends a wait for a signal if one is queued. The signal stays in the queue until a turn delivers it. */
export function matchSignal({ signals }: FunctionState, node: NodeState, at: number): void {
  if (node.spec.type !== 'signal' || !signals.some(({ name }) => name === node.spec.target)) return
  node.startedAt ??= at
  setStatus(node, 'triggered', at)
}

/** Queues the outcome of a step for the function, if the step has just ended. */
export function collectOutcome(run: RunState, state: FunctionState, node: NodeState, at: number): void {
  // An operator has repaired the step, or the function has ended without it.
  if (node.delivery === 'uncaught' && (node.status !== 'stuck' || state.ending)) delete node.delivery
  if (node.delivery !== undefined || node.isInDoubt) return
  // The step has succeeded, so it must not land in a `catch`. It waits for a repair instead.
  if (node.status === 'stuck' && node.isResultLost && state.ending === undefined) return
  if (node.status === 'stuck') setStatus(node, 'failed', at)
  if (node.status === 'skipped' && isAction(node.spec)) failSkipped(run, node, at)
  if (!isSettled(node)) return
  if (state.ending !== undefined) return abandon(run, node)
  node.delivery = 'ready'
  state.ready.push(node.number!)
  state.wakeups++
}

function failSkipped(run: RunState, node: NodeState, at: number): void {
  const error = `${node.name} was skipped, which only a step of a graph can be; return a value instead of SkipBranch`
  setStatus(node, 'failed', at)
  recordError(run, node, { error, failure: { name: 'SkipBranch', message: error }, isDefinite: true })
}

/** Drops the value of a step, unless its compensation may need it. */
export function markDelivered(run: RunState, node: NodeState): void {
  node.delivery = 'delivered'
  if (hasCompensation(run, node)) return
  node.value = undefined
  node.bytes = 0
}

/** After the function has returned, it receives nothing more. Steps that do work still run to their end. */
export function dropWaits(run: RunState, state: FunctionState, at: number): void {
  state.ready = []
  for (const node of functionSteps(run)) {
    if (!isAction(node.spec) && !isSettled(node)) setStatus(node, 'cancelled', at)
    if (node.delivery === 'ready') abandon(run, node)
  }
}

function abandon(run: RunState, node: NodeState): void {
  node.wasAbandoned = true
  markDelivered(run, node)
}

/** Must be called for a step that leaves the state. */
export function noteEffect(state: FunctionState, node: NodeState): void {
  const hasRun = isAction(node.spec) && node.startedAt !== undefined
  if (hasRun && (node.isInDoubt || outcomeOf(node).status !== 'failed')) state.firstEffect ??= node.name
}

/** Forgets a job that has ended without a last report. It may have started any of the running inline steps. */
export function loseJob(run: RunState, state: FunctionState, at: number): void {
  if (state.job === undefined) return
  delete state.job
  for (const node of nodesOf(run).filter(isRunningInline)) {
    node.isUncertain = true
    delete node.overdueOn
    // The lost attempt may have used up its start, so the next one needs new permits.
    if (node.spec.limits !== undefined) setStatus(node, 'waiting', at)
  }
}

/**
 * Keeps an inline step from holding or requesting permits while its function cannot run it, because a few broken runs
 * would otherwise block all others. Returns whether the step is held back.
 */
export function maybeHoldBack(run: RunState, node: NodeState, at: number): boolean {
  const own = run.nodes[FUNCTION_NODE]!
  if (node.spec.type !== 'step' || node.spec.limits === undefined || !(hasFailed(own) || own.hasNoWorker)) return false
  // No job has started this attempt: a job reports all those that it has, and `loseJob` has dealt with the others.
  if (node.status === 'running') setMayHaveStarted(run, node.number, false)
  if (node.status === 'running' || node.status === 'waiting') setStatus(node, 'pending', at)
  return node.status === 'pending'
}
