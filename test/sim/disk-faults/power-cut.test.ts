import { describe, expect, it } from 'vitest'
import { SimCluster } from '../../../src/testing/simulator/cluster.js'
import { rawKey } from '../../../src/testing/simulator/workload/registers.js'
import { expensive } from '../../support/cases.js'

const RANGES = 20
const keys = Array.from({ length: RANGES }, (_, at) => `k${String(at).padStart(2, '0')}`)
/** Shorter than the time for which a restarted replica normally withholds its vote to protect a leader lease. */
const RECOVERY_MS_MAX = 300

describe('after a power cut', () => {
  expensive(it).each([
    { who: 'all three nodes', count: 3 },
    { who: 'two of three nodes', count: 2 },
  ])(
    'of $who, every range accepts writes as soon as they restart, and leaderships are spread over the nodes',
    async ({ count }) => {
      for (const seed of [1, 2, 3]) {
        const cluster = new SimCluster({ seed, splitAt: keys.slice(1).map(rawKey) })
        await cluster.start()
        const db = cluster.client()
        const writeAll = (value: number) => cluster.run(() => Promise.all(keys.map((key) => db.put(key, value))))
        await writeAll(1)
        const victims = cluster.nodes.slice(0, count)
        for (const { id } of victims) cluster.crash(id)
        await cluster.runFor(1_500)
        for (const { id } of victims) cluster.restart(id)
        const restartMs = cluster.scheduler.nowMs
        await writeAll(2)
        expect(cluster.scheduler.nowMs - restartMs).toBeLessThan(RECOVERY_MS_MAX)
        for (const { store } of cluster.nodes) {
          const leaderships = [...store!.replicas].filter(({ isLeader }) => isLeader).length
          expect(leaderships).toBeLessThan(RANGES / 2)
        }
        expect(cluster.violations).toEqual([])
      }
    },
  )
})
