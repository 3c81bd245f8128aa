/**
 * The state of a workflow run. The semantics follow Flipkart's Flux.
 *
 * A *node* is a step of the graph. A *job* is one attempt of a task. A *stuck* task
 * has failed permanently and awaits repair. A *restart* sets a restart input, and restarts its task and everything
 * downstream, like a reset in Temporal.
 *
 * No task queue is stored. The tasks to dispatch are exactly the nodes whose status is 'running', so a commit cannot
 * record a result and lose the tasks that this result unblocks.
 */

import type { Listing } from '../entity/definition.js'
import { encode } from '../entity/values.js'
import type { Grant, LimitSpec, Position } from '../limit/protocol.js'
import type { Priority } from '../limit/types.js'
import type { KeyOrigin, ParentLink, StuckReport } from './child-protocol.js'
import { shrinkFailure, toStepError } from './failure.js'
import { isAction, isEdge, type NodeInput, type NodeSpec } from './graph.js'
import type { ValueKey } from './large-values.js'
import type { RunStatus, SignalStatus, StepError, StuckCause, TaskFailure, TaskStatus } from './types.js'
import type { Versions } from './versions.js'

/**
 * The limit on the total size of a run's input, graph and values. The next two constants limit the total size of its
 * error messages and stack traces. Together they keep a run's state within one row.
 */
export const VALUES_BYTES_MAX = 512 * 1024
const ERRORS_LENGTH_MAX = 30_000
const FAILURES_BYTES_MAX = 32 * 1024
/**
 * A job that was lost with its host this many times becomes a *suspect*: it may be the cause of the crashes. A worker
 * starts with one suspect at a time, to tell the cause from the jobs that only ran beside it.
 */
export const LOSSES_UNTIL_SUSPECT = 2

export interface NodeState {
  readonly spec: NodeSpec
  readonly name: string
  /** Missing in a graph, whose nodes are stored as an array. */
  readonly number?: number
  status: TaskStatus | SignalStatus
  updatedAt: number
  /** When the node's inputs became ready, and its limits first allowed it to start. */
  startedAt?: number
  /** The number of the last restart that reset this node, or 0. For a function, the number of restarts in its round. */
  execution: number
  /**
   * Incremented whenever the node becomes 'running'. Distinguishes the current job's report from those of earlier jobs.
   */
  jobNumber: number
  /** For a task, the number of failed attempts. For a restart input, the number of restarts. */
  count: number
  /** How many of the failed attempts threw `RetryAfter`, and do not count toward `maxAttempts`. */
  deferrals?: number
  /** How often the current job was lost with a host. `crashes` counts only the times that it was running as a suspect. */
  losses: number
  crashes: number
  /** What a worker has reported about the job since it was last dispatched. */
  notice?: 'suspected' | 'interrupted'
  /** The node is ready, but no host has its task, or accepts its message. */
  hasNoWorker: boolean
  dueAt: number | null
  value: unknown
  /** The encoded size of `value`, or 0 if the node has no value. */
  bytes: number
  error: string | null
  failure?: TaskFailure
  /** Some attempt has ended without a result, and may have had an effect nevertheless. */
  isUncertain?: true
  /** The work has succeeded, but its result did not fit into the run. A retry would repeat the effect. */
  isResultLost?: true
  /** A compensation is stuck because only an operator can find out whether there is anything to undo. */
  awaitsDecision?: true
  /** The host on which the handler is still running, long after its attempt has failed. The run waits for it. */
  overdueOn?: string
  /**
   * A handler of this task, or of a task in one of the step's children, has succeeded, but its result was not used. Its
   * effect may be unwanted, or a second one.
   */
  hasLateResult?: true
  /** The step that this compensation undoes had a late result when the compensation had already been decided. */
  missedLateResult?: true
  /** For a map that compensates another, the items that had those late results. */
  lateItems?: number[]
  /** Identifies the last few results that were reported, once the task may have had more than one. */
  resultIds?: string[]
  /** The message of a command is in the outbox. */
  isSent?: true
  progress?: Progress
  writer?: OutputWriter
  children?: Children
  /**
   * For a step of a workflow function that has ended: whether its outcome is waiting for a turn, has been delivered, or
   * is a failure that the function does not catch.
   */
  delivery?: 'ready' | 'delivered' | 'uncaught'
  /** The function has returned without receiving the outcome. */
  wasAbandoned?: true
  /** See `StoredOutcome.entry`. */
  outcomeEntry?: number
  /** The step whose outcome the function had just received when it asked for this one. */
  readonly askedAfter?: string
  /** When the function asked for this step. It is stored only for a step with limits, as the age of their numbers. */
  readonly askedAt?: number
  /** The encoded size of `spec`, if `RunState.bytes` does not include it. */
  readonly specBytes?: number
  /** The size of the value, if it has moved to a row of the journal. */
  spilledBytes?: number
  /** A transaction step may have committed. Whatever its status, it has no outcome until the run knows. */
  isInDoubt?: true
  /** Whether the intent row of a step that is in doubt exists. Without this field, the step has no result row either. */
  intent?: 'open' | 'closed'
}

/** The call of a handler whose chunks are a step's output. `revision` is that of the commit that has admitted it. */
export interface OutputWriter {
  readonly host: string
  readonly serial: number
  readonly jobNumber: number
  readonly revision: number
}

/** The last checkpoint of a task. `at` is the cluster time at which the task reported it. */
export interface Progress extends SizedValue {
  readonly at: number
}

/** A child run: the index of its item, and the `jobNumber` under which it was started. */
export type Child = readonly [item: number, attempt: number]

/** The last report of an open child that is stuck. */
export type StuckChild = readonly [
  item: number,
  repair: StuckReport['repair'],
  phase: StuckReport['phase'],
  cause?: StuckCause,
]

/** The progress of a child or map node. Apart from `results`, its size is bounded by the node's concurrency. */
export interface Children {
  /** The number of items. */
  total: number
  /** The first item that has never been started. Each earlier one is open, failed or completed. */
  next: number
  completed: number
  readonly open: Child[]
  /** The children that have ended without a result. A retry starts their items again. */
  readonly failed: Child[]
  /** The items whose child may have had an effect before it failed, and had no compensations of its own. */
  uncertain?: number[]
  /** For those items, the child whose idempotency keys a retry takes over. */
  keyOrigins?: (readonly [...Child, startedAt: number])[]
  /** Describes the effects of a failed child that a retry would repeat. Such a retry must be forced. */
  repeatedByRetry?: string
  /** For a map that compensates another, that map's uncertain items. They are handled after all others. */
  deferred?: number[]
  /** The open children that have yet to be sent a cancel or terminate message. */
  toStop: Child[]
  /** It is missing rather than empty. */
  stuck?: readonly StuckChild[]
  /** The open children that have yet to be told of an operator's retry. */
  toRetry?: Child[]
  lastCompleted?: Child
  /** Why the last child could not start with the required versions, and since when that has been so. */
  refusal?: { readonly error: string; readonly since: number }
  /** An operator has allowed the children to use other versions than those that the run started with. */
  isUnpinned?: true
  /** The results of a map by item. `bytes` is their encoded size. */
  results: unknown[]
  bytes: number
  /** Set once the results of a map are too large for the run: the size of those that are stored apart. */
  largeBytes?: number
  /** The newest `ResultPage`. The results in it and in earlier pages are undefined in `results`. */
  lastPage?: ValueKey
}

/** A permit that a run has requested, and has not released yet. */
export interface Permit {
  /** Unique within the run. */
  readonly serial: number
  /** The id of the limiter. */
  readonly limit: string
  /** The attempt that the permit is for. Both are missing if it is for the run as a whole. */
  readonly node?: number
  readonly jobNumber?: number
  position?: Position
  grant?: Grant
  mayHaveStarted?: boolean
  /** The work is known to have begun. This is tracked only if the limit has a rate. */
  hasStarted?: true
}

/** Why a run is stopping its steps and compensating them, or has done so. */
export type Stop = { readonly status: 'cancelled' } | { readonly status: 'failed'; readonly error: StepError }

/** The number of the node that runs a workflow function. It is a task that adds the other nodes. */
export const FUNCTION_NODE = 0

/** How a function has ended: with its result, with the input of its next round, or with a deliberate error. */
export type Ending = SizedValue &
  ({ readonly type: 'returned' | 'continued' } | { readonly type: 'failed'; readonly error: StepError })

/** Identifies one call of a function's job on a worker. `sequence` is that of its last recorded report. */
export interface FunctionJobId {
  readonly host: string
  readonly serial: number
  readonly sequence: number
}

export interface QueuedSignal extends SizedValue {
  readonly name: string
}

/** The hashes of a signal's idempotency key and of its data. */
export type SignalKey = readonly [key: string, data: number]

/** What the run of a workflow function has besides its nodes. */
export interface FunctionState {
  /** How often the function has continued as new. Each round has its own journal, whose length is `entries`. */
  round: number
  entries: number
  /** A restart has withdrawn the first turn, and the function has not been called again yet. */
  startsOver?: true
  /** Step numbers are never reused. */
  nextNumber: number
  /** The steps whose outcomes the function has yet to receive, in the order in which they ended. */
  ready: number[]
  /** Incremented whenever there is new work for the function's job. */
  wakeups: number
  /** The job that may append to the journal and run inline steps, from its first report until its end. */
  job?: FunctionJobId
  /** Set once the function has returned. The run then waits for the steps that are still open. */
  ending?: Ending
  /** The unread signals, oldest first. */
  readonly signals: QueuedSignal[]
  signalKeys?: SignalKey[]
  /** The first step that may have had an effect, and has left the state without being undone. */
  firstEffect?: string
}

export interface RunState {
  version: number
  readonly input: unknown
  readonly fairnessKey: string
  readonly startedAt: number
  /** The encoded size of the input and the graph. */
  readonly bytes: number
  /** The nodes by number. Use `nodesOf` to iterate over them, and `numberOf` to find the number of one. */
  nodes: Record<number, NodeState>
  readonly result: NodeInput
  status: RunStatus
  updatedAt: number
  /** The number of restarts. */
  restarts: number
  readonly onFailure?: 'fail'
  /** When the run times out. */
  deadline?: number
  readonly parent?: ParentLink
  /** The W3C trace context of the run's start, which its tasks and messages continue. */
  readonly traceparent?: string
  /** For a run that can have children: the newest tasks and workflows that were hosted when its root started. */
  readonly versions?: Versions
  /** See `ChildOptions.keyOrigin`. */
  readonly keyOrigin?: KeyOrigin
  /** Set if the run is that of a workflow function. */
  readonly function?: FunctionState
  /** The run may have rows of output. */
  hasOutput?: true
  /** See `ValueOwner`. */
  readonly parentScope?: ValueKey
  stop?: Stop
  readonly priority?: Priority
  /** See `SchedulingOptions.owner`. */
  readonly owner?: string
  /** The limits of the run as a whole. No step starts while the run `isWaiting` for their permits. */
  readonly limits?: readonly LimitSpec[]
  isWaiting?: true
  /** See `ChildOptions.ancestorLimits`. */
  readonly ancestorLimits?: readonly string[]
  permits?: Permit[]
  /** The serial of the last permit that was requested. */
  permitSerial?: number
  /** The last report to the parent, if it said that this run is stuck. */
  reported?: StuckReport
}

/** The state of the entity that holds a run. It is empty until the run is started. */
export interface RunEntityState {
  run?: RunState
}

export interface SizedValue {
  readonly value: unknown
  readonly bytes: number
}

export interface AttemptFailure {
  readonly error: string
  readonly failure?: TaskFailure
  /** The watchdog killed the host because of this attempt. */
  readonly killedHost?: true
  /** See `NodeState.deferrals`. */
  readonly isDeferral?: true
  /** The handler has succeeded, but its result cannot be stored. */
  readonly isResultLost?: true
  /** The attempt is known to have had no effect. */
  readonly isDefinite?: boolean
}

export function newNode(spec: NodeSpec, name: string, updatedAt: number): NodeState {
  return {
    spec,
    name,
    status: 'pending',
    updatedAt,
    execution: 0,
    jobNumber: 0,
    count: 0,
    losses: 0,
    crashes: 0,
    hasNoWorker: false,
    dueAt: null,
    value: undefined,
    bytes: 0,
    error: null,
  }
}

/** Returns a run's nodes in the order of their numbers. */
export function nodesOf({ nodes }: RunState): readonly NodeState[] {
  return Array.isArray(nodes) ? nodes : Object.values(nodes)
}

export function numberOf(run: RunState, node: NodeState): number {
  return node.number ?? nodesOf(run).indexOf(node)
}

/** Returns the number of the first node that matches, or -1. */
export function findNumber(run: RunState, matches: (node: NodeState) => boolean): number {
  const node = nodesOf(run).find(matches)
  return node === undefined ? -1 : numberOf(run, node)
}

export function setRunStatus(run: RunState, status: RunStatus, at: number): void {
  if (run.status === status) return
  run.status = status
  run.updatedAt = at
}

/** Prepares a run that may have completed for more work. */
export function reopen(run: RunState, at: number): void {
  if (run.status !== 'completed') return
  if (run.limits !== undefined) run.isWaiting = true
  // The time during which the run was completed does not count toward its timeout.
  if (run.deadline !== undefined) run.deadline += at - run.updatedAt
}

export function setStatus(
  node: NodeState,
  status: NodeState['status'],
  at: number,
  { value, bytes }: SizedValue = node,
): void {
  node.status = status
  node.updatedAt = at
  // No step can use the result of a compensation, so only the history has it. A run that is full can thus be undone.
  if (node.spec.compensates === undefined) {
    node.value = value
    node.bytes = bytes
  }
  node.dueAt = null
  node.hasNoWorker = false
  delete node.notice
  delete node.overdueOn
  if (status !== 'pending' && status !== 'completed' && status !== 'skipped') return
  node.error = null
  delete node.failure
  if (status !== 'pending') delete node.progress
}

/** Stores why an attempt failed, within the run's limits for errors. */
export function recordError(run: RunState, node: NodeState, { error, failure, isDefinite }: AttemptFailure): void {
  node.error = error.slice(0, ERRORS_LENGTH_MAX / nodesOf(run).length).toWellFormed()
  if (!isDefinite) node.isUncertain = true
  delete node.failure
  if (failure === undefined) return
  const failures = [failure, ...nodesOf(run).flatMap((each) => each.failure ?? [])]
  if (encode(failures).length <= FAILURES_BYTES_MAX) node.failure = failure
  // The steps after a catch may branch on the name or the code.
  else if (isCaught(run, node)) node.failure = shrinkFailure(failure, nodesOf(run).length)
}

/** Leaves a compensation to an operator, because a guess would either refund what was never charged, or keep what was. */
export function awaitDecision(
  run: RunState,
  node: NodeState,
  at: number,
  { finding = 'may have taken effect', items }: { finding?: string; items?: readonly number[] } = {},
): void {
  const advice = `retry ${node.name} by name to undo it, or complete ${node.name} if there is nothing to undo`
  const error = `${run.nodes[node.spec.compensates!]!.name} ${finding}; ${advice}`
  setStatus(node, 'stuck', at)
  recordError(run, node, { error: items ? `${error} (item indexes: ${items.join(', ')})` : error, isDefinite: true })
  node.awaitsDecision = true
}

export function stepErrorOf({ name, error, failure }: NodeState): StepError {
  return toStepError(name, failure ?? { name: 'Error', message: error ?? '' })
}

export function isCaught(run: RunState, node: NodeState): boolean {
  const { nodes } = run
  // The function decides once it has received the failure.
  if (run.function !== undefined) return node.number !== FUNCTION_NODE
  return nodesOf(run).some(
    ({ spec }) => spec.type === 'catch' && spec.inputs.some((it) => isEdge(it) && nodes[it.node] === node),
  )
}

export function hasCompensation(run: RunState, node: NodeState): boolean {
  const number = numberOf(run, node)
  return nodesOf(run).some(({ spec }) => spec.compensates === number)
}

/** Whether the run's output may have chunks of a step, or links to those of its children. */
export function mayHaveOutput({ hasOutput }: RunState, { writer, children }: NodeState): boolean {
  return writer !== undefined || (hasOutput === true && children !== undefined)
}

/** Whether the run wants this node to end as soon as possible. */
export function isStopping(run: RunState, { spec }: NodeState): boolean {
  return run.stop !== undefined && spec.compensates === undefined
}

export function hasValue({ status }: NodeState): boolean {
  return status === 'completed' || status === 'triggered'
}

export function isSettled(node: NodeState): boolean {
  if (node.isInDoubt) return false
  return hasValue(node) || node.status === 'skipped' || node.status === 'failed' || node.status === 'cancelled'
}

/** Whether the attempt of a transaction step has ended, and the owner has yet to find out if it has committed. */
export function awaitsResolution({ isInDoubt, status }: NodeState): boolean {
  return isInDoubt === true && status !== 'running'
}

export function isRunningTask({ status, spec }: NodeState): boolean {
  return status === 'running' && spec.type === 'task'
}

/** Whether a node has failed and can be repaired. */
export function hasFailed({ status }: NodeState): boolean {
  return status === 'retrying' || status === 'stuck'
}

/** Whether a step is waiting for a host that can build its next child with the required versions. */
export function isRefused({ status, children }: NodeState): boolean {
  return status === 'running' && children?.refusal !== undefined
}

/** Whether a node is restarted by a repair that does not name it. */
export function isSafeToRetry(node: NodeState): boolean {
  return hasFailed(node) && !node.isResultLost && !node.awaitsDecision && retryWarningOf(node) === undefined
}

/** Says what a retry of a failed node would do for the second time, if anything. */
export function retryWarningOf(node: NodeState): string | undefined {
  const repeated = hasFailed(node) ? node.children?.repeatedByRetry : undefined
  return repeated && `retrying ${node.name} would repeat ${repeated}, which may have taken effect and was not undone`
}

export function isFinished(status: string): boolean {
  return status !== 'running' && status !== 'stuck'
}

/** The actions that have this node as an input. */
export function dependentsOf(run: RunState, node: number): NodeState[] {
  return nodesOf(run).filter(({ spec }) => isAction(spec) && spec.inputs.some((it) => isEdge(it) && it.node === node))
}

/** Whether the value of a node goes into the message of a command, which cannot carry a `LargeValue`. */
export function feedsCommand(run: RunState, node: NodeState): boolean {
  return dependentsOf(run, numberOf(run, node)).some(({ spec }) => spec.type === 'command')
}

/** Whether a map has all its results, and completes once those that the run still holds are stored with the others. */
export function awaitsLastPage({ status, children }: NodeState): boolean {
  if (status !== 'running' || children?.largeBytes === undefined) return false
  return children.completed === children.total && children.bytes > 0
}

/** The nodes that depend on this one, directly or indirectly. */
export function downstreamOf(run: RunState, origin: number): NodeState[] {
  const nodes = nodesOf(run)
  const reached = new Set([origin])
  return nodes.filter(({ spec }, at) => spec.inputs.some((it) => isEdge(it) && reached.has(it.node)) && reached.add(at))
}

/** Returns the step that the workflow returns, if it has ended without the value that the result requires. */
export function missingResultOf({ nodes, result }: RunState): NodeState | null {
  const source = isEdge(result) && !result.optional ? nodes[result.node]! : null
  return source !== null && isSettled(source) && !hasValue(source) ? source : null
}

export function inputValues(run: RunState, { spec }: NodeState): unknown[] {
  return spec.inputs.filter((input) => !('after' in input)).map((input) => inputValue(run, input))
}

export function inputValue({ nodes }: RunState, input: NodeInput): unknown {
  return isEdge(input) ? nodes[input.node]!.value : input.value
}

/** The index status of an id that received a call but was never started. Retention deletes it like a finished run. */
export const ABSENT = 'absent'

/** Describes how a run appears in its shard's indexes and counters. */
export function listingOf({ run }: RunEntityState, createdMs: number): Listing {
  if (run === undefined) return { status: ABSENT, updatedAt: createdMs, busyKey: null, tags: () => [] }
  const { status, updatedAt, fairnessKey } = run
  const nodes = nodesOf(run)
  const requiredTasks = () => new Set(nodes.filter(({ spec }) => spec.type === 'task').map(({ spec }) => spec.target))
  const isBusy = nodes.some((node) => isRunningTask(node) || awaitsLastPage(node) || awaitsResolution(node))
  const busyKey = isBusy ? fairnessKey : null
  if (isFinished(status)) return { status, updatedAt, busyKey, tags: () => [] }
  if (run.function === undefined) return { status, updatedAt, busyKey, tags: requiredTasks }
  const openTasks = nodes.filter((node) => node.spec.type === 'task' && !isSettled(node))
  const tags = new Set(openTasks.map(({ spec }) => spec.target))
  return { status, updatedAt, busyKey, tags: () => tags, tagsKey: [...tags].join() }
}
