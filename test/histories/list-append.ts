import { expectArgument, invalidArgument } from '../../src/common/base/arguments.js'

/** A transaction that reads lists and then appends to some. Every appended element is unique in the history. */
export interface ListTransaction {
  /** When it began, on a clock that the whole history shares. */
  readonly invoke: number
  /** When it ended, on the same clock. */
  readonly complete: number
  /** As in Jepsen, 'fail' means that it had no effect, and 'info' that its outcome is unknown. */
  readonly status: 'ok' | 'fail' | 'info'
  /** The lists as it read them, without its own appends. */
  readonly reads: readonly { readonly key: string; readonly list: readonly number[] }[]
  /** The elements that it appended, or tried to. */
  readonly appends: readonly { readonly key: string; readonly element: number }[]
}

/** For each transaction, those that must follow it, with the kind of dependency. */
type Graph = Map<ListTransaction, Map<ListTransaction, string>>
type Lists = ReadonlyMap<string, readonly number[]>

/**
 * Checks a long history for strict serializability, as Elle does (Kingsbury and Alvaro 2020). The `final` lists, read
 * after all transactions, give the order of each key's writes, and so all dependencies. The reads of failed transactions
 * must be consistent too. Returns a description of the first anomaly, or null.
 */
export function findListAnomaly(
  history: readonly ListTransaction[],
  final: ReadonlyMap<string, readonly number[]>,
): string | null {
  expectHistory(history)
  if (!(Object(final) instanceof Map)) throw invalidArgument('final', final, 'a Map from each key to its list')
  const writers = new Map(history.flatMap((each) => each.appends.map(({ element }) => [element, each] as const)))
  for (const [key, list] of final) {
    if (new Set(list).size < list.length) return `duplicate element in ${key}: ${list}`
    if (!list.every((element) => writers.has(element))) return `unknown element in ${key}: ${list}`
  }
  for (const transaction of history) {
    const anomaly = findLocalAnomaly(transaction, final)
    if (anomaly !== null) return `${anomaly}: ${describe(transaction)}`
  }
  return findCycle(dependenciesOf(history, final, writers))
}

function findLocalAnomaly({ status, reads, appends }: ListTransaction, final: Lists): string | null {
  const applied = appends.filter(({ key, element }) => final.get(key)?.includes(element)).length
  if (status === 'ok' && applied < appends.length) return 'lost write'
  if (status === 'fail' && applied > 0) return 'write of a failed transaction'
  if (applied > 0 && applied < appends.length) return 'partial transaction'
  const arePrefixes = reads.every(({ key, list }) => list.every((element, at) => final.get(key)?.[at] === element))
  return arePrefixes ? null : 'read of a list that never existed'
}

function dependenciesOf(
  history: readonly ListTransaction[],
  final: Lists,
  writers: Map<number, ListTransaction>,
): Graph {
  const graph: Graph = new Map(history.map((each) => [each, new Map()]))
  const add = (from: ListTransaction | undefined, to: ListTransaction | undefined, kind: string): void => {
    if (from !== undefined && to !== undefined && from !== to) graph.get(from)!.set(to, kind)
  }
  const writerOf = (key: string, at: number) => writers.get(final.get(key)?.[at] ?? Number.NaN)
  for (const [key, list] of final) {
    for (const at of list.keys()) add(writerOf(key, at - 1), writerOf(key, at), 'write-write')
  }
  const byInvoke = history.toSorted((a, b) => a.invoke - b.invoke)
  for (const [index, transaction] of byInvoke.entries()) {
    for (const { key, list } of transaction.reads) {
      add(writerOf(key, list.length - 1), transaction, 'write-read')
      add(transaction, writerOf(key, list.length), 'read-write')
    }
    for (const later of realTimeSuccessors(byInvoke, index)) add(transaction, later, 'real time')
  }
  return graph
}

/** The transactions that began after the one at `index` completed, except those that follow by transitivity. */
function* realTimeSuccessors(byInvoke: readonly ListTransaction[], index: number): Iterable<ListTransaction> {
  const { status, complete } = byInvoke[index]!
  if (status === 'info') return
  let horizon = Number.POSITIVE_INFINITY
  for (let at = index + 1; at < byInvoke.length && byInvoke[at]!.invoke <= horizon; at++) {
    const later = byInvoke[at]!
    if (later.invoke <= complete) continue
    yield later
    if (later.status !== 'info') horizon = Math.min(horizon, later.complete)
  }
}

/** A depth-first search with its own stack, because a path can be as long as the history. */
function findCycle(graph: Graph): string | null {
  const states = new Map<ListTransaction, 'open' | 'done'>()
  const path: { readonly node: ListTransaction; readonly successors: Iterator<ListTransaction, undefined> }[] = []
  const roots = graph.keys()
  for (;;) {
    const node = (path.at(-1)?.successors ?? roots).next().value
    if (node === undefined) {
      if (path.length === 0) return null
      states.set(path.pop()!.node, 'done')
    } else if (states.get(node) === 'open') {
      const cycle = path.slice(path.findIndex((step) => step.node === node)).map((step) => step.node)
      const steps = cycle.map((from, at) => `${describe(from)}, then by ${graph.get(from)!.get(cycle[at + 1] ?? node)}`)
      return `dependency cycle:\n${steps.join('\n')}`
    } else if (!states.has(node)) {
      states.set(node, 'open')
      path.push({ node, successors: graph.get(node)!.keys() })
    }
  }
}

function describe({ invoke, complete, status, reads, appends }: ListTransaction): string {
  const steps = [
    ...reads.map(({ key, list }) => `read ${key} up to ${list.at(-1) ?? 'its start'}`),
    ...appends.map(({ key, element }) => `append ${element} to ${key}`),
  ]
  return `${status} [${invoke}, ${complete}] ${steps.join(', ')}`
}

function expectHistory(history: readonly ListTransaction[]): void {
  expectArgument('history', history, 'an array')
  for (const [index, transaction] of history.entries()) {
    const { invoke, complete, status, reads, appends } = Object(transaction)
    const isValid =
      [invoke, complete].every((time) => typeof time === 'number') &&
      ['ok', 'fail', 'info'].includes(status) &&
      Array.isArray(reads) &&
      reads.every((read) => typeof read?.key === 'string' && Array.isArray(read.list)) &&
      Array.isArray(appends) &&
      appends.every((append) => typeof append?.key === 'string' && typeof append.element === 'number')
    if (!isValid)
      throw invalidArgument(`history[${index}]`, transaction, '{ invoke, complete, status, reads, appends }')
  }
}
