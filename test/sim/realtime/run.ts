import { HOST_FAULTS } from '../../../src/testing/simulator/hosts/host-faults.js'
import { runSuite } from '../entities/suite.js'
import { EPISODE_NAMES } from './faults.js'
import { randomRealtimePlan } from './plan.js'

await runSuite({
  name: 'realtime',
  planOf: randomRealtimePlan,
  limits: [],
  printedCounts: ['sockets', 'commands replied', 'connects', 'lists seen'],
  requiredEvents: [
    ...[...HOST_FAULTS, ...EPISODE_NAMES].map((name) => `fault: ${name}`),
    ...['faults of nodes', 'faults of servers', 'joins', 'leaves', 'deploys'],
    ...['commands replied', 'commands failed', 'commands unknown', 'outputs read'],
    ...['connects', 'disconnects', 'departures timed'],
    ...['coins scored', 'checkpoints', 'rewinds seen'],
    ...['lists seen', 'full lists seen', 'pages loaded', 'lists synced', 'splits of lists'],
  ],
})
