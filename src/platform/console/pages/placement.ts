import {
  describeBusy,
  describeOperation,
  describePlacement,
  describeSize,
  formatMebibytes,
} from '../../../common/base/placement.js'
import type { PlacementOperation } from '../../../common/protocol/placement.js'
import { html } from '../html.js'
import { badge, count, lines, link, PATHS, type Page, table } from '../layout.js'
import { unlessUnanswered } from '../outage.js'
import { type ConsoleRequest, PAGE_ROWS } from '../request.js'

const RECENT_OPERATIONS = 15

/** Shows how replicas are spread over the nodes, and what the allocator is doing. */
export async function placementPage({ db }: ConsoleRequest): Promise<Page> {
  const report = await unlessUnanswered(db.cluster.placement())
  const { nodes, running, completed, problems } = report
  const max = Math.max(...nodes.map(({ replicas }) => replicas))
  const rows = nodes.map(({ id, health, membership, locality, replicas, bytes, leaders, load, busyPercent }) => {
    const moves = (end: 'from' | 'to', word: string) => {
      const { length } = running.filter((operation) => operation.kind === 'move' && operation[end] === id)
      return length > 0 && html` <span class="badge busy">${length} ${word}</span>`
    }
    return [
      membership === 'decommissioned' ? `Node ${id}` : nodeLink(id),
      [membership !== 'decommissioned' && badge(health), ' ', membership !== 'active' && badge(membership)],
      locality.join(', '),
      html`<progress max="${max}" value="${replicas}"></progress> ${count(replicas)}${moves('to', 'incoming')}${moves('from', 'outgoing')}`,
      formatMebibytes(bytes),
      count(leaders),
      count(load),
      describeBusy({ health, busyPercent }),
    ]
  })
  const problemRows = problems.slice(0, PAGE_ROWS).map(({ range, reason }) => [rangeLink(range), reason])
  const body = html`<p>${describePlacement(report)}</p>
${table(['Node', 'State', 'Locality', 'Replicas', 'Size', 'Leaders', 'Load', 'Busy'], rows)}
${problems.length > 0 && html`<h2>Problems</h2>${table(['Range', 'Problem'], problemRows)}`}
<h2>Running operations</h2>${operationsTable(running)}
<h2>Recent operations</h2>${operationsTable(completed.slice(0, RECENT_OPERATIONS))}`
  return { title: 'Placement', body }
}

export async function rangePage(request: ConsoleRequest): Promise<Page> {
  const id = request.number('id') ?? 1
  const explanation = await unlessUnanswered(request.db.cluster.explain(id))
  return { title: `Range ${id}`, body: html`<div class="card">${lines(explanation)}</div>` }
}

export function nodeLink(id: number) {
  return link(PATHS.node, { id }, `Node ${id}`)
}

export function rangeLink(id: number) {
  return link(PATHS.range, { id }, id)
}

function operationsTable(operations: readonly PlacementOperation[]) {
  const rows = operations.map((operation) => [
    rangeLink(operation.range),
    describeOperation(operation),
    describeSize(operation),
    operation.rule,
    operation.reason,
  ])
  return table(['Range', 'Operation', 'Size', 'Rule', 'Reason'], rows)
}
