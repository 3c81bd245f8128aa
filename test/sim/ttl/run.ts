import { runSuite } from '../entities/suite.js'
import { randomTtlPlan } from './simulation.js'

await runSuite({
  name: 'ttl',
  planOf: randomTtlPlan,
  limits: ['deadlineBytesMax'],
  printedCounts: ['expiries', 'guarded writes'],
  requiredEvents: [
    'expiries',
    'late renewals',
    'guarded writes',
    'holder got CONDITION_FAILED',
    'holders that died',
    'splits',
    'backup followed',
  ],
})
