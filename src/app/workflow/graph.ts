/** The graph of a run as it is stored, how the function of a workflow leaves one, and which ones are refused. */
import { type Duration, durationMs } from '../../common/base/duration.js'
import { expectOptions, invalidArgument } from '../../common/base/arguments.js'
import { HoldfastError } from '../../common/base/errors.js'
import { expectName, type Handler } from '../entity/definition.js'
import { isTask } from './task.js'

export const NODES_MAX = 1_000
/** Each argument is a copy, and all of them have to fit into one message to a worker. */
const REPEATS_MAX = 8

/** `node`: a position in the graph. `maybe`: it may be cancelled. `after`: it is no argument. */
export interface Edge {
  readonly node: number
  readonly optional?: true
  readonly after?: true
}

export type Input = Edge | { readonly value: unknown }

export interface NodeSpec {
  readonly type: 'task' | 'signal' | 'replay' | 'timer'
  /** The id of a task, or the name of an event. */
  readonly of: string
  readonly inputs: readonly Input[]
  /** The duration of a timer, or the time for an event. */
  readonly ms?: number
}

export interface Graph {
  readonly version: number
  /** Each comes after its inputs, so there is no cycle. */
  readonly nodes: readonly NodeSpec[]
  readonly result: Input
}

class Ref {
  readonly nodes: readonly NodeSpec[]
  readonly edge: Edge

  constructor(nodes: readonly NodeSpec[], edge: Edge) {
    this.nodes = nodes
    this.edge = edge
  }

  // Without a compiler `ref.field` would silently be undefined.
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
 * Calls the function of a workflow.
 * @throws HoldfastError INVALID_ARGUMENT, or what the function throws.
 */
export function buildGraph(build: Handler, version: number, input: unknown): Graph {
  const nodes: NodeSpec[] = []
  const add = (node: NodeSpec) => {
    if (nodes.length === NODES_MAX) throw tooMany()
    return new Ref(nodes, { node: nodes.push(node) - 1 })
  }
  const edgeOf = (ref: unknown): Edge => {
    if (!(ref instanceof Ref)) throw invalidArgument('the argument', ref, 'a Ref, as w.run and w.event return it')
    if (ref.nodes === nodes) return ref.edge
    throw invalid(`nothing in this run makes the input ${ref.nodes[ref.edge.node]!.of}: it is a Ref of another run`)
  }
  const inputOf = (value: unknown): Input => (value instanceof Ref ? edgeOf(value) : { value: withoutRefs(value) })
  const steps = (after: readonly Edge[]) => ({
    run(task: unknown, ...inputs: unknown[]) {
      if (!isTask(task)) throw invalidArgument('the first argument of w.run', task, 'what task() returns')
      return add({ type: 'task', of: task.id, inputs: [...inputs.map(inputOf), ...after] })
    },
    sleep: (time: Duration) => add({ type: 'timer', of: 'sleep', inputs: after, ms: durationMs('the sleep', time) }),
  })
  const builder = {
    ...steps([]),
    waitForSignal(of: string, options: { timeout?: Duration } = {}) {
      expectOptions(options, { timeout: 'a string or a number or nothing' })
      const { timeout } = options
      return add({ type: 'signal', of, inputs: [], ...(timeout !== undefined && { ms: durationMs('timeout', timeout) }) })
    },
    replay: (of: string) => add({ type: 'replay', of, inputs: [] }),
    optional: (ref: unknown) => new Ref(nodes, { ...edgeOf(ref), optional: true }),
    after: (...refs: unknown[]) => steps(refs.map((ref) => ({ ...edgeOf(ref), after: true }))),
  }
  const returned = build(builder, input)
  if (typeof (returned as PromiseLike<unknown> | null)?.then === 'function') {
    void (returned as PromiseLike<unknown>).then(undefined, () => {})
    throw invalid('the function of a workflow returned a promise; it only describes the graph: wait in tasks')
  }
  return { version, nodes, result: inputOf(returned) }
}

/** @throws HoldfastError INVALID_ARGUMENT, naming the node that can't run. */
export function checkGraph({ nodes, result }: Graph): void {
  if (nodes.length > NODES_MAX) throw tooMany()
  const replayed = new Map<number, string>()
  const names = namesOf(nodes)
  const sourceOf = (name: string, { node }: Edge): NodeSpec => {
    if (Number.isInteger(node) && nodes[node] !== undefined) return nodes[node]
    throw invalid(`${name} has an input that nothing makes`)
  }
  for (const [at, { type, of, inputs }] of nodes.entries()) {
    const name = names[at]!
    if (type === 'signal' || type === 'replay') expectName('the name of an event', of)
    if (name !== of && (type === 'signal' || type === 'replay')) {
      throw invalid(`the name ${of} is used twice; give the event a name of its own`)
    }
    if (inputs.length > REPEATS_MAX) checkRepeats(name, inputs, names)
    let own: number | undefined
    for (const edge of inputs.filter(isEdge)) {
      const source = sourceOf(name, edge)
      if (edge.node >= at) throw invalid(`${name} needs ${names[edge.node]}, which is not before it: that is a cycle`)
      if (source.type !== 'replay' || own === edge.node) continue
      const other = replayed.get(edge.node)
      if (type !== 'task') throw invalid(`the replay event ${source.of} belongs to a timer; expected a task`)
      if (other) throw invalid(`the replay event ${source.of} belongs to ${other} and ${name}; expected one task`)
      if (own !== undefined) throw invalid(`${name} has the replay events ${names[own]} and ${source.of}; expected one`)
      own = edge.node
      replayed.set(own, name)
    }
  }
  if (isEdge(result)) sourceOf('the result', result)
  const unused = nodes.find(({ type }, at) => type === 'replay' && !replayed.has(at))
  if (unused !== undefined) throw invalid(`the replay event ${unused.of} belongs to no task; pass it to one`)
}

function checkRepeats(name: string, inputs: readonly Input[], names: readonly string[]): void {
  const uses = new Uint8Array(names.length)
  for (const { node, after } of inputs.filter(isEdge)) {
    if (!after && ++uses[node]! > REPEATS_MAX) {
      throw invalid(`${name} takes ${names[node]} more than ${REPEATS_MAX} times; pass it once`)
    }
  }
}

export function namesOf(nodes: readonly NodeSpec[]): string[] {
  const uses = new Map<string, number>()
  return nodes.map(({ type, of }) => {
    const name = type === 'task' ? of.slice(0, of.lastIndexOf('@')) : of
    const use = (uses.get(name) ?? 0) + 1
    uses.set(name, use)
    return use === 1 ? name : `${name}#${use}`
  })
}

export function isEdge(input: Input): input is Edge {
  return 'node' in input
}

/** For a better message than the encoder's, which also refuses those that lie deeper. */
function withoutRefs(value: unknown): unknown {
  const parts = typeof value === 'object' && value !== null && !ArrayBuffer.isView(value) ? Object.values(value) : []
  if (!parts.some((part) => part instanceof Ref)) return value
  throw invalid(
    'a Ref stands in an array or an object; pass each to a task as an argument of its own, and join them there',
  )
}

function tooMany(): HoldfastError {
  return invalid(`the graph has more than ${NODES_MAX} nodes; let tasks start further runs`)
}

function invalid(message: string): HoldfastError {
  return new HoldfastError('INVALID_ARGUMENT', message)
}
