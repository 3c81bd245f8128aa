/**
 * An index over the nodes of a run. With it, the cost of an event depends on the steps that the event changes, and not
 * on how many others are open (decision 0119).
 *
 * The index keeps the groups and totals of node-groups.ts, the timers, and the *agenda*: the nodes that `advance` has
 * to look at, because they or their inputs have changed.
 *
 * Whoever changes a node calls `touch`, which reaches `onChange` and only marks the node as stale. The next query
 * subtracts the node's old `Entry` from the groups and totals, and adds a new one.
 *
 * The index is derived from the nodes, and is never stored. A new one has all nodes on its agenda, so a run behaves the
 * same whether or not it has just been loaded.
 */

import { processWide } from '../../../../common/base/process-wide.js'
import { createObjectTags } from '../../entity/isolation/object-tags.js'
import { isEdge } from '../graphs/graph.js'
import type { ActionNode, NodeState, WaitNode, WorkerNode } from './node.js'
import { ACTION_GROUPS, byCompensationOrder, TOTALS, WAIT_GROUPS, WORKER_GROUPS } from './node-groups.js'
import type { RunState } from './run.js'
import { SortedSet } from './sorted-set.js'
import { hasValue, isSettled, watchNode } from './status.js'

type Members = Record<keyof typeof WAIT_GROUPS, WaitNode> &
  Record<keyof typeof ACTION_GROUPS, ActionNode> &
  Record<keyof typeof WORKER_GROUPS, WorkerNode>
type GroupTests = readonly { readonly name: string; readonly isMember: (node: never) => boolean }[]

const ACTION_TESTS = testsOf(ACTION_GROUPS)
const WORKER_TESTS = [...ACTION_TESTS, ...testsOf(WORKER_GROUPS)]
const TESTS: Record<NodeState['kind'], GroupTests> = {
  wait: testsOf(WAIT_GROUPS),
  command: ACTION_TESTS,
  children: ACTION_TESTS,
  job: WORKER_TESTS,
  transaction: WORKER_TESTS,
}
const TOTAL_NAMES = Object.keys(TOTALS)
const MEASURES = Object.values(TOTALS)
const NONE: readonly never[] = []

/** What a node contributed to the index when it was last examined. */
interface Entry {
  readonly node: NodeState
  readonly groups: readonly string[]
  readonly amounts: readonly number[]
  readonly dueAt: number | null
  readonly isSettled: boolean
}

/**
 * Attaches an index to each run's `nodes`. A process can load this package twice, so that a workflow's reducers come
 * from one copy and the host from another. Both must find the same index, so the table is process-wide.
 */
const indexes = processWide('nodeIndexes', createObjectTags<NodeIndex>())

export function indexOf({ nodes }: RunState): NodeIndex {
  let index = indexes.get(nodes)
  if (index === undefined) {
    index = new NodeIndex(nodes)
    indexes.add(nodes, index)
  }
  return index
}

export class NodeIndex {
  /** The numbers of the changed nodes that have limits. The run's `PermitIndex` reads and clears this set. */
  readonly changedWithLimits = new Set<number>()
  readonly #nodes: RunState['nodes']
  /** The entries by the names of their nodes. */
  readonly #entries = new Map<string, Entry>()
  /** The nodes that have changed since their entries were made. */
  readonly #stale = new SortedSet(byNumber)
  readonly #agenda = new SortedSet(byNumber)
  readonly #groups = new Map<string, SortedSet<NodeState>>()
  readonly #totals = MEASURES.map(() => 0)
  readonly #timers = new SortedSet(byDueTime)
  /** By task id: how many of the task's steps have not ended. */
  readonly #openTasks = new Map<string, number>()
  /** By node number: the nodes that have it as an input. */
  readonly #dependents: NodeState[][] = []
  /** By node number: how many of its inputs have not ended. */
  readonly #missingInputs: number[] = []
  /** The numbers for `takeChanges`. Null until its first call. */
  #changes: Set<number> | null = null

  constructor(nodes: RunState['nodes']) {
    this.#nodes = nodes
    for (const node of Object.values(nodes)) this.add(node)
  }

  /** Adds a node to the run. */
  add(node: NodeState): void {
    this.#nodes[node.number] = node
    for (const input of node.spec.inputs) {
      // No step waits for a restart input, which has a value only after an operator's restart.
      if (!isEdge(input) || this.#nodes[input.node]?.spec.type === 'restartInput') continue
      const dependents = this.#dependents[input.node] ?? []
      dependents.push(node)
      this.#dependents[input.node] = dependents
      // Count every input as missing at first. `#refresh` subtracts those that have ended.
      this.#countMissing(node, 1)
    }
    watchNode(node, this)
    this.onChange(node)
  }

  /** Removes a step from the run of a function, whose steps have no edges. */
  remove(node: NodeState): void {
    const entry = this.#entries.get(node.name)
    if (entry !== undefined) this.#tally(entry, 'delete')
    this.#entries.delete(node.name)
    this.#stale.delete(node)
    this.#agenda.delete(node)
    this.#noteChange(node)
    delete this.#nodes[node.number]
  }

  onChange(node: NodeState): void {
    this.#stale.add(node)
    this.#agenda.add(node)
    this.#noteChange(node)
  }

  /** Yields the nodes that have changed, or whose inputs have, in the order of their numbers. The caller may change them. */
  *agenda(): Generator<NodeState> {
    for (let node = this.#nextOnAgenda(); node !== undefined; node = this.#nextOnAgenda()) {
      // The caller may change the node, which puts it on the agenda again. But the caller has dealt with those changes
      // too. So afterwards the node is taken off the agenda, and only its entry is marked as stale.
      yield node
      this.#stale.add(node)
      this.#agenda.delete(node)
    }
  }

  /** Returns the nodes of a group in order, as a copy that later changes do not affect. */
  members<Name extends keyof Members>(name: Name): Members[Name][] {
    return [...this.#itemsOf(name)]
  }

  find<Name extends keyof Members>(
    name: Name,
    matches: (node: Members[Name]) => boolean = () => true,
  ): Members[Name] | undefined {
    return this.#itemsOf(name).find(matches)
  }

  size(name: keyof Members): number {
    return this.#itemsOf(name).length
  }

  total(name: keyof typeof TOTALS): number {
    this.#refresh()
    return this.#totals[TOTAL_NAMES.indexOf(name)] ?? 0
  }

  named(name: string): NodeState | undefined {
    this.#refresh()
    return this.#entries.get(name)?.node
  }

  /** Returns the node with the earliest `dueAt`. */
  nextDue(): NodeState | undefined {
    this.#refresh()
    return this.#timers.items[0]?.node
  }

  /** Returns the ids of the tasks that have a step which has not ended. */
  openTasks(): string[] {
    this.#refresh()
    return [...this.#openTasks.keys()].sort()
  }

  dependentsOf({ number }: NodeState): readonly NodeState[] {
    return this.#dependents[number] ?? NONE
  }

  /** Returns the numbers of the nodes that were changed or removed since the last call, or null if any may have been. */
  takeChanges(): ReadonlySet<number> | null {
    const changes = this.#changes
    this.#changes = new Set()
    return changes
  }

  #noteChange({ number, spec }: NodeState): void {
    this.#changes?.add(number)
    if (spec.limits !== undefined) this.changedWithLimits.add(number)
  }

  #nextOnAgenda(): NodeState | undefined {
    // `#refresh` puts a node on the agenda when its inputs have ended. A run without edges can skip that.
    if (this.#dependents.length > 0) this.#refresh()
    return this.#agenda.items[0]
  }

  #itemsOf<Name extends keyof Members>(name: Name): readonly Members[Name][] {
    this.#refresh()
    return (this.#groups.get(name)?.items ?? NONE) as readonly Members[Name][]
  }

  #refresh(): void {
    for (let node = this.#stale.pop(); node !== undefined; node = this.#stale.pop()) {
      const before = this.#entries.get(node.name)
      const after = entryOf(node)
      if (before !== undefined) this.#tally(before, 'delete')
      this.#tally(after, 'add')
      this.#entries.set(node.name, after)
      const wasSettled = before?.isSettled === true
      if (after.isSettled !== wasSettled) this.#tellDependents(after)
    }
  }

  /** Adds an entry to the groups, totals and timers, or takes it out of them. */
  #tally(entry: Entry, change: 'add' | 'delete'): void {
    const { node, groups, amounts } = entry
    const sign = change === 'add' ? 1 : -1
    for (const name of groups) {
      const group =
        this.#groups.get(name) ?? new SortedSet(name === 'openCompensations' ? byCompensationOrder : byNumber)
      group[change](node)
      this.#groups.set(name, group)
    }
    for (let at = 0; at < amounts.length; at++) this.#totals[at]! += sign * amounts[at]!
    if (entry.dueAt !== null) this.#timers[change](entry)
    if (node.spec.type !== 'task' || entry.isSettled) return
    const count = (this.#openTasks.get(node.spec.target) ?? 0) + sign
    if (count === 0) this.#openTasks.delete(node.spec.target)
    else this.#openTasks.set(node.spec.target, count)
  }

  /**
   * Called when `source` has ended, or has been reset. It puts a node that takes `source` as an input on the agenda in
   * two cases. If all its inputs have ended, it can start. If `source` has no value, it may have to be skipped at once.
   */
  #tellDependents(source: Entry): void {
    for (const dependent of this.dependentsOf(source.node)) {
      const missing = this.#countMissing(dependent, source.isSettled ? -1 : 1)
      if (missing === 0 || !hasValue(source.node)) this.#agenda.add(dependent)
    }
  }

  /** Adds `change` to the number of a node's inputs that have not ended, and returns the new number. */
  #countMissing({ number }: NodeState, change: number): number {
    const missing = (this.#missingInputs[number] ?? 0) + change
    this.#missingInputs[number] = missing
    return missing
  }
}

function testsOf(groups: Record<string, (node: never) => boolean>): GroupTests {
  return Object.entries(groups).map(([name, isMember]) => ({ name, isMember }))
}

function entryOf(node: NodeState): Entry {
  const groups: string[] = []
  for (const { name, isMember } of TESTS[node.kind]) if (isMember(node as never)) groups.push(name)
  const amounts = MEASURES.map((measure) => +measure(node))
  return { node, groups, amounts, dueAt: node.dueAt, isSettled: isSettled(node) }
}

function byDueTime(a: Entry, b: Entry): number {
  return Number(a.dueAt) - Number(b.dueAt) || byNumber(a.node, b.node)
}

function byNumber(a: NodeState, b: NodeState): number {
  return a.number - b.number
}
