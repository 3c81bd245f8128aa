import { expect, it } from 'vitest'
import { simulateCatalog } from './simulation.js'

const SEEDS = 20

// Mutants name this test as their killer, because any change to the hosts shifts the single seeds that kill them.
it('indexes and consumers match the model in the first seeds', { timeout: 300_000 }, async () => {
  for (let seed = 1; seed <= SEEDS; seed++) {
    const { violation } = await simulateCatalog({ seed })
    expect(violation && `seed ${seed}: ${violation}`).toBeNull()
  }
})
