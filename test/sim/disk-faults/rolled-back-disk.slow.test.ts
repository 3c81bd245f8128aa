import { describe, expect, it } from 'vitest'
import { SimCluster } from '../../../src/testing/simulator/cluster.js'
import type { DiskCopy } from '../../../src/testing/simulator/world/disk.js'

const DATA = 2

/** Lists the links between a node and all other nodes, in both directions. */
function links(cluster: SimCluster, id: number): (readonly [string, string])[] {
  const { endpoint } = cluster.node(id)
  const others = cluster.nodes.filter((node) => node.id !== id)
  return others.flatMap((other) => [[endpoint, other.endpoint] as const, [other.endpoint, endpoint] as const])
}

/**
 * Rolls a follower's disk back to the copy that `makeCopy` took, and crashes the leader. The other follower lacks an
 * acknowledged write, which would be lost if the two elected a leader. Asserts that the rolled-back node is rejected.
 */
async function expectRollbackRejected(
  cluster: SimCluster,
  makeCopy: (victim: number) => Promise<DiskCopy>,
): Promise<void> {
  await cluster.start()
  const db = cluster.client()
  await cluster.run(() => db.put('a', 'before'))
  const leader = cluster.leaderOf(DATA)!
  const [victim, other] = cluster.nodes.map((node): number => node.id).filter((id) => id !== leader) as [number, number]
  const copy = await makeCopy(victim)
  // Only the leader and the node that will be rolled back receive the next write.
  for (const [from, to] of links(cluster, other)) cluster.network.block(from, to)
  await cluster.run(() => db.put('a', 'after'))
  const rejected: number[] = []
  cluster.onRejected = ({ id }) => rejected.push(id)
  cluster.crash(leader)
  cluster.rollBack(victim, copy)
  for (const [from, to] of links(cluster, other)) cluster.network.unblock(from, to)
  cluster.restart(victim)
  await cluster.runFor(5_000)
  expect([rejected, cluster.leaderOf(DATA)]).toEqual([[victim], null])
  cluster.restart(leader)
  await cluster.run(() => cluster.rejoin(victim))
  expect(await cluster.run(() => db.get('a', { timeout: 20_000 }))).toBe('after')
  expect(await cluster.runWhile(() => cluster.whyNotRecovered !== null || !cluster.isCaughtUp, 30_000)).toBe(true)
  cluster.checkConverged()
  expect(cluster.violations).toEqual([])
}

describe('a node whose disk was rolled back does not help to elect a leader that lacks acknowledged entries', () => {
  it.each([1, 2, 3])('if the disk was copied while the node was stopped (seed %i)', async (seed) => {
    const cluster = new SimCluster({ seed: `old copy ${seed}` })
    await expectRollbackRejected(cluster, async (victim) => {
      cluster.crash(victim)
      const copy = cluster.node(victim).disk.copy()
      cluster.restart(victim)
      const isBack = () => cluster.node(victim).isAcceptedByAllPeers && cluster.isCaughtUp
      expect(await cluster.runWhile(() => !isBack(), 10_000)).toBe(true)
      return copy
    })
  })

  it.each([1, 2, 3])('if the disk was copied while the node was running (seed %i)', async (seed) => {
    const cluster = new SimCluster({ seed: `copy of a running disk ${seed}` })
    await expectRollbackRejected(cluster, async (victim) => {
      const copy = cluster.node(victim).disk.copy()
      const db = cluster.client()
      for (const value of ['1', '2', '3']) await cluster.run(() => db.put('b', value))
      // Give the other nodes time to record this node's current WAL position.
      await cluster.runFor(5_000)
      return copy
    })
  })
})
