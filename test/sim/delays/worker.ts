import type { EntityJob } from '../entities/simulation.js'
import { simulateDelays } from './simulation.js'

process.on('message', (job: EntityJob) => {
  void simulateDelays(job).then((outcome) => process.send!(outcome))
})
process.on('disconnect', () => process.exit(0))
