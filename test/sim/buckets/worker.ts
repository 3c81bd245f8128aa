import type { EntityJob } from '../entities/simulation.js'
import { simulateBuckets } from './simulation.js'

process.on('message', (job: EntityJob) => {
  void simulateBuckets(job).then((outcome) => process.send!(outcome))
})
process.on('disconnect', () => process.exit(0))
