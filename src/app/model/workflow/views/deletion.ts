/** Decides whether a run may be deleted. Other runs and entities can still depend on it after it has ended. */

import type { EntityMachine } from '../../entity/machine.js'
import { isFinished, type RunEntityState } from '../state/run.js'
import { indexOf } from '../state/step-index.js'

/** Says why a run cannot be deleted yet, or returns null if it can. */
export function deletionObstacle({ state, pending }: EntityMachine): string | null {
  const { run } = state as RunEntityState
  if (run === undefined) return null
  if (!isFinished(run.status)) return `it is still ${run.status}; wait for its end, or terminate it`
  // Its parent, children or receivers still depend on these messages.
  const [message] = pending.messages.values()
  if (message !== undefined)
    return `its message to ${message.type}/${message.to} is not delivered yet; check that a host runs ${message.type}`
  // A function can return while a child is still running. That child may read values that are deleted with this run,
  // and will report to it.
  if (run.status === 'completed' && indexOf(run).total('independentChildren') > 0)
    return 'one of its children is still open; wait for that run, or terminate it'
  if (indexOf(run).size('awaitingResolution') > 0) return 'the outcome of a transaction is not known yet; try again'
  return null
}
