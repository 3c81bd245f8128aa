import { describe, expect, it, vi } from 'vitest'
import { MetaPublisher } from '../../../src/store/replicas/node/index/meta-publisher.js'
import { withPlacementFixture } from './placement-fixture.js'

describe('a node that joins', () => {
  it('receives its share of replicas through the moves that a dry run predicted, and a replica of the meta range', () =>
    withPlacementFixture({ ranges: 12 }, async ({ db, cluster, join, untilBalanced }) => {
      await untilBalanced()
      await db.cluster.configure({ paused: true })
      await join()
      const { planned, running } = await db.cluster.placement({ dryRun: true })
      expect([running, planned.map(({ to }) => to)]).toEqual([[], Array(8).fill(4)])
      expect((await db.cluster.explain(planned[0]!.range)).join('\n')).toMatch(/planned: move the replica .* to node 4/)
      await db.cluster.configure({ paused: false })
      const { completed, nodes } = await untilBalanced()
      expect([completed.filter(({ kind }) => kind === 'move').length, nodes[3]!.replicas]).toEqual([8, 8])
      expect(cluster.node(4).store!.replica(1 as never)?.hasState).toBe(true)
    }))

  it('stops reporting the ranges that it leads once the meta range has indexed them', () =>
    withPlacementFixture({ ranges: 1 }, async ({ db, join, untilDecommissioned, sleep }) => {
      await join()
      await db.cluster.decommission(3)
      await untilDecommissioned(3)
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

  it('lets a single-node cluster raise its replication factor', () =>
    withPlacementFixture({ ranges: 1, nodes: 1 }, async ({ db, cluster, join, until }) => {
      await db.put('a', 1)
      await expect(db.cluster.configure({ replicas: 3 })).rejects.toThrow('the cluster has 1')
      await join().then(join)
      await db.cluster.configure({ replicas: 3 })
      await until(({ problems, running }) => problems.length + running.length === 0)
      cluster.crash(1)
      expect(await db.get('a')).toBe(1)
    }))
})
