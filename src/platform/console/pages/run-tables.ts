/** The tables of steps and of history events on the page of a run. */

import type { ChildRuns, GraphNode, HistoryEvent, TaskFailure } from '../../../app/model/workflow/api/types.js'
import { failureLines } from '../../../app/model/workflow/errors/failure.js'
import { changesOf, describeAttempt, dueText, stepKindOf } from '../commit-text.js'
import { type Content, type Html, html } from '../html.js'
import { badge, count, dim, lines, link, PATHS, table, time, value, withoutChildIds } from '../layout.js'

const CHILDREN_SHOWN = 10

export function stepsTable(app: string, nodes: readonly GraphNode[], history: readonly HistoryEvent[]): Html {
  const rows = nodes.map((node) => [
    lines([node.name, node.compensates && dim(`undoes ${node.compensates}`)]),
    targetOf(app, node),
    badge(node.children?.stuck ? 'childStuck' : node.status),
    lines([
      value(node.value),
      node.progress && ['Progress: ', value(node.progress.value)],
      node.waitingFor && `Waiting for the limit ${node.waitingFor}`,
      node.error && withoutChildIds(node.error),
      stackTrace(node.failure),
      node.dueAt !== undefined && [`${dueText(node)} `, time(node.dueAt)],
      node.type === 'map' && node.children && mapProgress(node.children),
      node.children &&
        childLinks(
          app,
          node.children,
          history.filter((event) => event.node === node.name),
        ),
    ]),
  ])
  return table(['Name', 'Type', 'Status', 'Details'], rows)
}

export function historyTable(app: string, nodes: readonly GraphNode[], events: readonly HistoryEvent[]): Html {
  const rows = events.map((event) => {
    const type = nodes.find(({ name }) => name === event.node)?.children?.workflow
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
    return [event.revision, time(event.timestamp), badge(event.type), event.node, details]
  })
  return table(['Revision', 'Time', 'Event', 'Step', 'Details'], rows)
}

export function stackTrace(failure: TaskFailure | undefined): Content {
  return (
    failure && html`<details><summary>Stack trace</summary><pre>${failureLines(failure).join('\n')}</pre></details>`
  )
}

function targetOf(app: string, node: GraphNode): Content {
  const { type, entity, children } = node
  if (entity) return html`command to ${link(PATHS.entity, { app, ...entity }, `${entity.type}/${entity.id}`)}`
  if (children) return html`${type} of ${link(PATHS.runs, { app, type: children.workflow }, children.workflow)}`
  return stepKindOf(node)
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
