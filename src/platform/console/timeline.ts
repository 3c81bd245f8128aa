import type { HistoryEvent, RunDescription, StepDescription } from '../../app/model/workflow/api/types.js'
import { isFinished } from '../../app/model/workflow/state/run.js'
import { describeAttempt } from './commit-text.js'
import { type Html, html } from './html.js'
import { badge, duration, toneOf } from './layout.js'
import { OPEN_STATUSES } from './step-times.js'

const TICKS = [0, 0.25, 0.5, 0.75, 1]
const ATTEMPTS_SHOWN = 50

interface Period {
  readonly from: number
  readonly to: number
}

/** How long a run took, or has taken so far, in milliseconds. */
export function runDurationMs({ status, startedAt, updatedAt }: RunDescription): number {
  return (isFinished(status) ? updatedAt : Math.max(updatedAt, Date.now())) - startedAt
}

/**
 * Draws a pale bar for each step from when it was ready until it ended, and on it a solid bar for each attempt. If
 * `isExcerpt`, the description has only some of the run's steps, and the axis covers just those.
 */
export function timeline(
  description: RunDescription,
  history: readonly HistoryEvent[],
  { isExcerpt = false } = {},
): Html {
  const ends = description.steps.map(({ updatedAt }) => updatedAt)
  const isOpen = description.steps.some(({ status }) => OPEN_STATUSES.includes(status))
  const fromMs = isExcerpt
    ? Math.min(...description.steps.map((step) => step.startedAt ?? step.updatedAt))
    : description.startedAt
  if (!isExcerpt || isOpen) ends.push(description.startedAt + runDurationMs(description))
  const totalMs = Math.max(1, Math.max(...ends) - fromMs)
  const percent = (ms: number) => Math.min(100, Math.max(0, (100 * (ms - fromMs)) / totalMs))
  const bar = ({ from, to }: Period, classes: string, title: string) =>
    html`<span class="bar ${classes}" title="${title}" style="left: ${percent(from).toFixed(2)}%; right: ${(100 - percent(to)).toFixed(2)}%"></span>`
  const attempts = new Map(description.steps.map(({ name }) => [name, [] as HistoryEvent[]]))
  for (const event of history) if (event.durationMs !== undefined) attempts.get(event.step ?? '')?.push(event)
  const attemptBar = (event: HistoryEvent) =>
    bar(
      { from: event.timestamp - event.durationMs!, to: event.timestamp },
      `attempt ${toneOf(event.type)}`,
      `${event.type}: ${describeAttempt(event)}`,
    )
  const steps = description.steps.flatMap((step) => {
    const from = startOf(description, step)
    const to = OPEN_STATUSES.includes(step.status) ? fromMs + totalMs : step.updatedAt
    return from === undefined ? [] : [{ ...step, from, to }]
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
function startOf(description: RunDescription, step: StepDescription): number | undefined {
  if (step.startedAt !== undefined || (step.type !== 'signal' && step.type !== 'timer')) return step.startedAt
  const inputs = description.steps.filter(({ name }) => step.inputs.some(({ from }) => from === name))
  if (inputs.some(({ status }) => OPEN_STATUSES.includes(status))) return undefined
  return Math.max(description.startedAt, ...inputs.map(({ updatedAt }) => updatedAt))
}
