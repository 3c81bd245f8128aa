import { HOST_FAULTS } from '../../../src/testing/simulator/hosts/host-faults.js'
import { runSuite } from '../entities/suite.js'
import { ORDERED_EVENTS } from './ordered.js'
import { randomWorkflowPlan, smallLimits } from './simulation.js'

const HISTORY_EVENT_TYPES =
  'started signaled timerFired completed failed skipped reassigned noWorker discarded retried overridden restarted terminated rejected'

await runSuite({
  name: 'workflows',
  planOf: randomWorkflowPlan,
  limits: Object.keys(smallLimits),
  printedCounts: ['started', 'completed', 'consumed'],
  requiredEvents: [
    'dead letters resent',
    ...HOST_FAULTS.map((type) => `fault: ${type}`),
    'replicas on nodes that joined',
    'entities deleted',
    'parent outages',
    'limited attempts',
    ...ORDERED_EVENTS,
    ...['large values compared', 'large values swept'],
    ...['faults of nodes', 'splits', 'joins', 'leaves', 'deploys', 'erased', 'consumed', 'dead-lettered'],
    ...['task: crash', 'task: block', 'task: restart'],
    ...['saga completed', 'saga failed', 'saga cancelled', 'compensated: completed', 'compensated: unknown'],
    ...['sent', 'childCompleted', 'childFailed', 'childrenStopped', 'aborted', 'timedOut', 'progressed'],
    ...['output resets', 'chunks of a zombie'],
    ...[
      'childStuck',
      'childRefused',
      'old children after a deploy',
      'charges after their timeout',
      'charges after their refund',
    ],
    ...HISTORY_EVENT_TYPES.split(' '),
  ],
})
