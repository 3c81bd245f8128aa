/**
 * The transitions that all actions share: tasks, inline steps, commands, children and maps.
 *
 * A failure is *definite* if the attempt is known to have had no effect.
 */

import { graphStepCauseOf } from '../state/causes.js'
import {
  type ActionNode,
  type ChildrenNode,
  FUNCTION_NODE,
  NO_VALUE,
  type NodeState,
  type SizedValue,
} from '../state/node.js'
import { setMayHaveStarted } from '../state/permit-state.js'
import { asFunctionRun, asKind, isFunctionRun, LOSSES_UNTIL_SUSPECT, type RunState } from '../state/run.js'
import { isInDoubt, isSettled, runsOnWorker, setStatus } from '../state/status.js'
import { advanceChildren, countCompleted, finishChildren, forgetStuck, prepareChildren } from './children.js'
import { type AttemptFailure, recordError } from './errors.js'
import { loseJob } from './function-steps.js'
import { retryableItems } from './stuck.js'
import { completeTransaction } from './transaction.js'

/** A step remembers the ids of this many results. See `rememberResult`. */
const RESULT_IDS_MAX = 3

export interface NodeEvent {
  readonly at: number
  readonly node: number
}

export interface AttemptInfo {
  readonly host?: string
  readonly durationMs?: number
  /** Identifies the call of the handler that has produced the result. */
  readonly resultId?: string
}

/** The result of a step, or only its size if it was written to a row of the journal. */
export interface StepResult extends SizedValue {
  readonly spilledBytes?: number
}

export const actionEvents = {
  completed(node: ActionNode, e: NodeEvent & StepResult & AttemptInfo): void {
    if (node.kind === 'children') finishChildren(node, e, e.at)
    else setStatus(node, 'completed', e.at, e)
    if (e.spilledBytes !== undefined) node.spilledBytes = e.spilledBytes
    if (node.kind === 'transaction') completeTransaction(node)
    rememberResult(node, e)
  },
  /** An attempt failed. The step is retried at `dueAt`, or is stuck if that is null. */
  failed(
    node: ActionNode,
    e: NodeEvent & AttemptInfo & AttemptFailure & { dueAt: number | null },
    run: RunState,
  ): void {
    setStatus(node, e.dueAt === null ? 'stuck' : 'retrying', e.at)
    node.failures++
    node.dueAt = e.dueAt
    if (runsOnWorker(node)) {
      if (e.isDeferral) node.deferrals++
      // A task that has killed its host is retried as a suspect. A worker at first runs only one suspect at a time. If
      // this task ran as an ordinary job and killed the host again, the crash would be blamed on the suspect that
      // happened to be running there.
      node.losses = e.killedHost ? LOSSES_UNTIL_SUSPECT : 0
    }
    if (e.isResultLost) node.isResultLost = true
    else delete node.isResultLost
    recordError(run, node, e)
    rememberResult(node, e)
  },
  /** A command or child has succeeded, but the run has no room for its result. */
  resultLost(node: ActionNode, e: NodeEvent & AttemptFailure & { item?: number; child?: string }, run: RunState): void {
    if (e.item === undefined) setStatus(node, 'stuck', e.at)
    else countCompleted(asKind('children', node), e.item)
    recordError(run, node, e)
    node.isResultLost = true
  },
  /** No host can take the step's job or message. `isDefinite` says that no worker ever had the attempt. */
  noWorker(node: ActionNode, e: NodeEvent & { error: string; isDefinite?: true }, run: RunState): void {
    if (e.isDefinite) setMayHaveStarted(run, e.node, false)
    if (isFunctionRun(run) && e.node === FUNCTION_NODE) loseJob(run, e.at)
    node.hasNoWorker = true
    if (runsOnWorker(node)) delete node.overdueOn
  },
  /**
   * A message that had found no host has arrived, or a child has started after a refusal: a start that failed because
   * the host lacked the required versions of the code.
   */
  delivered(node: ActionNode, _: NodeEvent): void {
    node.hasNoWorker = false
    // A refusal sets `dueAt`, the time of the next try. If it is set, another item of the map has been refused since
    // this one was sent, so the step stays refused.
    if (node.kind === 'children' && node.dueAt === null) delete node.children.refusal
  },
  /**
   * With `inChildren`, the step keeps running, and its stuck children are retried. With `keepsFailures`, the earlier
   * attempts still count, so the step gets only one more.
   */
  retried(node: ActionNode, e: NodeEvent & { inChildren?: true; keepsFailures?: true }, run: RunState): void {
    if (e.inChildren) retryChildren(run, asKind('children', node))
    else if (e.keepsFailures) setStatus(node, 'pending', e.at)
    else resetAction(node, e.at)
  },
}

/** Starts a step whose inputs are ready, or lets it wait for its permits if it has limits. */
export function startAction(run: RunState, node: ActionNode, at: number): void {
  // The cause is the hash from which the idempotency key derives. A function's steps bring theirs from its worker.
  if (run.function === undefined) node.cause ??= graphStepCauseOf(run, node)
  if (node.spec.limits === undefined) beginAttempt(run, node, at)
  else setStatus(node, 'waiting', at)
  delete node.awaitsDecision
  if (node.kind === 'command') node.isSent = false
  else if (node.kind === 'children') prepareChildren(run, node)
  else node.crashes = 0
}

/** Marks a step as running. Its job or message follows from that status. */
export function beginAttempt(run: RunState, node: ActionNode, at: number): void {
  setStatus(node, 'running', at)
  node.startedAt ??= at
  node.jobNumber++
  if (node.kind === 'transaction') node.isInDoubt = true
  // An inline step (`ctx.step`) is run by the function's own job, which must be told that there is new work.
  if (node.spec.type === 'step') asFunctionRun(run).function.wakeups++
}

/** Makes a node start again. It keeps its progress and completed children, and what is known about its effects. */
export function resetAction(node: ActionNode, at: number): void {
  setStatus(node, 'pending', at, NO_VALUE)
  node.failures = 0
  if (!runsOnWorker(node)) return
  node.deferrals = 0
  node.losses = 0
}

/** Ends a node, unless it has work in progress elsewhere. */
export function stopNode(run: RunState, node: NodeState, at: number): void {
  if (node.kind === 'children') advanceChildren(run, node, at)
  const isInProgress = node.status === 'running' ? hasLeftRun(run, node) : node.status === 'stuck' && isInDoubt(node)
  if (isInProgress || isSettled(node) || node.status === 'cancelled') return
  setStatus(node, node.status === 'stuck' ? 'failed' : 'cancelled', at)
}

/**
 * Whether the work of a running node may have begun outside the run. An inline step can have begun only if the run has
 * accepted a job of its function, and a command only if its message was sent.
 */
function hasLeftRun(run: RunState, node: NodeState): boolean {
  if (node.spec.type === 'step') return run.function?.job !== undefined
  return node.kind !== 'command' || node.isSent
}

/**
 * Remembers the id of a result. A worker repeats its report if the reply is lost. The id shows that this is the same
 * result, and not a second success.
 */
export function rememberResult(node: ActionNode, { resultId }: AttemptInfo): void {
  if (resultId !== undefined) node.resultIds = [...(node.resultIds ?? []), resultId].slice(-RESULT_IDS_MAX)
}

/**
 * Queues retry messages for a step's stuck children. They count as running from now on, so that a caller can wait for
 * the result right after the retry.
 */
function retryChildren(run: RunState, node: ChildrenNode): void {
  const children = node.children
  const items = new Set(retryableItems(run, node))
  forgetStuck(children, (item) => items.has(item))
  for (const [item] of children.toRetry ?? []) items.add(item)
  children.toRetry = children.open.filter(([item]) => items.has(item))
}
