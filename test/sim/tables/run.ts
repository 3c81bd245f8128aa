import { runSuite } from '../entities/suite.js'
import { randomTablePlan } from './simulation.js'

await runSuite({
  name: 'tables',
  planOf: randomTablePlan,
  limits: [],
  printedCounts: ['write: ok', 'index ready', 'index dropped'],
  requiredEvents: [
    'write: ok',
    'audit: ok',
    'unique violations',
    'index ready',
    'index dropped',
    'interrupted migrations',
    'builds that found duplicates',
    'stalled migrations',
    'splits',
  ],
})
