import { describe, expect, it } from 'vitest'
import { simulate } from '../../../src/testing/simulate.js'

const CALLERS = 50
const CALLS_EACH = 20

describe('concurrent increments of one key', () => {
  it('each count exactly once, and none takes ten times as long as the median', async () => {
    const cluster = simulate({ seed: 7, nodes: 3 })
    await cluster.run(async () => {
      const latenciesMs: number[] = []
      const sums: number[] = []
      await cluster.db.increment('visits', 0)
      const caller = async (): Promise<void> => {
        const db = cluster.client()
        await db.get('visits')
        for (let call = 0; call < CALLS_EACH; call++) {
          const startMs = cluster.clock.nowMs()
          sums.push(await db.increment('visits'))
          latenciesMs.push(cluster.clock.nowMs() - startMs)
        }
      }
      await Promise.all(Array.from({ length: CALLERS }, caller))
      expect(await cluster.db.get('visits')).toBe(CALLERS * CALLS_EACH)
      expect(new Set(sums).size).toBe(CALLERS * CALLS_EACH)
      latenciesMs.sort((a, b) => a - b)
      expect(latenciesMs.at(-1)).toBeLessThan(10 * latenciesMs[latenciesMs.length >> 1]!)
    })
  })
})

it('the checkers recognize a batch with an increment and deletes as acknowledged', async () => {
  const cluster = simulate({ seed: 8, nodes: 3 })
  await cluster.run(async () => {
    await cluster.db.put('there', 1)
    const { results } = await cluster.db.batch([{ increment: 'n', by: 3 }, { delete: 'there' }, { delete: 'missing' }])
    expect(results).toEqual([3])
  })
  await cluster.verify()
})
