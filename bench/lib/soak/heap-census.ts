import { readFile } from 'node:fs/promises'

/** The parts of V8's format that are needed here. Nodes and edges are flat arrays of records. */
interface HeapSnapshot {
  readonly snapshot: {
    readonly meta: { node_fields: string[]; node_types: [string[]]; edge_fields: string[]; edge_types: [string[]] }
  }
  readonly nodes: number[]
  readonly edges: number[]
  readonly strings: string[]
}

interface Total {
  count: number
  bytes: number
}

/** The objects of a heap by constructor, and then by the class field through which they are reached first. */
export type HeapCensus = Map<string, Map<string, Total>>

export interface Growth extends Total {
  readonly type: string
  /** The field that accounts for most of the growth, as in `Watches.#watched`. */
  readonly retainer: string
}

/** These say nothing about who keeps an object alive. */
const ANONYMOUS = /^(\(|system |(Object|Array|Map|Set|WeakMap|Promise|Buffer|ArrayBuffer|\w+\dArray)$)/

class HeapGraph {
  readonly #heap: HeapSnapshot
  readonly #firstEdges = [0]

  constructor(heap: HeapSnapshot) {
    this.#heap = heap
    const count = heap.nodes.length / heap.snapshot.meta.node_fields.length
    for (let node = 0; node < count; node++)
      this.#firstEdges.push(this.#firstEdges[node]! + this.field(node, 'edge_count'))
  }

  field(node: number, name: 'type' | 'name' | 'self_size' | 'edge_count'): number {
    const fields = this.#heap.snapshot.meta.node_fields
    return this.#heap.nodes[node * fields.length + fields.indexOf(name)]!
  }

  /** Returns the name of the constructor, or V8's own category in parentheses. */
  typeOf(node: number): string {
    const type = this.#heap.snapshot.meta.node_types[0][this.field(node, 'type')]
    return type === 'object' ? this.#heap.strings[this.field(node, 'name')]! : `(${type})`
  }

  *strongEdges(node: number): Iterable<{ target: number; property: string | null }> {
    const { edges, strings, snapshot } = this.#heap
    const { edge_fields: fields, edge_types: types, node_fields: nodeFields } = snapshot.meta
    for (let edge = this.#firstEdges[node]!; edge < this.#firstEdges[node + 1]!; edge++) {
      const read = (name: string) => edges[edge * fields.length + fields.indexOf(name)]!
      const type = types[0][read('type')]
      if (type === 'weak') continue
      const property = type === 'property' ? strings[read('name_or_index')]! : null
      yield { target: read('to_node') / nodeFields.length, property }
    }
  }
}

/** Reads a heap snapshot, and counts its objects in a breadth-first search from the root. */
export async function readCensus(path: string): Promise<HeapCensus> {
  const graph = new HeapGraph(JSON.parse(await readFile(path, 'utf8')))
  const census: HeapCensus = new Map()
  const retainers = new Map([[0, '']])
  // The iteration also visits the entries that it adds.
  for (const [node, retainer] of retainers) {
    const type = graph.typeOf(node)
    const totals = census.get(type) ?? new Map<string, Total>()
    const { count = 0, bytes = 0 } = totals.get(retainer) ?? {}
    totals.set(retainer, { count: count + 1, bytes: bytes + graph.field(node, 'self_size') })
    census.set(type, totals)
    for (const { target, property } of graph.strongEdges(node)) {
      if (retainers.has(target)) continue
      retainers.set(target, property === null || ANONYMOUS.test(type) ? retainer : `${type}.${property}`)
    }
  }
  return census
}

/** Returns the constructors whose objects take more bytes than before, with the largest growth first. */
export function growthBetween(before: HeapCensus, after: HeapCensus): Growth[] {
  const changes = [...after].map(([type, totals]) => {
    const earlier = before.get(type) ?? new Map<string, Total>()
    const growthOf = (retainer: string) => totals.get(retainer)!.bytes - (earlier.get(retainer)?.bytes ?? 0)
    return {
      type,
      retainer: [...totals.keys()].reduce((a, b) => (growthOf(b) > growthOf(a) ? b : a)),
      count: sum(totals, 'count') - sum(earlier, 'count'),
      bytes: sum(totals, 'bytes') - sum(earlier, 'bytes'),
    }
  })
  return changes.filter(({ bytes }) => bytes > 0).sort((a, b) => b.bytes - a.bytes)
}

function sum(totals: ReadonlyMap<string, Total>, field: keyof Total): number {
  return [...totals.values()].reduce((all, total) => all + total[field], 0)
}
