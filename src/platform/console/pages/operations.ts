/** The table of an app's operations. Links sort it, so that its order outlasts a refresh and can be shared. */

import { taskLabel } from '../../../app/model/workflow/api/task-label.js'
import { FAILURE_RULE } from '../../../app/runtime/base/failure-window.js'
import { type Operation, type OperationKind, OTHER } from '../../../app/runtime/base/operations.js'
import { typeLabel } from '../../../app/runtime/storage/inspect/lists.js'
import type { Counts } from '../activity/counts.js'
import { type ActivityHistory, HISTORY_MS, isSameOperation, NO_HOST } from '../activity/history.js'
import { callsText, latencyText, rateText } from '../activity/text.js'
import { type Content, type Html, html } from '../html.js'
import { dim, PATHS, type Params, section, urlOf } from '../layout.js'
import type { ConsoleRequest } from '../request.js'
import { latestErrorLink, type StoredErrorGroup } from './error-groups.js'
import { failuresCell } from './traffic.js'

const ROWS_SHOWN = 20

const KINDS: Record<OperationKind, string> = {
  command: 'command',
  view: 'view',
  liveView: 'live view',
  timer: 'timer',
  tick: 'tick',
  handler: 'handler',
  load: 'load',
  consumer: 'consumer',
  task: 'task',
  step: 'steps',
  function: 'function',
  run: 'workflow',
  hook: 'hook',
  http: 'HTTP',
  socket: 'socket',
}

/** These are synchronous, so a slow one holds up everything else on its host. */
const BLOCKING_KINDS: readonly OperationKind[] = ['command', 'view', 'liveView', 'timer', 'tick', 'handler', 'load']
const BLOCKING_SLOW_MS = 50

interface Row {
  readonly operation: Operation
  readonly counts: Counts
}

const COLUMNS = {
  name: {
    heading: 'Operation',
    compare: (a, b) => operationLabelOf(a.operation).localeCompare(operationLabelOf(b.operation), 'en'),
  },
  kind: { heading: 'Kind', compare: (a, b) => KINDS[a.operation.kind].localeCompare(KINDS[b.operation.kind], 'en') },
  rate: { heading: 'Rate', compare: largestFirst(({ total }) => total) },
  rejected: { heading: 'Rejected', compare: largestFirst(({ outcomes }) => outcomes.rejected) },
  refused: { heading: 'Refused', compare: largestFirst(({ outcomes }) => outcomes.refused) },
  failed: { heading: 'Failed', compare: largestFirst(({ outcomes }) => Math.ceil(outcomes.failed)) },
  p95: { heading: 'p95', compare: largestFirst((counts) => counts.quantileMs(0.95) ?? -1) },
} satisfies Record<string, { heading: string; compare(a: Row, b: Row): number }>
const SORTS = Object.keys(COLUMNS) as (keyof typeof COLUMNS)[]

export function operationsSection(
  request: ConsoleRequest,
  app: string,
  history: ActivityHistory,
  errors: readonly StoredErrorGroup[],
): Html {
  const view = {
    sort: request.oneOf('sort', SORTS) ?? 'failed',
    period: request.oneOf('period', ['hour']),
    operations: request.oneOf('operations', ['all']),
  }
  const urlWith = (change: Params) => `${urlOf(PATHS.app, { app, ...view, ...change })}#section-operations`
  const periodLink = (period: typeof view.period, text: string) =>
    html`<a href="${urlWith({ period })}"${period === view.period && html` aria-current="true"`}>${text}</a>`
  const periods = html`<p class="periods">${periodLink(undefined, '5 minutes')}${periodLink('hour', '1 hour')}</p>`
  const { seconds, operations } = history.summarize(view.period === 'hour' ? HISTORY_MS : FAILURE_RULE.windowMs)
  if (operations.length === 0)
    return section('Operations', [
      periods,
      html`<p class="card empty">The console has seen no calls in this period.</p>`,
    ])

  // Among equals, a slow operation must not fall off the end of the table because it is rare.
  const { compare } = COLUMNS[view.sort]
  operations.sort((a, b) => compare(a, b) || Number(isSlow(b)) - Number(isSlow(a)) || COLUMNS.rate.compare(a, b))
  const shown = view.operations === 'all' ? operations : operations.slice(0, ROWS_SHOWN)
  const headings = SORTS.map(
    (sort) =>
      html`<th${sort === view.sort && html` aria-sort="other"`}><a class="sort" href="${urlWith({ sort })}">${COLUMNS[sort].heading}</a></th>`,
  )
  const rows = shown.map((row) => {
    const { operation, counts } = row
    const { rejected, refused, failed } = counts.outcomes
    const kind = isSameOperation(operation, NO_HOST) ? 'runner' : KINDS[operation.kind]
    const cells = [
      dim(kind),
      rateText(counts.total, seconds),
      rejected > 0 ? callsText(rejected) : dim('0'),
      refused > 0 ? figure('warn', callsText(refused)) : dim('0'),
      failuresCell(counts),
      figure(isSlow(row) && 'warn', latencyText(counts.quantileMs(0.95))),
    ]
    return html`<tr><td data-kind="${kind}">${operationLabelOf(operation)} ${failed > 0 && latestErrorLink(app, errors, operation)}</td>${cells.map((cell) => html`<td>${cell}</td>`)}</tr>`
  })
  return section('Operations', [
    periods,
    html`<div class="card operations"><table><thead><tr>${headings}</tr></thead><tbody>${rows}</tbody></table></div>`,
    shown.length < operations.length &&
      html`<p><a href="${urlWith({ operations: 'all' })}">Show all ${operations.length} operations</a></p>`,
  ])
}

function operationLabelOf(operation: Operation): string {
  const { kind, type, name } = operation
  if (isSameOperation(operation, NO_HOST)) return 'Visitors without a host'
  if (kind === 'task') return taskLabel(name)
  const ownName = name === OTHER ? '(other)' : name
  // The route of a request has its type.
  return kind === 'http' ? ownName : [typeLabel(type), ownName].filter((part) => part !== '').join(' / ')
}

function isSlow({ operation, counts }: Row): boolean {
  return BLOCKING_KINDS.includes(operation.kind) && (counts.quantileMs(0.95) ?? 0) > BLOCKING_SLOW_MS
}

function largestFirst(measure: (counts: Counts) => number): (a: Row, b: Row) => number {
  return (a, b) => measure(b.counts) - measure(a.counts)
}

function figure(tone: 'warn' | false, text: string): Content {
  return html`<span class="figure ${tone}">${text}</span>`
}
