import { describe, expect, it } from 'vitest'
import type { RangeId } from '../../../src/common/base/ids.js'
import { SimCluster } from '../../../src/testing/simulator/cluster.js'
import { sampleSeeds } from '../../support/cases.js'
import { expectValues, fill, replicasOf } from '../helpers.js'

const DATA = 2

/** Starts a cluster that retains only a short Raft log for nodes that are down. */
async function startCluster(seed: string): Promise<SimCluster> {
  const cluster = new SimCluster({ syncMsMax: 2, seed, limits: { logRetainedForFollowersBytes: 40_000 } })
  await cluster.start()
  return cluster
}

/**
 * Crashes a follower, splits the range at each of the keys, and writes so much to all resulting ranges that the splits
 * are truncated from the Raft log.
 */
async function splitWhileNodeIsDown(cluster: SimCluster, splitKeys: readonly string[]) {
  await fill(cluster, 'a', 20, 500)
  const lagging = [3, 2, 1].find((id) => id !== cluster.leaderOf(DATA) && id !== cluster.leaderOf(1))!
  cluster.crash(lagging)
  const db = cluster.client()
  const children: number[] = []
  for (const key of splitKeys) children.push((await cluster.run(() => db.cluster.split(key))).range)
  const written = await fill(cluster, 'b', 400, 500)
  for (const prefix of splitKeys)
    for (const [key, value] of await fill(cluster, prefix, 400, 500)) written.set(key, value)
  const others = [1, 2, 3].filter((id) => id !== lagging) as [number, number]
  return { lagging, others, children, written }
}

const replicaOn = (cluster: SimCluster, node: number, range: number) =>
  cluster.node(node).store?.replica(range as RangeId)

describe('a node that skips a split by receiving a later snapshot', () => {
  it('creates its voter of the child with the id from the split, before the child replaces that voter', async () => {
    const cluster = await startCluster('missed')
    const { lagging, children, written } = await splitWhileNodeIsDown(cluster, ['m'])
    const [child] = children as [number]
    const before = replicasOf(cluster, child)
    cluster.restart(lagging)
    const isRecovered = await cluster.runWhile(
      () => !(replicaOn(cluster, lagging, child)?.hasState && cluster.isCaughtUp),
      10_000,
    )
    expect(cluster.violations).toEqual([])
    expect([isRecovered, replicasOf(cluster, child)]).toEqual([true, before])
    expect(replicaOn(cluster, lagging, DATA)!.stateEpoch).toBeGreaterThan(0)
    expect(replicaOn(cluster, lagging, child)!.id).toBe(lagging)
    // The new voter is part of the quorum, so the child now survives the loss of another disk.
    const lost = cluster.leaderOf(child)!
    cluster.wipe(lost)
    await expectValues(cluster, written)
    cluster.restart(lost)
    expect(await cluster.runWhile(() => cluster.whyNotRecovered !== null || !cluster.isCaughtUp, 30_000)).toBe(true)
    cluster.checkConverged()
    expect(cluster.violations).toEqual([])
  })

  it.each([[['m']], [['t', 'm']], [['m', 't']]])(
    'restores the quorum of the children (split at %j) if another node has lost its disk meanwhile',
    async (splitKeys) => {
      const cluster = await startCluster(`stranded ${splitKeys}`)
      const { lagging, others, written } = await splitWhileNodeIsDown(cluster, splitKeys)
      cluster.wipe(others[0])
      await cluster.runFor(1_000)
      cluster.restart(others[0])
      cluster.restart(lagging)
      const isRecovered = await cluster.runWhile(() => cluster.whyNotRecovered !== null || !cluster.isCaughtUp, 30_000)
      expect([isRecovered, cluster.whyNotRecovered, cluster.whyNotCaughtUp]).toEqual([true, null, null])
      await expectValues(cluster, written)
      cluster.checkConverged()
      expect(cluster.violations).toEqual([])
    },
  )

  it.each(sampleSeeds([1, 2, 3, 4]))(
    'restores that quorum despite repeated crashes, and votes only once per term (seed %i)',
    async (seed) => {
      const cluster = await startCluster(`crashes ${seed}`)
      const random = cluster.random.fork('crashes')
      const { lagging, others, written } = await splitWhileNodeIsDown(cluster, ['t', 'm'])
      cluster.wipe(others[0])
      cluster.restart(others[0])
      cluster.restart(lagging)
      for (let round = 0; round < 15; round++) {
        // Mix short and long delays, so that crashes hit every step of the snapshot, replica creation and election.
        await cluster.runFor(random.chance(0.5) ? random.between(0, 300) : random.between(300, 1_500))
        cluster.crash(lagging)
        await cluster.runFor(random.between(0, 100))
        cluster.restart(lagging)
      }
      const isRecovered = await cluster.runWhile(() => cluster.whyNotRecovered !== null || !cluster.isCaughtUp, 60_000)
      expect([isRecovered, cluster.whyNotRecovered, cluster.whyNotCaughtUp]).toEqual([true, null, null])
      await expectValues(cluster, written)
      cluster.checkConverged()
      expect(cluster.violations).toEqual([])
    },
  )
})

describe('a node whose log contains a split that it does not know to be committed', () => {
  /**
   * Commits a split on the leader and one follower, `holder`, which crashes before it learns of the commit. Then
   * restarts the third node, and writes until the leader has truncated the split from its log.
   */
  async function commitSplitUnnoticed(seed: string) {
    const cluster = await startCluster(seed)
    const written = await fill(cluster, 'p', 20, 500)
    const leader = cluster.leaderOf(DATA)!
    const [holder, lagging] = [1, 2, 3].filter((id) => id !== leader) as [number, number]
    cluster.crash(lagging)
    for (const [key, value] of await fill(cluster, 'a', 400, 500)) written.set(key, value)
    const split = cluster.run(() => cluster.client().cluster.split('m'))
    const isCommitted = () => replicaOn(cluster, leader, DATA)!.descriptor.generation > 1
    expect(await cluster.runWhile(() => !isCommitted(), 10_000)).toBe(true)
    expect(replicaOn(cluster, holder, DATA)!.descriptor.generation).toBe(1)
    cluster.crash(holder)
    cluster.restart(lagging)
    const child = (await split).range
    const { machine } = replicaOn(cluster, leader, DATA)!
    const isInLog = () => replicaOn(cluster, leader, DATA)!.truncated <= machine.bookkeeping.splits[0]!.index
    // The leader retains the log for the crashed follower for a while.
    for (let round = 0; round < 20 && isInLog(); round++) {
      await cluster.runFor(1_000)
      for (const [key, value] of await fill(cluster, 'b', 100, 500)) written.set(key, value)
    }
    expect(isInLog()).toBe(false)
    return { cluster, holder, child, written }
  }

  it('learns of the commit from a snapshot offer, and creates the child from its own state', async () => {
    const { cluster, holder, child, written } = await commitSplitUnnoticed('held')
    cluster.restart(holder)
    const isRecovered = await cluster.runWhile(() => cluster.whyNotRecovered !== null || !cluster.isCaughtUp, 30_000)
    expect([isRecovered, cluster.whyNotRecovered, cluster.whyNotCaughtUp]).toEqual([true, null, null])
    expect(replicaOn(cluster, holder, DATA)!.stateEpoch).toBeGreaterThan(0)
    // The child's state is the node's own copy. It did not need a snapshot from the leader, whose disk could have been
    // lost meanwhile.
    expect(replicaOn(cluster, holder, child)!.stateEpoch).toBe(0)
    await expectValues(cluster, written)
    cluster.checkConverged()
    expect(cluster.violations).toEqual([])
  })
})

describe('a node that gets a new replica id in the parent while the range is split', () => {
  it('becomes a voter of the child with the id from the split', async () => {
    const cluster = await startCluster('two ids')
    await fill(cluster, 'a', 20, 500)
    const lagging = [3, 2, 1].find((id) => id !== cluster.leaderOf(DATA) && id !== cluster.leaderOf(1))!
    cluster.wipe(lagging)
    await cluster.runFor(500)
    cluster.restart(lagging)
    const isLearner = () => {
      const replica = replicaOn(cluster, lagging, DATA)
      return replica?.hasState && replica.descriptor.replicas.some((each) => each.replica === replica.id)
    }
    expect(await cluster.runWhile(() => !isLearner(), 20_000)).toBe(true)
    // Wait until the node has durably recorded that it is a learner, but not until it is promoted.
    await cluster.runFor(60)
    cluster.crash(lagging)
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
    cluster.restart(lagging)
    expect(
      await cluster.runWhile(
        () => replicaOn(cluster, lagging, child) === undefined || replicaOn(cluster, lagging, child) === null,
        15_000,
      ),
    ).toBe(true)
    // Wait until the parent has replaced the first lost replica, because losing a second one earlier would break its
    // quorum.
    expect(await cluster.runWhile(() => roles().join() !== 'voter,voter,voter', 15_000)).toBe(true)
    const lost = [1, 2, 3].find((id) => id !== lagging && id !== cluster.leaderOf(child))!
    cluster.wipe(lost)
    await cluster.runFor(500)
    cluster.restart(lost)
    expect(await cluster.runWhile(() => cluster.whyNotRecovered !== null || !cluster.isCaughtUp, 60_000)).toBe(true)
    expect(replicasOf(cluster, child).filter((each) => before.includes(each))).toHaveLength(2)
    await expectValues(cluster, written)
    expect(cluster.violations).toEqual([])
  })
})
