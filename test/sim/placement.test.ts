import { describe, expect, it, vi } from 'vitest'
import type { NodeId, RangeId } from '../../src/common/base/ids.js'
import type { PlacementReport } from '../../src/client/index.js'
import { MetaPublisher } from '../../src/store/replicas/index/meta-publisher.js'
import { readinessOf } from '../../src/server/monitoring/readiness.js'
import { CHANGE_LOG_STORAGE, storageOf } from '../../src/testing/simulator/storage-ids.js'
import { rangeOfChangeLogKey } from '../../src/store/storage/state/keys.js'
import { keysOf, type Stage, staged } from './placement-stage.js'

const replicasOf = ({ nodes }: PlacementReport) => nodes.map(({ replicas }) => replicas)

describe('a node that joins', () => {
  it('gets its share with the moves that a dry run has shown, and knows all ranges', () =>
    staged({ ranges: 12 }, async ({ db, cluster, join, settled }) => {
      await settled()
      await db.cluster.configure({ paused: true })
      await join()
      const { planned, running } = await db.cluster.placement({ dryRun: true })
      expect([running, planned.map(({ to }) => to)]).toEqual([[], Array(8).fill(4)])
      expect((await db.cluster.explain(planned[0]!.range)).join('\n')).toMatch(/planned: move the replica .* to node 4/)
      await db.cluster.configure({ paused: false })
      const { completed, nodes } = await settled()
      expect([completed.filter(({ kind }) => kind === 'move').length, nodes[3]!.replicas]).toEqual([8, 8])
      expect(cluster.node(4).store!.replica(1 as never)?.hasState).toBe(true)
    }))

  it('stops reporting the ranges that it leads once the index has them', () =>
    staged({ ranges: 1 }, async ({ db, join, left, sleep }) => {
      await join()
      await db.cluster.decommission(3)
      await left(3)
      await db.cluster.transferLeader({ range: 2, to: 4 })
      const reported = vi.spyOn(MetaPublisher.prototype, 'onReport')
      await db.cluster.split('m')
      await sleep(1_000)
      const count = () => reported.mock.calls.flatMap(([descriptors]) => descriptors).length
      const first = count()
      await sleep(10_000)
      const later = count() - first
      reported.mockRestore()
      expect([first > 0, later]).toEqual([true, 0])
    }))

  it('can give a single node copies', () =>
    staged({ ranges: 1, nodes: 1 }, async ({ db, cluster, join, until }) => {
      await db.put('a', 1)
      await expect(db.cluster.configure({ replicas: 3 })).rejects.toThrow('the cluster has 1')
      await join().then(join)
      await db.cluster.configure({ replicas: 3 })
      await until(({ problems, running }) => problems.length + running.length === 0)
      cluster.crash(1)
      expect(await db.get('a')).toBe(1)
    }))
})

it('a range that has split does not count with its old size beside its child', () =>
  staged({ ranges: 1 }, async ({ db, settled, until }) => {
    for (const key of keysOf(10)) await db.put(key, new Uint8Array(10_000))
    await until(({ nodes }) => nodes[0]!.bytes > 100_000)
    await db.cluster.split('a')
    expect((await settled()).nodes[0]!.bytes).toBeLessThan(150_000)
  }))

it('a cluster is settled again within two seconds of a split', () =>
  staged({ ranges: 1 }, async ({ db, settled, sleep }) => {
    await settled()
    for (const key of keysOf(3)) {
      await db.cluster.split(key)
      await sleep(2_000)
      expect((await db.cluster.placement()).balanced).toBe(true)
    }
  }))

it.each([false, true])(
  'the last state is not given up for a voter that loses its own; in the joint change: %s',
  (isLate) =>
    staged(
      { ranges: 1, limits: { snapshotBytesPerSecond: 4_096, snapshotChunkBytes: 1_024 } },
      async ({ db, move, replica, sleep }) => {
        await db.cluster.transferLeader({ range: 2, to: 1 })
        for (const key of keysOf(20)) await db.put(key, new Uint8Array(1_000))
        const { raft } = replica(1, 2)!
        const lose = () => replica(3, 2)!.invalidateState({ isRepairable: false })
        if (!isLate) lose()
        await db.cluster.configure({ replicas: 1, paused: true })
        await sleep(300)
        const moved = move(2, [3])
        while (raft.configuration.outgoing.length === 0) await sleep(5)
        expect(replica(3, 2)!.hasState).toBe(true)
        if (isLate) lose()
        await moved
        expect(await db.get('k10')).toHaveLength(1_000)
      },
    ),
)

it('a lost replica is replaced though its node falls again, and the range rests meanwhile', () =>
  staged({ ranges: 1 }, async ({ db, cluster, sleep }) => {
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
  it('is not over while a move to the node may still arrive', () =>
    staged({ ranges: 1, nodes: 2, replicas: 1 }, async ({ db, left, move, replica, settled }) => {
      await settled()
      await db.cluster.decommission(2)
      const moved = move(2, [2])
      await left(2)
      await moved
      expect(replica(2, 2)?.id).toBeUndefined()
    }))

  it('begins again if a node that has left turns out to have a voter', () =>
    staged({ ranges: 1, nodes: 2, replicas: 1 }, async ({ db, left, move, until }) => {
      await db.cluster.decommission(2)
      await left(2)
      await db.cluster.configure({ paused: true })
      await move(2, [2])
      await db.cluster.configure({ paused: false })
      await until(({ nodes }) => nodes[1]!.replicas === 0 && nodes[1]!.membership === 'decommissioned')
    }))

  it('leaves none of the 100 journal records of a range on the node', () =>
    staged({ ranges: 1, nodes: 4, replicas: 3 }, async ({ db, cluster, left, sleep }) => {
      const journal = () =>
        [...cluster.node(1).disk.db.keys()].filter((key) => storageOf(key) === CHANGE_LOG_STORAGE && rangeOfChangeLogKey(key) === 2)
      for (const key of keysOf(100)) await db.put(key, 1)
      await sleep(500)
      expect(journal()).toHaveLength(100)
      await db.cluster.decommission(1)
      await left(1)
      await sleep(6_000)
      expect(journal()).toHaveLength(0)
    }))

  it('leaves a node that is not ready, also after a restart, until it is taken back', () =>
    staged({ ranges: 1, nodes: 4, replicas: 3 }, async ({ db, cluster, left, sleep }) => {
      const readiness = async () => {
        await sleep(15_000)
        return readinessOf({ phase: 'running', isMember: true, stats: cluster.node(1).store!.stats() })
      }
      await db.cluster.decommission(1)
      await left(1)
      expect(await readiness()).toEqual({ ready: false, reason: 'no replicas' })
      cluster.kill(1)
      cluster.restart(1)
      expect(await readiness()).toEqual({ ready: false, reason: 'no replicas' })
      await db.cluster.recommission(1)
      expect(await readiness()).toEqual({ ready: true })
    }))

  it('is refused where there is no other place', () =>
    staged({ ranges: 1 }, async ({ db }) => {
      await expect(db.cluster.decommission(3)).rejects.toThrow(/no other node can take .* ranges 1, 2.* node 1 already has a replica/)
      await expect(db.cluster.decommission(4)).rejects.toThrow('there is no node 4; expected one of 1, 2, 3')
    }))

  it('can be cancelled', () =>
    staged({ ranges: 12, nodes: 4, replicas: 3 }, async ({ db, until, settled }) => {
      await db.cluster.decommission(1)
      await expect(db.cluster.decommission(2)).rejects.toThrow('node 1 is leaving')
      await until(({ nodes }) => nodes[0]!.replicas < 7)
      await db.cluster.recommission(1)
      expect((await settled()).nodes[0]!.replicas).toBeGreaterThan(7)
    }))

  it.each([1, 3])('of all %i first nodes goes unnoticed by a writer, a watcher and an idle client', (nodes) =>
    staged({ ranges: 3, nodes }, async ({ db, cluster, join, left, sleep }) => {
      const [idle, writer, watcher] = [cluster.client(), cluster.client(), cluster.client()]
      await idle.get('k11')
      const seen: unknown[] = []
      const watch = async () => {
        for await (const { changes } of watcher.watch({ prefix: 'k', from: { snapshot: true } }))
          seen.push(...changes)
      }
      const pauses: number[] = []
      let goesOn = true
      const write = async () => {
        for (await sleep(500); goesOn; await sleep(50)) {
          const startMs = cluster.nowMs
          await writer.increment('k11')
          pauses.push(cluster.nowMs - startMs)
        }
      }
      const traffic = Promise.race([watch(), write()])
      const first = cluster.nodes.map(({ id }) => id)
      for (const _ of first) await join()
      for (const node of first) await db.cluster.decommission(node)
      for (const node of first) await left(node)
      await sleep(10_000)
      for (const node of first) cluster.kill(node)
      await sleep(3_000)
      goesOn = false
      await traffic
      await sleep(500)
      expect((await idle.cluster.status()).nodes.map(({ id }) => id)).toEqual(first.map((node) => node + nodes))
      expect([await idle.get('k11'), seen.length]).toEqual([pauses.length, pauses.length])
      expect(Math.max(...pauses)).toBeLessThan(250)
      // After a gap in its clock a node must hear a majority again, of the nodes that there are now.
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

it('a dead node is replaced after its time, once there is a place, and drops what it had when it returns', () =>
  staged({ ranges: 2 }, async ({ db, cluster, join, until, sleep }) => {
    await db.cluster.configure({ deadAfter: 12_000 })
    cluster.switchOff(3)
    const diedMs = cluster.nowMs
    const { problems } = await until((report) => report.problems.length > 0)
    expect(problems[0]!.reason).toBe('2 of 3 voters are live, and no other node can take a replica')
    await join()
    expect(replicasOf(await until((report) => report.problems.length === 0))).toEqual([3, 3, 0, 3])
    expect(cluster.nowMs - diedMs).toBeGreaterThan(12_000)
    // None of the voters that it knows is left to tell it.
    await join().then(join)
    for (const node of [1, 2]) await db.cluster.decommission(node)
    await until(({ nodes }) => nodes.filter(({ membership }) => membership === 'decommissioned').length === 2)
    cluster.restart(3)
    await sleep(8_000)
    expect([...cluster.node(3).store!.replicas].map(({ range, hasState }) => [range, hasState])).toEqual([[1, true]])
  }))

it('a dead node is replaced although no arranger stays in office for its time', () =>
  staged({ ranges: 2, nodes: 4, replicas: 3 }, async ({ db, cluster, settled, sleep }) => {
    await db.cluster.configure({ deadAfter: 20_000 })
    await settled()
    cluster.switchOff(3)
    for (const to of [1, 2, 1, 2]) {
      await sleep(3_000)
      await db.cluster.transferLeader({ range: 1, to })
      await sleep(5_000)
    }
    expect(replicasOf(await db.cluster.placement())).toEqual([3, 3, 0, 3])
  }))

it('a new arranger does not count the time in which it alone did not hear a node', () =>
  staged({ ranges: 1, nodes: 4, replicas: 3 }, async ({ db, cluster, cut, settled, sleep }) => {
    await db.cluster.configure({ deadAfter: 20_000 })
    await settled()
    await db.cluster.transferLeader({ range: 1, to: 2 })
    cut(4, 1)
    await sleep(25_000)
    cluster.kill(4)
    await db.cluster.transferLeader({ range: 1, to: 1 })
    await sleep(6_000)
    const { allocator, nodes } = await db.cluster.placement()
    expect([allocator, nodes[3]!.health]).toEqual([1, 'suspect'])
  }))

it('a replica that waits for its first snapshot survives the loss of its leader', () =>
  staged({ ranges: 1, limits: { snapshotBytesPerSecond: 4_096 } }, async (stage) => {
    const { db, cluster, join, move, replica, settled, sleep, until } = stage
    await settled()
    await db.cluster.configure({ paused: true })
    await Promise.all(keysOf(40).map((key) => db.put(key, 'x'.repeat(1_000))))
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

it('a new arranger knows the failure domains of a node that it has never heard', () =>
  staged({ ranges: 1 }, async ({ db, cluster, settled, sleep, until }) => {
    const { allocator } = await settled()
    await sleep(1_000)
    await db.cluster.configure({ paused: true })
    cluster.switchOff(allocator)
    const { nodes } = await until((report) => report.allocator !== allocator)
    expect(nodes.map(({ locality }) => locality)).toEqual([['host=node1'], ['host=node2'], ['host=node3']])
  }))

it('with single copies, a jump of one clock makes no versions that the other nodes refuse', () =>
  staged({ ranges: 2, replicas: 1 }, async ({ db, cluster, move, settled, sleep }) => {
    await settled()
    await db.cluster.configure({ paused: true })
    await move(3, [2])
    await sleep(12_000)
    cluster.node(1).jumpClock(86_400_000)
    for (const key of ['k10', 'k11', 'k10', 'k11']) await db.put(key, 1)
    expect([cluster.leaderOf(2), cluster.leaderOf(3)]).toEqual([1, 2])
  }))

describe('a node that has missed a split', () => {
  const spare = { ranges: 1, nodes: 4, replicas: 3, limits: { logRetainedForFollowersBytes: 0, stateSyncEveryBytes: 1_000 } }
  const prepare = async ({ db, sleep }: Stage) => {
    for (const range of [1, 2]) await db.cluster.transferLeader({ range, to: 1 })
    await db.cluster.configure({ paused: true })
    await db.put('z', 1)
    await sleep(300)
  }

  it('applies it before it gives up the parent, if it has acknowledged it', () =>
    staged(spare, async (stage) => {
      const { db, cluster, cut, move, replica, sleep } = stage
      await prepare(stage)
      const { raft } = replica(3, 2)!
      const before = raft.lastIndex
      cut(1, 2)
      const split = db.cluster.split('m')
      while (raft.lastIndex === before) await sleep(0.05)
      cluster.network.healAll()
      for (const node of [1, 2, 4]) cut(node, 3)
      const { range: child } = await split
      await move(2, [1, 2, 4])
      expect(replica(3, child)).toBeUndefined()
      // Node 4 knows of the removal, and has nothing of the child.
      cluster.network.unblock('node 4', 'node 3')
      await sleep(12_000)
      expect([replica(3, 2), replica(3, child)?.hasState]).toEqual([undefined, true])
    }))

  it('makes no replica when it is only asked whether it would take the child', () =>
    staged(spare, async (stage) => {
      const { db, cluster, move, replica, sleep } = stage
      await prepare(stage)
      cluster.crash(3)
      const { range: child } = await db.cluster.split('m')
      await move(child, [1, 2, 4])
      for (const key of keysOf(20)) await db.put(key, new Uint8Array(500))
      cluster.restart(3)
      await sleep(3_000)
      expect(replica(3, 2)!.vacated).not.toBeNull()
      cluster.node(1).send(3 as NodeId, { type: 'invite', descriptor: replica(1, child)!.descriptor })
      await sleep(200)
      expect(replica(3, child)?.id).toBeUndefined()
      await move(child, [1, 2, 3])
    }))
})

describe('leads', () => {
  it('of a busy node are shared, after a split of the range that was too heavy to move', () =>
    staged({ ranges: 1 }, async ({ db, until, sleep }) => {
      let goesOn = true
      const read = async () => {
        for (let at = 0; goesOn; await sleep(7)) await db.get(`k${(at++ * 37) % 101}`)
      }
      const reading = read()
      const { completed } = await until(({ nodes }) => nodes.filter(({ load }) => load > 30).length > 1)
      goesOn = false
      await reading
      expect(completed.at(-1)).toMatchObject({ kind: 'split', rule: 'load' })
    }))

  it('leave a node that is drained, and its replicas stay', () =>
    staged({ ranges: 3 }, async ({ db, cluster, until }) => {
      for (const range of [1, 2, 3]) await db.cluster.transferLeader({ range, to: 1 })
      await db.cluster.drain(1)
      expect(replicasOf(await until(({ allocator, nodes }) => allocator !== 1 && nodes[0]!.leaders === 0))).toEqual([
        4, 4, 4,
      ])
      expect([1, 2, 3, 4].map((range) => cluster.leaderOf(range))).not.toContain(1)
      await db.cluster.drain(2)
      await expect(db.cluster.drain(3)).rejects.toThrow('no other voter could lead')
    }))

  it('stay where they were placed by hand, and are spread otherwise', () =>
    staged({ ranges: 12 }, async ({ db, cluster, settled }) => {
      const ids = (await db.cluster.ranges()).map(({ id }) => id)
      for (const range of ids) await db.cluster.transferLeader({ range, to: 2 })
      const { range: child } = await db.cluster.split('z')
      await settled()
      expect([...ids, child].filter((range) => cluster.leaderOf(range) !== 2)).toEqual([child])
    }))
})
