import type { SimJob } from './jobs.js'
import { runJob } from './run-job.js'

/** The worker process of `runJobs`. It runs the jobs that it receives, and exits with its parent. */
process.on('message', (job: SimJob) => {
  void runJob(job).then((outcome) => process.send!(outcome))
})
process.on('disconnect', () => process.exit(0))
