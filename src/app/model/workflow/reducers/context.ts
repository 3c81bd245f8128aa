/**
 * The context through which commands and effects read a run and emit events for its reducers, and the rejections that
 * they share. A rejection never quotes a stored value, because the caller may lack the permission to read it.
 */

import { RejectedError } from '../../entity/calls/outcome.js'
import { HandlerContext } from '../../entity/context.js'
import type { EntityContext } from '../../entity/types.js'
import type { EarlierParses } from '../state/parsing.js'
import { hasResult, isFinished, type RunEntityState, type RunState, stopOf } from '../state/run.js'
import type { StopEvent } from './advance.js'
import type { reducers } from './reducers.js'

export type RunContext = EntityContext<RunEntityState, typeof reducers>

export function rejection(code: string, message: string): RejectedError {
  return new RejectedError(code, message.toWellFormed())
}

export function runNotFound(id: string): RejectedError {
  return rejection('NOT_FOUND', `run ${id} was never started, or was deleted after its retention period`)
}

export function runReplaced(id: string): RejectedError {
  return rejection('FINISHED', `run ${id} has ended, and a new run has replaced it and its result`)
}

export function requireRun(ctx: RunContext): RunState {
  if (ctx.state.run === undefined) throw runNotFound(ctx.id)
  return ctx.state.run as RunState
}

/** Rejects a run that has ended. `consequence` completes the sentence "the run is cancelled, so ...". */
export function expectOpen(ctx: RunContext, { status }: RunState, consequence: string): void {
  if (isFinished(status)) throw rejection('FINISHED', `${ctx.id} is ${status}, so ${consequence}`)
}

/** Like `expectOpen`, but also rejects a run that is stopping, or whose function has returned. */
export function expectActive(ctx: RunContext, run: RunState, consequence: string): void {
  expectOpen(ctx, run, consequence)
  if (hasResult(run)) throw rejection('FINISHED', `${ctx.id} has returned, so ${consequence}`)
  const reason = stopOf(run)
  if (reason !== undefined) throw rejection('FINISHED', `${ctx.id} will end as ${reason.status}, so ${consequence}`)
}

/** Returns the data of the event for a cancel, or for the timeout of the run. */
export function stopEventOf(ctx: RunContext): StopEvent {
  const spansRounds = requireRun(ctx).function !== undefined
  return { at: ctx.nowMs, ...(spansRounds && { spansRounds }) }
}

export function earlierParsesOf(ctx: RunContext): EarlierParses {
  return (HandlerContext.senderOf(ctx).driverData ?? {}) as EarlierParses
}
