import { testBursts } from './bursts.js'

// One call for the queue of requests, and one for the count of operations. `burst.full.test.ts` has the others.
testBursts(['put', 'transaction'])
