import { describe, expect, it } from 'vitest'
import type { SimCluster } from '../../../src/testing/simulator/cluster.js'
import type { FaultPlan } from '../../../src/testing/simulator/plans/fault-plan.js'
import { rawKey } from '../../../src/testing/simulator/workload/registers.js'
import { healthyLink } from '../../../src/testing/simulator/world/network.js'
import { SeededRandom } from '../../../src/testing/simulator/world/random.js'
import { MergeFixture, RETENTION_MS } from '../ranges/merge-fixture.js'
import { MergeWorkload } from './merges.js'
import { simulateSeed } from './simulation.js'

describe('the final check of the merge workload', () => {
  it.each([
    { where: 'before', rows: ['15'], splits: ['qa03', 'r'] },
    { where: 'after', rows: ['s'], splits: ['qa00', 'qb03'] },
    { where: 'on both sides of', rows: ['15', 's'], splits: ['qa03', 'qb03'] },
  ])('passes if a row $where the zones shares a range with them', async ({ rows, splits }) => {
    const { cluster, db } = await MergeFixture.start()
    await cluster.run(async () => {
      for (const key of rows) await db.put(key, 'stays')
      for (const key of splits) await db.cluster.split(key)
    })
    const workload = new MergeWorkload(cluster, cluster.callChecker(rawKey), new SeededRandom(1))
    // Stopping first skips the cycles, which would add boundaries of their own.
    workload.stop()
    workload.start()
    await workload.finish()
    expect(cluster.violations).toEqual([])
  })

  it('reports a range that does not merge, and no timeout of the checks that follow', async () => {
    const plan: FaultPlan = {
      nodes: 3,
      ranges: 1,
      clients: 1,
      watchers: 1,
      merges: true,
      thinkMsMax: 200,
      faults: [],
      healedMs: 1_000,
      clockOffsetsMs: [],
      syncMsMax: 1,
      quality: healthyLink,
      limits: { historyRetentionMs: RETENTION_MS, readPinMs: 600 },
    }
    const prepare = (cluster: SimCluster) => void cluster.client().cluster.configure({ mergeRanges: false })
    const { violations } = await simulateSeed({ seed: 1, plan, prepare })
    expect(violations).toEqual([expect.stringMatching(/range \d+ was not merged/)])
  })
})
