/** The tables of steps and of history events on the page of a run. */

import type { ChildRuns, HistoryEvent, StepDescription, TaskFailure } from '../../../app/model/workflow/api/types.js'
import { failureLines } from '../../../app/model/workflow/errors/failure.js'
import { changesOf, describeAttempt, dueText, heldLimitsText, stepKindOf } from '../commit-text.js'
import { type Content, type Html, html } from '../html.js'
import { badge, count, dim, duration, lines, link, PATHS, table, time, value, withoutChildIds } from '../layout.js'
import { stepTimesOf } from '../step-times.js'

const CHILDREN_SHOWN = 10

/** `untilMs` is the present time, or the end of the run. */
export function stepsTable(
  app: string,
  steps: readonly StepDescription[],
  history: readonly HistoryEvent[],
  untilMs: number,
): Html {
  const timeCells = (step: StepDescription) => {
    const times = stepTimesOf(step, untilMs)
    return times === undefined ? [null, null] : [time(times.startedAt), duration(times.durationMs)]
  }
  const rows = steps.map((step) => [
    lines([step.name, step.compensates && dim(`undoes ${step.compensates}`)]),
    targetOf(app, step),
    badge(step.children?.stuck ? 'childStuck' : step.status),
    ...timeCells(step),
    lines([
      value(step.value),
      step.progress && ['Progress: ', value(step.progress.value)],
      step.waitingFor && `Waiting for the limit ${step.waitingFor}${heldLimitsText(step.heldLimits)}`,
      step.error && withoutChildIds(step.error),
      stackTrace(step.failure),
      step.dueAt !== undefined && [`${dueText(step)} `, time(step.dueAt)],
      step.type === 'map' && step.children && mapProgress(step.children),
      step.children &&
        childLinks(
          app,
          step.children,
          history.filter((event) => event.step === step.name),
        ),
    ]),
  ])
  return table(['Name', 'Type', 'Status', 'Started', 'Duration', 'Details'], rows)
}

export function historyTable(app: string, steps: readonly StepDescription[], events: readonly HistoryEvent[]): Html {
  const rows = events.map((event) => {
    const type = steps.find(({ name }) => name === event.step)?.children?.workflow
    const child =
      event.child && type ? link(PATHS.run, { app, type, id: event.child }, withoutChildIds(event.child)) : event.child
    const aside = [describeAttempt(event), changesOf(event)].filter(Boolean).join('; ')
    const details = lines([
      child,
      event.limit,
      event.error && withoutChildIds(event.error),
      stackTrace(event.failure),
      value(event.value),
      dim(aside),
    ])
    return [event.revision, time(event.timestamp), badge(event.type), event.step, details]
  })
  return table(['Revision', 'Time', 'Event', 'Step', 'Details'], rows)
}

export function stackTrace(failure: TaskFailure | undefined): Content {
  return (
    failure && html`<details><summary>Stack trace</summary><pre>${failureLines(failure).join('\n')}</pre></details>`
  )
}

function targetOf(app: string, step: StepDescription): Content {
  const { type, entity, children } = step
  if (entity) return html`command to ${link(PATHS.entity, { app, ...entity }, `${entity.type}/${entity.id}`)}`
  if (children) return html`${type} of ${link(PATHS.runs, { app, type: children.workflow }, children.workflow)}`
  return stepKindOf(step)
}

function mapProgress({ completed, total }: ChildRuns): Html {
  return html`<progress max="${total}" value="${completed}"></progress> ${count(completed)} of ${count(total)} completed`
}

/** Renders links to a step's child runs: first the stuck and failed ones, then the open ones, then the rest. */
function childLinks(
  app: string,
  { workflow, failed, open, stuck = [] }: ChildRuns,
  events: readonly HistoryEvent[],
): Content {
  const ids = [...new Set([...stuck, ...failed, ...open, ...events.flatMap(({ child }) => child ?? [])])]
  const shown = ids
    .slice(0, CHILDREN_SHOWN)
    .map((id) => [
      link(PATHS.run, { app, type: workflow, id }, withoutChildIds(id)),
      failed.includes(id) && [' ', badge('failed', 'no result')],
      open.includes(id) && [' ', stuck.includes(id) ? badge('stuck') : badge('running', 'open')],
    ])
  return lines([
    ...shown,
    ids.length > shown.length && dim(`and ${count(ids.length - shown.length)} more in the history`),
  ])
}
