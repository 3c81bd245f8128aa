/** How a run is drawn: the boxes, edges and colours that the Mermaid and SVG diagrams share. */
import { invalidArgument } from '../../../../common/base/arguments.js'
import type { GraphNode, RunGraph } from '../api/types.js'

/** The fill and stroke colour of each status. */
export const COLORS: Readonly<Record<GraphNode['status'], readonly [fill: string, stroke: string]>> = {
  pending: ['#ffffff', '#8c959f'],
  waiting: ['#ffffff', '#0969da'],
  running: ['#ddf4ff', '#0969da'],
  completed: ['#dafbe1', '#1a7f37'],
  triggered: ['#dafbe1', '#1a7f37'],
  retrying: ['#fff8c5', '#9a6700'],
  stuck: ['#ffebe9', '#cf222e'],
  failed: ['#ffebe9', '#cf222e'],
  cancelled: ['#eaeef2', '#afb8c1'],
  skipped: ['#eaeef2', '#afb8c1'],
}

/** Renders the result of `run.graph()` as a Mermaid flowchart, coloured by status. Optional inputs are dotted. */
export function toMermaid(graph: RunGraph): string {
  const boxes = nodesOf(graph).map((node, at) => {
    // Mermaid takes `#code;` for a character that would otherwise have a meaning in its syntax.
    const label = `"${node.name.replace(/[^\w.-]/g, (char) => `#${char.charCodeAt(0)};`)}<br>${statusOf(node)}"`
    return `n${at}${doesWork(node) ? `[${label}]` : `([${label}])`}:::${colorOf(node)}`
  })
  const edges = edgesOf(graph).map(({ from, to, isOptional }) => `n${from} ${isOptional ? '-.->' : '-->'} n${to}`)
  const styles = [...new Set(graph.nodes.map(colorOf))].map((status) => {
    const [fill, stroke] = COLORS[status]
    return `classDef ${status} fill:${fill},stroke:${stroke},color:#1f2328`
  })
  return `${['flowchart LR', ...boxes, ...edges, ...styles].join('\n  ')}\n`
}

export function nodesOf(graph: RunGraph): readonly GraphNode[] {
  if (Array.isArray(graph?.nodes)) return graph.nodes
  throw invalidArgument('the graph', graph, 'what run.graph() resolves to')
}

export function edgesOf({ nodes }: RunGraph) {
  const positions = new Map(nodes.map(({ name }, at) => [name, at]))
  return nodes.flatMap(({ inputs, compensates }, to) => {
    // A compensation hangs off the step that it undoes, with a dashed edge because it may never run.
    const undone = compensates === undefined ? [] : [{ from: compensates, isOptional: true }]
    const sources = [...inputs.filter(({ from }) => from !== compensates), ...undone]
    return sources.map(({ from, isOptional }) => ({ from: positions.get(from)!, to, isOptional }))
  })
}

/** Steps that do work are drawn as boxes, and those that wait as pills. */
export function doesWork({ type }: GraphNode): boolean {
  return ['function', 'step', 'task', 'command', 'child', 'map'].includes(type)
}

/** Returns the second line of a node's box. */
export function statusOf(node: GraphNode): string {
  const text = conditionOf(node) + (node.execution > 0 ? `, execution ${node.execution}` : '')
  return node.compensates === undefined ? text : `undo: ${text}`
}

function conditionOf({ status, hasNoWorker, isOverdue, children }: GraphNode): string {
  if (hasNoWorker) return 'no worker'
  if (isOverdue) return 'overdue'
  return children?.stuck ? 'child stuck' : status
}

/** Returns the status whose colour a node has. Whatever needs an operator looks stuck. */
export function colorOf({ status, hasNoWorker, isOverdue, children }: GraphNode): GraphNode['status'] {
  return hasNoWorker || isOverdue || children?.stuck ? 'stuck' : status
}
