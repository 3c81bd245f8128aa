/**
 * Sets and interprets the status of a step of any kind.
 *
 * A wait ends as 'triggered', where other steps are 'completed'.
 */

import { processWide } from '../../../../common/base/process-wide.js'
import { createObjectTags } from '../../entity/isolation/object-tags.js'
import type { ActionNode, Children, NodeState, SizedValue, WorkerNode } from './node.js'

const listeners = processWide('nodeListeners', createObjectTags<{ onChange(node: NodeState): void }>())

/** Makes `touch` report the changes of a node to its run's `NodeIndex`. */
export function watchNode(node: NodeState, listener: { onChange(node: NodeState): void }): void {
  listeners.add(node, listener)
}

/**
 * Tells the run's `NodeIndex` that a node has changed. Call it after changing a node's fields directly. `setStatus`
 * calls it, and so does the reducer of an event for the node that the event names.
 */
export function touch(node: NodeState): void {
  listeners.get(node)?.onChange(node)
}

/** Sets the status and, if one is given, the value. It also clears the fields that described the earlier status. */
export function setStatus(
  node: NodeState,
  status: NodeState['status'],
  at: number,
  { value, bytes }: SizedValue = node,
): void {
  touch(node)
  node.status = status
  node.updatedAt = at
  node.dueAt = null
  // No step can use the result of a compensation, so only the history has it. Compensations thus need no room in the
  // state, and even a run at its size limit can be undone.
  if (node.spec.compensates === undefined) {
    node.value = value
    node.bytes = bytes
  }
  if (node.kind === 'wait') {
    delete node.expiredAt
    return
  }
  const hasSucceeded = status === 'completed' || status === 'skipped'
  node.hasNoWorker = false
  if (hasSucceeded || status === 'pending') {
    node.error = null
    delete node.failure
    delete node.wholeFailure
  }
  if (!runsOnWorker(node)) return
  delete node.notice
  delete node.overdueOn
  if (hasSucceeded) delete node.progress
}

export function isActionNode(node: NodeState | undefined): node is ActionNode {
  return node !== undefined && node.kind !== 'wait'
}

export function runsOnWorker(node: NodeState | undefined): node is WorkerNode {
  return node?.kind === 'job' || node?.kind === 'transaction'
}

export function childrenOf(node: NodeState | undefined): Children | undefined {
  return node?.kind === 'children' ? node.children : undefined
}

export function hasCompensation(node: NodeState): boolean {
  return isActionNode(node) && node.isCompensated === true
}

/** Whether a step has ended successfully, so that the steps after it can use its value. */
export function hasValue({ status }: NodeState): boolean {
  return status === 'completed' || status === 'triggered'
}

/** Whether a node stores a value. Unlike `hasValue`, this is true for a signal that was sent before the run needs it. */
export function holdsValue({ bytes }: NodeState): boolean {
  return bytes > 0
}

/** Whether a step has ended. A stuck one has not, because an operator can still repair it. */
export function isSettled(node: NodeState): boolean {
  if (isInDoubt(node)) return false
  return hasValue(node) || node.status === 'skipped' || node.status === 'failed' || node.status === 'cancelled'
}

/** Whether this is a step of `ctx.transaction` that may or may not have committed. */
export function isInDoubt(node: NodeState | undefined): boolean {
  return node?.kind === 'transaction' && node.isInDoubt
}

/** Whether the attempt of a transaction step has ended, and the run has yet to find out whether it has committed. */
export function awaitsResolution(node: NodeState): boolean {
  return isInDoubt(node) && node.status !== 'running'
}

export function isRunningTask({ status, spec }: NodeState): boolean {
  return status === 'running' && spec.type === 'task'
}

/** An inline step is one of `ctx.step` or `ctx.transaction`. It runs on the worker that runs its workflow function. */
export function isRunningInline({ status, spec }: NodeState): boolean {
  return status === 'running' && spec.type === 'step'
}

/** Whether a handler is still running long after its attempt has failed. */
export function isOverdue(node: NodeState): boolean {
  return runsOnWorker(node) && node.overdueOn !== undefined
}

/** Whether a node has failed and can be repaired. */
export function hasFailed({ status }: NodeState): boolean {
  return status === 'retrying' || status === 'stuck'
}

/** Whether a step is waiting for a host that can build its next child with the required versions. */
export function isRefused(node: NodeState): boolean {
  return node.status === 'running' && childrenOf(node)?.refusal !== undefined
}

/**
 * Whether a `retry` without a step's name starts this node again. A node whose retry might repeat an effect is left
 * out.
 */
export function isSafeToRetry(node: ActionNode): boolean {
  return hasFailed(node) && !node.isResultLost && !node.awaitsDecision && retryWarningOf(node) === undefined
}

/** Says what a retry of a failed node would do for the second time, if anything. */
export function retryWarningOf(node: NodeState): string | undefined {
  const repeated = hasFailed(node) ? childrenOf(node)?.repeatedByRetry : undefined
  return repeated && `retrying ${node.name} would repeat ${repeated}, which may have taken effect and was not undone`
}

/**
 * A map whose results are too large for the run stores them outside it, in groups called pages. Returns whether such a
 * map has all its results, and only waits for the last of them to be written to a page.
 */
export function awaitsLastPage(node: NodeState): boolean {
  const children = childrenOf(node)
  if (node.status !== 'running' || children?.largeBytes === undefined) return false
  return children.completed === children.total && children.bytes > 0
}

/** The size of the values that a node holds. */
export function heldBytesOf(node: NodeState): number {
  const partial = runsOnWorker(node) ? node.progress : childrenOf(node)
  return node.bytes + (partial?.bytes ?? 0)
}
