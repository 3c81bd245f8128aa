import { it } from 'vitest'
import { expectCheapGets } from './read-traffic.js'

it('a get over 1,000 ranges takes at most 0.3 peer messages, and leaves its range quiescent', () =>
  expectCheapGets({ rangesPerNode: 334 }))
