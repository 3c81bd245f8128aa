import { HOST_FAULTS } from '../../../src/testing/simulator/hosts/host-faults.js'
import { randomEntityPlan, smallLimits } from './plan.js'
import { runSuite } from './suite.js'

await runSuite({
  name: 'entities',
  planOf: randomEntityPlan,
  // Only workflow functions have executions, and their simulation must hit that limit.
  limits: Object.keys(smallLimits).filter((name) => name !== 'executionBytesMax'),
  printedCounts: ['replies', 'commits', 'takeovers'],
  requiredEvents: [
    ...[...HOST_FAULTS, 'pause of a minute'].map((kind) => `fault: ${kind}`),
    'replicas on nodes that joined',
    ...['faults of nodes', 'splits', 'joins', 'leaves', 'deploys', 'takeovers', 'checks for leaks'],
    ...['replies', 'rejections', 'timers', 'messages', 'updates', 'patches', 'commits trimmed'],
    ...['initial states consumed', 'later states consumed'],
    ...['COMMAND_FAILED', 'OUTCOME_UNKNOWN', 'OVERLOADED', 'TOO_LARGE', 'COMPACTED'],
  ],
})
