import { expect, it } from 'vitest'
import { simulateCollections } from './simulation.js'

const SEEDS = 8

// Mutants name this test as their killer, because any change to the hosts shifts the single seeds that kill them.
it('collections match plain maps in the first seeds', { timeout: 300_000 }, async () => {
  for (let seed = 1; seed <= SEEDS; seed++) {
    const { violation } = await simulateCollections({ seed })
    expect(violation && `seed ${seed}: ${violation}`).toBeNull()
  }
})

it('a seed of collections is deterministic', { timeout: 60_000 }, async () => {
  expect(await simulateCollections({ seed: 1 })).toEqual(await simulateCollections({ seed: 1 }))
})
