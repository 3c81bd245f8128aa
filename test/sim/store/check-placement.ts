/**
 * Checks the placement of replicas and leaders. In about one seed of five, nodes join, are drained, are decommissioned
 * or are declared dead, and leaders receive random placement operations. Together with the simulator's own checkers,
 * this file requires that only one range writes a key, that a replica id exists on only one node, that no move leaves
 * fewer live voters than the replication factor, and that rebalancing terminates.
 */
import { describeOperation } from '../../../src/common/base/placement.js'
import type { PlacementReport } from '../../../src/common/protocol/placement.js'
import type { SimCluster } from '../../../src/testing/simulator/cluster.js'
import { descriptorsOf } from '../../../src/testing/simulator/health.js'

const POLL_TICKS = 50
/** How long a balanced cluster is watched for further moves. All ranges report their size within this time. */
const STABLE_TICKS = 750

/** Checks that, without faults, the allocator finishes all its work and then stops moving replicas. */
export async function checkPlacementConverges(cluster: SimCluster, timeoutMs: number): Promise<void> {
  const db = cluster.client()
  const { tickMs } = cluster.limits
  const untilMs = cluster.nowMs + timeoutMs
  // A range's epoch rises with every change of its replicas, so an unchanged layout means that nothing moved.
  const layout = () => [...descriptorsOf(cluster.nodes).values()].map(({ range, epoch }) => `${range}:${epoch}`).sort()
  const fetchReport = () => cluster.run(() => db.cluster.placement().catch(String))
  while (cluster.violations.length === 0) {
    const report = await fetchReport()
    const work = (typeof report === 'string' ? report : remainingWork(report)) ?? cluster.whyNotRecovered
    if (work !== null && cluster.nowMs > untilMs) cluster.report(`${timeoutMs} ms after the last fault, ${work}`)
    // The meta range's learners are adjusted to the settings only after the allocator's next poll.
    await cluster.runFor(2 * POLL_TICKS * tickMs)
    if (work !== null) continue
    const before = layout()
    await cluster.runFor(STABLE_TICKS * tickMs)
    const after = layout()
    if (after.join() === before.join()) break
    // A split or merge justifies further moves. So does a change of range sizes through garbage collection.
    if (after.length !== before.length || (cluster.nowMs < untilMs && bytesOf(await fetchReport()) !== bytesOf(report)))
      continue
    cluster.report(`a balanced cluster moved replicas: epochs ${before} became ${after}`)
  }
  await db.close()
}

function remainingWork({ balanced, running, nodes, problems }: PlacementReport): string | null {
  if (!balanced)
    return `placement is still running: ${running.map((operation) => `range ${operation.range}: ${describeOperation(operation)}`)}`
  const unreachable = nodes.find(
    ({ health, membership }) => membership !== 'decommissioned' && (health === 'suspect' || health === 'dead'),
  )
  if (unreachable !== undefined) return `node ${unreachable.id} is ${unreachable.health}`
  // A drain that could not be cancelled may leave the allocator without an eligible node, so its problems are expected.
  if (nodes.some(({ membership }) => membership === 'draining') && problems.length > 0) return null
  const decommissioning = nodes.find(({ membership }) => membership === 'decommissioning')
  return (
    problems[0]?.reason ??
    (decommissioning === undefined ? null : `node ${decommissioning.id} is still decommissioning`)
  )
}

function bytesOf(report: PlacementReport | string): number {
  return typeof report === 'string' ? 0 : report.nodes.reduce((sum, { bytes }) => sum + bytes, 0)
}
