/** Finds out why a run has no result yet, for the error message of a `result()` call that has timed out. */
import type { Clock } from '../../../common/base/ports.js'
import type { RunDescription } from '../../model/workflow/api/types.js'

/** This is short, because the caller's own timeout has passed already, perhaps because the store is slow. */
const READ_TIMEOUT_MS = 500

/** Says what keeps an open run from finishing. Returns null if nothing is wrong, or if the run cannot be read in time. */
export function findRunProblem(clock: Clock, reading: Promise<RunDescription>): Promise<string | null> {
  return new Promise((resolve) => {
    const cancelTimer = clock.setTimer(READ_TIMEOUT_MS, () => resolve(null))
    void reading
      .then(problemOf)
      .then(resolve, () => resolve(null))
      .finally(cancelTimer)
  })
}

function problemOf({ stuckOn, steps, waitingFor }: RunDescription): string | null {
  if (stuckOn !== undefined)
    return `it is stuck on ${stuckOn.step ?? 'a step'} of ${stuckOn.workflow}/${stuckOn.id}: ${stuckOn.error}`
  const failing = steps.find(
    ({ status, error }) => error !== undefined && (status === 'retrying' || status === 'running'),
  )
  if (failing !== undefined) {
    const subject = failing.type === 'function' ? 'its function' : `the step ${failing.name}`
    return `the last attempt of ${subject} failed: ${failing.error}`
  }
  const limit = waitingFor ?? steps.find((step) => step.waitingFor !== undefined)?.waitingFor
  return limit === undefined ? null : `it waits for the limit ${limit}`
}
