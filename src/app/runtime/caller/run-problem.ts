/** Finds out why a run has no result yet, for the error message of a `result()` call that has timed out. */
import type { Clock } from '../../../common/base/ports.js'
import type { RunDescription } from '../../model/workflow/api/types.js'
import { describeCurrentFailure } from '../../model/workflow/steps/stuck.js'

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

function problemOf(description: RunDescription): string | null {
  const failure = describeCurrentFailure(description)
  if (failure !== undefined) return failure
  const { steps, waitingFor } = description
  const limit = waitingFor ?? steps.find((step) => step.waitingFor !== undefined)?.waitingFor
  return limit === undefined ? null : `it waits for the limit ${limit}`
}
