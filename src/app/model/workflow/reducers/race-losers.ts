/**
 * Undoes the branches that have lost a `ctx.race`, in a run that goes on or has returned (decision 0120). Such a branch is
 * treated like a cancelled child: its steps are cancelled, its `finally` blocks run, and then its compensations do, one
 * at a time and starting with the last step's.
 */

import { type FunctionRun, undoneBy } from '../state/run.js'
import { isSettled, touch } from '../state/status.js'
import type { ActionStep } from '../state/step.js'
import { byCompensationOrder, isUntouched } from '../state/step-groups.js'
import { indexOf } from '../state/step-index.js'
import { advanceCompensation } from './stop.js'
import type { LostStep } from './turn-actions.js'

/** Marks the steps that the current turn has reported as lost, and their compensations. */
export function markLostSteps(run: FunctionRun, lostSteps: readonly LostStep[]): void {
  const dueSteps = new Set(lostSteps.flatMap(({ name, isDue }) => (isDue ? [name] : [])))
  const names = new Set(lostSteps.map(({ name }) => name))
  for (const compensation of indexOf(run).members('openCompensations')) {
    const step = undoneBy(run, compensation)
    if (!names.has(step.name)) continue
    // In nested races, a step can lose twice.
    const { entry, isDue } = compensation.lostRace ?? { entry: run.function.entries - 1, isDue: false }
    for (const loser of [step, compensation]) {
      loser.lostRace = { entry, isDue: isDue || dueSteps.has(step.name) }
      touch(loser)
    }
  }
}

export function advanceLoserCompensations(run: FunctionRun, at: number): void {
  const index = indexOf(run)
  if (index.size('loserCompensations') === 0) return
  for (const step of index.members('loserCompensations')) if (!isUntouched(step)) advanceCompensation(run, step, at)
  // A run that is stopping runs all its remaining compensations later, in one order.
  if (run.function.unwinding !== undefined) return
  for (const step of index.members('loserCompensations').sort(byCompensationOrder)) {
    if (index.size('compensationsUnderWay') > 0) return
    if (isDue(run, step)) advanceCompensation(run, step, at)
  }
}

/** A function that is closed will not finish the cleanup of the branch, so the compensation no longer waits for that. */
function isDue(run: FunctionRun, compensation: ActionStep): boolean {
  const hasCleanedUp = compensation.lostRace?.isDue === true || run.function.phase.name === 'closed'
  return hasCleanedUp && isSettled(undoneBy(run, compensation))
}
