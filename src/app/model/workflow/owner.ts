import { expectCaller } from '../entity/definition.js'
import { type RunContext, rejection } from './commands.js'

/** The view that HTTP services read before they authorize a client. It is undefined if the run does not exist. */
export function ownerOf({ run }: RunContext['state']): string | null | undefined {
  return run === undefined ? undefined : (run.owner ?? null)
}

/** A repeated start must not make a caller believe that somebody else's run is its own. */
export function expectSameOwner({ id, state }: RunContext, owner: string | null | undefined): void {
  if (typeof owner === 'string') expectCaller(owner)
  const stored = ownerOf(state)
  if (owner === undefined || stored === undefined || owner === stored) return
  throw rejection('ALREADY_STARTED', `run ${id} was already started by somebody else; use another id`)
}
