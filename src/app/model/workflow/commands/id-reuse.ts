/**
 * Starts a new run under the id of one that has ended, if the start's `reuseId` policy allows it: 'ifEnded' after any
 * end, and 'ifFailed' only after an end without a result.
 *
 * The entity that holds the run stays, with its log, so a repeated call is still recognized. The new run has a later
 * `startedAt`, which gives it its own journal. It also has another cause, and so other idempotency keys and child ids.
 */

import { type Outcome, rejectionOutcome } from '../../entity/calls/outcome.js'
import { HandlerContext } from '../../entity/context.js'
import { NO_USES, withUse } from '../../entity/lifecycle/use-counts.js'
import type { Commit } from '../../entity/log/commit.js'
import { isEqualValue } from '../../entity/values/equality.js'
import type { IdReuse } from '../api/types.js'
import { type RunContext, rejection, requireRun, runReplaced } from '../reducers/context.js'
import type { ParentLink } from '../state/child-protocol.js'
import { hasResult, isFinished, type QueuedSignal, type RunEntityState, type RunState, stopOf } from '../state/run.js'
import { sentHashOf } from '../state/sent-input.js'
import { indexOf } from '../state/step-index.js'
import { joinDiscarded, listDiscarded, unreadSignalsOf } from '../state/unread-signals.js'
import { isUndone, stepsNotUndone } from '../steps/compensation.js'

/** Whether the policy covers the way in which a run has ended, or is certain to end. */
export function allowsReuse(policy: IdReuse | undefined, run: RunState): boolean {
  if (hasResult(run)) return policy === 'ifEnded'
  return (policy === 'ifEnded' || policy === 'ifFailed') && (isFinished(run.status) || stopOf(run) !== undefined)
}

/**
 * Returns the policy for a parent's start of a child whose id is taken by `run`. A repetition of the start that created
 * `run` replaces nothing. By default, a parent may replace only its own failed child, as a retry of its step must.
 */
export function policyForChild(run: Pick<RunState, 'parent'>, link: ParentLink, asked: IdReuse | undefined): IdReuse {
  if (isEqualValue(run.parent, link)) return 'never'
  const isOwnChild = run.parent?.type === link.type && run.parent.id === link.id
  return asked ?? (isOwnChild ? 'ifFailed' : 'never')
}

/** Removes the run if the policy allows it. The same command must then start the next one. */
export function maybeReplace(ctx: RunContext, policy: IdReuse | undefined): boolean {
  const { run } = ctx.state as RunEntityState
  if (run === undefined || !allowsReuse(policy, run)) return false
  const { outboxBytes } = HandlerContext.senderOf(ctx)
  // Wait until the run has ended and all its messages are answered. Otherwise the replies would reach the steps of its
  // successor.
  if (!isFinished(run.status) || outboxBytes > 0)
    throw rejection('INVALID_STATE', `${ctx.id} is ending, but still has work to do; start it again once it has ended`)
  // A function may return while a child is still running. That child may use the run's large values, which are deleted
  // with the run.
  if (indexOf(run).total('independentChildren') > 0) {
    const advice = 'wait for it or cancel it, or start such runs with ctx.send instead of ctx.child'
    throw rejection('INVALID_STATE', `${ctx.id} has ended, but a child of it is still open; ${advice}`)
  }
  replace(ctx, run, unreadSignalsOf(run))
  return true
}

/** Removes a run that has ended. The next run lists the signals in `unread` as discarded. */
export function replace(ctx: RunContext, run: RunState, unread: readonly QueuedSignal[]): void {
  const { predecessor } = ctx.state as RunEntityState
  const { revision, definition } = HandlerContext.senderOf(ctx)
  // An id may be reused for ever, so the data of earlier runs has to expire here.
  const { total = 0, last = [] } = run.discarded ?? {}
  const recent = last.filter(({ at }) => ctx.nowMs - at < definition.retentionMs)
  const added = listDiscarded(unread.map(({ name, value, at }) => ({ name, value, at, reason: 'replaced' })))
  const discarded = joinDiscarded({ total, last: recent }, added)
  // Count the old input, so that a successor with an equal input still gets another cause.
  const inputs = withUse(predecessor?.inputs ?? NO_USES, sentHashOf(run))
  ctx.emit('replaced', {
    startedAt: run.startedAt,
    revision,
    hasOutput: run.hasOutput !== undefined,
    inputs,
    ...(discarded.last.length > 0 && { discarded }),
  })
}

/**
 * Removes a run that an operator starts over, and returns it. `startedAt` identifies the run that the caller has read.
 */
export function replaceForRestart(ctx: RunContext, startedAt: number, force: boolean): RunState {
  const run = requireRun(ctx)
  if (run.startedAt !== startedAt || !allowsReuse('ifFailed', run))
    throw rejection('INVALID_STATE', `${ctx.id} has already been started again`)
  if (run.parent !== undefined) {
    const parent = `${run.parent.type}/${run.parent.id}`
    throw rejection('FINISHED', `${ctx.id} is ${run.status}, and only its parent ${parent} can start it again`)
  }
  if (run.sentInput?.isDropped) {
    const problem = `${ctx.id} has not kept its input, because its schema returns a value that cannot be stored`
    throw rejection('INVALID_STATE', `${problem}; start it again with its input and reuseId: 'ifFailed'`)
  }
  if (!force && !isUndone(run)) {
    const step = run.function?.firstEffect ?? stepsNotUndone(run)[0]?.name ?? 'its work'
    const problem = `a new run would repeat ${step} with new idempotency keys, although it may have taken effect`
    const advice = 'to confirm, call restart(undefined, { force: true }), or restart the run with --force'
    const earlierRounds = run.function?.round ?? 0
    if (earlierRounds === 0) throw rejection('INVALID_STATE', `${problem}; ${advice}`)
    const extent = `It would begin with the run's first input, and so repeat all ${earlierRounds + 1} rounds`
    const alternative =
      "To continue from the last round, start the workflow with an up-to-date input and reuseId: 'ifFailed'"
    throw rejection('INVALID_STATE', `${problem}. ${extent}; ${advice}. ${alternative}`)
  }
  maybeReplace(ctx, 'ifFailed')
  return run
}

/** Whether a commit has replaced a run. Its first event, a pair of name and data, is then 'replaced'. */
export function replacesRun({ events }: Commit): boolean {
  return events?.[0]?.[0] === 'replaced'
}

/** Returns a rejection if the run that started at this time has given way to another. */
export function replacedOutcome(id: string, { run }: RunEntityState, startedAt: number | undefined): Outcome | null {
  if (startedAt === undefined || run === undefined || run.startedAt === startedAt) return null
  return rejectionOutcome(runReplaced(id))
}
