import type { RunEntityState, RunState } from '../../model/workflow/state/run.js'
import type { Activation } from '../owner/activation.js'

/** Returns the state of a loaded run, or undefined if no run has been started under this id. */
export function runOf({ machine }: Activation): RunState | undefined {
  return (machine!.state as RunEntityState).run
}
