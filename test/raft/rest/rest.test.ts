import { expect, it } from 'vitest'
import { explore } from './explore.js'

it.each([
  { size: 2, depth: 3, faults: 1 },
  { size: 3, depth: 3, faults: 1 },
  { size: 3, depth: 2, faults: 2 },
])(
  'rest costs $size replicas no leader, lease or term within $depth steps and $faults faults',
  { timeout: 120_000 },
  (bounds) => {
    expect(explore(bounds)).toBeGreaterThan(1_000)
  },
)
