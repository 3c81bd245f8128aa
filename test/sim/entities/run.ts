import { HOST_FAULTS } from '../../../src/testing/simulator/hosts/host-faults.js'
import { randomEntityPlan, smallLimits } from './plan.js'
import { runSuite } from './suite.js'

await runSuite({
  name: 'entities',
  planOf: randomEntityPlan,
  // Only workflow functions have executions, and their simulation must hit that limit.
  limits: [...Object.keys(smallLimits).filter((name) => name !== 'executionBytesMax'), 'indexBuildPageEntities'],
  printedCounts: ['replies', 'commits', 'takeovers', 'index pages'],
  requiredEvents: [
    ...[...HOST_FAULTS, 'pause of a minute'].map((kind) => `fault: ${kind}`),
    'replicas on nodes that joined',
    ...['faults of nodes', 'splits', 'joins', 'leaves', 'deploys', 'takeovers', 'checks for leaks'],
    ...['replies', 'rejections', 'timers', 'messages', 'updates', 'commits trimmed'],
    ...['initial states consumed', 'later states consumed'],
    ...['index pages', 'index pages continued', 'index counts', 'splits of indexes'],
    ...['added', 'changed', 'removed', 'rebuilt', 'purged', 'not ready'].map((what) => `indexes ${what}`),
    ...['rollbacks', 'rollbacks to a lower version', 'unfit values refused', 'unfit values repaired'],
    ...['crash', 'pause'].map((kind) => `fault: ${kind} between the phases`),
    ...['COMMAND_FAILED', 'OUTCOME_UNKNOWN', 'OVERLOADED', 'TOO_LARGE', 'COMPACTED'],
  ],
})
