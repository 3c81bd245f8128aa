import type { PlacementReport } from '../../src/client/index.js'
import {
  describeBusy,
  describeOperation,
  describePlacement,
  describeSize,
  formatMebibytes,
} from '../../src/common/base/placement.js'
import type { PlacementOperation } from '../../src/common/protocol/placement.js'
import { table } from './tables.js'

const ROWS_MAX = 10

/** Formats a placement report: a summary line, the nodes, and any problems and operations. */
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
    table(['NODE', 'HEALTH', 'MEMBERSHIP', 'LOCALITY', 'REPLICAS', 'SIZE', 'LEADERS', 'LOAD', 'BUSY'], rows),
    problems.length > 0 &&
      table(
        ['RANGE', 'PROBLEM'],
        problems.slice(0, ROWS_MAX).map(({ range, reason }) => [range, reason]),
      ) + (problems.length > ROWS_MAX ? '… and more, see --json\n' : ''),
    running.length > 0 && operationsTable('RUNNING', running),
    completed.length > 0 && operationsTable('COMPLETED', completed.slice(0, ROWS_MAX)),
  ]
    .filter((part) => part !== false)
    .join('\n')
}

export function operationsTable(heading: string, operations: readonly PlacementOperation[]): string {
  const rows = operations.map((operation) => [
    operation.range,
    describeOperation(operation),
    describeSize(operation),
    operation.rule,
    operation.reason,
  ])
  return table(['RANGE', heading, 'SIZE', 'RULE', 'REASON'], rows)
}
