import { describeBusy, describeOrder, describePlacement, describeSize, mebibytes } from '../../src/common/base/placement.js'
import type { PlacementOperation, PlacementReport } from '../../src/client/index.js'
import { table } from './tables.js'

const ROWS_MAX = 10

export function placementText(report: PlacementReport): string {
  const { nodes, open, done, problems } = report
  const rows = nodes.map((node) => [
    node.id,
    node.intent === 'left' ? '-' : node.health,
    node.intent,
    node.domains.join() || '-',
    node.replicas,
    mebibytes(node.bytes),
    node.leaders,
    node.load,
    describeBusy(node),
  ])
  return [
    `${describePlacement(report)}\n`,
    table(['NODE', 'HEALTH', 'INTENT', 'DOMAINS', 'REPLICAS', 'SIZE', 'LEADERS', 'LOAD', 'BUSY'], rows),
    problems.length > 0 &&
      table(
        ['RANGE', 'PROBLEM'],
        problems.slice(0, ROWS_MAX).map(({ range, why }) => [range, why]),
      ) + (problems.length > ROWS_MAX ? '… and more, see --json\n' : ''),
    open.length > 0 && ordersTable('UNDER WAY', open),
    done.length > 0 && ordersTable('DONE', done.slice(0, ROWS_MAX)),
  ]
    .filter((part) => part !== false)
    .join('\n')
}

export function ordersTable(heading: string, orders: readonly PlacementOperation[]): string {
  const rows = orders.map((order) => [order.range, describeOrder(order), describeSize(order), order.rule, order.why])
  return table(['RANGE', heading, 'SIZE', 'RULE', 'WHY'], rows)
}
