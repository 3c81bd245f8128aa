/** The reducers of steps that run on workers. jobs/jobs.ts turns the reports of workers into these events. */

import { setMayHaveStarted } from '../state/permit-state.js'
import { isFunctionRun, type RunState } from '../state/run.js'
import { setStatus } from '../state/status.js'
import { MAIN_STEP, type SizedValue, type WorkerStep } from '../state/step.js'
import type { AttemptInfo, StepEvent } from './action.js'
import { forgetLostJob } from './function-steps.js'

type JobEvent = StepEvent & AttemptInfo

export const jobEvents = {
  overdue(step: WorkerStep, { host }: JobEvent & { host: string }): void {
    step.overdueOn = host
    step.isUncertain = true
  },
  /** The handler has stored a checkpoint, from which its next attempt can go on. */
  progressed(step: WorkerStep, { value, bytes, reportedAt }: JobEvent & SizedValue & { reportedAt: number }): void {
    step.progress = { value, bytes, at: reportedAt }
  },
  /** A cancelled job has ended without an outcome. `isDefinite` says that the attempt has not begun. */
  aborted(step: WorkerStep, { at, isDefinite }: JobEvent & { isDefinite?: true }, run: RunState): void {
    if (isDefinite) setMayHaveStarted(run, step.number, false)
    setStatus(step, 'cancelled', at)
    if (!isDefinite) step.isUncertain = true
  },
  /** The task threw `SkipBranch`. */
  skipped(step: WorkerStep, { at }: JobEvent & { error?: string }): void {
    setStatus(step, 'skipped', at)
  },
  /**
   * The job is dispatched again, although a copy may have started. `wasLost` says that its worker was lost, and
   * `isDefinite` that it has only waited for a worker.
   */
  reassigned(
    step: WorkerStep,
    e: StepEvent & { error: string; wasLost: boolean; isDefinite?: true },
    run: RunState,
  ): void {
    const { at, wasLost } = e
    if (isFunctionRun(run) && step.number === MAIN_STEP) forgetLostJob(run, at)
    // A worker that had announced its shutdown was not killed by this job.
    if (wasLost && step.notice !== 'interrupted') step.losses++
    if (wasLost && step.notice === 'suspected') step.crashes++
    delete step.notice
    delete step.overdueOn
    if (!e.isDefinite) step.isUncertain = true
    step.hasNoWorker = false
    // A step with limits needs new permits. The earlier copy may have counted toward their rates, or the step may have
    // released them while it had no worker.
    if (step.spec.limits !== undefined) setStatus(step, 'waiting', at)
    // So does a run that has released its own, because its function had no worker.
    else if (run.isWaiting) setStatus(step, 'pending', at)
  },
  /** A worker is about to start the job as its only suspect. */
  suspected(step: WorkerStep, _: JobEvent): void {
    step.notice = 'suspected'
  },
  /** A worker has aborted the job in order to shut down. */
  interrupted(step: WorkerStep, _: JobEvent): void {
    step.notice = 'interrupted'
  },
}
