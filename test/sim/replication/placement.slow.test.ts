import { describe, expect, it } from 'vitest'
import type { PlacementReport } from '../../../src/client/index.js'
import type { NodeId, RangeId } from '../../../src/common/base/ids.js'
import { rangeOfChangeLogKey } from '../../../src/store/storage/state/keys.js'
import { CHANGE_LOG_STORAGE, storageOf } from '../../../src/testing/simulator/storage-ids.js'
import { type PlacementFixture, rangeKeys, withPlacementFixture } from './placement-fixture.js'

const replicaCounts = ({ nodes }: PlacementReport) => nodes.map(({ replicas }) => replicas)

it('node stats do not count the data of a split range twice', () =>
  withPlacementFixture({ ranges: 1 }, async ({ db, untilBalanced, until }) => {
    for (const key of rangeKeys(10)) await db.put(key, new Uint8Array(10_000))
    await until(({ nodes }) => nodes[0]!.bytes > 100_000)
    await db.cluster.split('a')
    expect((await untilBalanced()).nodes[0]!.bytes).toBeLessThan(150_000)
  }))

it('a cluster is balanced again within two seconds of a split', () =>
  withPlacementFixture({ ranges: 1 }, async ({ db, untilBalanced, sleep }) => {
    await untilBalanced()
    for (const key of rangeKeys(3)) {
      await db.cluster.split(key)
      await sleep(2_000)
      expect((await db.cluster.placement()).balanced).toBe(true)
    }
  }))

it.each([false, true])(
  'the last intact replica is not removed in favour of a voter that has lost its state (during the joint change: %s)',
  (isDuringJoint) =>
    withPlacementFixture(
      { ranges: 1, limits: { snapshotBytesPerSecondMax: 4_096, snapshotChunkBytes: 1_024 } },
      async ({ db, move, replica, sleep }) => {
        await db.cluster.transferLeader({ range: 2, to: 1 })
        for (const key of rangeKeys(20)) await db.put(key, new Uint8Array(1_000))
        const { raft } = replica(1, 2)!
        const loseState = () => replica(3, 2)!.invalidateState({ isRepairable: false })
        if (!isDuringJoint) loseState()
        await db.cluster.configure({ replicas: 1, paused: true })
        await sleep(300)
        const moved = move(2, [3])
        while (raft.configuration.outgoing.length === 0) await sleep(5)
        expect(replica(3, 2)!.hasState).toBe(true)
        if (isDuringJoint) loseState()
        await moved
        expect(await db.get('k10')).toHaveLength(1_000)
      },
    ),
)

it('a lost replica is replaced even if its node crashes again and the range quiesces meanwhile', () =>
  withPlacementFixture({ ranges: 1 }, async ({ db, cluster, sleep }) => {
    await db.cluster.transferLeader({ range: 2, to: 1 })
    await sleep(500)
    cluster.wipe(3)
    cluster.restart(3)
    while (cluster.node(3).store?.replica(2 as RangeId) === undefined) await sleep(5)
    cluster.crash(3)
    await sleep(2_000)
    cluster.restart(3)
    await sleep(4_000)
    expect(cluster.whyNotRecovered).toBeNull()
  }))

describe('decommission', () => {
  it('does not finish while a move to the node may still complete', () =>
    withPlacementFixture(
      { ranges: 1, nodes: 2, replicas: 1 },
      async ({ db, untilDecommissioned, move, replica, untilBalanced }) => {
        await untilBalanced()
        await db.cluster.decommission(2)
        const moved = move(2, [2])
        await untilDecommissioned(2)
        await moved
        expect(replica(2, 2)?.id).toBeUndefined()
      },
    ))

  it('restarts if a decommissioned node turns out to have a voter', () =>
    withPlacementFixture({ ranges: 1, nodes: 2, replicas: 1 }, async ({ db, untilDecommissioned, move, until }) => {
      await db.cluster.decommission(2)
      await untilDecommissioned(2)
      await db.cluster.configure({ paused: true })
      await move(2, [2])
      await db.cluster.configure({ paused: false })
      await until(({ nodes }) => nodes[1]!.replicas === 0 && nodes[1]!.membership === 'decommissioned')
    }))

  it('deletes the change log of a moved range from the node', () =>
    withPlacementFixture({ ranges: 1, nodes: 4, replicas: 3 }, async ({ db, cluster, untilDecommissioned, sleep }) => {
      const changeLogKeys = () =>
        [...cluster.node(1).disk.db.keys()].filter(
          (key) => storageOf(key) === CHANGE_LOG_STORAGE && rangeOfChangeLogKey(key) === 2,
        )
      for (const key of rangeKeys(100)) await db.put(key, 1)
      await sleep(500)
      expect(changeLogKeys()).toHaveLength(100)
      await db.cluster.decommission(1)
      await untilDecommissioned(1)
      await sleep(6_000)
      expect(changeLogKeys()).toHaveLength(0)
    }))

  it('makes the node report not ready, even after a restart, until it is recommissioned', () =>
    withPlacementFixture({ ranges: 1, nodes: 4, replicas: 3 }, async (fixture) => {
      const { db, cluster, untilDecommissioned, sleep } = fixture
      const readiness = async () => {
        await sleep(15_000)
        return fixture.readiness(1)
      }
      await db.cluster.decommission(1)
      await untilDecommissioned(1)
      expect(await readiness()).toEqual({ ready: false, reason: 'no replicas' })
      cluster.kill(1)
      cluster.restart(1)
      expect(await readiness()).toEqual({ ready: false, reason: 'no replicas' })
      await db.cluster.recommission(1)
      expect(await readiness()).toEqual({ ready: true })
    }))

  it('is rejected if no other node can take the replicas', () =>
    withPlacementFixture({ ranges: 1 }, async ({ db }) => {
      await expect(db.cluster.decommission(3)).rejects.toThrow(
        /no other node can take .* ranges 1, 2.* node 1 already has a replica/,
      )
      await expect(db.cluster.decommission(4)).rejects.toThrow('there is no node 4; expected one of 1, 2, 3')
    }))

  it('can be cancelled', () =>
    withPlacementFixture({ ranges: 12, nodes: 4, replicas: 3 }, async ({ db, until, untilBalanced }) => {
      await db.cluster.decommission(1)
      await expect(db.cluster.decommission(2)).rejects.toThrow('node 1 is decommissioning')
      await until(({ nodes }) => nodes[0]!.replicas < 7)
      await db.cluster.recommission(1)
      expect((await untilBalanced()).nodes[0]!.replicas).toBeGreaterThan(7)
    }))

  it.each([1, 3])('of all %i original nodes does not disturb a writer, a watcher or an idle client', (nodes) =>
    withPlacementFixture({ ranges: 3, nodes }, async ({ db, cluster, join, untilDecommissioned, sleep }) => {
      const [idle, writer, watcher] = [cluster.client(), cluster.client(), cluster.client()]
      await idle.get('k11')
      const seen: unknown[] = []
      const watch = async () => {
        for await (const { changes } of watcher.watch({ prefix: 'k', from: { snapshot: true } })) seen.push(...changes)
      }
      const latencies: number[] = []
      let isRunning = true
      const write = async () => {
        for (await sleep(500); isRunning; await sleep(50)) {
          const startMs = cluster.nowMs
          await writer.increment('k11')
          latencies.push(cluster.nowMs - startMs)
        }
      }
      const traffic = Promise.race([watch(), write()])
      const first = cluster.nodes.map(({ id }) => id)
      for (const _ of first) await join()
      for (const node of first) await db.cluster.decommission(node)
      for (const node of first) await untilDecommissioned(node)
      await sleep(10_000)
      for (const node of first) cluster.kill(node)
      await sleep(3_000)
      isRunning = false
      await traffic
      await sleep(500)
      expect((await idle.cluster.status()).nodes.map(({ id }) => id)).toEqual(first.map((node) => node + nodes))
      expect([await idle.get('k11'), seen.length]).toEqual([latencies.length, latencies.length])
      expect(Math.max(...latencies)).toBeLessThan(250)
      // After a suspension, a node trusts its clock only once a majority confirms it. That majority must be counted
      // among the current nodes, not the decommissioned ones.
      cluster.pause(2 * nodes, { suspended: true })
      await sleep(2_000)
      cluster.resume(2 * nodes)
      await sleep(500)
      const { now } = cluster.node(2 * nodes).store!
      await sleep(500)
      expect(cluster.node(2 * nodes).store!.now).toBeGreaterThan(now)
    }),
  )
})

it('a dead node is replaced after deadAfter once another node is available, and drops its old replicas when it returns', () =>
  withPlacementFixture({ ranges: 2 }, async ({ db, cluster, join, until, sleep }) => {
    await db.cluster.configure({ deadAfter: 12_000 })
    cluster.switchOff(3)
    const diedMs = cluster.nowMs
    const { problems } = await until((report) => report.problems.length > 0)
    expect(problems[0]!.reason).toBe('2 of 3 voters are live, and no other node can take a replica')
    await join()
    expect(replicaCounts(await until((report) => report.problems.length === 0))).toEqual([3, 3, 0, 3])
    expect(cluster.nowMs - diedMs).toBeGreaterThan(12_000)
    // Remove all voters that node 3 knows, so that none of them can tell it about its removal.
    await join().then(join)
    for (const node of [1, 2]) await db.cluster.decommission(node)
    await until(({ nodes }) => nodes.filter(({ membership }) => membership === 'decommissioned').length === 2)
    cluster.restart(3)
    await sleep(8_000)
    expect([...cluster.node(3).store!.replicas].map(({ range, hasState }) => [range, hasState])).toEqual([[1, true]])
  }))

it('a dead node is replaced even if the allocator moves more often than deadAfter', () =>
  withPlacementFixture({ ranges: 2, nodes: 4, replicas: 3 }, async ({ db, cluster, untilBalanced, sleep }) => {
    await db.cluster.configure({ deadAfter: 20_000 })
    await untilBalanced()
    cluster.switchOff(3)
    for (const to of [1, 2, 1, 2]) {
      await sleep(3_000)
      await db.cluster.transferLeader({ range: 1, to })
      await sleep(5_000)
    }
    expect(replicaCounts(await db.cluster.placement())).toEqual([3, 3, 0, 3])
  }))

it('a new allocator does not count the time in which only it could not reach a node', () =>
  withPlacementFixture(
    { ranges: 1, nodes: 4, replicas: 3 },
    async ({ db, cluster, blockLink, untilBalanced, sleep }) => {
      await db.cluster.configure({ deadAfter: 20_000 })
      await untilBalanced()
      await db.cluster.transferLeader({ range: 1, to: 2 })
      blockLink(4, 1)
      await sleep(25_000)
      cluster.kill(4)
      await db.cluster.transferLeader({ range: 1, to: 1 })
      await sleep(6_000)
      const { allocator, nodes } = await db.cluster.placement()
      expect([allocator, nodes[3]!.health]).toEqual([1, 'suspect'])
    },
  ))

it('a replica that waits for its first snapshot survives the loss of its leader', () =>
  withPlacementFixture({ ranges: 1, limits: { snapshotBytesPerSecondMax: 4_096 } }, async (fixture) => {
    const { db, cluster, join, move, replica, untilBalanced, sleep, until } = fixture
    await untilBalanced()
    await db.cluster.configure({ paused: true })
    await Promise.all(rangeKeys(40).map((key) => db.put(key, 'x'.repeat(1_000))))
    await db.cluster.transferLeader({ range: 2, to: 1 })
    await join()
    await until(({ nodes }) => nodes[3]?.health === 'up')
    void move(2, [1, 2, 4]).catch(() => {})
    while (replica(4, 2)?.leaderNode !== 1) await sleep(20)
    expect(replica(4, 2)!.hasState).toBe(false)
    cluster.kill(1)
    await db.put('k10', 1)
    expect(cluster.node(4).isUp).toBe(true)
  }))

it('a new allocator knows the locality of a node from which it has never received stats', () =>
  withPlacementFixture({ ranges: 1 }, async ({ db, cluster, untilBalanced, sleep, until }) => {
    const { allocator } = await untilBalanced()
    await sleep(1_000)
    await db.cluster.configure({ paused: true })
    cluster.switchOff(allocator)
    const { nodes } = await until((report) => report.allocator !== allocator)
    expect(nodes.map(({ locality }) => locality)).toEqual([['host=node1'], ['host=node2'], ['host=node3']])
  }))

it('with one replica per range, a clock jump produces no versions that other nodes reject', () =>
  withPlacementFixture({ ranges: 2, replicas: 1 }, async ({ db, cluster, move, untilBalanced, sleep }) => {
    await untilBalanced()
    await db.cluster.configure({ paused: true })
    await move(3, [2])
    await sleep(12_000)
    cluster.node(1).jumpClock(86_400_000)
    for (const key of ['k10', 'k11', 'k10', 'k11']) await db.put(key, 1)
    expect([cluster.leaderOf(2), cluster.leaderOf(3)]).toEqual([1, 2])
  }))

describe('a node that has missed a split', () => {
  const withSpareNode = {
    ranges: 1,
    nodes: 4,
    replicas: 3,
    limits: { logRetainedForFollowersBytes: 0, stateSyncEveryBytes: 1_000 },
  }
  const prepare = async ({ db, sleep }: PlacementFixture) => {
    for (const range of [1, 2]) await db.cluster.transferLeader({ range, to: 1 })
    await db.cluster.configure({ paused: true })
    await db.put('z', 1)
    await sleep(300)
  }

  it('applies a split that it has acknowledged before it drops the parent replica', () =>
    withPlacementFixture(withSpareNode, async (fixture) => {
      const { db, cluster, blockLink, move, replica, sleep } = fixture
      await prepare(fixture)
      const { raft } = replica(3, 2)!
      const before = raft.lastIndex
      blockLink(1, 2)
      const split = db.cluster.split('m')
      while (raft.lastIndex === before) await sleep(0.05)
      cluster.network.healAll()
      for (const node of [1, 2, 4]) blockLink(node, 3)
      const { range: child } = await split
      await move(2, [1, 2, 4])
      expect(replica(3, child)).toBeUndefined()
      // Node 4 knows about the removal from the parent, but has no replica of the child.
      cluster.network.unblock('node 4', 'node 3')
      await sleep(12_000)
      expect([replica(3, 2), replica(3, child)?.hasState]).toEqual([undefined, true])
    }))

  it('does not create a replica of the child in response to a mere invitation', () =>
    withPlacementFixture(withSpareNode, async (fixture) => {
      const { db, cluster, move, replica, sleep } = fixture
      await prepare(fixture)
      cluster.crash(3)
      const { range: child } = await db.cluster.split('m')
      await move(child, [1, 2, 4])
      for (const key of rangeKeys(20)) await db.put(key, new Uint8Array(500))
      cluster.restart(3)
      await sleep(3_000)
      expect(replica(3, 2)!.stateEpoch).toBeGreaterThan(0)
      cluster.node(1).send(3 as NodeId, { type: 'invite', descriptor: replica(1, child)!.descriptor })
      await sleep(200)
      expect(replica(3, child)?.id).toBeUndefined()
      await move(child, [1, 2, 3])
    }))
})

describe('leaderships', () => {
  it('of a busy node are spread by splitting a range that is too hot to move', () =>
    withPlacementFixture({ ranges: 1 }, async ({ db, until, sleep }) => {
      let isRunning = true
      const read = async () => {
        for (let at = 0; isRunning; await sleep(7)) await db.get(`k${(at++ * 37) % 101}`)
      }
      const reading = read()
      const { completed } = await until(({ nodes }) => nodes.filter(({ load }) => load > 30).length > 1)
      isRunning = false
      await reading
      expect(completed.at(-1)).toMatchObject({ kind: 'split', rule: 'load' })
    }))

  it('move off a drained node, while its replicas stay', () =>
    withPlacementFixture({ ranges: 3 }, async ({ db, cluster, until }) => {
      for (const range of [1, 2, 3]) await db.cluster.transferLeader({ range, to: 1 })
      await db.cluster.drain(1)
      expect(replicaCounts(await until(({ allocator, nodes }) => allocator !== 1 && nodes[0]!.leaders === 0))).toEqual([
        4, 4, 4,
      ])
      expect([1, 2, 3, 4].map((range) => cluster.leaderOf(range))).not.toContain(1)
      await db.cluster.drain(2, { force: true })
      await expect(db.cluster.drain(3, { force: true })).rejects.toThrow('no other voter could lead')
    }))

  it('stay where an operator transferred them, and are balanced otherwise', () =>
    withPlacementFixture({ ranges: 12 }, async ({ db, cluster, untilBalanced }) => {
      const ids = (await db.cluster.ranges()).map(({ id }) => id)
      for (const range of ids) await db.cluster.transferLeader({ range, to: 2 })
      const { range: child } = await db.cluster.split('z')
      await untilBalanced()
      expect([...ids, child].filter((range) => cluster.leaderOf(range) !== 2)).toEqual([child])
    }))
})
