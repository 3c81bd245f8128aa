import type { EntityJob } from '../entities/simulation.js'
import { simulateTransactions } from './simulation.js'

process.on('message', (job: EntityJob) => {
  void simulateTransactions(job).then((outcome) => process.send!(outcome))
})
process.on('disconnect', () => process.exit(0))
