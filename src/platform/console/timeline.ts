import type { GraphNode, HistoryEvent, RunGraph } from '../../app/model/workflow/api/types.js'
import { isFinished } from '../../app/model/workflow/state/run.js'
import { describeAttempt } from './commit-text.js'
import { type Html, html } from './html.js'
import { badge, duration, toneOf } from './layout.js'

const TICKS = [0, 0.25, 0.5, 0.75, 1]
const ATTEMPTS_SHOWN = 50
const OPEN_STATUSES: readonly GraphNode['status'][] = ['pending', 'waiting', 'running', 'retrying', 'stuck']

interface Period {
  readonly from: number
  readonly to: number
}

/** How long a run took, or has taken so far, in milliseconds. */
export function runDurationMs({ status, startedAt, updatedAt }: RunGraph): number {
  return (isFinished(status) ? updatedAt : Math.max(updatedAt, Date.now())) - startedAt
}

/**
 * Draws a pale bar for each step from when it was ready until it ended, and on it a solid bar for each attempt. If
 * `isExcerpt`, the graph has only some of the run's steps, and the axis covers just those.
 */
export function timeline(graph: RunGraph, history: readonly HistoryEvent[], { isExcerpt = false } = {}): Html {
  const ends = graph.nodes.map(({ updatedAt }) => updatedAt)
  const isOpen = graph.nodes.some(({ status }) => OPEN_STATUSES.includes(status))
  const fromMs = isExcerpt ? Math.min(...graph.nodes.map((node) => node.startedAt ?? node.updatedAt)) : graph.startedAt
  if (!isExcerpt || isOpen) ends.push(graph.startedAt + runDurationMs(graph))
  const totalMs = Math.max(1, Math.max(...ends) - fromMs)
  const percent = (ms: number) => Math.min(100, Math.max(0, (100 * (ms - fromMs)) / totalMs))
  const bar = ({ from, to }: Period, classes: string, title: string) =>
    html`<span class="bar ${classes}" title="${title}" style="left: ${percent(from).toFixed(2)}%; right: ${(100 - percent(to)).toFixed(2)}%"></span>`
  const attempts = new Map(graph.nodes.map(({ name }) => [name, [] as HistoryEvent[]]))
  for (const event of history) if (event.durationMs !== undefined) attempts.get(event.node ?? '')?.push(event)
  const attemptBar = (event: HistoryEvent) =>
    bar(
      { from: event.timestamp - event.durationMs!, to: event.timestamp },
      `attempt ${toneOf(event.type)}`,
      `${event.type}: ${describeAttempt(event)}`,
    )
  const steps = graph.nodes.flatMap((node) => {
    const from = startOf(graph, node)
    const to = OPEN_STATUSES.includes(node.status) ? fromMs + totalMs : node.updatedAt
    return from === undefined ? [] : [{ ...node, from, to }]
  })
  const rows = steps
    .sort((a, b) => a.from - b.from)
    .map((step) => {
      const { name, status, compensates } = step
      const bars = [bar(step, toneOf(status), status), attempts.get(name)!.slice(-ATTEMPTS_SHOWN).map(attemptBar)]
      return html`<div>${name}${compensates && html` <span class="dim">undoes ${compensates}</span>`}</div><div class="track" data-step="${name}">${bars}</div><div>${badge(status)} ${duration(step.to - step.from)}</div>`
    })
  return html`<div class="card timeline"><div></div><div class="axis">${TICKS.map((tick) => duration(tick * totalMs))}</div><div></div>${rows}</div>`
}

/** Returns when a step began to work or to wait, or undefined if it has not. */
function startOf(graph: RunGraph, node: GraphNode): number | undefined {
  if (node.startedAt !== undefined || (node.type !== 'signal' && node.type !== 'timer')) return node.startedAt
  const inputs = graph.nodes.filter(({ name }) => node.inputs.some(({ from }) => from === name))
  if (inputs.some(({ status }) => OPEN_STATUSES.includes(status))) return undefined
  return Math.max(graph.startedAt, ...inputs.map(({ updatedAt }) => updatedAt))
}
