import { runSuite } from '../entities/suite.js'
import { collectionsPlan } from './simulation.js'

await runSuite({
  name: 'collections',
  planOf: collectionsPlan,
  limits: [],
  printedCounts: ['commands', 'timers', 'pages', 'watched values'],
  requiredEvents: [
    ...['commands', 'timers', 'gets of rows', 'gets of expired rows', 'pages', 'counts', 'watched values'],
    ...['deletions', 'restores with rows', 'restores refused', 'erasures', 'erasures of all boxes'],
    ...['faults of nodes', 'splits among rows', 'clock jumps back', 'clock jumps ahead', 'deploys', 'OUTCOME_UNKNOWN'],
    ...['crash', 'pause'].map((kind) => `fault: ${kind} between the phases`),
  ],
})
