import { describe, expect, it } from 'vitest'
import type { RangeId } from '../../../src/common/base/ids.js'
import { SimCluster, type SimClusterOptions } from '../../../src/testing/simulator/cluster.js'
import { Client, split } from '../../store/replicas/requests.js'
import { sampleSeeds } from '../../support/cases.js'
import { expectValues, fill, replicasOf } from '../helpers.js'

const DATA = 2

async function startCluster(options: SimClusterOptions): Promise<SimCluster> {
  const cluster = new SimCluster({ syncMsMax: 2, ...options })
  await cluster.start()
  return cluster
}

function isReplaced(cluster: SimCluster, range: number, node: number): boolean {
  const replicas = replicasOf(cluster, range)
  return (
    replicas.length === 3 &&
    replicas.every((each) => each.endsWith(' voter')) &&
    !replicas.includes(`${node}@${node} voter`)
  )
}

describe('a node with an empty disk', () => {
  it('gets replicas with new ids, which start as learners and become voters with the same data', async () => {
    const cluster = await startCluster({ seed: 'wiped' })
    const written = await fill(cluster, 'a', 300)
    cluster.wipe(3)
    await cluster.runFor(1_000)
    cluster.restart(3)
    const seen = new Set<string>()
    const isRecovered = await cluster.runWhile(() => {
      for (const each of replicasOf(cluster, DATA)) seen.add(each)
      return !(isReplaced(cluster, 1, 3) && isReplaced(cluster, DATA, 3) && cluster.isCaughtUp)
    }, 20_000)
    expect(cluster.violations).toEqual([])
    expect(replicasOf(cluster, DATA)).toEqual(['1@1 voter', '2@2 voter', '4@3 voter'])
    expect(isRecovered).toBe(true)
    expect([...seen]).toContain('4@3 learner')
    // The new replica is part of the quorum, so the range now survives the loss of another node.
    cluster.crash(1)
    await expectValues(cluster, written)
    expect(cluster.violations).toEqual([])
  })
})

it('a node learns the id of its new replica only after the range has committed it', async () => {
  const cluster = await startCluster({ seed: 'wiped' })
  await fill(cluster, 'a', 1)
  cluster.wipe(3)
  cluster.restart(3)
  const hasReplica = () => [...(cluster.node(3).store?.replicas ?? [])].some(({ range }) => range === DATA)
  expect(await cluster.runWhile(() => !hasReplica(), 20_000)).toBe(true)
  expect(replicasOf(cluster, DATA)).toContain('4@3 learner')
})

describe('a node that was down for too long', () => {
  it('keeps its replica id, and catches up by snapshot if the log was truncated', async () => {
    const cluster = await startCluster({ seed: 'away', limits: { logRetainedForFollowersBytes: 40_000 } })
    await fill(cluster, 'a', 20)
    cluster.crash(3)
    const written = await fill(cluster, 'b', 600, 500)
    cluster.restart(3)
    const more = await fill(cluster, 'c', 300, 500)
    expect(await cluster.runWhile(() => !cluster.isCaughtUp, 30_000)).toBe(true)
    const replica = cluster.node(3).store!.replica(DATA as RangeId)!
    expect(replica.stateEpoch).toBeGreaterThan(0)
    expect(replicasOf(cluster, DATA)).toEqual(['1@1 voter', '2@2 voter', '3@3 voter'])
    cluster.crash(cluster.leaderOf(DATA)!)
    await expectValues(cluster, written)
    await expectValues(cluster, more)
    expect(cluster.violations).toEqual([])
  })

  // See issue 18055 of etcd.
  it.each(['crashed', 'cut off'])(
    'ends with the data of two consecutive snapshots if it is %s between them',
    async (how) => {
      const cluster = await startCluster({ seed: `twice ${how}`, limits: { logRetainedForFollowersBytes: 40_000 } })
      await fill(cluster, 'a', 20)
      const lagging = [1, 2, 3].find((id) => id !== cluster.leaderOf(DATA) && id !== cluster.leaderOf(1))!
      const others = [1, 2, 3].filter((id) => id !== lagging)
      const links = others.flatMap((id) => {
        const [one, other] = [cluster.node(lagging).endpoint, cluster.node(id).endpoint]
        return [[one, other] as const, [other, one] as const]
      })
      cluster.crash(lagging)
      const written = [await fill(cluster, 'b', 300, 500)]
      cluster.restart(lagging)
      const stateEpoch = () => cluster.node(lagging).store?.replica(DATA as RangeId)?.stateEpoch ?? 0
      expect(await cluster.runWhile(() => stateEpoch() === 0, 30_000)).toBe(true)
      if (how === 'crashed') cluster.crash(lagging)
      else for (const [from, to] of links) cluster.network.block(from, to)
      // Wait until the leader stops retaining the log for the receiver of the first snapshot.
      await cluster.runFor(11_000)
      written.push(await fill(cluster, 'c', 600, 500))
      if (how === 'crashed') cluster.restart(lagging)
      else for (const [from, to] of links) cluster.network.unblock(from, to)
      const expectedEpoch = how === 'crashed' ? 1 : 2
      const incomingSnapshots = () => cluster.node(lagging).store?.snapshots.in ?? 1
      const isDone = () => cluster.isCaughtUp && stateEpoch() >= expectedEpoch && incomingSnapshots() === 0
      expect(await cluster.runWhile(() => !isDone(), 30_000)).toBe(true)
      // With another node down, every quorum includes the node that received the snapshots.
      cluster.crash(others[0]!)
      for (const each of written) await expectValues(cluster, each)
      expect(cluster.violations).toEqual([])
    },
  )

  it('prevents truncation of the log if it is only a little behind', async () => {
    const cluster = await startCluster({ seed: 'little', limits: { logRetainedForFollowersBytes: 10_000_000 } })
    cluster.crash(3)
    await fill(cluster, 'b', 300, 500)
    cluster.restart(3)
    expect(await cluster.runWhile(() => !cluster.isCaughtUp, 10_000)).toBe(true)
    expect(cluster.node(3).store!.replica(DATA as RangeId)!.stateEpoch).toBe(0)
  })
})

describe('replica replacement', () => {
  it.each(sampleSeeds([1, 2, 3, 4, 5, 6]))(
    'completes without data loss while random nodes crash repeatedly (seed %i)',
    async (seed) => {
      const cluster = await startCluster({
        seed: `crashes ${seed}`,
        limits: { logRetainedForFollowersBytes: 40_000 },
        syncMsMax: 4,
      })
      const random = cluster.random.fork('crashes')
      const written = await fill(cluster, 'a', 150, 300)
      cluster.wipe(3)
      cluster.restart(3)
      for (let round = 0; round < 12; round++) {
        // Mix short and long delays, so that crashes hit every step of the membership change and the snapshot.
        await cluster.runFor(random.chance(0.5) ? random.between(0, 300) : random.between(300, 2_500))
        const victim = random.between(1, 4) | 0
        cluster.crash(victim)
        await cluster.runFor(random.between(0, 400))
        cluster.restart(victim)
      }
      const isRecovered = await cluster.runWhile(
        () => !(isReplaced(cluster, 1, 3) && isReplaced(cluster, DATA, 3) && cluster.isCaughtUp),
        60_000,
      )
      expect(cluster.violations).toEqual([])
      expect([replicasOf(cluster, 1), replicasOf(cluster, DATA), isRecovered]).toEqual([
        expect.anything(),
        expect.anything(),
        true,
      ])
      await expectValues(cluster, written)
      cluster.checkConverged()
      expect(cluster.violations).toEqual([])
    },
  )

  it.each(sampleSeeds([1, 2, 3]))(
    'is finished by the next leader if the leader crashes at every membership change (seed %i)',
    async (seed) => {
      const cluster = await startCluster({ seed: `leader ${seed}` })
      const written = await fill(cluster, 'a', 100)
      cluster.wipe(2)
      cluster.restart(2)
      let last = replicasOf(cluster, DATA).join()
      let crashes = 0
      const deadline = cluster.nowMs + 90_000
      while (cluster.nowMs < deadline && !isReplaced(cluster, DATA, 2)) {
        await cluster.runWhile(() => {
          const now = replicasOf(cluster, DATA).join()
          return now === '' || now === last
        }, 10_000)
        last = replicasOf(cluster, DATA).join()
        const leader = cluster.leaderOf(DATA)
        if (leader === null || leader === 2) continue
        cluster.crash(leader)
        crashes++
        await cluster.runFor(100)
        cluster.restart(leader)
        await cluster.runWhile(() => cluster.leaderOf(DATA) === null, 5_000)
      }
      expect(cluster.violations).toEqual([])
      expect(crashes).toBeGreaterThan(2)
      expect(
        await cluster.runWhile(
          () => !(isReplaced(cluster, 1, 2) && isReplaced(cluster, DATA, 2) && cluster.isCaughtUp),
          30_000,
        ),
      ).toBe(true)
      await expectValues(cluster, written)
      expect(cluster.violations).toEqual([])
    },
  )
})

describe('a replica that has lost its state', () => {
  it('keeps its id, vote and log, and gets its state from a snapshot', async () => {
    const cluster = await startCluster({ seed: 'state lost' })
    const written = await fill(cluster, 'a', 200)
    const term = cluster.node(3).store!.replica(DATA as RangeId)!.raft.term
    cluster.crash(3)
    cluster.node(3).loseState()
    cluster.restart(3)
    await cluster.runWhile(() => !cluster.node(3).isServing, 1_000)
    const replica = cluster.node(3).store!.replica(DATA as RangeId)!
    expect(replica.hasState).toBe(false)
    expect(replica.raft.term).toBeGreaterThanOrEqual(term)
    expect(await cluster.runWhile(() => !(replica.hasState && cluster.isCaughtUp), 20_000)).toBe(true)
    expect(replicasOf(cluster, DATA)).toEqual(['1@1 voter', '2@2 voter', '3@3 voter'])
    cluster.crash(cluster.leaderOf(DATA)!)
    await expectValues(cluster, written)
    expect(cluster.violations).toEqual([])
  })

  it('keeps waiting for a snapshot across restarts, and neither serves nor leads meanwhile', async () => {
    const cluster = await startCluster({ seed: 'state lost again' })
    const written = await fill(cluster, 'a', 50)
    cluster.crash(3)
    cluster.node(3).loseState()
    // With its peers down, node 3 can't get a snapshot, so it must remember across restarts that it has no state.
    cluster.crash(1)
    cluster.crash(2)
    for (let round = 0; round < 3; round++) {
      cluster.restart(3)
      await cluster.runFor(3_000)
      const replica = cluster.node(3).store!.replica(DATA as RangeId)!
      expect([replica.hasState, replica.raft.role]).toEqual([false, 'follower'])
      cluster.crash(3)
    }
    for (const id of [1, 2, 3]) cluster.restart(id)
    expect(
      await cluster.runWhile(
        () => !cluster.isCaughtUp || !cluster.node(3).store!.replica(DATA as RangeId)!.hasState,
        20_000,
      ),
    ).toBe(true)
    await expectValues(cluster, written)
    expect(cluster.violations).toEqual([])
  })
})

describe('a voter that was removed', () => {
  it('does not disrupt the leader, learns of its removal, and is not recreated by late messages', async () => {
    const cluster = await startCluster({ seed: 'removed' })
    await cluster.run(() => cluster.client().cluster.configure({ paused: true, replicas: 2 }))
    const leader = cluster.leaderOf(DATA)!
    const removed = leader === 3 ? 2 : 3
    const store = cluster.node(leader).store!
    const replica = store.replica(DATA as RangeId)!
    const others = cluster.nodes.filter(({ id }) => id !== removed).map(({ endpoint }) => endpoint)
    for (const endpoint of others) {
      cluster.network.block(endpoint, cluster.node(removed).endpoint)
      cluster.network.block(cluster.node(removed).endpoint, endpoint)
    }
    const { replicas, nextReplica } = replica.descriptor
    const joint = replicas.map((each) => (each.node === removed ? ({ ...each, role: 'outgoing' } as const) : each))
    expect(await cluster.runWhile(() => !replica.proposeReplicas({ replicas: joint, nextReplica }), 2_000)).toBe(true)
    expect(await cluster.runWhile(() => replica.descriptor.replicas.length > 2, 10_000)).toBe(true)
    const { term } = replica.raft
    await cluster.runFor(3_000)
    cluster.network.healAll()
    expect(
      await cluster.runWhile(() => cluster.node(removed).store!.replica(DATA as RangeId) !== undefined, 10_000),
    ).toBe(true)
    expect([replica.raft.term, replica.isLeader]).toEqual([term, true])
    // The removal must survive a restart.
    await cluster.runFor(1_000)
    cluster.crash(removed)
    cluster.restart(removed)
    await cluster.runFor(3_000)
    expect(cluster.node(removed).store!.replica(DATA as RangeId)).toBeUndefined()
    expect(cluster.violations).toEqual([])
  })
})

describe('the tombstone of a removed parent replica', () => {
  it('is written only after its child is checkpointed, so the child survives without the log of the parent', async () => {
    const cluster = await startCluster({ seed: 'child' })
    await cluster.run(() => cluster.client().cluster.configure({ paused: true, replicas: 2 }))
    await fill(cluster, 'k', 20)
    const leader = cluster.leaderOf(DATA)!
    const removed = leader === 3 ? 2 : 3
    const store = cluster.node(leader).store!
    const parent = store.replica(DATA as RangeId)!
    const client = new Client()
    store.submit([split('k15')], client)
    expect(await cluster.runWhile(() => [...store.replicas].length < 3, 5_000)).toBe(true)
    const child = [...store.replicas].at(-1)!.range
    const { replicas, nextReplica } = parent.descriptor
    const joint = replicas.map((each) => (each.node === removed ? ({ ...each, role: 'outgoing' } as const) : each))
    expect(await cluster.runWhile(() => !parent.proposeReplicas({ replicas: joint, nextReplica }), 5_000)).toBe(true)
    const removedNode = cluster.node(removed)
    expect(await cluster.runWhile(() => removedNode.store!.replica(DATA as RangeId) !== undefined, 5_000)).toBe(true)
    await cluster.runFor(200)
    cluster.crash(removed)
    cluster.restart(removed)
    await cluster.runWhile(() => !removedNode.isServing, 1_000)
    await cluster.runFor(500)
    expect(removedNode.store!.replica(DATA as RangeId)).toBeUndefined()
    expect(removedNode.store!.replica(child)).toMatchObject({ id: removed, hasState: true })
    expect(cluster.violations).toEqual([])
  })
})
