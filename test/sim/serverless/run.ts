import { runSuite } from '../entities/suite.js'
import { FAULTS } from './faults.js'
import { CAUSES } from './model.js'

await runSuite({
  name: 'serverless',
  limits: [],
  printedCounts: ['hosts'],
  requiredEvents: [
    ...Object.keys(FAULTS).map((name) => `fault: ${name}`),
    ...Object.keys(CAUSES).map((name) => `work: ${name}`),
    'badRelease',
    'unreachableRunner',
    'networkFault',
    'calls at maxHosts',
    'refusals',
  ],
})
