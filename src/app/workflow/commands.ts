/**
 * The commands of a workflow run: start, signal, and the repair operations. Each validates its request against the
 * run's state and then emits events for the reducers in run.ts.
 *
 * Rejection messages never quote a stored value, because the caller may lack the permission to read it.
 */
import { expectArgument, formatArgument } from '../../common/base/arguments.js'
import { HoldfastError } from '../../common/base/errors.js'
import { expectId } from '../entity/definition.js'
import { appLimits } from '../entity/limits.js'
import { RejectedError } from '../entity/outcome.js'
import { diff } from '../entity/patch.js'
import type { Context } from '../entity/types.js'
import { encode, encodeChecked } from '../entity/values.js'
import { checkGraph, type Graph } from './graph.js'
import {
  dependentTasks,
  hasFailed,
  isFinished,
  type NodeState,
  type RunEntityState,
  type RunState,
  type reducers,
  type SizedValue,
  VALUES_BYTES_MAX,
} from './run.js'

export type RunContext = Context<RunEntityState, typeof reducers>

const REPLAYS_MAX = 5
const NAMES_SHOWN = 20
/** The latest time for which a signal can be scheduled: about the year 3000. */
const TIME_MS_MAX = 32e12

/**
 * Starts the run, or does nothing if it was already started with an equal input. `build` supplies the graph, and is
 * called only for a new run.
 */
export function start(ctx: RunContext, input: unknown, fairnessKey: string, build: () => Graph): void {
  if (ctx.state.run !== undefined) {
    if (isEqual(ctx.state.run.input, input)) return
    const problem = `run ${ctx.id} was already started with an input other than ${formatArgument(input)}`
    throw rejection('ALREADY_STARTED', `${problem}; use another id`)
  }
  if (fairnessKey !== '') expectId('fairnessKey', fairnessKey)
  const graph = build()
  checkGraph(graph)
  const bytes = sizeOf('the graph and input', [graph, input])
  ctx.emit('started', { at: ctx.nowMs, graph, fairnessKey, value: input, bytes })
}

export const commands = {
  signal(ctx: RunContext, name: string, value: unknown, atMs?: number): void {
    expectArgument('at', atMs, 'a whole number or undefined')
    const { run, node, baseEvent } = findNode(ctx, name, ['signal'])
    if (node.bytes > 0 && node.status !== 'skipped' && isEqual(node.value, value)) return
    expectOpen(ctx, run, `signal ${name} = ${formatArgument(value)} is too late`)
    if (node.bytes > 0)
      throw rejection(
        'ALREADY_SIGNALED',
        `signal ${name} was already sent with a different value; use override to change it`,
      )
    const dueAt = atMs !== undefined && atMs > ctx.nowMs ? atMs : null
    if (node.status === 'skipped' || (dueAt !== null && dueAt > (node.dueAt ?? TIME_MS_MAX))) {
      throw rejection('EXPIRED', `signal ${name} = ${formatArgument(value)} would arrive after its timeout`)
    }
    ctx.emit('signaled', { ...baseEvent, ...checkedValue(run, node, value), ...(dueAt !== null && { dueAt }) })
  },

  override(ctx: RunContext, name: string, value: unknown): void {
    const { run, node, baseEvent } = findNode(ctx, name, ['signal', 'task', 'replay'])
    expectOpen(ctx, run, `${name} cannot be overridden`)
    if (node.bytes === 0)
      throw rejection(
        'INVALID_STATE',
        `${name} is ${node.status} and has no value to override; override one of its inputs, or use signal or complete`,
      )
    const dependents = dependentTasks(run, baseEvent.node)
    const running = dependents.find(({ status }) => status === 'running')
    if (running !== undefined)
      throw rejection('INVALID_STATE', `${running.name} is running with the value of ${name}; wait until it finishes`)
    // A pending node that has a value is a scheduled signal, which nothing has used yet.
    if (
      node.status !== 'pending' &&
      !dependents.some((dependent) => dependent.status === 'pending' || hasFailed(dependent))
    ) {
      throw rejection(
        'INVALID_STATE',
        `overriding ${name} would have no effect: no pending or failed task depends on it`,
      )
    }
    ctx.emit('overridden', { ...baseEvent, ...checkedValue(run, node, value) })
  },

  replay(ctx: RunContext, name: string, value: unknown): void {
    const { run, node, baseEvent } = findNode(ctx, name, ['replay'])
    if (run.status === 'terminated') expectOpen(ctx, run, "it can't be replayed")
    const task = dependentTasks(run, baseEvent.node)[0]!
    if (task.status !== 'completed' && !hasFailed(task)) {
      throw rejection(
        'INVALID_STATE',
        `${task.name} is ${task.status}; only a completed, retrying or sidelined task can be replayed`,
      )
    }
    if (node.count === REPLAYS_MAX)
      throw rejection('TOO_MANY_REPLAYS', `${name} has reached the limit of ${REPLAYS_MAX} replays; start a new run`)
    ctx.emit('replayed', { ...baseEvent, ...checkedValue(run, node, value) })
  },

  /** Retries the named task, or all failed tasks. Returns how many were retried. */
  retry(ctx: RunContext, name?: string): number {
    const { nodes } = requireRun(ctx)
    const failed = name === undefined ? nodes.filter(hasFailed) : [findNode(ctx, name, ['task']).node]
    for (const node of failed) {
      if (!hasFailed(node))
        throw rejection('INVALID_STATE', `${name} is ${node.status}; only a retrying or sidelined task can be retried`)
      ctx.emit('retried', { at: ctx.nowMs, node: nodes.indexOf(node) })
    }
    return failed.length
  },

  complete(ctx: RunContext, name: string, value: unknown): void {
    const { run, node, baseEvent } = findNode(ctx, name, ['task'])
    if (!hasFailed(node) && !node.hasNoWorker) {
      throw rejection(
        'INVALID_STATE',
        `${name} is ${node.status}; only a task that has failed or has no worker can be completed manually`,
      )
    }
    ctx.emit('completed', { ...baseEvent, ...checkedValue(run, node, value) })
  },

  terminate(ctx: RunContext): void {
    const run = requireRun(ctx)
    if (run.status === 'terminated') return
    expectOpen(ctx, run, 'it cannot be terminated')
    ctx.emit('terminated', { at: ctx.nowMs })
  },
}

/**
 * Handles the run's entity timer. All sleeps, retry delays, scheduled signals and signal timeouts share that one timer.
 */
export function fireDueTimers(ctx: RunContext): void {
  const run = requireRun(ctx)
  for (
    let dueMs = nextDueMs(ctx.state as RunEntityState);
    dueMs !== null && dueMs <= ctx.nowMs;
    dueMs = nextDueMs({ run })
  ) {
    ctx.emit('timerFired', { at: ctx.nowMs, node: run.nodes.findIndex((node) => node.dueAt === dueMs) })
  }
}

/** Runs `step`, then moves the run's timer to the earliest `dueAt` of any node if that has changed. */
export function withTimerUpdate<T>(
  ctx: RunContext,
  step: () => T,
  beforeMs = nextDueMs(ctx.state as RunEntityState),
): T {
  const result = step()
  const dueMs = nextDueMs(ctx.state as RunEntityState)
  if (dueMs === beforeMs) return result
  if (dueMs === null) ctx.cancelTimer('due')
  else ctx.setTimer('due', dueMs - ctx.nowMs)
  return result
}

function nextDueMs({ run }: RunEntityState): number | null {
  if (run === undefined || isFinished(run.status)) return null
  let first: number | null = null
  for (const { dueAt } of run.nodes) if (dueAt !== null && (first === null || dueAt < first)) first = dueAt
  return first
}

/**
 * Returns how many bytes a value counts toward the run's size limit. The value must already be known to be storable.
 *
 * @throws HoldfastError `INVALID_ARGUMENT` or `TOO_LARGE`.
 */
function sizeOf(what: string, value: unknown): number {
  // Nest the value as deeply as any row will, so that a depth error surfaces here and not when the row is encoded.
  const { length } = encodeChecked(what, [[[[[[value]]]]]], UNBOUNDED, encode)
  if (length > VALUES_BYTES_MAX) throw tooLarge(what, length, VALUES_BYTES_MAX)
  return length
}

/** Like `sizeOf`, but first checks that the value, which a task handler returned, can be stored. */
export function sizeOfResult(value: unknown): number {
  if (typeof value === 'object') encodeChecked('the result', value, UNBOUNDED)
  return sizeOf('the result', value)
}

const UNBOUNDED = { ...appLimits, rowBytesMax: Number.POSITIVE_INFINITY }

/**
 * Returns a `TOO_LARGE` error if giving `node` a value of this size would exceed the run's size limit, otherwise null.
 */
export function sizeLimitError(run: RunState, node: NodeState, bytes: number): HoldfastError | null {
  const availableBytes = run.nodes.reduce((sum, each) => sum - each.bytes, VALUES_BYTES_MAX - run.bytes + node.bytes)
  return bytes > availableBytes ? tooLarge(`the value of ${node.name}`, bytes, availableBytes) : null
}

function tooLarge(what: string, bytes: number, availableBytes: number): HoldfastError {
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
  const problem = `run ${id} was never started, or was deleted after its retention period`
  return rejection('NOT_FOUND', `${problem}; if its start was just sent with ctx.send, retry shortly`)
}

export function requireRun(ctx: RunContext): RunState {
  if (ctx.state.run === undefined) throw runNotFound(ctx.id)
  return ctx.state.run as RunState
}

function findNode(ctx: RunContext, name: string, types: readonly NodeState['spec']['type'][]) {
  const run = requireRun(ctx)
  const candidates = run.nodes.filter(({ spec }) => types.includes(spec.type))
  const node = candidates.find((each) => each.name === name)
  if (node !== undefined) return { run, node, baseEvent: { at: ctx.nowMs, node: run.nodes.indexOf(node) } }
  const names = candidates.slice(0, NAMES_SHOWN).map((each) => each.name)
  const what = types.join(' or ').replace('replay', 'replay input')
  throw rejection(
    'UNKNOWN_NAME',
    `${ctx.id} has no ${what} ${formatArgument(name)}; it has ${names.join(', ') || 'none'}`,
  )
}

function expectOpen(ctx: RunContext, { status }: RunState, consequence: string): void {
  if (isFinished(status)) throw rejection('FINISHED', `${ctx.id} is ${status}, so ${consequence}`)
}

function isEqual(a: unknown, b: unknown): boolean {
  return diff(a, b).length === 0
}
