import { type EntityJob, simulateEntities } from './simulation.js'

process.on('message', (job: EntityJob) => {
  void simulateEntities(job).then((outcome) => process.send!(outcome))
})
process.on('disconnect', () => process.exit(0))
