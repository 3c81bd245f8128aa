/**
 * The sets of nodes, and the sums over nodes, that a `NodeIndex` keeps up to date, so that a run need not scan its
 * nodes after each event. Each test depends only on the node itself, so a change to one node never affects the entry of
 * another.
 *
 * The `spec.type` of an inline step is 'step'. In the run of a workflow function, `delivery` is 'ready' until the
 * function has received the outcome of a settled step, and then 'delivered'.
 */

import {
  type ActionNode,
  type Children,
  type ChildrenNode,
  FUNCTION_NODE,
  type NodeState,
  type TransactionNode,
  type WaitNode,
  type WorkerNode,
} from './node.js'
import {
  awaitsLastPage,
  awaitsResolution,
  childrenOf,
  hasCompensation,
  heldBytesOf,
  isActionNode,
  isOverdue,
  isRefused,
  isRunningInline,
  isRunningTask,
  isSettled,
} from './status.js'

export const WAIT_GROUPS = {
  /** The waits and handlers that can take a signal. */
  listening: (node) => node.status === 'pending' && takesSignals(node),
  /** The waits that have been matched with a signal, which the function has yet to receive. */
  matched: (node) => node.status === 'triggered' && node.delivery === 'ready' && takesSignals(node),
  /** The steps that wait for the next message of a handler, or have yet to deliver it. */
  listeners: (node) => node.spec.type === 'handler' && (node.delivery === undefined || node.delivery === 'ready'),
  /** The waits whose time has run out, and that end once the earlier signals are delivered. */
  expired: (node) => node.expiredAt !== undefined,
  /** The waits that the function has ended by itself, such as a condition that holds. */
  closedWaits: (node) => node.delivery === 'delivered',
} satisfies Record<string, (node: WaitNode) => boolean>

export const ACTION_GROUPS = {
  waitingForPermit: (node) => node.status === 'waiting',
  withFailure: (node) => node.failure !== undefined,
  /** The steps whose whole failure has yet to be moved to a row of the journal. */
  withFailureToSpill: (node) => typeof node.wholeFailure === 'object',
  /**
   * The compensations that have not ended. It also has those that must be reopened, because the step that they undo has
   * succeeded after they were started or skipped.
   */
  openCompensations: isOpenCompensation,
  /** The open compensations of the branches that have lost a race. They run although the run does not stop. */
  loserCompensations: (node) => node.lostRace !== undefined && isOpenCompensation(node),
  compensationsUnderWay: (node) => node.spec.compensates !== undefined && !isUntouched(node) && !isSettled(node),
  /** The steps that may make the run stuck. steps/stuck.ts decides whether they do. */
  mayNeedRepair: (node) =>
    node.status === 'stuck' ||
    node.hasNoWorker ||
    isOverdue(node) ||
    isRefused(node) ||
    childrenOf(node)?.stuck !== undefined,
  /** The steps that may have a message to send: a command, or a child's start, cancellation or retry. */
  maySend,
  /** The maps that have all their results, and complete once the last of those are stored outside the run. */
  awaitingLastPage: awaitsLastPage,
  /**
   * The delivered steps that stay in the state only because something may still happen to them. For example, a lost
   * attempt may still report a result, or a failure may turn out to be uncaught and need a repair.
   */
  retained: (node) => node.delivery === 'delivered' && !node.isCompensated && isSettled(node),
} satisfies Record<string, (node: ActionNode) => boolean>

export const WORKER_GROUPS = {
  runningInline: isRunningInline,
  /** This group and the next two have the inline steps that have not been started yet. */
  queuedInline: (node) => isQueued(node) && node.kind === 'job' && node.spec.limits === undefined,
  queuedTransactions: (node) => isQueued(node) && node.kind === 'transaction' && node.spec.limits === undefined,
  queuedWithLimits: (node) => isQueued(node) && node.spec.limits !== undefined,
  /** The transaction steps whose attempt has ended, and of which the run must find out whether they have committed. */
  awaitingResolution: awaitsResolution,
  /** The transaction steps whose rows must be written or deleted. See effects/intents.ts. */
  withStaleIntent: (node) => node.kind === 'transaction' && node.intent !== requiredIntentOf(node),
  /**
   * The steps whose output (from `ctx.write`) is out of date, because they have since started again or been restarted.
   */
  withStaleOutput: ({ writer, jobNumber, status, startedAt }) =>
    writer !== undefined && (writer.jobNumber !== jobNumber || status === 'pending' || startedAt === undefined),
} satisfies Record<string, (node: WorkerNode) => boolean>

/**
 * Each function gives the amount that one node adds to a total. True counts as 1, so such a total is a number of nodes.
 */
export const TOTALS = {
  nodes: () => 1,
  bytes: (node) => heldBytesOf(node) + (node.asked?.bytes ?? 0),
  mapConcurrency: (node) => node.spec.concurrency ?? 0,
  runningTasks: isRunningTask,
  /** The steps that have not ended. That includes a function's own node, but no compensation. */
  unsettled: (node) => isForwardStep(node) && !isSettled(node),
  /**
   * The signals of a graph that have not come, and whose timeout would not fail the run. The graph completes without
   * them if no step needs them.
   */
  optionalSignals: ({ status, spec }) => status === 'pending' && spec.type === 'signal' && spec.onTimeout !== 'fail',
  /** The running children that need nothing more from their parent. A function's run can complete without them. */
  independentChildren: isIndependentChild,
  outlivingRound: outlivesRound,
  begunCompensations: (node) => node.spec.compensates !== undefined && isActionNode(node) && !isUntouched(node),
  activeTransactions: (node) =>
    node.kind === 'transaction' && (node.isInDoubt || node.status === 'retrying' || node.status === 'waiting'),
  delivered: (node) => node.delivery === 'delivered',
  /** The steps that will give the function an outcome even if no signal comes. */
  comingOutcomes: hasOutcomeComing,
  /** The results that the function has yet to receive, and that can be moved from the state to rows of their own. */
  spillableBytes: (node) => (node.delivery === 'ready' && !hasCompensation(node) ? node.bytes : 0),
  /** The results that the function has yet to receive, and that have been moved to rows of their own. */
  spilledReadyBytes: (node) => (node.delivery === 'ready' ? (node.spilledBytes ?? 0) : 0),
} satisfies Record<string, (node: NodeState) => number | boolean>

/** The order in which compensations run: the last step is undone first. */
export function byCompensationOrder(a: NodeState, b: NodeState): number {
  return Number(b.spec.compensates) - Number(a.spec.compensates) || b.number - a.number
}

/** Whether a stopping run waits for this node before it compensates. */
export function isForwardStep({ spec }: NodeState): boolean {
  return spec.compensates === undefined && spec.type !== 'restartInput'
}

/** In the run of a workflow function: whether the function has asked for this step, and awaits its outcome. */
export function isFunctionStep(node: NodeState): boolean {
  return node.number !== FUNCTION_NODE && isForwardStep(node)
}

export function takesSignals({ spec }: Pick<NodeState, 'spec'>): boolean {
  return spec.type === 'signal' || spec.type === 'handler'
}

/** Whether a compensation has neither been started nor left to an operator. */
export function isUntouched({ status, startedAt, awaitsDecision }: ActionNode): boolean {
  return status === 'pending' && startedAt === undefined && !awaitsDecision
}

/**
 * Returns the state that a step's intent row should have. The transaction can commit only while that row is 'open'. It
 * is 'closed' between the end of an attempt and the moment when the run knows whether the attempt has committed.
 */
export function requiredIntentOf(node: TransactionNode): TransactionNode['intent'] {
  if (!node.isInDoubt) return 'none'
  return node.status === 'running' ? 'open' : 'closed'
}

/** Whether some open children have yet to be told to stop or to retry. */
export function hasOrders({ toStop, toRetry = [] }: Children): boolean {
  return toStop.length > 0 || toRetry.length > 0
}

/** Whether this step stays open when its function continues as new, because child runs can take any time. */
export function outlivesRound(node: NodeState): node is ChildrenNode {
  return node.kind === 'children' && isForwardStep(node) && node.status === 'running' && node.cancelReason === undefined
}

function isOpenCompensation(node: ActionNode): boolean {
  return node.spec.compensates !== undefined && (!isSettled(node) || node.missedLateResult === true)
}

function isQueued({ status, spec }: WorkerNode): boolean {
  return status === 'pending' && spec.type === 'step'
}

function maySend(node: ActionNode): boolean {
  if (node.kind === 'command') return node.status === 'running' && !node.isSent
  if (node.kind !== 'children') return false
  const { next, total, failed } = node.children
  return hasOrders(node.children) || (node.status === 'running' && (next < total || failed.length > 0))
}

/** Whether this is a `child` step whose run has been started, and needs nothing more from its parent. */
function isIndependentChild(node: NodeState): boolean {
  if (node.kind !== 'children' || node.spec.type !== 'child' || node.status !== 'running') return false
  return node.children.open.length > 0 && node.cancelReason === undefined && !node.hasNoWorker && !isRefused(node)
}

function hasOutcomeComing(node: NodeState): boolean {
  if (node.delivery !== undefined) return node.delivery === 'ready'
  return node.kind === 'wait' ? node.spec.ms !== undefined : isFunctionStep(node)
}
