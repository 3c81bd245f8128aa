import type { EntityJob } from '../entities/simulation.js'
import { simulateRealtime } from './simulation.js'

process.on('message', (job: EntityJob) => {
  void simulateRealtime(job).then((outcome) => process.send!(outcome))
})
process.on('disconnect', () => process.exit(0))
