import type { RunDescription, StepDescription } from '../../app/model/workflow/api/types.js'
import {
  COLORS,
  colorOf,
  describedSteps,
  doesWork,
  edgesOf,
  statusOf,
} from '../../app/model/workflow/graphs/diagram.js'
import { html } from './html.js'

const BOX = { height: 46, padding: 28, character: 7.9 }
const GAP = { x: 56, y: 18, margin: 8 }
/**
 * The largest graph laid out with dagre, whose time is quadratic in this size: the steps, plus each edge once per
 * column that it crosses.
 */
const LAYOUT_SIZE_MAX = 400

interface Point {
  readonly x: number
  readonly y: number
}

interface Layout {
  /** The centre of each step's box, in the order of the steps. */
  readonly boxes: readonly Point[]
  /** The intermediate points of an edge. */
  bends(from: number, to: number): readonly Point[]
}

/** Renders the result of `run.describe()` as an SVG document, coloured by status. Optional inputs are dashed. */
export async function toSvg(description: RunDescription): Promise<string> {
  const steps = describedSteps(description)
  const widths = steps.map((step) => BOX.padding + BOX.character * Math.max(step.name.length, statusOf(step).length))
  const edges = edgesOf(description)
  const { boxes, bends } = await layOut(widths, edges)
  const side = (at: number, sign: number) => ({ x: boxes[at]!.x + (sign * widths[at]!) / 2, y: boxes[at]!.y })
  const routes = edges.map(({ from, to }) => [side(from, 1), ...bends(from, to), side(to, -1)])
  const arrows = routes.map((points, at) => {
    const dashes = edges[at]!.isOptional ? '4 4' : 'none'
    return html`<path d="${curveThrough(points)}" stroke-dasharray="${dashes}" marker-end="url(#arrow)"/>`
  })
  const shapes = steps.map((step, at) => shapeOf(step, boxes[at]!, widths[at]!))
  const extent = [...routes.flat(), ...steps.map((_, at) => side(at, 1))]
  const width = Math.ceil(extent.reduce((max, { x }) => Math.max(max, x), 0) + GAP.margin)
  const height = Math.ceil(extent.reduce((max, { y }) => Math.max(max, y), 0) + BOX.height / 2 + GAP.margin)
  // Edges may pass above the first box.
  const top = Math.floor(extent.reduce((min, { y }) => Math.min(min, y - GAP.margin), 0))
  return html`<svg xmlns="http://www.w3.org/2000/svg" width="${width}" height="${height - top}" viewBox="0 ${top} ${width} ${height - top}" role="img" aria-label="The graph of this run" font-family="ui-monospace, monospace" font-size="13" text-anchor="middle">
<marker id="arrow" markerWidth="7" markerHeight="6" refX="7" refY="3" orient="auto"><path d="M0 0L7 3L0 6z" fill="#8c959f"/></marker>
<g fill="none" stroke="#8c959f" stroke-width="1.3">${arrows}</g>
${shapes}</svg>
`.toString()
}

function shapeOf(step: StepDescription, { x, y }: Point, width: number) {
  const [fill, line] = COLORS[colorOf(step)]
  const { height } = BOX
  return html`<g transform="translate(${Math.round(x)} ${Math.round(y)})" data-node="${step.name}">
<rect x="${-Math.round(width / 2)}" y="${-height / 2}" width="${Math.round(width)}" height="${height}" rx="${doesWork(step) ? 6 : height / 2}" fill="${fill}" stroke="${line}" stroke-width="1.5"/>
<text y="-3" fill="#1f2328">${step.name}</text><text y="14" font-size="11" fill="#57606a">${statusOf(step)}</text></g>
`
}

/** Positions the steps with dagre (Gansner et al. 1993), or in plain columns if the graph is too large for that. */
async function layOut(widths: readonly number[], edges: readonly { from: number; to: number }[]): Promise<Layout> {
  const columns = widths.map(() => 0)
  for (const { from, to } of edges) columns[to] = Math.max(columns[to]!, columns[from]! + 1)
  if (edges.reduce((sum, { from, to }) => sum + columns[to]! - columns[from]!, widths.length) > LAYOUT_SIZE_MAX) {
    const pitch = Math.max(...widths) + GAP.x
    const rows = widths.map(() => 0)
    const boxes = columns.map((column) => {
      const row = rows[column]!
      rows[column] = row + 1
      return { x: (column + 0.5) * pitch, y: (row + 0.5) * (BOX.height + GAP.y) }
    })
    return { boxes, bends: () => [] }
  }
  // It is loaded on demand, so that other commands of the CLI start faster.
  const { default: dagre } = await import('@dagrejs/dagre')
  const placed = new dagre.graphlib.Graph()
  placed.setGraph({ rankdir: 'LR', ranksep: GAP.x, nodesep: GAP.y, marginx: GAP.margin, marginy: GAP.margin })
  for (const [at, width] of widths.entries()) placed.setNode(`${at}`, { width, height: BOX.height })
  for (const { from, to } of edges) placed.setEdge(`${from}`, `${to}`, {})
  dagre.layout(placed)
  const bends = (from: number, to: number): Point[] => {
    const inner = placed.edge(`${from}`, `${to}`).points.slice(1, -1)
    return inner.length > 1 ? inner : []
  }
  return { boxes: widths.map((_, at) => placed.node(`${at}`)), bends }
}

function curveThrough(points: readonly Point[]): string {
  const parts = points.map(({ x, y }, at) => {
    const before = points[at - 1]
    const numbers = before === undefined ? [x, y] : [(before.x + x) / 2, before.y, (before.x + x) / 2, y, x, y]
    return (at === 0 ? 'M' : 'C') + numbers.map(Math.round).join(' ')
  })
  return parts.join('')
}
