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
  hasFailed,
  isFinished,
  type Node,
  type Run,
  type reducers,
  type State,
  takersOf,
  VALUES_BYTES_MAX,
  type Valued,
} from './run.js'

export type RunTurn = Context<State, typeof reducers>

const REPLAYS_MAX = 5
const NAMES_SHOWN = 20
/** The latest time for which a signal can be scheduled: about the year 3000. */
const TIME_MS_MAX = 32e12

/**
 * Starts the run, or does nothing if it was already started with an equal input. `build` supplies the graph, and is
 * called only for a new run.
 */
export function start(t: RunTurn, input: unknown, fairnessKey: string, build: () => Graph): void {
  if (t.state.run !== undefined) {
    if (isEqual(t.state.run.input, input)) return
    const problem = `run ${t.id} was already started with an input other than ${formatArgument(input)}`
    throw refusal('ALREADY_STARTED', `${problem}; use another id`)
  }
  if (fairnessKey !== '') expectId('fairnessKey', fairnessKey)
  const graph = build()
  checkGraph(graph)
  const bytes = sizeOf('the graph and input', [graph, input])
  t.emit('started', { at: t.nowMs, graph, fairnessKey, value: input, bytes })
}

export const commands = {
  signal(t: RunTurn, name: string, value: unknown, atMs?: number): void {
    expectArgument('at', atMs, 'a whole number or nothing')
    const { run, node, about } = find(t, name, ['signal'])
    if (node.bytes > 0 && node.status !== 'skipped' && isEqual(node.value, value)) return
    expectOpen(t, run, `signal ${name} = ${formatArgument(value)} is too late`)
    if (node.bytes > 0) throw refusal('ALREADY_SIGNALED', `signal ${name} was already sent with a different value; use override to change it`)
    const dueAt = atMs !== undefined && atMs > t.nowMs ? atMs : null
    if (node.status === 'skipped' || (dueAt !== null && dueAt > (node.dueAt ?? TIME_MS_MAX))) {
      throw refusal('EXPIRED', `signal ${name} = ${formatArgument(value)} would arrive after its timeout`)
    }
    t.emit('signaled', { ...about, ...fitted(run, node, value), ...(dueAt !== null && { dueAt }) })
  },

  override(t: RunTurn, name: string, value: unknown): void {
    const { run, node, about } = find(t, name, ['signal', 'task', 'replay'])
    expectOpen(t, run, `${name} cannot be overridden`)
    if (node.bytes === 0)
      throw refusal(
        'INVALID_STATE',
        `${name} is ${node.status} and has no value to override; override one of its inputs, or use signal or complete`,
      )
    const takers = takersOf(run, about.node)
    const running = takers.find(({ status }) => status === 'running')
    if (running !== undefined) throw refusal('INVALID_STATE', `${running.name} is running with the value of ${name}; wait until it finishes`)
    if (node.status !== 'pending' && !takers.some((taker) => taker.status === 'pending' || hasFailed(taker))) {
      throw refusal('INVALID_STATE', `overriding ${name} would have no effect: no pending or failed task depends on it`)
    }
    t.emit('overridden', { ...about, ...fitted(run, node, value) })
  },

  replay(t: RunTurn, name: string, value: unknown): void {
    const { run, node, about } = find(t, name, ['replay'])
    if (run.status === 'terminated') expectOpen(t, run, "it can't be replayed")
    const task = takersOf(run, about.node)[0]!
    if (task.status !== 'completed' && !hasFailed(task)) {
      throw refusal('INVALID_STATE', `${task.name} is ${task.status}; only a completed, retrying or sidelined task can be replayed`)
    }
    if (node.count === REPLAYS_MAX) throw refusal('TOO_MANY_REPLAYS', `${name} has reached the limit of ${REPLAYS_MAX} replays; start a new run`)
    t.emit('replayed', { ...about, ...fitted(run, node, value) })
  },

  /** Retries the named task, or all failed tasks. Returns how many were retried. */
  retry(t: RunTurn, name?: string): number {
    const { nodes } = runOf(t)
    const failed = name === undefined ? nodes.filter(hasFailed) : [find(t, name, ['task']).node]
    for (const node of failed) {
      if (!hasFailed(node)) throw refusal('INVALID_STATE', `${name} is ${node.status}; only a retrying or sidelined task can be retried`)
      t.emit('retried', { at: t.nowMs, node: nodes.indexOf(node) })
    }
    return failed.length
  },

  complete(t: RunTurn, name: string, value: unknown): void {
    const { run, node, about } = find(t, name, ['task'])
    if (!hasFailed(node) && !node.hasNoWorker) {
      throw refusal('INVALID_STATE', `${name} is ${node.status}; only a task that has failed or has no worker can be completed manually`)
    }
    t.emit('completed', { ...about, ...fitted(run, node, value) })
  },

  terminate(t: RunTurn): void {
    const run = runOf(t)
    if (run.status === 'terminated') return
    expectOpen(t, run, 'it cannot be terminated')
    t.emit('terminated', { at: t.nowMs })
  },
}

/**
 * Handles the run's entity timer. All sleeps, retry delays, scheduled signals and signal timeouts share that one timer.
 */
export function onDue(t: RunTurn): void {
  const run = runOf(t)
  for (let dueMs = nextDueMs(t.state as State); dueMs !== null && dueMs <= t.nowMs; dueMs = nextDueMs({ run })) {
    t.emit('timerFired', { at: t.nowMs, node: run.nodes.findIndex((node) => node.dueAt === dueMs) })
  }
}

/** Runs `step`, then moves the run's timer to the earliest `dueAt` of any node if that has changed. */
export function timed<T>(t: RunTurn, step: () => T, beforeMs = nextDueMs(t.state as State)): T {
  const result = step()
  const dueMs = nextDueMs(t.state as State)
  if (dueMs === beforeMs) return result
  if (dueMs === null) t.cancelTimer('due')
  else t.setTimer('due', dueMs - t.nowMs)
  return result
}

function nextDueMs({ run }: State): number | null {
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
export function lackOfRoom(run: Run, node: Node, bytes: number): HoldfastError | null {
  const left = run.nodes.reduce((sum, each) => sum - each.bytes, VALUES_BYTES_MAX - run.bytes + node.bytes)
  return bytes > left ? tooLarge(`the value of ${node.name}`, bytes, left) : null
}

function tooLarge(what: string, bytes: number, left: number): HoldfastError {
  const advice = 'keep large data in the store or elsewhere, and pass its key'
  return new HoldfastError('TOO_LARGE', `${what} takes ${bytes} bytes, but only ${left} are available in this run; ${advice}`)
}

function fitted(run: Run, node: Node, value: unknown): Valued {
  const bytes = sizeOf(`the value of ${node.name}`, value)
  const lack = lackOfRoom(run, node, bytes)
  if (lack !== null) throw lack
  return { value, bytes }
}

export function refusal(code: string, sentence: string): RejectedError {
  return new RejectedError(code, sentence.toWellFormed())
}

export function notFound(id: string): RejectedError {
  return refusal('NOT_FOUND', `run ${id} was never started, or was deleted after its retention period`)
}

export function runOf(t: RunTurn): Run {
  if (t.state.run === undefined) throw notFound(t.id)
  return t.state.run as Run
}

function find(t: RunTurn, name: string, types: readonly Node['spec']['type'][]) {
  const run = runOf(t)
  const candidates = run.nodes.filter(({ spec }) => types.includes(spec.type))
  const node = candidates.find((each) => each.name === name)
  if (node !== undefined) return { run, node, about: { at: t.nowMs, node: run.nodes.indexOf(node) } }
  const names = candidates.slice(0, NAMES_SHOWN).map((each) => each.name)
  const what = types.join(' or ').replace('replay', 'replay input')
  throw refusal('UNKNOWN_NAME', `${t.id} has no ${what} ${formatArgument(name)}; it has ${names.join(', ') || 'none'}`)
}

function expectOpen(t: RunTurn, { status }: Run, consequence: string): void {
  if (isFinished(status)) throw refusal('FINISHED', `${t.id} is ${status}, so ${consequence}`)
}

function isEqual(a: unknown, b: unknown): boolean {
  return diff(a, b).length === 0
}
