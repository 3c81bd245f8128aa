import type { EntityJob } from '../entities/simulation.js'
import { simulateReleases } from './simulation.js'

process.on('message', (job: EntityJob) => {
  void simulateReleases(job).then((outcome) => process.send!(outcome))
})
process.on('disconnect', () => process.exit(0))
