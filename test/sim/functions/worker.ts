import type { EntityJob } from '../entities/simulation.js'
import { simulateFunctions } from './simulation.js'

process.on('message', (job: EntityJob) => {
  void simulateFunctions(job).then((outcome) => process.send!(outcome))
})
process.on('disconnect', () => process.exit(0))
