import { HOST_FAULTS } from '../../../src/testing/simulator/hosts/host-faults.js'
import { runSuite } from '../entities/suite.js'
import { drawWorkflowPlan, smallLimits } from './simulation.js'

const STEPS =
  'started signaled timerFired completed failed skipped reassigned noWorker discarded retried overridden replayed terminated rejected'

await runSuite({
  name: 'workflows',
  planOf: drawWorkflowPlan,
  limits: Object.keys(smallLimits),
  figures: ['started', 'completed', 'consumed'],
  demanded: [
    ...HOST_FAULTS.map((kind) => `fault: ${kind}`),
    'replicas on nodes that joined',
    ...['faults of nodes', 'splits', 'joins', 'leaves', 'deploys', 'erased', 'consumed', 'dead-lettered'],
    ...STEPS.split(' '),
  ],
})
