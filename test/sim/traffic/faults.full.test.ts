import { expect, it } from 'vitest'
import { randomPlanOfKind } from '../store/run-kinds.js'
import { simulateSeed } from '../store/simulation.js'

// The ordinary seeds have so few nodes that all of them exchange heartbeats.
it.each([1, 2, 3])(
  'twelve nodes keep their guarantees under the faults of seed %i',
  { timeout: 300_000 },
  async (seed) => {
    const plan = { ...randomPlanOfKind('minute', seed, { nodes: 12, untilMs: 30_000 }), replicas: 3 }
    expect((await simulateSeed({ seed, plan })).violations).toEqual([])
  },
)
