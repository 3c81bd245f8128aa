import type { EntityJob } from '../entities/simulation.js'
import { simulateTtl } from './simulation.js'

process.on('message', (job: EntityJob) => {
  void simulateTtl(job).then((outcome) => process.send!(outcome))
})
process.on('disconnect', () => process.exit(0))
