import { runSuite } from '../entities/suite.js'
import { DISRUPTION_EVENTS } from './disruptions.js'
import { randomTransactionPlan } from './simulation.js'
import { CLIENT_FAULTS } from './world.js'

const CALLS = [
  'transfer',
  'close account',
  'audit',
  'batch',
  'snapshot',
  'plain read',
  'append',
  'transaction',
  'get',
  'deleteRange',
  'slow copy',
]

await runSuite({
  name: 'transactions',
  planOf: randomTransactionPlan,
  limits: ['openTransactionsMax', 'lockWaitBytesMax'],
  printedCounts: ['ok', 'fail', 'info', 'commits across ranges'],
  requiredEvents: [
    ...DISRUPTION_EVENTS,
    ...CALLS.map((name) => `${name}: ok`),
    ...CLIENT_FAULTS.map((fault) => `client ${fault}`),
    ...[
      'fail',
      'info',
      'episodes',
      'third attempts',
      'splits',
      'merges',
      'merging ranges consumed',
      'range clocks skewed',
      'rejected CONFLICT',
      'watched changes',
      'backup followed',
    ],
  ],
})
