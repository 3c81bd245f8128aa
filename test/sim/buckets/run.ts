import { runSuite } from '../entities/suite.js'
import { randomBucketPlan } from './simulation.js'

await runSuite({
  name: 'buckets',
  planOf: randomBucketPlan,
  limits: [],
  printedCounts: ['put: ok', 'large values read', 'uploads given up'],
  requiredEvents: ['put: ok', 'large values read', 'uploads given up', 'sweep: ok', 'client died', 'splits'],
})
