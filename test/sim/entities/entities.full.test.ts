import { describe, expect, it } from 'vitest'
import { suites } from './seeds.js'
import { simulateEntities } from './simulation.js'

describe('entities under faults of hosts and nodes', () => {
  it.each(suites.entities.seeds.slice(0, 3))('keep all guarantees with seed %i, deterministically', async (seed) => {
    const outcome = await simulateEntities({ seed })
    expect(outcome.violation).toBeNull()
    expect(outcome.counts.replies).toBeGreaterThan(20)
    expect(await simulateEntities({ seed })).toEqual(outcome)
  })

  it('retry a load whose scan fell below the GC threshold during a store outage', async () => {
    expect((await simulateEntities({ seed: 2446 })).violation).toBeNull()
  })
})
