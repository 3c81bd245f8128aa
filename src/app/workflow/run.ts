/**
 * The state of a run, and its reducers. The semantics are those of Flipkart's Flux. Which tasks are owed is not stored
 * beside the state but follows from it: those that are 'running'.
 */
import type { Listing } from '../entity/definition.js'
import { type Graph, type Input, isEdge, type NodeSpec, namesOf } from './graph.js'
import type { EventStatus, RunStatus, TaskStatus } from './types.js'

/** With it the state of the largest graph fits into a row, whatever fails. */
export const VALUES_BYTES_MAX = 512 * 1024
const ERRORS_LENGTH_MAX = 30_000

export interface Node {
  readonly spec: NodeSpec
  readonly name: string
  is: TaskStatus | EventStatus
  at: number
  execution: number
  /** Grows whenever it becomes 'running', so it tells the result that is wanted from all earlier ones. */
  attempt: number
  /** Failed tries of a task; uses of a replay event. */
  count: number
  /** How often this attempt was handed out again. */
  losses: number
  /** No host runs it. */
  isUnserved: boolean
  dueMs: number | null
  value: unknown
  /** Of the value; 0: it has none. */
  bytes: number
  error: string | null
}

export interface Run {
  readonly version: number
  readonly input: unknown
  readonly key: string
  readonly startedMs: number
  /** Of input and graph. */
  readonly bytes: number
  readonly nodes: readonly Node[]
  readonly result: Input
  is: RunStatus
  at: number
  replays: number
}

/** Empty until it is started. */
export interface State {
  run?: Run
}

interface About {
  readonly at: number
  readonly node: number
}

export interface Valued {
  readonly value: unknown
  readonly bytes: number
}

interface Tried {
  readonly host?: string
  readonly tookMs?: number
}

export const reducers = {
  started(state: State, e: { at: number; graph: Graph; key: string } & Valued): void {
    const { at, graph, key, value: input, bytes } = e
    const names = namesOf(graph.nodes)
    const nodes = graph.nodes.map((spec, position) => newNode(spec, names[position]!, at))
    const { version, result } = graph
    state.run = { version, input, key, startedMs: at, bytes, nodes, result, is: 'running', at, replays: 0 }
    advance(state.run, at)
  },
  /** With `dueMs` it is triggered then. */
  posted: reducer((node, e: About & Valued & { dueMs?: number }) => {
    become(node, e.dueMs === undefined ? 'triggered' : 'pending', e.at, e)
    node.dueMs = e.dueMs ?? null
  }),
  due: reducer((node, { at }: About) => {
    if (node.is === 'errored') owe(node, at)
    else become(node, node.spec.type === 'timer' || node.bytes > 0 ? 'triggered' : 'cancelled', at)
  }),
  completed: reducer((node, e: About & Valued & Tried) => become(node, 'completed', e.at, e)),
  /** With `dueMs` it is tried again then. */
  failed: reducer((node, e: About & Tried & { error: string; dueMs: number | null }, { nodes }) => {
    become(node, e.dueMs === null ? 'sidelined' : 'errored', e.at)
    node.count++
    node.dueMs = e.dueMs
    node.error = e.error.slice(0, ERRORS_LENGTH_MAX / nodes.length).toWellFormed()
  }),
  /** By `CancelPath`. */
  declined: reducer((node, { at }: About & Tried & { error?: string }) => become(node, 'cancelled', at)),
  reassigned: reducer((node, _: About & { error: string }) => {
    node.losses++
    node.isUnserved = false
  }),
  unserved: reducer((node, _: About & { error: string }) => {
    node.isUnserved = true
  }),
  /** For the audit alone. */
  discarded(_state: State, _: About & Tried & { execution: number; value: unknown; error: string }): void {},
  retried: reducer((node, { at }: About) => reset(node, at)),
  amended: reducer((node, e: About & Valued, run) => {
    node.value = e.value
    node.bytes = e.bytes
    for (const each of takersOf(run, e.node)) if (hasFailed(each)) reset(each, e.at)
  }),
  replayed: reducer((event, e: About & Valued, run) => {
    become(event, 'triggered', e.at, e)
    event.count++
    event.execution = ++run.replays
    for (const node of run.nodes) {
      if (!node.spec.inputs.some((input) => isEdge(input) && run.nodes[input.node]!.execution === run.replays)) continue
      node.execution = run.replays
      reset(node, e.at)
    }
  }),
  cancelled({ run }: State, { at }: { at: number }): void {
    for (const node of run!.nodes) if (!isSettled(node)) become(node, 'cancelled', at)
    Object.assign(run!, { is: 'cancelled', at })
  },
}

function reducer<E extends About>(change: (node: Node, event: E, run: Run) => void) {
  return ({ run }: State, event: E): void => {
    change(run!.nodes[event.node]!, event, run!)
    advance(run!, event.at)
  }
}

/** Starts and cancels what can be. One pass is enough, as each node comes after its inputs. */
function advance(run: Run, at: number): void {
  let isOpen = false
  let isStuck = false
  for (const node of run.nodes) {
    const { type, ms } = node.spec
    const waits = node.is === 'initialized' || (type === 'timer' && node.is === 'pending' && node.dueMs === null)
    const inputs = waits ? readiness(run, node.spec.inputs) : 'missing'
    if (inputs === 'cancelled') become(node, 'cancelled', at)
    else if (inputs === 'there' && type === 'timer') node.dueMs = at + ms!
    else if (inputs === 'there') owe(node, at)
    isOpen ||= (type === 'task' || type === 'timer') && !isSettled(node)
    isStuck ||= node.is === 'sidelined' || node.isUnserved
  }
  isOpen ||= readiness(run, [run.result]) === 'missing'
  const is = isStuck ? 'stuck' : isOpen ? 'running' : 'completed'
  if (is !== run.is) Object.assign(run, { is, at })
}

/** A plain value is an input that is there. A replay event is neither awaited nor counted. */
function readiness({ nodes }: Run, inputs: readonly Input[]): 'there' | 'missing' | 'cancelled' {
  let [there, missing, cancelled] = [0, 0, 0]
  for (const input of inputs) {
    const source = isEdge(input) ? nodes[input.node]! : null
    if (source?.spec.type === 'replay') continue
    if (source !== null && !isSettled(source)) missing++
    else if (source?.is !== 'cancelled') there++
    else if ('maybe' in input) cancelled++
    else return 'cancelled'
  }
  if (missing > 0) return 'missing'
  return cancelled > 0 && there === 0 ? 'cancelled' : 'there'
}

function newNode(spec: NodeSpec, name: string, at: number): Node {
  return {
    spec,
    name,
    is: spec.type === 'task' ? 'initialized' : 'pending',
    at,
    execution: 0,
    attempt: 0,
    count: 0,
    losses: 0,
    isUnserved: false,
    dueMs: spec.type === 'event' && spec.ms !== undefined ? at + spec.ms : null,
    value: undefined,
    bytes: 0,
    error: null,
  }
}

function become(node: Node, is: Node['is'], at: number, { value, bytes }: Valued = node): void {
  node.is = is
  node.at = at
  node.value = value
  node.bytes = bytes
  node.dueMs = null
  node.isUnserved = false
  if (is !== 'running') node.error = null
}

function owe(node: Node, at: number): void {
  become(node, 'running', at)
  node.attempt++
  node.losses = 0
}

function reset(node: Node, at: number): void {
  become(node, node.spec.type === 'task' ? 'initialized' : 'pending', at, { value: undefined, bytes: 0 })
  node.count = 0
}

export function isSettled({ is }: Node): boolean {
  return is === 'completed' || is === 'triggered' || is === 'cancelled'
}

export function hasFailed({ is }: Node): boolean {
  return is === 'errored' || is === 'sidelined'
}

export function isFinished(is: string): boolean {
  return is !== 'running' && is !== 'stuck'
}

/** The tasks that have this node as an input. */
export function takersOf({ nodes }: Run, node: number): Node[] {
  return nodes.filter(({ spec }) => spec.type === 'task' && spec.inputs.some((it) => isEdge(it) && it.node === node))
}

export function inputValue({ nodes }: Run, input: Input): unknown {
  return isEdge(input) ? nodes[input.node]!.value : input.value
}

/** The status of an id that was called but not started. Its rows are deleted like those of a finished run. */
export const ABSENT = 'absent'

export function listingOf({ run }: State, createdMs: number): Listing {
  if (run === undefined) return { is: ABSENT, atMs: createdMs, busy: null, tags: () => [] }
  const { is, at, key, nodes } = run
  const needs = () => new Set(nodes.filter(({ spec }) => spec.type === 'task').map(({ spec }) => spec.of))
  const busy = nodes.some((node) => node.is === 'running') ? key : null
  return { is, atMs: at, busy, tags: isFinished(is) ? () => [] : needs }
}
