/**
 * The transitions of steps that run on workers. jobs/jobs.ts turns the reports of workers into these events.
 *
 * A step `isUncertain` if an attempt may have had an effect without leaving a result.
 */

import { FUNCTION_NODE, type SizedValue, type WorkerNode } from '../state/node.js'
import { setMayHaveStarted } from '../state/permit-state.js'
import { isFunctionRun, type RunState } from '../state/run.js'
import { setStatus } from '../state/status.js'
import type { AttemptInfo, NodeEvent } from './action.js'
import { loseJob } from './function-steps.js'

type JobEvent = NodeEvent & AttemptInfo

export const jobEvents = {
  /** A handler is still running long after its attempt has failed. */
  overdue(node: WorkerNode, { host }: JobEvent & { host: string }): void {
    node.overdueOn = host
    node.isUncertain = true
  },
  /** The handler has stored a checkpoint, from which its next attempt can go on. */
  progressed(node: WorkerNode, { value, bytes, reportedAt }: JobEvent & SizedValue & { reportedAt: number }): void {
    node.progress = { value, bytes, at: reportedAt }
  },
  /** A cancelled job has ended without an outcome. `isDefinite` says that no worker ever had the attempt. */
  aborted(node: WorkerNode, { at, isDefinite }: JobEvent & { isDefinite?: true }, run: RunState): void {
    if (isDefinite) setMayHaveStarted(run, node.number, false)
    setStatus(node, 'cancelled', at)
    if (!isDefinite) node.isUncertain = true
  },
  /** The task threw `SkipBranch`. */
  skipped(node: WorkerNode, { at }: JobEvent & { error?: string }): void {
    setStatus(node, 'skipped', at)
  },
  /** The job is dispatched again, although a copy may have started. `wasLost` says that its worker was lost. */
  reassigned(node: WorkerNode, { at, wasLost }: NodeEvent & { error: string; wasLost: boolean }, run: RunState): void {
    if (isFunctionRun(run) && node.number === FUNCTION_NODE) loseJob(run, at)
    // A worker that had announced its shutdown was not killed by this job.
    if (wasLost && node.notice !== 'interrupted') node.losses++
    if (wasLost && node.notice === 'suspected') node.crashes++
    delete node.notice
    delete node.overdueOn
    node.isUncertain = true
    node.hasNoWorker = false
    // A step with limits needs new permits. The earlier copy may have counted toward their rates, or the step may have
    // released them while it had no worker.
    if (node.spec.limits !== undefined) setStatus(node, 'waiting', at)
  },
  /** A worker is about to start the job as its only suspect. */
  suspected(node: WorkerNode, _: JobEvent): void {
    node.notice = 'suspected'
  },
  /** A worker has aborted the job in order to shut down. */
  interrupted(node: WorkerNode, _: JobEvent): void {
    node.notice = 'interrupted'
  },
}
