/**
 * Keeps a run with its *owner*: the caller, such as a signed-in user, for whom it was started. An id can be used by
 * several runs in turn, so a request that was authorized for one of them must not reach the next.
 */

import { type Outcome, type RejectedError, rejectionOutcome } from '../../entity/calls/outcome.js'
import type { ExpectedRun } from '../../entity/calls/visitor.js'
import { expectCaller } from '../../entity/definition.js'
import { type RunContext, rejection, runReplaced } from '../reducers/context.js'
import type { RunState } from '../state/run.js'
import type { RunViews } from './protocol.js'

/** The owner of a run that an anonymous visitor has started. A run of the app's own code has the owner null instead. */
export const ANONYMOUS_OWNER = '(anonymous)'

/**
 * The view that HTTP services read before they authorize a client. It is undefined if the run does not exist.
 *
 * Only its random id protects the run of an anonymous visitor. If that run names its child, as in `invoice-17`, anybody
 * can guess the id. So such a child counts as having no owner, which closes it unless it is shared.
 */
export function ownerOf({ run }: RunContext['state']): RunViews['owner'] {
  if (run === undefined) return undefined
  const isNamedByParent = typeof run.parent?.tag === 'object'
  return isNamedByParent && isAnonymousChild(run) ? null : (run.owner ?? null)
}

export function isExpectedRun(run: RunState, { owner, startedAt }: ExpectedRun = {}): boolean {
  if (startedAt !== undefined && startedAt !== run.startedAt) return false
  if (owner === undefined || owner === (run.owner ?? null)) return true
  // `ownerOf` has reported no owner for this child, or for the ancestor whose output links to it.
  return owner === null && isAnonymousChild(run)
}

function isAnonymousChild({
  owner,
  parent,
}: {
  readonly owner?: string | undefined
  readonly parent?: unknown
}): boolean {
  return owner === ANONYMOUS_OWNER && parent !== undefined
}

/** Returns a rejection if the id now belongs to another run than the one for which a request was authorized. */
export function unexpectedRunOutcome(
  { id, expectedRun }: { readonly id: string; readonly expectedRun?: ExpectedRun | undefined },
  run: RunState | undefined,
): Outcome | null {
  return run === undefined || isExpectedRun(run, expectedRun) ? null : rejectionOutcome(runReplaced(id))
}

/**
 * A start must name the owner of the run that has its id, whether it joins or replaces that run. Otherwise a visitor could
 * use an id first, and so come to own what the app, or another visitor, sends to it.
 */
export function expectSameOwner({ id, state }: RunContext, owner: string | null = null): void {
  if (owner !== null) expectCaller(owner)
  if (state.run === undefined || (state.run.owner ?? null) === owner) return
  if (owner !== null) throw startedByOther(id)
  throw rejection('ALREADY_STARTED', `run ${id} has an owner, which an id keeps; pass that owner, or use another id`)
}

export function startedByOther(id: string): RejectedError {
  return rejection('ALREADY_STARTED', `run ${id} was already started by somebody else; use another id`)
}
