import { hash } from '../../../src/app/model/entity/rows.js'
import type { SeededRandom } from '../../../src/testing/simulator/world/random.js'

/**
 * A node of a random graph. 'near' tasks run on the owners of runs and on a separate worker, 'far' tasks only on that
 * worker. A 'restart' node is an input of the next task.
 */
export interface NodeModel {
  readonly type: 'near' | 'far' | 'signal' | 'restart' | 'timer'
  readonly inputs: readonly { readonly from: number; readonly isOptional: boolean }[]
}

export const SKIPPED = 'skipped'
/** A random graph has up to seven steps, each of which may have a replay input. */
export const NODES_MAX = 14

/**
 * The function of every task. It hashes the arguments, so one wrong input changes all downstream values, and a restart
 * changes which tasks are skipped.
 */
export function compute(node: number, args: readonly unknown[]): number | typeof SKIPPED {
  const value = hash(JSON.stringify([node, args]))
  return value % 7 === 0 ? SKIPPED : value
}

/** The reference model: computes each node's final state from the signals that were sent and the restarts, in order. */
export function oracle(
  graph: readonly NodeModel[],
  signals: ReadonlyMap<number, unknown>,
  restarts: readonly [number, unknown][],
) {
  const ends: { value: unknown; args: unknown[] | null; execution: number }[] = []
  for (const [at, { type, inputs }] of graph.entries()) {
    const needed = inputs.filter(({ from }) => graph[from]!.type !== 'restart')
    const skipped = needed.filter(({ from }) => ends[from]!.value === SKIPPED)
    const runs =
      skipped.length === 0 || (skipped.every(({ isOptional }) => isOptional) && skipped.length < needed.length)
    const args = runs ? inputs.map(({ from }) => (ends[from]!.value === SKIPPED ? undefined : ends[from]!.value)) : null
    const restart = restarts.findLastIndex(([node]) => node === at)
    const others = { signal: signals.get(at) ?? SKIPPED, restart: restarts[restart]?.[1], timer: undefined }
    const value = args === null ? SKIPPED : type === 'near' || type === 'far' ? compute(at, args) : others[type]
    ends.push({ value, args, execution: Math.max(restart + 1, ...inputs.map(({ from }) => ends[from]!.execution)) })
  }
  return ends
}

/** Generates a graph whose last node is a task. */
export function randomGraph(random: SeededRandom): NodeModel[] {
  const graph: NodeModel[] = []
  for (let left = 2 + random.below(6); left > 0; left--) {
    const type = random.pick(
      left === 1 ? (['near', 'far'] as const) : (['near', 'near', 'near', 'far', 'signal', 'timer'] as const),
    )
    const sources = [...graph.keys()].filter(
      (at) => type !== 'signal' && graph[at]!.type !== 'restart' && random.chance(0.5),
    )
    const inputs = sources.slice(-3).map((from) => ({ from, isOptional: random.chance(0.5) }))
    if (type === 'near' && random.chance(0.4))
      inputs.push({ from: graph.push({ type: 'restart', inputs: [] }) - 1, isOptional: false })
    graph.push({ type, inputs })
  }
  return graph
}
