/** The stored form of a run's graph, the builder with which a workflow function creates it, and its validation. */

import { expectOptions, invalidArgument } from '../../common/base/arguments.js'
import { type Duration, durationMs } from '../../common/base/duration.js'
import { HoldfastError } from '../../common/base/errors.js'
import { expectName, type Handler } from '../entity/definition.js'
import { isTask } from './task.js'

export const NODES_MAX = 1_000
/**
 * How often a task may take the same node as an argument. Each is a copy, and all must fit into one message to a
 * worker.
 */
const REPEATS_MAX = 8

/** A dependency on another node. */
export interface Edge {
  /** The index of that node in the graph. */
  readonly node: number
  /** Set by `w.optional`: the dependency may be skipped. */
  readonly optional?: true
  /** Set by `w.after`: the dependency is awaited, but its value is not passed. */
  readonly after?: true
}

export type NodeInput = Edge | { readonly value: unknown }

export interface NodeSpec {
  readonly type: 'task' | 'signal' | 'replay' | 'timer'
  /** `name@version` for a task, the name of a signal or replay input, or 'sleep' for a timer. */
  readonly target: string
  readonly inputs: readonly NodeInput[]
  /** The duration of a timer, or the timeout of a signal. */
  readonly ms?: number
}

/** The options of a workflow that each run stores. */
export interface RunSettings {
  readonly version: number
  readonly onFailure?: 'fail'
}

export interface Graph extends RunSettings {
  /** In topological order: every node comes after its inputs, so there are no cycles. */
  readonly nodes: readonly NodeSpec[]
  readonly result: NodeInput
}

class Ref {
  readonly nodes: readonly NodeSpec[]
  readonly edge: Edge

  constructor(nodes: readonly NodeSpec[], edge: Edge) {
    this.nodes = nodes
    this.edge = edge
  }

  // Throw on property access. In plain JavaScript, `ref.field` would otherwise silently be undefined.
  static {
    const get = (plain: object, name: string | symbol) => {
      const isProbe = typeof name === 'symbol' ? name !== Symbol.toPrimitive : name === 'then' || name === 'href'
      if (isProbe) return Reflect.get(plain, name)
      throw invalid('a Ref has no value while the graph is built; pass it to a task, and compute there')
    }
    Object.setPrototypeOf(Ref.prototype, new Proxy({}, { get }))
  }
}

/**
 * Calls a workflow function with a `WorkflowBuilder`, and returns the graph that the function described.
 *
 * @throws HoldfastError `INVALID_ARGUMENT`, or whatever the function throws.
 */
export function buildGraph(build: Handler, settings: RunSettings, input: unknown): Graph {
  const nodes: NodeSpec[] = []
  const add = (node: NodeSpec) => {
    if (nodes.length === NODES_MAX) throw tooMany()
    return new Ref(nodes, { node: nodes.push(node) - 1 })
  }
  const edgeOf = (ref: unknown): Edge => {
    if (!(ref instanceof Ref))
      throw invalidArgument('the argument', ref, 'a Ref, as returned by w.run or w.waitForSignal')
    if (ref.nodes === nodes) return ref.edge
    throw invalid(
      `the input ${ref.nodes[ref.edge.node]!.target} is a Ref of another run; create it with this run's builder`,
    )
  }
  const inputOf = (value: unknown): NodeInput => (value instanceof Ref ? edgeOf(value) : { value: withoutRefs(value) })
  const steps = (after: readonly Edge[]) => ({
    run(task: unknown, ...inputs: unknown[]) {
      if (!isTask(task)) throw invalidArgument('the first argument of w.run', task, 'a task defined with task()')
      return add({ type: 'task', target: task.id, inputs: [...inputs.map(inputOf), ...after] })
    },
    sleep: (time: Duration) =>
      add({ type: 'timer', target: 'sleep', inputs: after, ms: durationMs('the duration of w.sleep', time) }),
  })
  const builder = {
    ...steps([]),
    waitForSignal(target: string, options: { timeout?: Duration } = {}) {
      expectOptions(options, { timeout: 'a duration or undefined' })
      const { timeout } = options
      return add({
        type: 'signal',
        target,
        inputs: [],
        ...(timeout !== undefined && { ms: durationMs('timeout', timeout) }),
      })
    },
    replay: (target: string) => add({ type: 'replay', target, inputs: [] }),
    optional: (ref: unknown) => new Ref(nodes, { ...edgeOf(ref), optional: true }),
    after: (...refs: unknown[]) => steps(refs.map((ref) => ({ ...edgeOf(ref), after: true }))),
  }
  const returned = build(builder, input)
  if (typeof (returned as PromiseLike<unknown> | null)?.then === 'function') {
    void (returned as PromiseLike<unknown>).then(undefined, () => {})
    throw invalid(
      'the workflow function returned a promise; it must build the graph synchronously, so await inside tasks',
    )
  }
  return { ...settings, nodes, result: inputOf(returned) }
}

/**
 * Validates a graph, which may have come from another process.
 *
 * @throws HoldfastError `INVALID_ARGUMENT`, naming the invalid node.
 */
export function checkGraph({ nodes, result }: Graph): void {
  if (nodes.length > NODES_MAX) throw tooMany()
  const replayed = new Map<number, string>()
  const names = nodeNames(nodes)
  const sourceOf = (name: string, { node }: Edge): NodeSpec => {
    if (Number.isInteger(node) && nodes[node] !== undefined) return nodes[node]
    throw invalid(`${name} has an input that is not in the graph`)
  }
  for (const [index, { type, target, inputs }] of nodes.entries()) {
    const name = names[index]!
    if (type === 'signal' || type === 'replay') expectName('the name of a signal or replay input', target)
    if (name !== target && (type === 'signal' || type === 'replay')) {
      throw invalid(`the name ${target} is used twice; each signal and replay input needs a unique name`)
    }
    if (inputs.length > REPEATS_MAX) checkRepeats(name, inputs, names)
    let ownReplayInput: number | undefined
    for (const edge of inputs.filter(isEdge)) {
      const source = sourceOf(name, edge)
      if (edge.node >= index)
        throw invalid(`${name} needs ${names[edge.node]}, which does not precede it; a graph cannot have a cycle`)
      if (source.type !== 'replay' || ownReplayInput === edge.node) continue
      const other = replayed.get(edge.node)
      if (type !== 'task') throw invalid(`the replay input ${source.target} belongs to a timer; expected a task`)
      if (other) throw invalid(`the replay input ${source.target} belongs to ${other} and ${name}; expected one task`)
      if (ownReplayInput !== undefined)
        throw invalid(`${name} has the replay inputs ${names[ownReplayInput]} and ${source.target}; expected one`)
      ownReplayInput = edge.node
      replayed.set(ownReplayInput, name)
    }
  }
  if (isEdge(result)) sourceOf('the result', result)
  const unused = nodes.find(({ type }, index) => type === 'replay' && !replayed.has(index))
  if (unused !== undefined) throw invalid(`the replay input ${unused.target} belongs to no task; pass it to one`)
}

function checkRepeats(name: string, inputs: readonly NodeInput[], names: readonly string[]): void {
  const uses = new Uint8Array(names.length)
  for (const { node, after } of inputs.filter(isEdge)) {
    if (!after && ++uses[node]! > REPEATS_MAX) {
      throw invalid(`${name} takes ${names[node]} more than ${REPEATS_MAX} times; pass it once`)
    }
  }
}

/** Gives each node a unique name: `price`, `price#2` and so on. */
export function nodeNames(nodes: readonly NodeSpec[]): string[] {
  const uses = new Map<string, number>()
  return nodes.map(({ type, target }) => {
    const name = type === 'task' ? target.slice(0, target.lastIndexOf('@')) : target
    const use = (uses.get(name) ?? 0) + 1
    uses.set(name, use)
    return use === 1 ? name : `${name}#${use}`
  })
}

export function isEdge(input: NodeInput): input is Edge {
  return 'node' in input
}

/**
 * Rejects a Ref directly inside an array or object. The encoder catches deeper ones too, but with a less helpful
 * message.
 */
function withoutRefs(value: unknown): unknown {
  const parts = typeof value === 'object' && value !== null && !ArrayBuffer.isView(value) ? Object.values(value) : []
  if (!parts.some((part) => part instanceof Ref)) return value
  throw invalid('a Ref cannot be nested in an array or object; pass each Ref to the task as a separate argument')
}

function tooMany(): HoldfastError {
  return invalid(`the graph has more than ${NODES_MAX} nodes; let tasks start further runs`)
}

function invalid(message: string): HoldfastError {
  return new HoldfastError('INVALID_ARGUMENT', message)
}
