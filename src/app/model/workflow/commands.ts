/**
 * The commands of a workflow run: start, signal, and the repair operations. Each validates its request against the
 * run's state and then emits events for the reducers in reducers.ts.
 *
 * Rejection messages never quote a stored value, because the caller may lack the permission to read it.
 */

import { expectArgument, formatArgument } from '../../../common/base/arguments.js'
import { HoldfastError } from '../../../common/base/errors.js'
import { HandlerContext } from '../entity/context.js'
import { expectId, INTERNAL_CALLER } from '../entity/definition.js'
import { isEqualValue } from '../entity/equality.js'
import { appLimits } from '../entity/limits.js'
import { RejectedError } from '../entity/outcome.js'
import type { Context } from '../entity/types.js'
import { encode, encodeChecked } from '../entity/values.js'
import { expectPriority } from '../limit/priority.js'
import { CHILD_ID_PREFIX, type ParentLink } from './child-protocol.js'
import { compensationChangedBy } from './compensation.js'
import type { Edge, Graph } from './graph.js'
import { resetOf } from './output-events.js'
import { inAcquisitionOrder, permitBytesOf, selfDeadlock } from './permit-state.js'
import type { reducers } from './reducers.js'
import {
  dependentsOf,
  downstreamOf,
  FUNCTION_NODE,
  hasCompensation,
  hasFailed,
  isFinished,
  isRefused,
  isSafeToRetry,
  type NodeState,
  nodesOf,
  numberOf,
  type RunEntityState,
  type RunState,
  retryWarningOf,
  type SizedValue,
  VALUES_BYTES_MAX,
} from './run.js'
import { descendantCauseOf, retryableItems, stuckChildren } from './stuck.js'

export type RunContext = Context<RunEntityState, typeof reducers>

/** A graph that has been validated, with the fields of `RunState` that depend on how it was started. */
export interface BuiltGraph {
  readonly graph: Graph
  readonly versions: RunState['versions']
  readonly keyOrigin?: RunState['keyOrigin']
  readonly priority?: RunState['priority']
  readonly owner?: string | null | undefined
  readonly ancestorLimits?: RunState['ancestorLimits']
  readonly parentScope?: RunState['parentScope']
}

const RESTARTS_MAX = 5
const DEPTH_MAX = 16
const ACTION_TYPES = ['task', 'step', 'command', 'child', 'map'] as const
const NAMES_SHOWN = 20
/** The latest time for which a signal can be scheduled: about the year 3000. */
const TIME_MS_MAX = 32e12

/**
 * Starts the run, or does nothing if it was already started with an equal input. `build` supplies the graph, and is
 * called only for a new run.
 */
export function start(
  ctx: RunContext,
  input: unknown,
  fairnessKey: string,
  build: () => BuiltGraph,
  parent?: ParentLink,
): void {
  if (ctx.id.startsWith(CHILD_ID_PREFIX) !== (parent !== undefined))
    throw rejection(
      'RESERVED_ID',
      `ids that start with ${CHILD_ID_PREFIX} belong to child runs; use another id than ${ctx.id}`,
    )
  if (ctx.state.run !== undefined) {
    if (isEqualValue(ctx.state.run.input, input) && isEqualValue(ctx.state.run.parent, parent)) return
    const problem = `run ${ctx.id} was already started with an input other than ${formatArgument(input)}`
    throw rejection('ALREADY_STARTED', `${problem}; use another id`)
  }
  if (fairnessKey !== '') expectId('fairnessKey', fairnessKey)
  const { graph, versions, keyOrigin, parentScope, priority, owner, ancestorLimits } = build()
  expectPriority(priority)
  const blocked = inAcquisitionOrder(graph.limits, fairnessKey).find(({ id }) => ancestorLimits?.includes(id))
  if (blocked !== undefined) throw rejection('LIMIT_DEADLOCK', selfDeadlock('the child run', blocked.id).message)
  const stored = [graph, input, ...(versions ? [versions] : []), ...(ancestorLimits ?? [])]
  const permitBytes = graph.nodes.reduce((sum, spec) => sum + permitBytesOf(spec, fairnessKey), 0)
  const bytes = sizeOf('the graph and input', stored) + permitBytes
  if (bytes > VALUES_BYTES_MAX) throw tooLarge('the graph and input', bytes, VALUES_BYTES_MAX)
  const traceparent = HandlerContext.traceparentOf(ctx)
  ctx.emit('started', {
    at: ctx.nowMs,
    graph,
    fairnessKey,
    value: input,
    bytes,
    ...(versions && { versions }),
    ...(keyOrigin && { keyOrigin }),
    ...(priority && { priority }),
    ...(owner && { owner }),
    ...(ancestorLimits && { ancestorLimits }),
    ...(parentScope && { parentScope }),
    ...(parent && { parent }),
    ...(traceparent && { traceparent }),
  })
}

/** Returns the link to the entity that has sent `startChild`. */
export function parentLink({ caller }: RunContext, depth: number, tag: unknown): ParentLink {
  if (caller === INTERNAL_CALLER) throw rejection('RESERVED_ID', 'a child run can be started only by its parent')
  if (depth > DEPTH_MAX)
    throw rejection(
      'TOO_DEEP',
      `child runs are nested more than ${DEPTH_MAX} deep; use a loop in a workflow function instead of recursion`,
    )
  const slash = caller!.indexOf('/')
  return { type: caller!.slice(0, slash), id: caller!.slice(slash + 1), depth, tag }
}

export const commands = {
  signal(ctx: RunContext, name: string, value: unknown, atMs?: number): void {
    expectArgument('at', atMs, 'a whole number or undefined')
    const { run, node, baseEvent } = findNode(ctx, name, ['signal'])
    if (node.bytes > 0 && node.status !== 'skipped' && isEqualValue(node.value, value)) return
    expectActive(ctx, run, `signal ${name} = ${formatArgument(value)} is too late`)
    if (node.bytes > 0)
      throw rejection(
        'ALREADY_SIGNALED',
        `signal ${name} was already sent with a different value; use override to change it`,
      )
    const dueAt = atMs !== undefined && atMs > ctx.nowMs ? atMs : null
    if (node.status === 'skipped' || (dueAt !== null && dueAt > (node.dueAt ?? TIME_MS_MAX))) {
      throw rejection(
        'EXPIRED',
        `signal ${name} = ${formatArgument(value)} would arrive after its timeout, or was skipped`,
      )
    }
    ctx.emit('signaled', { ...baseEvent, ...checkedValue(run, node, value), ...(dueAt !== null && { dueAt }) })
  },

  override(ctx: RunContext, name: string, value: unknown): void {
    expectGraph(ctx, 'overridden')
    const { run, node, baseEvent } = findNode(ctx, name, ['signal', 'restartInput', ...ACTION_TYPES])
    expectOpen(ctx, run, `${name} cannot be overridden`)
    if (node.bytes === 0)
      throw rejection(
        'INVALID_STATE',
        `${name} is ${node.status} and has no value to override; override one of its inputs, or use signal or complete`,
      )
    const dependents = dependentsOf(run, baseEvent.node)
    const running = dependents.find(({ status }) => status === 'running')
    if (running !== undefined)
      throw rejection('INVALID_STATE', `${running.name} is running with the value of ${name}; wait until it finishes`)
    // A pending node that has a value is a scheduled signal, which nothing has used yet.
    if (
      node.status !== 'pending' &&
      !dependents.some((dependent) => ['pending', 'waiting'].includes(dependent.status) || hasFailed(dependent))
    ) {
      throw rejection(
        'INVALID_STATE',
        `overriding ${name} would have no effect: no pending or failed task depends on it`,
      )
    }
    const map = nodesOf(run).find(
      ({ spec, children }) =>
        spec.type === 'map' && children?.next && (spec.inputs[0] as Edge | undefined)?.node === baseEvent.node,
    )
    if (map !== undefined && !(Array.isArray(value) && value.length === map.children!.total))
      throw rejection(
        'INVALID_STATE',
        `${map.name} has started on the items of ${name}; give a list of the same length`,
      )
    const compensation = compensationChangedBy(run, baseEvent.node, value)
    if (compensation !== undefined) {
      const problem = `${compensation.name} would undo something other than what has been done with ${name}`
      throw rejection('INVALID_STATE', `${problem}; keep the values that were used, or cancel the run`)
    }
    ctx.emit('overridden', { ...baseEvent, ...checkedValue(run, node, value) })
  },

  restartFromInput(ctx: RunContext, name: string, value: unknown): void {
    expectGraph(ctx, 'restarted with a value')
    const { run, node, baseEvent } = findNode(ctx, name, ['restartInput'])
    // The parent of a completed child has already used its result.
    if (run.status !== 'completed' || run.parent) expectActive(ctx, run, "it can't be restarted")
    const task = dependentsOf(run, baseEvent.node)[0]!
    if (task.status !== 'completed' && task.status !== 'failed' && !hasFailed(task)) {
      throw rejection(
        'INVALID_STATE',
        `${task.name} is ${task.status}; only a completed, retrying or stuck task can be restarted`,
      )
    }
    if (node.count === RESTARTS_MAX)
      throw rejection('TOO_MANY_RESTARTS', `${name} has reached the limit of ${RESTARTS_MAX} restarts; start a new run`)
    for (const each of downstreamOf(run, baseEvent.node)) expectRestartable(run, each)
    ctx.emit('restartedFromInput', { ...baseEvent, ...checkedValue(run, node, value) })
  },

  /** Retries the named step, or all failed steps. Returns how many were retried, counting each stuck child as one. */
  retry(ctx: RunContext, name?: string, force?: boolean): number {
    const run = requireRun(ctx)
    if (name === undefined) {
      const count = retrySafeSteps(ctx, run)
      // Tell the caller why nothing is retried.
      if (count === 0) for (const node of nodesOf(run)) expectNoRepeatedEffect(node)
      if (count === 0) for (const node of nodesOf(run)) expectNoDecisionBelow(ctx, run, node)
      return count
    }
    const { node, baseEvent } = findNode(ctx, name, ACTION_TYPES)
    if (isRefused(node)) {
      ctx.emit('unpinned', baseEvent)
      return 1
    }
    const children = retryStuckChildren(ctx, run, node)
    if (children > 0) return children
    expectNoStuckDescendant(ctx, run, node)
    if (!hasFailed(node) && node.overdueOn === undefined) {
      expectOpen(ctx, run, 'its steps cannot be retried')
      throw rejection('INVALID_STATE', `${name} is ${node.status}; only a retrying or stuck task can be retried`)
    }
    // A handler can be fixed, and gets the same idempotency key again.
    if (node.isResultLost && node.spec.type !== 'task' && node.spec.type !== 'step')
      throw rejection('INVALID_STATE', `${name} has taken effect, and only its result was lost; use complete`)
    if (force !== true) expectNoRepeatedEffect(node)
    ctx.emit('retried', baseEvent)
    return 1
  },

  complete(ctx: RunContext, name: string, value: unknown): void {
    const { run, node, baseEvent } = findNode(ctx, name, ACTION_TYPES)
    expectNoStuckDescendant(ctx, run, node)
    if (node.number === FUNCTION_NODE)
      throw rejection(
        'INVALID_STATE',
        'a function cannot be completed manually; fix its code and retry it, restart it, or cancel it',
      )
    if (!hasFailed(node) && node.overdueOn === undefined && !(node.hasNoWorker && node.spec.type === 'task')) {
      expectOpen(ctx, run, 'its steps cannot be completed')
      throw rejection(
        'INVALID_STATE',
        `${name} is ${node.status}; only a task that has failed or has no worker can be completed manually`,
      )
    }
    if (node.isInDoubt)
      throw rejection('INVALID_STATE', `the run is finding out whether ${name} has committed; try again in a moment`)
    const result = checkedValue(run, node, value)
    if (node.writer !== undefined) ctx.emit('outputReset', resetOf(run, node))
    ctx.emit('completed', { ...baseEvent, ...result })
  },

  cancel(ctx: RunContext): void {
    const run = requireRun(ctx)
    if (run.status === 'cancelled') return
    expectOpen(ctx, run, 'it cannot be cancelled')
    if (run.stop === undefined) ctx.emit('cancelRequested', { at: ctx.nowMs })
  },

  terminate(ctx: RunContext): void {
    const run = requireRun(ctx)
    if (run.status === 'terminated') return
    expectOpen(ctx, run, 'it cannot be terminated')
    ctx.emit('terminated', { at: ctx.nowMs })
  },
}

/** Retries the failed steps and stuck children that need no decision, and returns their number. */
export function retrySafeSteps(ctx: RunContext, run: RunState): number {
  const failed = nodesOf(run).filter(isSafeToRetry)
  for (const node of failed) ctx.emit('retried', { at: ctx.nowMs, node: numberOf(run, node) })
  let count = failed.length
  for (const node of nodesOf(run)) count += retryStuckChildren(ctx, run, node)
  return count
}

function retryStuckChildren(ctx: RunContext, run: RunState, node: NodeState): number {
  const { length } = retryableItems(run, node)
  if (length > 0) ctx.emit('retried', { at: ctx.nowMs, node: numberOf(run, node), inChildren: true })
  return length
}

function expectNoDecisionBelow(ctx: RunContext, run: RunState, node: NodeState): void {
  if (stuckChildren(run, node).some(([, repair]) => repair === 'decision')) expectNoStuckDescendant(ctx, run, node)
}

/** A value or a decision concerns one particular step, so it is not passed on to descendants. */
function expectNoStuckDescendant(ctx: RunContext, run: RunState, node: NodeState): void {
  const cause = descendantCauseOf(HandlerContext.senderOf(ctx).name, run, node)
  if (cause === undefined) return
  const name = `${cause.workflow}/${cause.id}`
  const advice = `repair that run, and ${ctx.id} continues: see holdfast workflow describe '${name}'`
  throw rejection('INVALID_STATE', `${node.name} waits for ${cause.step ?? 'a step'} of ${name}; ${advice}`)
}

function expectGraph(ctx: RunContext, verb: string): void {
  if (requireRun(ctx).function === undefined) return
  const problem = `${ctx.id} is a run of a workflow function, whose steps cannot be ${verb}`
  throw rejection(
    'INVALID_STATE',
    `${problem}; use restart to run a step again, or retry or complete for a failed step`,
  )
}

function expectNoRepeatedEffect(node: NodeState): void {
  const warning = retryWarningOf(node)
  if (warning === undefined) return
  const advice = `complete ${node.name} by hand, or retry it by name with { force: true } or --force`
  throw rejection('INVALID_STATE', `${warning}; ${advice}`)
}

/** A restart forgets a step's earlier execution, so the run must have nothing left to await or undo for it. */
function expectRestartable(run: RunState, node: NodeState): void {
  if (node.status === 'running' && node.spec.type !== 'task')
    throw rejection('INVALID_STATE', `${node.name} is running; wait until it has ended, or cancel its child runs`)
  const index = numberOf(run, node)
  if (node.startedAt !== undefined && nodesOf(run).some(({ spec }) => spec.compensates === index))
    throw rejection('INVALID_STATE', `${node.name} would run twice, but be compensated only once; start a new run`)
}

/**
 * Returns how many bytes a value counts toward the run's size limit. The value must already be known to be storable.
 *
 * @throws HoldfastError `INVALID_ARGUMENT` or `TOO_LARGE`.
 */
export function sizeOf(what: string, value: unknown): number {
  // Nest the value as deeply as any row will, so that a depth error surfaces here and not when the row is encoded.
  const { length } = encodeChecked(what, [[[[[[value]]]]]], UNBOUNDED, encode)
  if (length > VALUES_BYTES_MAX) throw tooLarge(what, length, VALUES_BYTES_MAX)
  return length
}

const UNBOUNDED = { ...appLimits, rowBytesMax: Number.POSITIVE_INFINITY }

/**
 * Returns a `TOO_LARGE` error if giving `node` a value of this size would exceed the run's size limit, otherwise null.
 * The value replaces all that the node holds.
 */
export function sizeLimitError(run: RunState, node: NodeState, bytes: number): HoldfastError | null {
  // A function's run can move a result to a row, unless it is still being collected or a compensation needs it.
  const canSpill = run.function !== undefined && node.spec.type !== 'map' && !hasCompensation(run, node)
  return canSpill ? null : roomError(run, node, bytes)
}

/** Like `sizeLimitError`, for a value that must stay in the run's state. */
export function roomError(run: RunState, node: NodeState, bytes: number): HoldfastError | null {
  // The run does not keep the results of compensations, and only one of them has a checkpoint at a time.
  if (node.spec.compensates !== undefined) return null
  const availableBytes = availableBytesOf(run) + bytesOf(node)
  return bytes > availableBytes ? tooLarge(`the value of ${node.name}`, bytes, availableBytes) : null
}

export function availableBytesOf(run: RunState): number {
  const fixedBytes = run.bytes + (run.function?.ending?.bytes ?? 0)
  return nodesOf(run).reduce((sum, node) => sum - bytesOf(node) - (node.specBytes ?? 0), VALUES_BYTES_MAX - fixedBytes)
}

function bytesOf({ bytes, progress, children }: NodeState): number {
  return bytes + (progress?.bytes ?? 0) + (children?.bytes ?? 0)
}

export function tooLarge(what: string, bytes: number, availableBytes: number): HoldfastError {
  const advice = 'keep large data in the store or elsewhere, and pass its key'
  return new HoldfastError(
    'TOO_LARGE',
    `${what} takes ${bytes} bytes, but only ${availableBytes} are available in this run; ${advice}`,
  )
}

function checkedValue(run: RunState, node: NodeState, value: unknown): SizedValue {
  const bytes = sizeOf(`the value of ${node.name}`, value)
  const sizeError = sizeLimitError(run, node, bytes)
  if (sizeError !== null) throw sizeError
  return { value, bytes }
}

export function rejection(code: string, message: string): RejectedError {
  return new RejectedError(code, message.toWellFormed())
}

export function runNotFound(id: string): RejectedError {
  return rejection('NOT_FOUND', `run ${id} was never started, or was deleted after its retention period`)
}

export function requireRun(ctx: RunContext): RunState {
  if (ctx.state.run === undefined) throw runNotFound(ctx.id)
  return ctx.state.run as RunState
}

function findNode(ctx: RunContext, name: string, types: readonly NodeState['spec']['type'][]) {
  const run = requireRun(ctx)
  const candidates = nodesOf(run).filter(({ spec }) => types.includes(spec.type))
  const node = candidates.find((each) => each.name === name)
  if (node !== undefined) return { run, node, baseEvent: { at: ctx.nowMs, node: numberOf(run, node) } }
  const names = candidates.slice(0, NAMES_SHOWN).map((each) => each.name)
  const what = types.length > 1 ? 'step' : types[0]!.replace('restartInput', 'restart input')
  throw rejection(
    'UNKNOWN_NAME',
    `${ctx.id} has no ${what} ${formatArgument(name)}; it has ${names.join(', ') || 'none'}`,
  )
}

function expectOpen(ctx: RunContext, { status }: RunState, consequence: string): void {
  if (isFinished(status)) throw rejection('FINISHED', `${ctx.id} is ${status}, so ${consequence}`)
}

/** Like `expectOpen`, but also rejects a run that is stopping. */
export function expectActive(ctx: RunContext, run: RunState, consequence: string): void {
  expectOpen(ctx, run, consequence)
  if (run.stop !== undefined) throw rejection('FINISHED', `${ctx.id} will end as ${run.stop.status}, so ${consequence}`)
}
