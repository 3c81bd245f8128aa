import type { EntityJob } from '../entities/simulation.js'
import { simulateServerless } from './simulation.js'

process.on('message', (job: EntityJob) => {
  void simulateServerless(job).then((outcome) => process.send!(outcome))
})
process.on('disconnect', () => process.exit(0))
