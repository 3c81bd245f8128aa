import { describe, expect, it } from 'vitest'
import type { RangeId } from '../../src/common/base/ids.js'
import { SimCluster } from '../../src/testing/simulator/cluster.js'
import { isFullVolume } from '../support/volume.js'
import { expectAll, fill, replicasOf } from './data.js'

const DATA = 2

/** A cluster that keeps only little log for nodes that are down. */
async function started(seed: string): Promise<SimCluster> {
  const cluster = new SimCluster({ syncMsMax: 2, seed, limits: { logRetainedForFollowersBytes: 40_000 } })
  await cluster.start()
  return cluster
}

/**
 * One node is down. Meanwhile the range is split at each of the keys, the last one first, and so much is written to all
 * parts that the log with the splits is truncated.
 */
async function missing(cluster: SimCluster, at: readonly string[]) {
  await fill(cluster, 'a', 20, 500)
  const away = [3, 2, 1].find((id) => id !== cluster.leaderOf(DATA) && id !== cluster.leaderOf(1))!
  cluster.crash(away)
  const db = cluster.client()
  const children: number[] = []
  for (const key of at) children.push((await cluster.run(() => db.cluster.split(key))).range)
  const written = await fill(cluster, 'b', 400, 500)
  for (const prefix of at) for (const [key, value] of await fill(cluster, prefix, 400, 500)) written.set(key, value)
  const others = [1, 2, 3].filter((id) => id !== away) as [number, number]
  return { away, others, children, written }
}

const here = (cluster: SimCluster, node: number, range: number) => cluster.node(node).store?.replica(range as RangeId)

describe('a node that was down during a split, and gets a later state by a snapshot', () => {
  it('creates the voter that the split named, with its id, before the range replaces it', async () => {
    const cluster = await started('missed')
    const { away, children, written } = await missing(cluster, ['m'])
    const [child] = children as [number]
    const before = replicasOf(cluster, child)
    cluster.restart(away)
    const back = await cluster.runWhile(() => !(here(cluster, away, child)?.hasState && cluster.isCaughtUp), 10_000)
    expect(cluster.violations).toEqual([])
    expect([back, replicasOf(cluster, child)]).toEqual([true, before])
    expect(here(cluster, away, DATA)!.stateEpoch).toBeGreaterThan(0)
    expect(here(cluster, away, child)!.id).toBe(away)
    // The new voter counts: any other one may lose its disk now.
    const lost = cluster.leaderOf(child)!
    cluster.wipe(lost)
    await expectAll(cluster, written)
    cluster.restart(lost)
    expect(await cluster.runWhile(() => cluster.whyNotRecovered !== null || !cluster.isCaughtUp, 30_000)).toBe(true)
    cluster.checkConverged()
    expect(cluster.violations).toEqual([])
  })

  it.each([[['m']], [['t', 'm']], [['m', 't']]])(
    'saves the new range (%j) when another node loses its disk before this one is back',
    async (at) => {
      const cluster = await started(`stranded ${at}`)
      const { away, others, written } = await missing(cluster, at)
      cluster.wipe(others[0])
      await cluster.runFor(1_000)
      cluster.restart(others[0])
      cluster.restart(away)
      const back = await cluster.runWhile(() => cluster.whyNotRecovered !== null || !cluster.isCaughtUp, 30_000)
      expect([back, cluster.whyNotRecovered, cluster.whyNotCaughtUp]).toEqual([true, null, null])
      await expectAll(cluster, written)
      cluster.checkConverged()
      expect(cluster.violations).toEqual([])
    },
  )

  it.each(isFullVolume ? [1, 2, 3, 4] : [1])(
    'also does so if it crashes at any time, with one vote per term (seed %i)',
    async (seed) => {
      const cluster = await started(`crashes ${seed}`)
      const random = cluster.random.fork('crashes')
      const { away, others, written } = await missing(cluster, ['t', 'm'])
      cluster.wipe(others[0])
      cluster.restart(others[0])
      cluster.restart(away)
      for (let round = 0; round < 15; round++) {
        // Short and long times, so that the crash occurs in every step of snapshot, placement and election.
        await cluster.runFor(random.chance(0.5) ? random.between(0, 300) : random.between(300, 1_500))
        cluster.crash(away)
        await cluster.runFor(random.between(0, 100))
        cluster.restart(away)
      }
      const back = await cluster.runWhile(() => cluster.whyNotRecovered !== null || !cluster.isCaughtUp, 60_000)
      expect([back, cluster.whyNotRecovered, cluster.whyNotCaughtUp]).toEqual([true, null, null])
      await expectAll(cluster, written)
      cluster.checkConverged()
      expect(cluster.violations).toEqual([])
    },
  )
})

describe('a node with a split in its log that does not know that it is committed', () => {
  /** Two nodes commit the split, and the follower among them ends before it learns that. The third node was down and is back. */
  async function heldBack(seed: string) {
    const cluster = await started(seed)
    const written = await fill(cluster, 'p', 20, 500)
    const leader = cluster.leaderOf(DATA)!
    const [holder, away] = [1, 2, 3].filter((id) => id !== leader) as [number, number]
    cluster.crash(away)
    for (const [key, value] of await fill(cluster, 'a', 400, 500)) written.set(key, value)
    const split = cluster.run(() => cluster.client().cluster.split('m'))
    const isCommitted = () => here(cluster, leader, DATA)!.descriptor.generation > 1
    expect(await cluster.runWhile(() => !isCommitted(), 10_000)).toBe(true)
    expect(here(cluster, holder, DATA)!.descriptor.generation).toBe(1)
    cluster.crash(holder)
    cluster.restart(away)
    const child = (await split).range
    const { machine } = here(cluster, leader, DATA)!
    const isInLog = () => here(cluster, leader, DATA)!.truncated <= machine.bookkeeping.splits[0]!.index
    // For some time the log is kept for the node that was down.
    for (let round = 0; round < 20 && isInLog(); round++) {
      await cluster.runFor(1_000)
      for (const [key, value] of await fill(cluster, 'b', 100, 500)) written.set(key, value)
    }
    expect(isInLog()).toBe(false)
    return { cluster, holder, child, written }
  }

  it('learns it from the snapshot that would have skipped the split, and creates the child from its own state', async () => {
    const { cluster, holder, child, written } = await heldBack('held')
    cluster.restart(holder)
    const back = await cluster.runWhile(() => cluster.whyNotRecovered !== null || !cluster.isCaughtUp, 30_000)
    expect([back, cluster.whyNotRecovered, cluster.whyNotCaughtUp]).toEqual([true, null, null])
    expect(here(cluster, holder, DATA)!.stateEpoch).toBeGreaterThan(0)
    // No snapshot has brought this state: it is the node's own copy, not that of the disk that could have been lost
    // meanwhile.
    expect(here(cluster, holder, child)!.stateEpoch).toBe(0)
    await expectAll(cluster, written)
    cluster.checkConverged()
    expect(cluster.violations).toEqual([])
  })
})

describe('a node that gets a new replica id in the parent while the range is split', () => {
  it('is a voter of the child with the id that the split named', async () => {
    const cluster = await started('two ids')
    await fill(cluster, 'a', 20, 500)
    const away = [3, 2, 1].find((id) => id !== cluster.leaderOf(DATA) && id !== cluster.leaderOf(1))!
    cluster.wipe(away)
    await cluster.runFor(500)
    cluster.restart(away)
    const learner = () => {
      const replica = here(cluster, away, DATA)
      return replica?.hasState && replica.descriptor.replicas.some((each) => each.replica === replica.id)
    }
    expect(await cluster.runWhile(() => !learner(), 20_000)).toBe(true)
    // After this time it has durably been a member, without being a voter.
    await cluster.runFor(60)
    cluster.crash(away)
    const roles = () => replicasOf(cluster, DATA).map((each) => each.split(' ')[1])
    expect(roles()).toEqual(['voter', 'voter', 'voter', 'learner'])
    const child = (await cluster.run(() => cluster.client().cluster.split('m'))).range
    const written = await fill(cluster, 'p', 400, 500)
    for (let round = 0; round < 15; round++) {
      await cluster.runFor(1_000)
      for (const [key, value] of await fill(cluster, 'b', 100, 500)) written.set(key, value)
    }
    const before = replicasOf(cluster, child)
    expect(before).toHaveLength(3)
    cluster.restart(away)
    expect(
      await cluster.runWhile(
        () => here(cluster, away, child) === undefined || here(cluster, away, child) === null,
        15_000,
      ),
    ).toBe(true)
    // Until the parent has replaced the first lost disk, a second one would cost it its majority.
    expect(await cluster.runWhile(() => roles().join() !== 'voter,voter,voter', 15_000)).toBe(true)
    const lost = [1, 2, 3].find((id) => id !== away && id !== cluster.leaderOf(child))!
    cluster.wipe(lost)
    await cluster.runFor(500)
    cluster.restart(lost)
    expect(await cluster.runWhile(() => cluster.whyNotRecovered !== null || !cluster.isCaughtUp, 60_000)).toBe(true)
    expect(replicasOf(cluster, child).filter((each) => before.includes(each))).toHaveLength(2)
    await expectAll(cluster, written)
    expect(cluster.violations).toEqual([])
  })
})
