/** The events of a workflow run. Each reducer records what has happened, and `advance` derives the rest. */

import { advance, NO_VALUE, startAction, stop } from './advance.js'
import type { StuckReport } from './child-protocol.js'
import {
  addPage,
  type ChildResult,
  closeChild,
  finishChildren,
  forgetStuck,
  keepKeyOrigin,
  openChild,
  storeResult,
} from './children.js'
import { noteLateResult } from './compensation.js'
import { functionReducers, newFunctionRun } from './functions/reducers.js'
import { loseJob } from './functions/state.js'
import { type Graph, nodeNames } from './graph.js'
import type { ValueKey } from './large-values.js'
import { outputReducers } from './output-events.js'
import { permitReducers } from './permit-reducers.js'
import { setMayHaveStarted } from './permit-state.js'
import {
  type AttemptFailure,
  dependentsOf,
  downstreamOf,
  FUNCTION_NODE,
  isSafeToRetry,
  isSettled,
  LOSSES_UNTIL_SUSPECT,
  type NodeState,
  newNode,
  nodesOf,
  type RunEntityState,
  type RunState,
  recordError,
  reopen,
  type SizedValue,
  setRunStatus,
  setStatus,
} from './run.js'
import { retryableItems, storeReport } from './stuck.js'

const RESULT_IDS_MAX = 3
const REFUSAL_DELAY_MS = { min: 1_000, max: 300_000 }

interface NodeEvent {
  readonly at: number
  readonly node: number
}

interface AttemptInfo {
  readonly host?: string
  readonly durationMs?: number
  /** See `NodeState.resultIds`. */
  readonly resultId?: string
}

interface ChildEvent extends NodeEvent {
  readonly item: number
  /** The id of the child run. */
  readonly child: string
}

interface ChildFailure extends AttemptFailure {
  readonly isExpected?: true
  readonly needsUndo?: true
  readonly childStartedAt?: number
  /** See `ChildOutcome.repeatedSteps`. */
  readonly repeatedSteps?: string
}

interface LateResultEvent extends NodeEvent, AttemptInfo, Partial<Pick<ChildEvent, 'item' | 'child'>> {
  readonly execution: number
  readonly value?: unknown
  readonly error: string
  /** The handler ran in a child, whose compensation or later outcome accounts for its effect. */
  readonly isHandled?: true
}

interface StartEvent
  extends SizedValue,
    Pick<RunState, 'fairnessKey' | 'parent' | 'traceparent' | 'versions' | 'keyOrigin'>,
    Pick<RunState, 'priority' | 'owner' | 'ancestorLimits' | 'parentScope'> {
  readonly at: number
  readonly graph: Graph
}

export const reducers = {
  ...permitReducers,
  ...functionReducers,
  ...outputReducers,
  started(state: RunEntityState, e: StartEvent): void {
    const { at, graph, fairnessKey, value: input, bytes } = e
    const names = nodeNames(graph.nodes)
    const nodes = graph.nodes.map((spec, position) => newNode(spec, names[position]!, at))
    const { version, result } = graph
    state.run = {
      version,
      input,
      fairnessKey,
      startedAt: at,
      bytes,
      nodes,
      result,
      status: 'running',
      updatedAt: at,
      restarts: 0,
      ...(graph.timeoutMs !== undefined && { deadline: at + graph.timeoutMs }),
      ...(e.traceparent && { traceparent: e.traceparent }),
      ...(e.versions && { versions: e.versions }),
      ...(e.parentScope && { parentScope: e.parentScope }),
      ...(e.keyOrigin && { keyOrigin: e.keyOrigin }),
      ...(e.priority && { priority: e.priority }),
      ...(e.owner && { owner: e.owner }),
      ...(e.ancestorLimits && { ancestorLimits: e.ancestorLimits }),
      ...(graph.limits && { limits: graph.limits, isWaiting: true }),
      ...(e.parent && { parent: e.parent }),
      ...(graph.onFailure && { onFailure: graph.onFailure }),
      ...(graph.isFunction && newFunctionRun(graph.nodes[0]!, at)),
    }
    advance(state.run, at)
  },
  /** A signal was sent. It stays pending until its inputs are ready, and until `dueAt` if that is set. */
  signaled: reducer((node, e: NodeEvent & SizedValue & { dueAt?: number }) => {
    setStatus(node, 'pending', e.at, e)
    node.dueAt = e.dueAt ?? null
  }),
  timerFired: reducer((node, { at }: NodeEvent, run) => {
    node.dueAt = null
    if (node.status === 'retrying') startAction(run, node, at)
    else if (node.spec.type === 'timer') setStatus(node, 'triggered', at)
    // A signal that has a value was sent with a delay. One without a value has timed out.
    else if (node.spec.type === 'signal' && node.bytes === 0) {
      if (node.spec.onTimeout === 'fail')
        failOnTimeout(run, node.name, `the signal ${node.name} did not arrive in time`, at)
      else setStatus(node, 'skipped', at)
    }
  }),
  completed: reducer((node, e: NodeEvent & SizedValue & AttemptInfo) => {
    if (node.children) finishChildren(node, e, e.at)
    else setStatus(node, 'completed', e.at, e)
    if (node.spec.isTransaction) completeTransaction(node)
    rememberResult(node, e)
  }),
  /** An attempt failed. The task is retried at `dueAt`, or stuck if that is null. */
  failed: reducer((node, e: NodeEvent & AttemptInfo & AttemptFailure & { dueAt: number | null }, run) => {
    setStatus(node, e.dueAt === null ? 'stuck' : 'retrying', e.at)
    node.count++
    if (e.isDeferral) node.deferrals = (node.deferrals ?? 0) + 1
    // Retry as a suspect. Otherwise the next kills would be blamed on whichever suspect runs beside the task.
    node.losses = e.killedHost ? LOSSES_UNTIL_SUSPECT : 0
    node.dueAt = e.dueAt
    if (e.isResultLost) node.isResultLost = true
    else delete node.isResultLost
    recordError(run, node, e)
    rememberResult(node, e)
  }),
  /** A handler is still running long after its attempt has failed. */
  overdue: reducer((node, { host }: NodeEvent & AttemptInfo & { host: string }) => {
    node.overdueOn = host
    node.isUncertain = true
  }),
  progressed: reducer(
    (node, { value, bytes, reportedAt }: NodeEvent & AttemptInfo & SizedValue & { reportedAt: number }) => {
      node.progress = { value, bytes, at: reportedAt }
    },
  ),
  /** A task of a stopping run has ended without an outcome. `isDefinite` says that no worker ever had the attempt. */
  aborted: reducer((node, { at, node: number, isDefinite }: NodeEvent & AttemptInfo & { isDefinite?: true }, run) => {
    if (isDefinite) setMayHaveStarted(run, number, false)
    setStatus(node, 'cancelled', at)
    if (!isDefinite) node.isUncertain = true
  }),
  /** The message of a command was added to the outbox. */
  sent({ run }: RunEntityState, { node }: NodeEvent): void {
    run!.nodes[node]!.isSent = true
  },
  /** A message that had found no host has arrived, or a child has started after a refusal. */
  delivered: reducer((node, _: NodeEvent) => {
    node.hasNoWorker = false
    // Another item of a map may just have been refused.
    if (node.dueAt === null) delete node.children?.refusal
  }),
  /** A command or child has succeeded, but the run has no room for its result. */
  resultLost: reducer((node, e: NodeEvent & Partial<ChildEvent> & AttemptFailure, run) => {
    if (e.item === undefined) setStatus(node, 'stuck', e.at)
    else countCompleted(node, e.item)
    recordError(run, node, e)
    node.isResultLost = true
  }),
  /** The result of a step was moved to the bucket, to make room in the run. */
  offloaded({ run }: RunEntityState, { node, value, bytes }: NodeEvent & SizedValue): void {
    run!.nodes[node]!.value = value
    run!.nodes[node]!.bytes = bytes
  },
  resultsOffloaded: reducer((node, e: NodeEvent & { page: ValueKey; items: readonly number[]; bytes: number }) =>
    addPage(node.children!, e),
  ),
  childStarted({ run }: RunEntityState, { node, item }: ChildEvent): void {
    openChild(run!, run!.nodes[node]!, item)
  },
  childCompleted: reducer((node, e: ChildEvent & ChildResult) => {
    countCompleted(node, e.item)
    storeResult(node, e.item, e, e.at)
  }),
  /** `isExpected` is set if this run has cancelled the child. The step reports its first other failure. */
  childFailed: reducer((node, e: ChildEvent & ChildFailure, run) => {
    const children = node.children!
    const child = closeChild(children, e.item)
    children.failed.push(child)
    if (e.childStartedAt !== undefined) keepKeyOrigin(children, child, e.childStartedAt)
    if (e.needsUndo) children.uncertain = [...new Set(children.uncertain).add(e.item)]
    if (e.repeatedSteps) children.repeatedByRetry ??= `${e.repeatedSteps} of ${node.spec.target}/${e.child}`
    if (!e.isDefinite) node.isUncertain = true
    if (node.error === null && !e.isExpected) recordError(run, node, e)
  }),
  /** A child could not be built with the versions that this run requires. It is started again after a delay. */
  childRefused: reducer((node, { at, item, error }: ChildEvent & { error: string }) => {
    const children = node.children!
    const since = children.refusal?.since ?? at
    children.failed.push(closeChild(children, item))
    children.refusal = { error, since }
    // Waiting for as long as the refusals have lasted doubles the delay each time.
    node.dueAt = at + Math.min(Math.max(at - since, REFUSAL_DELAY_MS.min), REFUSAL_DELAY_MS.max)
  }),
  childStuck: reducer((node, e: ChildEvent & { report: StuckReport }, run) => storeReport(run, node, e.item, e.report)),
  childResumed: reducer((node, { item }: ChildEvent, run) => storeReport(run, node, item, null)),
  /** A report for the parent was added to the outbox. */
  stuckReported({ run }: RunEntityState, { report }: { report: StuckReport | null }): void {
    if (report === null) delete run!.reported
    else run!.reported = report
  },
  /** Retry messages for the next `count` children were added to the outbox. */
  childrenRetried({ run }: RunEntityState, { node, count }: NodeEvent & { count: number }): void {
    run!.nodes[node]!.children!.toRetry!.splice(0, count)
  },
  /** An operator has retried a step whose child was refused, and so accepts the present versions. */
  unpinned: reducer((node, _: NodeEvent) => {
    node.children!.isUnpinned = true
    delete node.children!.refusal
    node.dueAt = null
  }),
  /** Cancel or terminate messages for the next `count` children were added to the outbox. */
  childrenStopped({ run }: RunEntityState, { node, count }: NodeEvent & { count: number }): void {
    run!.nodes[node]!.children!.toStop.splice(0, count)
  },
  /** The task threw `SkipBranch`. */
  skipped: reducer((node, { at }: NodeEvent & AttemptInfo & { error?: string }) => setStatus(node, 'skipped', at)),
  reassigned: reducer((node, { at, wasLost }: NodeEvent & { error: string; wasLost: boolean }, run) => {
    if (node.number === FUNCTION_NODE) loseJob(run, run.function!, at)
    if (wasLost && node.notice !== 'interrupted') node.losses++
    if (wasLost && node.notice === 'suspected') node.crashes++
    delete node.notice
    delete node.overdueOn
    node.isUncertain = true
    node.hasNoWorker = false
    // The earlier copy may have used up its start, or the task has released its permits for lack of a worker.
    if (node.spec.limits !== undefined) setStatus(node, 'waiting', at)
  }),
  /** A worker is about to start the job as its only suspect. */
  suspected: reducer((node, _: NodeEvent & AttemptInfo) => {
    node.notice = 'suspected'
  }),
  /** A worker has aborted the job in order to shut down. */
  interrupted: reducer((node, _: NodeEvent & AttemptInfo) => {
    node.notice = 'interrupted'
  }),
  /** `isDefinite` says that no worker ever had the attempt. */
  noWorker: reducer((node, e: NodeEvent & { error: string; isDefinite?: true }, run) => {
    if (e.isDefinite) setMayHaveStarted(run, e.node, false)
    if (node.number === FUNCTION_NODE) loseJob(run, run.function!, e.at)
    node.hasNoWorker = true
    delete node.overdueOn
  }),
  /** A handler has succeeded, but the step cannot use its result. */
  discarded({ run }: RunEntityState, e: LateResultEvent): void {
    const node = run!.nodes[e.node]!
    rememberResult(node, e)
    node.hasLateResult = true
    if (e.isHandled) return
    const reopensRun = noteLateResult(run!, e.node, e.item)
    if (reopensRun) advance(run!, e.at)
  },
  /** With `inChildren`, the step keeps running, and its stuck children are retried. */
  retried: reducer((node, { at, inChildren }: NodeEvent & { inChildren?: true }, run) => {
    if (inChildren) retryChildren(run, node)
    else reset(node, at)
  }),
  overridden: reducer((node, e: NodeEvent & SizedValue, run) => {
    node.value = e.value
    node.bytes = e.bytes
    for (const each of dependentsOf(run, e.node)) {
      if (!isSafeToRetry(each)) continue
      reset(each, e.at)
      delete each.progress
    }
  }),
  restartedFromInput: reducer((restartInput, e: NodeEvent & SizedValue, run) => {
    setStatus(restartInput, 'triggered', e.at, e)
    restartInput.count++
    restartInput.execution = ++run.restarts
    reopen(run, e.at)
    for (const node of downstreamOf(run, e.node)) {
      node.execution = run.restarts
      reset(node, e.at)
      for (const field of ['startedAt', 'progress', 'children', 'isResultLost'] as const) delete node[field]
    }
  }),
  cancelRequested({ run }: RunEntityState, { at }: { at: number; error?: string }): void {
    stop(run!, { status: 'cancelled' }, at)
  },
  timedOut({ run }: RunEntityState, { at }: { at: number }): void {
    failOnTimeout(run!, '', 'the run exceeded its timeout', at)
  },
  terminated({ run }: RunEntityState, { at }: { at: number }): void {
    for (const node of nodesOf(run!)) {
      if (!isSettled(node)) setStatus(node, 'skipped', at)
      delete node.isInDoubt
      if (node.children) node.children.toStop = [...node.children.open]
    }
    setRunStatus(run!, 'terminated', at)
  },
}

function reducer<E extends NodeEvent>(change: (node: NodeState, event: E, run: RunState) => void) {
  return ({ run }: RunEntityState, event: E): void => {
    change(run!.nodes[event.node]!, event, run!)
    advance(run!, event.at)
  }
}

/** The children count as running from now on, so that a caller can wait for the result right after the retry. */
function retryChildren(run: RunState, node: NodeState): void {
  const children = node.children!
  const items = new Set(retryableItems(run, node))
  forgetStuck(children, (item) => items.has(item))
  for (const [item] of children.toRetry ?? []) items.add(item)
  children.toRetry = children.open.filter(([item]) => items.has(item))
}

/** A step that is not in doubt has written nothing, so it is being completed by an operator. */
function completeTransaction(node: NodeState): void {
  if (node.isInDoubt) delete node.isUncertain
  else node.isUncertain = true
  delete node.isInDoubt
}

function rememberResult(node: NodeState, { resultId }: AttemptInfo): void {
  if (resultId !== undefined) node.resultIds = [...(node.resultIds ?? []), resultId].slice(-RESULT_IDS_MAX)
}

function failOnTimeout(run: RunState, step: string, message: string, at: number): void {
  stop(run, { status: 'failed', error: { step, name: 'TimeoutError', code: 'DEADLINE_EXCEEDED', message } }, at)
}

function countCompleted({ children, dueAt }: NodeState, item: number): void {
  // A child's outcome can overtake the reply to its start.
  if (dueAt === null) delete children!.refusal
  children!.lastCompleted = closeChild(children!, item)
  children!.completed++
  if (children!.keyOrigins) children!.keyOrigins = children!.keyOrigins.filter(([each]) => each !== item)
  if (children!.uncertain) children!.uncertain = children!.uncertain.filter((each) => each !== item)
}

/** Makes a node start again. It keeps its progress and completed children, and what is known about its effects. */
function reset(node: NodeState, at: number): void {
  setStatus(node, 'pending', at, NO_VALUE)
  node.count = 0
  delete node.deferrals
  node.losses = 0
}
