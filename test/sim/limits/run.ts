import { runSuite } from '../entities/suite.js'
import { SETUP_KINDS } from './setups.js'

/** Of fewer setups, the share that deviates says little. */
const SETUPS_MIN = 50

await runSuite({
  name: 'limits',
  limits: [],
  printedCounts: ['jobs', 'deviations'],
  requiredEvents: SETUP_KINDS.map((kind) => `setups with ${kind}`),
  // A job that waits for a slot does not give way, and hosts warn of that. So those setups are left out.
  checkTotals(counts) {
    const setups = (counts.get('setups with one limit') ?? 0) + (counts.get('setups with two limits') ?? 0)
    const deviating = counts.get('deviating setups with two limits') ?? 0
    if (setups < SETUPS_MIN || deviating <= setups / 10) return []
    return [`${deviating} of ${setups} setups deviate from the ideal scheduler, which is more than a tenth`]
  },
})
