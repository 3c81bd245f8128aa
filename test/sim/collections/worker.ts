import type { EntityJob } from '../entities/simulation.js'
import { simulateCollections } from './simulation.js'

process.on('message', (job: EntityJob) => {
  void simulateCollections(job).then((outcome) => process.send!(outcome))
})
process.on('disconnect', () => process.exit(0))
