/**
 * Sets and interprets the status of a step of any kind.
 *
 * A wait ends as 'triggered', where other steps are 'completed'.
 */

import { processWide } from '../../../../common/base/process-wide.js'
import { createObjectTags } from '../../entity/isolation/object-tags.js'
import type { ActionStep, Children, SizedValue, StepState, WorkerStep } from './step.js'

const listeners = processWide('nodeListeners', createObjectTags<{ onChange(step: StepState): void }>())

/** Makes `touch` report the changes of a step to its run's `StepIndex`. */
export function watchStep(step: StepState, listener: { onChange(step: StepState): void }): void {
  listeners.add(step, listener)
}

/**
 * Tells the run's `StepIndex` that a step has changed. Call it after changing a step's fields directly. `setStatus`
 * calls it, and so does the reducer of an event for the step that the event names.
 */
export function touch(step: StepState): void {
  listeners.get(step)?.onChange(step)
}

/** Sets the status and, if one is given, the value. It also clears the fields that described the earlier status. */
export function setStatus(
  step: StepState,
  status: StepState['status'],
  at: number,
  { value, bytes }: SizedValue = step,
): void {
  touch(step)
  step.status = status
  step.updatedAt = at
  step.dueAt = null
  // No step can use the result of a compensation, so only the history has it. Compensations thus need no room in the
  // state, and even a run at its size limit can be undone.
  if (step.spec.compensates === undefined) {
    step.value = value
    step.bytes = bytes
  }
  if (step.kind === 'wait') {
    delete step.expiredAt
    return
  }
  const hasSucceeded = status === 'completed' || status === 'skipped'
  step.hasNoWorker = false
  if (hasSucceeded || status === 'pending') {
    step.error = null
    delete step.failure
    delete step.wholeFailure
  }
  if (!runsOnWorker(step)) return
  delete step.notice
  delete step.overdueOn
  if (hasSucceeded) delete step.progress
}

export function isActionStep(step: StepState | undefined): step is ActionStep {
  return step !== undefined && step.kind !== 'wait'
}

export function runsOnWorker(step: StepState | undefined): step is WorkerStep {
  return step?.kind === 'job' || step?.kind === 'transaction'
}

export function childrenOf(step: StepState | undefined): Children | undefined {
  return step?.kind === 'children' ? step.children : undefined
}

export function hasCompensation(step: StepState): boolean {
  return isActionStep(step) && step.isCompensated === true
}

/** Whether a step has ended successfully, so that the steps after it can use its value. */
export function hasValue({ status }: StepState): boolean {
  return status === 'completed' || status === 'triggered'
}

/** Whether a step stores a value. Unlike `hasValue`, this is true for a signal that was sent before the run needs it. */
export function holdsValue({ bytes }: StepState): boolean {
  return bytes > 0
}

/** A stuck step is not settled, because an operator can still repair it. */
export function isSettled(step: StepState): boolean {
  if (isInDoubt(step)) return false
  return hasValue(step) || step.status === 'skipped' || step.status === 'failed' || step.status === 'cancelled'
}

/** Whether this is a step of `ctx.transaction` that may or may not have committed. */
export function isInDoubt(step: StepState | undefined): boolean {
  return step?.kind === 'transaction' && step.isInDoubt
}

/** Whether the attempt of a transaction step has ended, and the run has yet to find out whether it has committed. */
export function awaitsResolution(step: StepState): boolean {
  return isInDoubt(step) && step.status !== 'running'
}

export function isRunningTask({ status, spec }: StepState): boolean {
  return status === 'running' && spec.type === 'task'
}

export function isRunningInline({ status, spec }: StepState): boolean {
  return status === 'running' && spec.type === 'step'
}

export function isOverdue(step: StepState): boolean {
  return runsOnWorker(step) && step.overdueOn !== undefined
}

/** Whether a step has failed and can be repaired. */
export function hasFailed({ status }: StepState): boolean {
  return status === 'retrying' || status === 'stuck'
}

/** Whether a step is waiting for a host that can build its next child with the required versions. */
export function isRefused(step: StepState): boolean {
  return step.status === 'running' && childrenOf(step)?.refusal !== undefined
}

/**
 * Whether a `retry` without a step's name starts this step again. A step whose retry might repeat an effect is left
 * out.
 */
export function isSafeToRetry(step: ActionStep): boolean {
  return hasFailed(step) && !step.isResultLost && !step.awaitsDecision && retryWarningOf(step) === undefined
}

/** Says what a retry of a failed step would do for the second time, if anything. */
export function retryWarningOf(step: StepState): string | undefined {
  const repeated = hasFailed(step) ? childrenOf(step)?.repeatedByRetry : undefined
  return repeated && `retrying ${step.name} would repeat ${repeated}, which may have taken effect and was not undone`
}

/** Whether a map has all its results, and only waits for the last of them to be written to a page. */
export function awaitsLastPage(step: StepState): boolean {
  const children = childrenOf(step)
  if (step.status !== 'running' || children?.largeBytes === undefined) return false
  return children.completed === children.total && children.bytes > 0
}

/** The size of the values that a step holds. */
export function heldBytesOf(step: StepState): number {
  const partial = runsOnWorker(step) ? step.progress : childrenOf(step)
  return step.bytes + (partial?.bytes ?? 0)
}
