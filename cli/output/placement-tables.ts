import { describeBusy, describeOperation, describePlacement, describeSize, formatMebibytes } from '../../src/common/base/placement.js'
import type { PlacementOperation, PlacementReport } from '../../src/client/index.js'
import { table } from './tables.js'

const ROWS_MAX = 10

export function placementText(report: PlacementReport): string {
  const { nodes, running, completed, problems } = report
  const rows = nodes.map((node) => [
    node.id,
    node.membership === 'decommissioned' ? '-' : node.health,
    node.membership,
    node.locality.join() || '-',
    node.replicas,
    formatMebibytes(node.bytes),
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
        problems.slice(0, ROWS_MAX).map(({ range, reason }) => [range, reason]),
      ) + (problems.length > ROWS_MAX ? '… and more, see --json\n' : ''),
    running.length > 0 && ordersTable('UNDER WAY', running),
    completed.length > 0 && ordersTable('DONE', completed.slice(0, ROWS_MAX)),
  ]
    .filter((part) => part !== false)
    .join('\n')
}

export function ordersTable(heading: string, orders: readonly PlacementOperation[]): string {
  const rows = orders.map((order) => [order.range, describeOperation(order), describeSize(order), order.rule, order.reason])
  return table(['RANGE', heading, 'SIZE', 'RULE', 'WHY'], rows)
}
