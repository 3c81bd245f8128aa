/**
 * The state of a workflow run, and the reducers that apply its events. The semantics follow Flipkart's Flux.
 *
 * A *node* is a task, signal, timer or replay input of the graph. A *job* is one attempt of a task. A *sidelined* task
 * has failed permanently and awaits repair. A *replay* sets a replay input, and reruns its task and everything
 * downstream, like a reset in Temporal.
 *
 * No task queue is stored. The tasks to dispatch are exactly the nodes whose status is 'running', so a commit cannot
 * record a result and lose the tasks that this result unblocks.
 */

import type { Listing } from '../entity/definition.js'
import { encode } from '../entity/values.js'
import { type Graph, isEdge, type NodeInput, type NodeSpec, nodeNames } from './graph.js'
import type { RunStatus, SignalStatus, TaskFailure, TaskStatus } from './types.js'

/**
 * The limit on the total size of a run's input, graph and values. The next two constants limit the total size of its
 * error messages and stack traces. Together they keep a run's state within one row.
 */
export const VALUES_BYTES_MAX = 512 * 1024
const ERRORS_LENGTH_MAX = 30_000
const FAILURES_BYTES_MAX = 32 * 1024
/**
 * A job that was lost with its host this many times becomes a *suspect*: it may be the cause of the crashes. A worker
 * runs one suspect at a time, to tell the cause from the jobs that only ran beside it.
 */
export const LOSSES_UNTIL_SUSPECT = 2

export interface NodeState {
  readonly spec: NodeSpec
  readonly name: string
  status: TaskStatus | SignalStatus
  updatedAt: number
  /** The number of the last replay that reset this node, or 0. */
  execution: number
  /**
   * Incremented whenever the task becomes 'running'. Distinguishes the current job's report from those of earlier jobs.
   */
  jobNumber: number
  /** For a task, the number of failed attempts. For a replay input, the number of replays. */
  count: number
  /** How often the current job was lost with a host. `crashes` counts only the times that it was running as a suspect. */
  losses: number
  crashes: number
  /** What a worker has reported about the job since it was last dispatched. */
  notice?: 'suspected' | 'interrupted'
  /** The task is ready, but no host has its code. */
  hasNoWorker: boolean
  dueAt: number | null
  value: unknown
  /** The encoded size of `value`, or 0 if the node has no value. */
  bytes: number
  error: string | null
  failure?: TaskFailure
}

export interface RunState {
  readonly version: number
  readonly input: unknown
  readonly fairnessKey: string
  readonly startedAt: number
  /** The encoded size of the input and the graph. */
  readonly bytes: number
  readonly nodes: readonly NodeState[]
  readonly result: NodeInput
  status: RunStatus
  updatedAt: number
  replays: number
  readonly onFailure?: 'fail'
}

/** The state of the entity that holds a run. It is empty until the run is started. */
export interface RunEntityState {
  run?: RunState
}

interface NodeEvent {
  readonly at: number
  readonly node: number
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
}

interface AttemptInfo {
  readonly host?: string
  readonly durationMs?: number
}

export const reducers = {
  started(state: RunEntityState, e: { at: number; graph: Graph; fairnessKey: string } & SizedValue): void {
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
      replays: 0,
      ...(graph.onFailure && { onFailure: graph.onFailure }),
    }
    advance(state.run, at)
  },
  /** A signal was sent. If `dueAt` is set, the signal stays pending until then. */
  signaled: reducer((node, e: NodeEvent & SizedValue & { dueAt?: number }) => {
    setStatus(node, e.dueAt === undefined ? 'triggered' : 'pending', e.at, e)
    node.dueAt = e.dueAt ?? null
  }),
  timerFired: reducer((node, { at }: NodeEvent) => {
    if (node.status === 'retrying') startJob(node, at)
    // A signal that has a value was sent with a delay. One without a value has timed out.
    else setStatus(node, node.spec.type === 'timer' || node.bytes > 0 ? 'triggered' : 'skipped', at)
  }),
  completed: reducer((node, e: NodeEvent & SizedValue & AttemptInfo) => setStatus(node, 'completed', e.at, e)),
  /** An attempt failed. The task is retried at `dueAt`, or sidelined if that is null. */
  failed: reducer((node, e: NodeEvent & AttemptInfo & AttemptFailure & { dueAt: number | null }, { nodes }) => {
    setStatus(node, e.dueAt === null ? 'sidelined' : 'retrying', e.at)
    node.count++
    // Retry as a suspect. Otherwise the next kills would be blamed on whichever suspect runs beside the task.
    node.losses = e.killedHost ? LOSSES_UNTIL_SUSPECT : 0
    node.dueAt = e.dueAt
    node.error = e.error.slice(0, ERRORS_LENGTH_MAX / nodes.length).toWellFormed()
    if (e.failure === undefined) return
    const failures = [e.failure, ...nodes.flatMap(({ failure }) => failure ?? [])]
    if (encode(failures).length <= FAILURES_BYTES_MAX) node.failure = e.failure
  }),
  /** The task threw `SkipBranch`. */
  skipped: reducer((node, { at }: NodeEvent & AttemptInfo & { error?: string }) => setStatus(node, 'skipped', at)),
  reassigned: reducer((node, { wasLost }: NodeEvent & { error: string; wasLost: boolean }) => {
    if (wasLost && node.notice !== 'interrupted') node.losses++
    if (wasLost && node.notice === 'suspected') node.crashes++
    delete node.notice
    node.hasNoWorker = false
  }),
  /** A worker is about to start the job as its only suspect. */
  suspected: reducer((node, _: NodeEvent & AttemptInfo) => {
    node.notice = 'suspected'
  }),
  /** A worker has aborted the job in order to shut down. */
  interrupted: reducer((node, _: NodeEvent & AttemptInfo) => {
    node.notice = 'interrupted'
  }),
  noWorker: reducer((node, _: NodeEvent & { error: string }) => {
    node.hasNoWorker = true
  }),
  /** A result arrived too late. It appears in the history and changes nothing. */
  discarded(
    _state: RunEntityState,
    _: NodeEvent & AttemptInfo & { execution: number; value: unknown; error: string },
  ): void {},
  retried: reducer((node, { at }: NodeEvent) => reset(node, at)),
  overridden: reducer((node, e: NodeEvent & SizedValue, run) => {
    node.value = e.value
    node.bytes = e.bytes
    for (const each of dependentTasks(run, e.node)) if (hasFailed(each)) reset(each, e.at)
  }),
  replayed: reducer((replayInput, e: NodeEvent & SizedValue, run) => {
    setStatus(replayInput, 'triggered', e.at, e)
    replayInput.count++
    replayInput.execution = ++run.replays
    for (const node of run.nodes) {
      if (!node.spec.inputs.some((input) => isEdge(input) && run.nodes[input.node]!.execution === run.replays)) continue
      node.execution = run.replays
      reset(node, e.at)
    }
  }),
  terminated({ run }: RunEntityState, { at }: { at: number }): void {
    for (const node of run!.nodes) if (!isSettled(node)) setStatus(node, 'skipped', at)
    setRunStatus(run!, 'terminated', at)
  },
}

function reducer<E extends NodeEvent>(change: (node: NodeState, event: E, run: RunState) => void) {
  return ({ run }: RunEntityState, event: E): void => {
    change(run!.nodes[event.node]!, event, run!)
    advance(run!, event.at)
  }
}

/**
 * Starts or skips every pending node whose inputs allow it, and updates the run's status. One pass is enough, because
 * nodes are in topological order.
 */
function advance(run: RunState, at: number): void {
  if (run.onFailure && run.nodes.some(({ status }) => status === 'sidelined')) {
    for (const node of run.nodes) if (!isSettled(node) && node.status !== 'sidelined') setStatus(node, 'skipped', at)
    return setRunStatus(run, 'failed', at)
  }
  let isOpen = false
  let isStuck = false
  for (const node of run.nodes) {
    const { type, ms } = node.spec
    const isWaiting = node.status === 'pending' && (type === 'task' || (type === 'timer' && node.dueAt === null))
    const inputs = isWaiting ? readiness(run, node.spec.inputs) : 'missing'
    if (inputs === 'skipped') setStatus(node, 'skipped', at)
    else if (inputs === 'ready' && type === 'timer') node.dueAt = at + ms!
    else if (inputs === 'ready') startJob(node, at)
    isOpen ||= (type === 'task' || type === 'timer') && !isSettled(node)
    isStuck ||= node.status === 'sidelined' || node.hasNoWorker
  }
  isOpen ||= readiness(run, [run.result]) === 'missing'
  const status = isStuck ? 'stuck' : isOpen ? 'running' : 'completed'
  if (status !== run.status) setRunStatus(run, status, at)
}

function setRunStatus(run: RunState, status: RunStatus, at: number): void {
  run.status = status
  run.updatedAt = at
}

/**
 * Whether a node with these inputs can start. Plain values are always ready, and replay inputs are ignored. The node is
 * skipped if a required input was skipped, or if all of its inputs were.
 */
function readiness({ nodes }: RunState, inputs: readonly NodeInput[]): 'ready' | 'missing' | 'skipped' {
  let [ready, missing, skipped] = [0, 0, 0]
  for (const input of inputs) {
    const source = isEdge(input) ? nodes[input.node]! : null
    if (source?.spec.type === 'replay') continue
    if (source !== null && !isSettled(source)) missing++
    else if (source?.status !== 'skipped') ready++
    else if ('optional' in input) skipped++
    else return 'skipped'
  }
  if (missing > 0) return 'missing'
  return skipped > 0 && ready === 0 ? 'skipped' : 'ready'
}

function newNode(spec: NodeSpec, name: string, updatedAt: number): NodeState {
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
    dueAt: spec.type === 'signal' && spec.ms !== undefined ? updatedAt + spec.ms : null,
    value: undefined,
    bytes: 0,
    error: null,
  }
}

function setStatus(
  node: NodeState,
  status: NodeState['status'],
  at: number,
  { value, bytes }: SizedValue = node,
): void {
  node.status = status
  node.updatedAt = at
  node.value = value
  node.bytes = bytes
  node.dueAt = null
  node.hasNoWorker = false
  delete node.notice
  if (status === 'running') return
  node.error = null
  delete node.failure
}

function startJob(node: NodeState, at: number): void {
  setStatus(node, 'running', at)
  node.jobNumber++
  node.crashes = 0
}

function reset(node: NodeState, at: number): void {
  setStatus(node, 'pending', at, { value: undefined, bytes: 0 })
  node.count = 0
  node.losses = 0
}

export function isSettled({ status }: NodeState): boolean {
  return status === 'completed' || status === 'triggered' || status === 'skipped'
}

export function hasFailed({ status }: NodeState): boolean {
  return status === 'retrying' || status === 'sidelined'
}

export function isFinished(status: string): boolean {
  return status !== 'running' && status !== 'stuck'
}

/** The tasks that have this node as an input. */
export function dependentTasks({ nodes }: RunState, node: number): NodeState[] {
  return nodes.filter(({ spec }) => spec.type === 'task' && spec.inputs.some((it) => isEdge(it) && it.node === node))
}

export function inputValue({ nodes }: RunState, input: NodeInput): unknown {
  return isEdge(input) ? nodes[input.node]!.value : input.value
}

/** The index status of an id that received a call but was never started. Retention deletes it like a finished run. */
export const ABSENT = 'absent'

/** Describes how a run appears in its shard's indexes and counters. */
export function listingOf({ run }: RunEntityState, createdMs: number): Listing {
  if (run === undefined) return { status: ABSENT, updatedAt: createdMs, busyKey: null, tags: () => [] }
  const { status, updatedAt, fairnessKey, nodes } = run
  const requiredTasks = () => new Set(nodes.filter(({ spec }) => spec.type === 'task').map(({ spec }) => spec.target))
  const busyKey = nodes.some((node) => node.status === 'running') ? fairnessKey : null
  return { status, updatedAt, busyKey, tags: isFinished(status) ? () => [] : requiredTasks }
}
