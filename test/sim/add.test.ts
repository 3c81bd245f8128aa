import { describe, expect, it } from 'vitest'
import { simulate } from '../../src/testing/simulate.js'

const CALLERS = 50
const TIMES = 20

describe('additions of many callers to one key', () => {
  it('are exact, and none takes ten times as long as the median', async () => {
    const cluster = simulate({ seed: 7, nodes: 3 })
    await cluster.run(async () => {
      const waitedMs: number[] = []
      const sums: number[] = []
      await cluster.db.increment('visits', 0)
      const caller = async (): Promise<void> => {
        const db = cluster.client()
        await db.get('visits')
        for (let time = 0; time < TIMES; time++) {
          const beganMs = cluster.clock.now()
          sums.push(await db.increment('visits'))
          waitedMs.push(cluster.clock.now() - beganMs)
        }
      }
      await Promise.all(Array.from({ length: CALLERS }, caller))
      expect(await cluster.db.get('visits')).toBe(CALLERS * TIMES)
      expect(new Set(sums).size).toBe(CALLERS * TIMES)
      waitedMs.sort((a, b) => a - b)
      expect(waitedMs.at(-1)).toBeLessThan(10 * waitedMs[waitedMs.length >> 1]!)
    })
  })
})

it('an addition and deletes in one batch are recognized as acknowledged', async () => {
  const cluster = simulate({ seed: 8, nodes: 3 })
  await cluster.run(async () => {
    await cluster.db.put('there', 1)
    const { results } = await cluster.db.batch([{ increment: 'n', by: 3 }, { delete: 'there' }, { delete: 'missing' }])
    expect(results).toEqual([3])
  })
  await cluster.verify()
})
