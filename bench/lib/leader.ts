import { type NodeProcess, type ProcessCluster, waitUntil } from '../../jepsen-like-tests/cluster/processes.js'
import type { Holdfast } from '../../src/client/index.js'

/** Range 1 is the meta range. Until the first split, range 2 holds all data. */
const FIRST_DATA_RANGE = 2

/** Waits until a running node leads the first data range, and returns its process. */
export function findDataLeader(cluster: ProcessCluster, db: Holdfast): Promise<NodeProcess> {
  return waitUntil('the first data range has a leader', 60_000, async () => {
    const { nodes, ranges } = await db.cluster.status()
    const leaderId = ranges.find(({ id }) => id === FIRST_DATA_RANGE)?.leader
    const address = nodes.find(({ id, up }) => up && id === leaderId)?.address
    return cluster.nodes.find(({ clientAddress }) => clientAddress === address) ?? null
  })
}

/** Returns the node that leads the most ranges. It retries, because a status request can time out under heavy load. */
export function findBusiestLeader(cluster: ProcessCluster, db: Holdfast): Promise<NodeProcess> {
  return waitUntil('the cluster reports its status', 60_000, () => cluster.busiestLeader(db))
}
