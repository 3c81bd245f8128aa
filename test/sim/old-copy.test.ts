import { describe, expect, it } from 'vitest'
import { SimCluster } from '../../src/testing/simulator/cluster.js'
import type { DiskCopy } from '../../src/testing/simulator/world/disk.js'

const DATA = 2

/** Both directions between a node and all others. */
function links(cluster: SimCluster, id: number): (readonly [string, string])[] {
  const { endpoint } = cluster.node(id)
  const others = cluster.nodes.filter((node) => node.id !== id)
  return others.flatMap((other) => [[endpoint, other.endpoint] as const, [other.endpoint, endpoint] as const])
}

/**
 * Replaces the disk of node `old` by an older copy, while the other node that could elect it lacks an entry that the
 * leader has.
 */
async function meetsOldCopy(cluster: SimCluster, makeCopy: (old: number) => Promise<DiskCopy>): Promise<void> {
  await cluster.start()
  const db = cluster.client()
  await cluster.run(() => db.put('a', 'before'))
  const leader = cluster.leaderOf(DATA)!
  const [old, other] = cluster.nodes.map((node): number => node.id).filter((id) => id !== leader) as [number, number]
  const copy = await makeCopy(old)
  // Only the leader and the node whose disk will be replaced have this.
  for (const [from, to] of links(cluster, other)) cluster.network.block(from, to)
  await cluster.run(() => db.put('a', 'after'))
  const rejected: number[] = []
  cluster.onRejected = ({ id }) => rejected.push(id)
  cluster.crash(leader)
  cluster.rollBack(old, copy)
  for (const [from, to] of links(cluster, other)) cluster.network.unblock(from, to)
  cluster.restart(old)
  await cluster.runFor(5_000)
  expect([rejected, cluster.leaderOf(DATA)]).toEqual([[old], null])
  cluster.restart(leader)
  await cluster.run(() => cluster.rejoin(old))
  expect(await cluster.run(() => db.get('a', { timeout: 20_000 }))).toBe('after')
  expect(await cluster.runWhile(() => cluster.whyNotRecovered !== null || !cluster.isCaughtUp, 30_000)).toBe(true)
  cluster.checkConverged()
  expect(cluster.violations).toEqual([])
}

describe('a node with an older copy of its disk does not help to elect a leader that lacks acknowledged entries', () => {
  it.each([1, 2, 3])('made between two starts (seed %i)', async (seed) => {
    const cluster = new SimCluster({ seed: `old copy ${seed}` })
    await meetsOldCopy(cluster, async (old) => {
      cluster.crash(old)
      const copy = cluster.node(old).disk.copy()
      cluster.restart(old)
      const isBack = () => cluster.node(old).isAcceptedByAllPeers && cluster.isCaughtUp
      expect(await cluster.runWhile(() => !isBack(), 10_000)).toBe(true)
      return copy
    })
  })

  it.each([1, 2, 3])('made while it ran (seed %i)', async (seed) => {
    const cluster = new SimCluster({ seed: `copy of a running disk ${seed}` })
    await meetsOldCopy(cluster, async (old) => {
      const copy = cluster.node(old).disk.copy()
      const db = cluster.client()
      for (const value of ['1', '2', '3']) await cluster.run(() => db.put('b', value))
      // The other nodes record how far its log reaches now.
      await cluster.runFor(5_000)
      return copy
    })
  })
})
