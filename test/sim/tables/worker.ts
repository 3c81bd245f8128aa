import type { EntityJob } from '../entities/simulation.js'
import { simulateTables } from './simulation.js'

process.on('message', (job: EntityJob) => {
  void simulateTables(job).then((outcome) => process.send!(outcome))
})
process.on('disconnect', () => process.exit(0))
