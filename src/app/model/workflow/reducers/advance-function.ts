/**
 * Advances the run of a workflow function. Each round goes through three phases (decision 0121):
 *
 * - `active`: the function runs.
 * - `cleanup`: the outcome is decided, but the function still takes turns, for a limited time. After a cancel, a
 *   timeout or a failure it is unwinding. After a return, its handlers and the losers of its races finish.
 * - `closed`: it takes no more turns. The run stops and compensates, or waits for the steps that still do work.
 */

import type { CancelReason } from '../api/types.js'
import { NO_STEP } from '../errors/failure.js'
import { NO_VALUE, type NodeState } from '../state/node.js'
import { isFunctionStep, takesSignals } from '../state/node-groups.js'
import { indexOf } from '../state/node-index.js'
import { setMayHaveStarted } from '../state/permit-state.js'
import { type FunctionRun, functionNodeOf, type Stop, setRunStatus } from '../state/run.js'
import { hasFailed, isSettled, setStatus, touch } from '../state/status.js'
import { problemOf } from '../state/step-problems.js'
import { startAction, stopNode } from '../steps/action.js'
import { advanceChildren } from '../steps/children.js'
import {
  cancelStep,
  closeStep,
  collectOutcome,
  functionSteps,
  hasWork,
  isBroken,
  loseJob,
  warn,
} from '../steps/function-steps.js'
import { openStatusOf } from '../steps/stuck.js'
import { advanceWait } from '../steps/wait.js'
import { advanceInbox } from './inbox.js'
import { advanceLoserCompensations } from './race-losers.js'
import { stop } from './stop.js'

const CLEANUP_TIMEOUT_MS_DEFAULT = 3_600_000
/** A function that goes on catching its cancellation is given up after this many steps. */
export const REFUSALS_MAX = 1_000
/**
 * A run has at most this many active inline steps, and as many active transactions. Further ones stay pending. There
 * are two reasons. Each reply to the function's job lists all running inline steps. And one commit must be able to
 * delete the rows of all active transactions.
 */
const ACTIVE_INLINE_MAX = 100

/**
 * Derives the consequences of an event: moves the steps on, changes the phase, and starts a job if the function has
 * work.
 */
export function advanceFunction(run: FunctionRun, at: number): void {
  const state = run.function
  const functionNode = functionNodeOf(run)
  if (functionNode.status !== 'running') loseJob(run, at)
  advanceSteps(run, at)
  advanceInbox(run, at)
  if (state.phase.name === 'cleanup') maybeEndCleanup(run, at)
  advanceLoserCompensations(run, at)
  if (state.phase.name === 'closed' && state.unwinding !== undefined) return stop(run, state.unwinding, at)
  const notAwaited = state.ending?.type === 'returned' ? indexOf(run).total('independentChildren') : 0
  if (state.phase.name === 'closed' && remainingSteps(run) <= notAwaited) return endRound(run, at)
  const mustCheckHandlers = state.mustCheckHandlers === true && state.phase.name === 'active'
  if (functionNode.status === 'pending' && (hasWork(run) || mustCheckHandlers)) startAction(run, functionNode, at)
  setRunStatus(run, openStatusOf(run), at)
}

/** Cancels the function's steps, so that its `catch` and `finally` blocks run. The first reason stands. */
export function beginUnwinding(run: FunctionRun, reason: Stop, at: number): void {
  if (run.function.unwinding !== undefined) return
  run.function.unwinding = reason
  run.function.refusals = 0
  beginCleanup(run, at)
}

export function beginCleanup(run: FunctionRun, at: number): void {
  const deadline = at + (run.cleanupTimeoutMs ?? CLEANUP_TIMEOUT_MS_DEFAULT)
  if (run.function.phase.name === 'active') run.function.phase = { name: 'cleanup', deadline }
  // Put every step on the agenda, so that `advanceSteps` cancels or abandons it if the new phase requires that.
  for (const node of functionSteps(run)) touch(node)
}

/** Closes a function whose cleanup cannot finish. `cause` completes a warning that ends with "because". */
export function giveUpCleanup(run: FunctionRun, cause: string, at: number): void {
  warn(run, `finally blocks and handlers may not have finished, because ${cause}`)
  closeFunction(run, at)
}

/** Enters the phase 'closed'. The function will receive no further outcome. */
export function closeFunction(run: FunctionRun, at: number): void {
  run.function.phase = { name: 'closed' }
  for (const node of functionSteps(run)) {
    if (node.kind === 'wait' || node.delivery === 'ready') abandon(run, node, at)
    else collectOutcome(run, node, at)
  }
}

/**
 * Counts the steps that still do work in a closed round. The round waits for them, except for child runs. A run completes,
 * or continues as new, without those, and still keeps track of them.
 */
export function remainingSteps(run: FunctionRun): number {
  const index = indexOf(run)
  const functionItself = isSettled(functionNodeOf(run)) ? 0 : 1
  return index.total('unsettled') - functionItself + index.size('loserCompensations')
}

/** Moves on the steps on the *agenda*, which are those that have changed, and then starts the queued inline steps. */
function advanceSteps(run: FunctionRun, at: number): void {
  const { unwinding, ending } = run.function
  const willContinue = ending?.type === 'continued' && unwinding === undefined
  for (const node of indexOf(run).agenda()) {
    if (!isFunctionStep(node)) continue
    if (ending !== undefined && stopsListening(node, { willContinue })) abandon(run, node, at)
    if (unwinding !== undefined && !node.spec.isNonCancellable) cancelStep(run, node, cancelReasonOf(unwinding))
    if (node.cancelReason !== undefined) stopNode(run, node, at)
    if (node.status === 'pending' && node.kind === 'wait') advanceWait(node, at)
    if (node.status === 'pending' && node.kind !== 'wait' && node.spec.type !== 'step') startAction(run, node, at)
    if (node.kind === 'children') advanceChildren(run, node, at)
    collectOutcome(run, node, at)
  }
  startQueued(run, 'queuedInline', at)
  startQueued(run, 'queuedTransactions', at)
  if (isBroken(run)) holdBackLimitedSteps(run, at)
  else startQueued(run, 'queuedWithLimits', at)
}

/**
 * Whether a function that has ended gives up this step. It always gives up a handler.
 *
 * It gives up a wait for a signal only if it continues as new. The input of the next round is decided by then, so
 * whatever this round did with a further signal would be lost. The signal stays in the inbox for the next round
 * instead.
 */
function stopsListening({ spec, cancelReason }: NodeState, { willContinue }: { willContinue: boolean }): boolean {
  if (spec.type !== 'signal') return spec.type === 'handler'
  return willContinue && !spec.isNonCancellable && cancelReason === undefined
}

function startQueued(run: FunctionRun, queue: `queued${'Inline' | 'Transactions' | 'WithLimits'}`, at: number): void {
  const index = indexOf(run)
  for (let node = index.find(queue); node !== undefined; node = index.find(queue)) {
    const active = node.kind === 'transaction' ? index.total('activeTransactions') : index.size('runningInline')
    if (active >= ACTIVE_INLINE_MAX) return
    startAction(run, node, at)
  }
}

/**
 * Puts the inline steps that have a concurrency or rate limit back to 'pending', which releases their permits. It is
 * called while the function cannot run, for example because no host has its code. These steps cannot run either then,
 * and their permits would only block other runs.
 */
function holdBackLimitedSteps(run: FunctionRun, at: number): void {
  const index = indexOf(run)
  for (const node of [...index.members('runningInline'), ...index.members('waitingForPermit')]) {
    if (node.spec.type !== 'step' || node.spec.limits === undefined) continue
    // A step that is still 'running' here has not really begun, so it must not count toward a rate. If the last job
    // ended normally, it has reported every attempt that it started. If it was lost, `loseJob` has already taken its
    // attempts out of 'running'.
    if (node.status === 'running') setMayHaveStarted(run, node.number, false)
    setStatus(node, 'pending', at)
  }
}

/** Closes the function before the deadline, if its cleanup has finished or cannot finish. */
function maybeEndCleanup(run: FunctionRun, at: number): void {
  const { ending, unwinding, refusals } = run.function
  const functionNode = functionNodeOf(run)
  // A function that only lacks a host, as during a deploy, gets until the deadline.
  if (hasFailed(functionNode)) return giveUpCleanup(run, `the function cannot run: ${problemOf(functionNode)}`, at)
  if (unwinding !== undefined && refusals > REFUSALS_MAX)
    return giveUpCleanup(run, `the function asked for over ${REFUSALS_MAX} steps after its cancellation`, at)
  if (ending === undefined || indexOf(run).total('comingOutcomes') > 0) return
  if (unwinding !== undefined) closeFunction(run, at)
  else giveUpCleanup(run, 'they wait for a signal or a condition, and the function has returned', at)
}

function endRound(run: FunctionRun, at: number): void {
  const state = run.function
  const functionNode = functionNodeOf(run)
  delete state.job
  // The next round uses the newest version that this host has. A reducer cannot know that, so
  // effects/function-effects.ts starts the round.
  if (state.ending?.type === 'continued') return
  if (functionNode.status !== 'completed') setStatus(functionNode, 'completed', at, state.ending)
  // The function's own node has the result now, so drop this second copy.
  state.ending = { type: 'returned', ...NO_VALUE }
  setRunStatus(run, 'completed', at)
}

/** Gives up a wait, or an outcome that is ready. A signal that was matched stays in the inbox. */
function abandon(run: FunctionRun, node: NodeState, at: number): void {
  if (node.delivery !== undefined && node.delivery !== 'ready') return
  if (node.status === 'pending' || takesSignals(node)) setStatus(node, 'cancelled', at)
  closeStep(run, node, 'abandoned')
}

function cancelReasonOf(reason: Stop): CancelReason {
  if (reason.status === 'cancelled') return 'cancel'
  // An error that belongs to no step is the timeout of the run.
  return reason.error.step === NO_STEP ? 'timeout' : 'failure'
}
