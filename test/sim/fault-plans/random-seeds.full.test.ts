import { describe, expect, it } from 'vitest'
import { DETERMINISM_SEEDS, SMOKE_SEEDS } from '../runner/ci-seeds.js'
import { describeFailure, simulateSeed } from '../store/simulation.js'

describe('a simulated minute with faults', () => {
  it.each(SMOKE_SEEDS)('loses no acknowledged write and returns only correct reads (seed %i)', async (seed) => {
    const result = await simulateSeed({ seed })
    if (result.violations.length > 0) throw new Error(describeFailure(result))
    // A run in which too little happened would prove nothing.
    expect(result.acknowledged).toBeGreaterThan(1_000)
    expect(result.faults).toBeGreaterThanOrEqual(8)
    expect(result.restarts).toBeGreaterThanOrEqual(1)
    expect(result.leaderChanges).toBeGreaterThanOrEqual(2)
    expect(result.clientCounts.retried).toBeGreaterThan(0)
    expect(result.clientCounts.aborted).toBeGreaterThan(0)
  })

  it.each(DETERMINISM_SEEDS.slice(0, 1))('is deterministic, event by event (seed %i)', async (seed) => {
    const first = await simulateSeed({ seed, faultDurationMs: 8_000 })
    const second = await simulateSeed({ seed, faultDurationMs: 8_000 })
    expect(second.hash).toBe(first.hash)
    expect(second.events).toBe(first.events)
    expect(second).toEqual(first)
  })

  it('differs between seeds', async () => {
    const [first, second] = [
      await simulateSeed({ seed: 1, faultDurationMs: 5_000 }),
      await simulateSeed({ seed: 2, faultDurationMs: 5_000 }),
    ]
    expect(first.hash).not.toBe(second.hash)
  })

  it('never mutates a sent message: the run is the same with frozen messages', async () => {
    const unfrozen = await simulateSeed({ seed: 3, faultDurationMs: 8_000 })
    const frozen = await simulateSeed({ seed: 3, faultDurationMs: 8_000, freeze: true })
    expect(frozen.violations).toEqual([])
    expect(frozen.hash).toBe(unfrozen.hash)
  })
})
