import { describe, expect, it } from 'vitest'
import { SimCluster } from '../../src/testing/simulator/cluster.js'
import { rawKey } from '../../src/testing/simulator/workload/registers.js'

const RANGES = 20
const keys = Array.from({ length: RANGES }, (_, at) => `k${String(at).padStart(2, '0')}`)
/** Less than the time for which a replica waits because of a possible lease. */
const SOON_MS = 300

describe('after a power cut', () => {
  it.each([
    { who: 'all three nodes', count: 3 },
    { who: 'two of three nodes', count: 2 },
  ])(
    'of $who every range accepts writes as soon as they are back, and the leaders are on different nodes',
    async ({ count }) => {
      for (const seed of [1, 2, 3]) {
        const cluster = new SimCluster({ seed, splitAt: keys.slice(1).map(rawKey) })
        await cluster.start()
        const db = cluster.client()
        const writeAll = (value: number) => cluster.run(() => Promise.all(keys.map((key) => db.put(key, value))))
        await writeAll(1)
        const struck = cluster.nodes.slice(0, count)
        for (const { id } of struck) cluster.crash(id)
        await cluster.runFor(1_500)
        for (const { id } of struck) cluster.restart(id)
        const backMs = cluster.scheduler.nowMs
        await writeAll(2)
        expect(cluster.scheduler.nowMs - backMs).toBeLessThan(SOON_MS)
        for (const { store } of cluster.nodes) {
          const led = [...store!.replicas].filter(({ isLeader }) => isLeader).length
          expect(led).toBeLessThan(RANGES / 2)
        }
        expect(cluster.violations).toEqual([])
      }
    },
  )
})
