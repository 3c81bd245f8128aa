import type { EntityJob } from '../entities/simulation.js'
import { simulateLimits } from './simulation.js'

process.on('message', (job: EntityJob) => {
  void simulateLimits(job).then((outcome) => process.send!(outcome))
})
process.on('disconnect', () => process.exit(0))
