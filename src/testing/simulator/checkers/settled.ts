import { describeOperation } from '../../../common/base/placement.js'
import type { PlacementReport } from '../../../common/protocol/placement.js'
import type { SimCluster } from '../cluster.js'
import { descriptorsOf } from '../wholeness.js'

const ASK_EVERY_TICKS = 50
/** How long a balanced cluster is watched for further moves. All ranges report their size within this time. */
const WATCHED_TICKS = 750

/** Checks that, without faults, the allocator finishes all its work and then stops moving replicas. */
export async function checkSettles(cluster: SimCluster, withinMs: number): Promise<void> {
  const db = cluster.client()
  const { tickMs } = cluster.limits
  const untilMs = cluster.nowMs + withinMs
  const layout = () => [...descriptorsOf(cluster.nodes).values()].map(({ range, epoch }) => `${range}:${epoch}`).sort()
  const ask = () => cluster.run(() => db.cluster.placement().catch(String))
  while (cluster.violations.length === 0) {
    const report = await ask()
    const work = (typeof report === 'string' ? report : workOf(report)) ?? cluster.whyNotRecovered
    if (work !== null && cluster.nowMs > untilMs) cluster.report(`${withinMs} ms after the last fault ${work}`)
    // The meta range's learners are adjusted to the settings only after the allocator's next poll.
    await cluster.runFor(2 * ASK_EVERY_TICKS * tickMs)
    if (work !== null) continue
    const before = layout()
    await cluster.runFor(WATCHED_TICKS * tickMs)
    const after = layout()
    if (after.join() === before.join()) break
    // A size-based split justifies further moves. So does a change of range sizes through garbage collection.
    if (after.length > before.length || (cluster.nowMs < untilMs && bytesOf(await ask()) !== bytesOf(report))) continue
    cluster.report(`a settled cluster has moved: epochs ${before} became ${after}`)
  }
  await db.close()
}

function workOf({ balanced, running, nodes, problems }: PlacementReport): string | null {
  if (!balanced) return `placement goes on: ${running.map((order) => `range ${order.range}: ${describeOperation(order)}`)}`
  const silent = nodes.find(({ health, membership }) => membership !== 'decommissioned' && (health === 'suspect' || health === 'dead'))
  if (silent !== undefined) return `node ${silent.id} is ${silent.health}`
  // A drain that could not be cancelled may leave the allocator without an eligible node, so its problems are expected.
  if (nodes.some(({ membership }) => membership === 'draining') && problems.length > 0) return null
  const leaving = nodes.find(({ membership }) => membership === 'decommissioning')
  return problems[0]?.reason ?? (leaving === undefined ? null : `node ${leaving.id} is still leaving`)
}

function bytesOf(report: PlacementReport | string): number {
  return typeof report === 'string' ? 0 : report.nodes.reduce((sum, { bytes }) => sum + bytes, 0)
}
