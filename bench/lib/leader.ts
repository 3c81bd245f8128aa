import { type NodeProcess, type ProcessCluster, waitUntil } from '../../jepsen-like-tests/cluster/processes.js'
import type { Holdfast, HoldfastError } from '../../src/client/index.js'
import { forEachConcurrently, KEY_COUNT, keyAt } from './load.js'

/** Range 1 is the meta range. Until the first split, range 2 holds all data. */
const FIRST_DATA_RANGE = 2
export const CONCURRENT_TRANSFERS = 64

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

/** Splits the keys of `keyAt` into ranges of equal size, and spreads their leaders. */
export async function splitAndSpread(db: Holdfast, ranges: number): Promise<void> {
  for (let index = 1; index < ranges; index++) await db.cluster.split(keyAt(Math.floor((index * KEY_COUNT) / ranges)))
  if (ranges > 1) await spreadLeaders(db)
}

/**
 * Spreads the leaders evenly over the nodes, and times the transfers. The allocator does this only for nodes on separate
 * machines. Leaders that stay together share batches and syncs, which would flatter a benchmark.
 */
export async function spreadLeaders(db: Holdfast): Promise<{ latenciesMs: number[]; retries: number }> {
  const ranges = await db.cluster.ranges()
  const latenciesMs: number[] = []
  let retries = 0
  const transfer = async (index: number): Promise<void> => {
    const { id, replicas, leader } = ranges[index]!
    const move = { range: id, to: replicas[index % replicas.length]! }
    if (move.to === leader) return
    const startMs = performance.now()
    await db.cluster.transferLeader(move).catch((error: HoldfastError) => {
      // A leader aborts a transfer if a node stalls for an election timeout, so retry once.
      if (error.code !== 'OUTCOME_UNKNOWN') throw error
      retries++
      return db.cluster.transferLeader(move)
    })
    latenciesMs.push(performance.now() - startMs)
  }
  await forEachConcurrently(ranges.length, transfer, CONCURRENT_TRANSFERS)
  return { latenciesMs, retries }
}
