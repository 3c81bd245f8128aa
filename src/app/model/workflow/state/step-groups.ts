/**
 * The sets of steps, and the sums over steps, that a `StepIndex` keeps up to date, so that a run need not scan its
 * steps after each event. Each test depends only on the step itself, so a change to one step never affects the entry of
 * another.
 */

import {
  awaitsLastPage,
  awaitsResolution,
  childrenOf,
  hasCompensation,
  heldBytesOf,
  isActionStep,
  isOverdue,
  isRefused,
  isRunningInline,
  isRunningTask,
  isSettled,
} from './status.js'
import {
  type ActionStep,
  type Children,
  MAIN_STEP,
  type StepState,
  type TransactionStep,
  type WaitStep,
  type WorkerStep,
} from './step.js'

export const WAIT_GROUPS = {
  /** The waits and handlers that can take a signal. */
  listening: (step) => step.status === 'pending' && takesSignals(step),
  /** The waits that have been matched with a signal, which the function has yet to receive. */
  matched: (step) => step.status === 'triggered' && step.delivery === 'ready' && takesSignals(step),
  /** The steps that wait for the next message of a handler, or have yet to deliver it. */
  listeners: (step) => step.spec.type === 'handler' && (step.delivery === undefined || step.delivery === 'ready'),
  /** The waits whose time has run out, and that end once the earlier signals are delivered. */
  expired: (step) => step.expiredAt !== undefined,
  /** The waits that the function has ended by itself, such as a condition that holds. */
  closedWaits: (step) => step.delivery === 'delivered',
} satisfies Record<string, (step: WaitStep) => boolean>

export const ACTION_GROUPS = {
  waitingForPermit: (step) => step.status === 'waiting',
  withFailure: (step) => step.failure !== undefined,
  /** The steps whose whole failure has yet to be moved to a row of the journal. */
  withFailureToSpill: (step) => typeof step.wholeFailure === 'object',
  /**
   * The compensations that have not ended. It also has those that must be reopened, because the step that they undo has
   * succeeded after they were started or skipped.
   */
  openCompensations: isOpenCompensation,
  /** The open compensations of the branches that have lost a race. They run although the run does not stop. */
  loserCompensations: (step) => step.lostRace !== undefined && isOpenCompensation(step),
  compensationsUnderWay: (step) => step.spec.compensates !== undefined && !isUntouched(step) && !isSettled(step),
  /** The steps that may make the run stuck. steps/stuck.ts decides whether they do. */
  mayNeedRepair: (step) =>
    step.status === 'stuck' ||
    step.hasNoWorker ||
    isOverdue(step) ||
    isRefused(step) ||
    childrenOf(step)?.stuck !== undefined,
  /** The steps that may have a message to send: a command, or a child's start, cancellation or retry. */
  maySend,
  awaitingLastPage: awaitsLastPage,
  /**
   * The delivered steps that stay in the state only because something may still happen to them. For example, a lost
   * attempt may still report a result, or a failure may turn out to be uncaught and need a repair.
   */
  retained: (step) => step.delivery === 'delivered' && !step.isCompensated && isSettled(step),
} satisfies Record<string, (step: ActionStep) => boolean>

export const WORKER_GROUPS = {
  runningInline: isRunningInline,
  /** This group and the next two have the inline steps that have not been started yet. */
  queuedInline: (step) => isQueued(step) && step.kind === 'job' && step.spec.limits === undefined,
  queuedTransactions: (step) => isQueued(step) && step.kind === 'transaction' && step.spec.limits === undefined,
  queuedWithLimits: (step) => isQueued(step) && step.spec.limits !== undefined,
  awaitingResolution: awaitsResolution,
  /** The transaction steps whose rows must be written or deleted. See effects/intents.ts. */
  withStaleIntent: (step) => step.kind === 'transaction' && step.intent !== requiredIntentOf(step),
  /**
   * The steps whose output (from `ctx.write`) is out of date, because they have since started again or been restarted.
   */
  withStaleOutput: ({ writer, jobNumber, status, startedAt }) =>
    writer !== undefined && (writer.jobNumber !== jobNumber || status === 'pending' || startedAt === undefined),
} satisfies Record<string, (step: WorkerStep) => boolean>

/**
 * Each function gives the amount that one step adds to a total. True counts as 1, so such a total is a number of steps.
 */
export const TOTALS = {
  nodes: () => 1,
  bytes: (step) => heldBytesOf(step) + (step.asked?.bytes ?? 0),
  mapConcurrency: (step) => step.spec.concurrency ?? 0,
  runningForwardTasks: (step) => isRunningTask(step) && isForwardStep(step),
  cancelledTasks: (step) => isRunningTask(step) && step.cancelReason !== undefined,
  /** The steps that have not ended. That includes a function's main step, but not compensations. */
  unsettled: (step) => isForwardStep(step) && !isSettled(step),
  /**
   * The signals of a graph that have not come, and whose timeout would not fail the run. The graph completes without
   * them if no step needs them.
   */
  optionalSignals: ({ status, spec }) => status === 'pending' && spec.type === 'signal' && spec.onTimeout !== 'fail',
  /** The running children that need nothing more from their parent. A function's run can complete without them. */
  independentChildren: isIndependentChild,
  outlivingRound: outlivesRound,
  begunCompensations: (step) => step.spec.compensates !== undefined && isActionStep(step) && !isUntouched(step),
  activeTransactions: (step) =>
    step.kind === 'transaction' && (step.isInDoubt || step.status === 'retrying' || step.status === 'waiting'),
  delivered: (step) => step.delivery === 'delivered',
  workUnderWay: isWorkUnderWay,
  /** The steps that will give the function an outcome even if no signal comes. */
  comingOutcomes: hasOutcomeComing,
  /** The results that the function has yet to receive, and that can be moved from the state to rows of their own. */
  spillableBytes: (step) => (step.delivery === 'ready' && !hasCompensation(step) ? step.bytes : 0),
  /** The results that the function has yet to receive, and that have been moved to rows of their own. */
  spilledReadyBytes: (step) => (step.delivery === 'ready' ? (step.spilledBytes ?? 0) : 0),
} satisfies Record<string, (step: StepState) => number | boolean>

/** The order in which compensations run: the last step is undone first. */
export function byCompensationOrder(a: StepState, b: StepState): number {
  return Number(b.spec.compensates) - Number(a.spec.compensates) || b.number - a.number
}

/** Whether a stopping run waits for this step before it compensates. */
export function isForwardStep({ spec }: StepState): boolean {
  return spec.compensates === undefined && spec.type !== 'restartInput'
}

/** In the run of a workflow function: whether the function has asked for this step, and awaits its outcome. */
export function isFunctionStep(step: StepState): boolean {
  return step.number !== MAIN_STEP && isForwardStep(step)
}

export function takesSignals({ spec }: Pick<StepState, 'spec'>): boolean {
  return spec.type === 'signal' || spec.type === 'handler'
}

/** Whether a compensation has neither been started nor left to an operator. */
export function isUntouched({ status, startedAt, awaitsDecision }: ActionStep): boolean {
  return status === 'pending' && startedAt === undefined && !awaitsDecision
}

/**
 * Returns the state that a step's intent row should have. The transaction can commit only while that row is 'open'. It
 * is 'closed' between the end of an attempt and the moment when the run knows whether the attempt has committed.
 */
export function requiredIntentOf(step: TransactionStep): TransactionStep['intent'] {
  if (!step.isInDoubt) return 'none'
  return step.status === 'running' ? 'open' : 'closed'
}

/** Whether some open children have yet to be told to stop or to retry. */
export function hasOrders({ toStop, toRetry = [] }: Children): boolean {
  return toStop.length > 0 || toRetry.length > 0
}

/**
 * Whether this step stays open when its function continues as new, because child runs can take any time. The round waits
 * for those that have lost a race.
 */
export function outlivesRound(step: StepState): boolean {
  return step.kind === 'children' && isForwardStep(step) && step.status === 'running' && step.cancelReason !== 'race'
}

/**
 * Whether a step waits for a permit or a slot, or does work that will end by itself. A child may wait for a signal for ever,
 * unless it has been cancelled.
 */
function isWorkUnderWay({ kind, status, cancelReason }: StepState): boolean {
  if (kind === 'children' && cancelReason === undefined) return false
  return status === 'waiting' || status === 'running'
}

function isOpenCompensation(step: ActionStep): boolean {
  return step.spec.compensates !== undefined && (!isSettled(step) || step.missedLateResult === true)
}

function isQueued({ status, spec }: WorkerStep): boolean {
  return status === 'pending' && spec.type === 'step'
}

function maySend(step: ActionStep): boolean {
  if (step.kind === 'command') return step.status === 'running' && !step.isSent
  if (step.kind !== 'children') return false
  const { next, total, failed } = step.children
  return hasOrders(step.children) || (step.status === 'running' && (next < total || failed.length > 0))
}

/** Whether this is a `child` step whose run has been started, and needs nothing more from its parent. */
function isIndependentChild(step: StepState): boolean {
  if (step.kind !== 'children' || step.spec.type !== 'child' || step.status !== 'running') return false
  return step.children.open.length > 0 && step.cancelReason === undefined && !step.hasNoWorker && !isRefused(step)
}

export function hasOutcomeComing(step: StepState): boolean {
  if (step.delivery !== undefined) return step.delivery === 'ready'
  return step.kind === 'wait' ? step.spec.ms !== undefined : isFunctionStep(step)
}
