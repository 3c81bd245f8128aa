/** How a run is drawn: the boxes, edges and colours that the Mermaid and SVG diagrams share. */
import { invalidArgument } from '../../../../common/base/arguments.js'
import type { RunDescription, StepDescription } from '../api/types.js'

/** The fill and stroke colour of each status. */
export const COLORS: Readonly<Record<StepDescription['status'], readonly [fill: string, stroke: string]>> = {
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

/** Renders the result of `run.describe()` as a Mermaid flowchart, coloured by status. Optional inputs are dotted. */
export function toMermaid(description: RunDescription): string {
  const boxes = describedSteps(description).map((step, at) => {
    // Mermaid takes `#code;` for a character that would otherwise have a meaning in its syntax.
    const label = `"${step.name.replace(/[^\w.-]/g, (char) => `#${char.charCodeAt(0)};`)}<br>${statusOf(step)}"`
    return `n${at}${doesWork(step) ? `[${label}]` : `([${label}])`}:::${colorOf(step)}`
  })
  const edges = edgesOf(description).map(({ from, to, isOptional }) => `n${from} ${isOptional ? '-.->' : '-->'} n${to}`)
  const styles = [...new Set(description.steps.map(colorOf))].map((status) => {
    const [fill, stroke] = COLORS[status]
    return `classDef ${status} fill:${fill},stroke:${stroke},color:#1f2328`
  })
  return `${['flowchart LR', ...boxes, ...edges, ...styles].join('\n  ')}\n`
}

export function describedSteps(description: RunDescription): readonly StepDescription[] {
  if (Array.isArray(description?.steps)) return description.steps
  throw invalidArgument('the description', description, 'what run.describe() resolves to')
}

export function edgesOf({ steps }: RunDescription) {
  const positions = new Map(steps.map(({ name }, at) => [name, at]))
  return steps.flatMap(({ inputs, compensates }, to) => {
    // A compensation hangs off the step that it undoes, with a dashed edge because it may never run.
    const undone = compensates === undefined ? [] : [{ from: compensates, isOptional: true }]
    const sources = [...inputs.filter(({ from }) => from !== compensates), ...undone]
    return sources.map(({ from, isOptional }) => ({ from: positions.get(from)!, to, isOptional }))
  })
}

/** Steps that do work are drawn as boxes, and those that wait as pills. */
export function doesWork({ type }: StepDescription): boolean {
  return ['function', 'step', 'task', 'command', 'child', 'map'].includes(type)
}

/** Returns the second line of a step's box. */
export function statusOf(step: StepDescription): string {
  const text = conditionOf(step) + (step.execution > 0 ? `, execution ${step.execution}` : '')
  return step.compensates === undefined ? text : `undo: ${text}`
}

function conditionOf({ status, hasNoWorker, isOverdue, children }: StepDescription): string {
  if (hasNoWorker) return 'no worker'
  if (isOverdue) return 'overdue'
  return children?.stuck ? 'child stuck' : status
}

/** Returns the status whose colour a step has. Whatever needs an operator looks stuck. */
export function colorOf({ status, hasNoWorker, isOverdue, children }: StepDescription): StepDescription['status'] {
  return hasNoWorker || isOverdue || children?.stuck ? 'stuck' : status
}
