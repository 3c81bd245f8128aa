import { describeBusy, describeOperation, describePlacement, describeSize, formatMebibytes } from '../../../common/base/placement.js'
import type { PlacementOperation } from '../../../client/index.js'
import { html } from '../html.js'
import { badge, count, lines, link, type Page, table } from '../layout.js'
import { PAGE_ROWS, type Visit } from '../visit.js'

const DONE_ROWS = 15

export async function placementPage({ db }: Visit): Promise<Page> {
  const report = await db.cluster.placement()
  const { nodes, running, completed, problems } = report
  const most = Math.max(...nodes.map(({ replicas }) => replicas))
  const rows = nodes.map(({ id, health, membership, locality, replicas, bytes, leaders, load, busyPercent }) => {
    const moves = (end: 'from' | 'to', word: string) => {
      const { length } = running.filter((order) => order.kind === 'move' && order[end] === id)
      return length > 0 && html` <span class="badge busy">${length} ${word}</span>`
    }
    return [
      id,
      [membership !== 'decommissioned' && badge(health), ' ', membership !== 'active' && badge(membership)],
      locality.join(', '),
      html`<meter max="${most}" value="${replicas}"></meter> ${count(replicas)}${moves('to', 'coming')}${moves('from', 'going')}`,
      formatMebibytes(bytes),
      count(leaders),
      count(load),
      describeBusy({ health, busyPercent }),
    ]
  })
  const problemRows = problems.slice(0, PAGE_ROWS).map(({ range, reason }) => [rangeLink(range), reason])
  const body = html`<p>${describePlacement(report)}</p>
${table(['Node', 'State', 'Failure domains', 'Replicas', 'Size', 'Leaders', 'Load', 'Busy'], rows)}
${problems.length > 0 && html`<h2>Problems</h2>${table(['Range', 'Problem'], problemRows)}`}
<h2>Under way</h2>${ordersTable(running)}
<h2>Done lately</h2>${ordersTable(completed.slice(0, DONE_ROWS))}`
  return { title: 'Placement', body }
}

export async function rangePage(visit: Visit): Promise<Page> {
  const id = visit.number('id') ?? 1
  return { title: `Range ${id}`, body: lines(await visit.db.cluster.explain(id)) }
}

export function rangeLink(id: number) {
  return link('/range', { id }, id)
}

function ordersTable(orders: readonly PlacementOperation[]) {
  const rows = orders.map((order) => [
    rangeLink(order.range),
    describeOperation(order),
    describeSize(order),
    order.rule,
    order.reason,
  ])
  return table(['Range', 'Order', 'Size', 'Rule', 'Why'], rows, 'Nothing.')
}
