import { describe, expect, it } from 'vitest'
import type { RangeId } from '../../../src/common/base/ids.js'
import { SimCluster } from '../../../src/testing/simulator/cluster.js'

const DATA_RANGE = 2 as RangeId

describe('a node whose disk hangs', () => {
  it.each([1, 2, 3, 4, 5])(
    'steps down within a second of the first write that is not synced, and its ranges serve elsewhere (seed %d)',
    async (seed) => {
      const cluster = new SimCluster({ seed })
      await cluster.start()
      const db = cluster.client()
      await cluster.run(() => db.put('before', 1))
      const hung = cluster.node(cluster.leaderOf(DATA_RANGE)!)
      const replica = hung.store!.replica(DATA_RANGE)!
      hung.disk.hang()
      // The first write that needs the hanging disk; it is still committed by a majority of the others.
      await cluster.run(() => db.put('during', 2))
      expect(await cluster.runWhile(() => replica.isLeader, 1_000)).toBe(true)
      await cluster.run(() => db.put('after', 3), 3_000)
      expect(cluster.leaderOf(DATA_RANGE)).not.toBe(hung.id)
      expect(await cluster.run(() => db.getMany(['before', 'during', 'after']))).toEqual([1, 2, 3])
      // The node takes no part in elections while its disk hangs, and does so again afterwards.
      await cluster.runFor(5_000)
      expect(replica.isLeader).toBe(false)
      hung.disk.release()
      expect(await cluster.runWhile(() => !cluster.isCaughtUp, 5_000)).toBe(true)
      cluster.checkConverged()
      expect(cluster.violations).toEqual([])
    },
  )
})
