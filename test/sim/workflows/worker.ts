import type { EntityJob } from '../entities/simulation.js'
import { simulateWorkflows } from './simulation.js'

process.on('message', (job: EntityJob) => {
  void simulateWorkflows(job).then((outcome) => process.send!(outcome))
})
process.on('disconnect', () => process.exit(0))
