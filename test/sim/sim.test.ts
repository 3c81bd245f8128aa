import { describe, expect, it } from 'vitest'
import { describeFailure, simulateSeed } from '../../src/testing/simulator/simulation.js'
import { few, twice } from './seeds.js'

describe('a simulated minute with faults', () => {
  it.each(few)('seed %i: no acknowledged write is lost, and all reads are right', async (seed) => {
    const result = await simulateSeed({ seed })
    if (result.violations.length > 0) throw new Error(describeFailure(result))
    // A run in which too little happened would prove nothing.
    expect(result.acknowledged).toBeGreaterThan(1_000)
    expect(result.faults).toBeGreaterThanOrEqual(8)
    expect(result.restarts).toBeGreaterThanOrEqual(1)
    expect(result.leaderChanges).toBeGreaterThanOrEqual(2)
    expect(result.clientCounts['retried']).toBeGreaterThan(0)
    expect(result.clientCounts['aborted']).toBeGreaterThan(0)
  })

  it.each(twice.slice(0, 1))('seed %i: two runs are the same, event by event', async (seed) => {
    const first = await simulateSeed({ seed, faultDurationMs: 8_000 })
    const second = await simulateSeed({ seed, faultDurationMs: 8_000 })
    expect(second.hash).toBe(first.hash)
    expect(second.events).toBe(first.events)
    expect(second).toEqual(first)
  })

  it('two seeds give different runs', async () => {
    const [first, second] = [
      await simulateSeed({ seed: 1, faultDurationMs: 5_000 }),
      await simulateSeed({ seed: 2, faultDurationMs: 5_000 }),
    ]
    expect(first.hash).not.toBe(second.hash)
  })

  it('nobody changes sent messages: the run is the same with frozen frames', async () => {
    const free = await simulateSeed({ seed: 3, faultDurationMs: 8_000 })
    const frozen = await simulateSeed({ seed: 3, faultDurationMs: 8_000, freeze: true })
    expect(frozen.violations).toEqual([])
    expect(frozen.hash).toBe(free.hash)
  })
})
