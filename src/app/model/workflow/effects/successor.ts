/**
 * Makes a run that has ended pass its unread signals on to a successor (decision 0122).
 *
 * The run sends itself the command `startSuccessor`, once nothing else keeps it from being replaced. The outbox repeats
 * that message after a crash. While it is pending, the run cannot be deleted, and other starts wait, so their signals do
 * not overtake the ones that are passed on.
 */

import { command, defineCommands } from '../../entity/calls/typed-commands.js'
import { HandlerContext } from '../../entity/context.js'
import type { RunContext } from '../reducers/context.js'
import { isFinished, type RunState } from '../state/run.js'
import { indexOf } from '../state/step-index.js'
import { divideUnreadSignals } from '../state/unread-signals.js'

export const successorCommands = defineCommands({
  /** `startedAt` identifies the run that has sent the command. */
  startSuccessor: command<{ readonly startedAt: number }>({ startedAt: 0 }),
})

/** Whether the run has signals to pass on, and no open child, which would keep it from being replaced. */
export function isSuccessorDue(run: RunState): boolean {
  if (!isFinished(run.status) || divideUnreadSignals(run).passedOn.length === 0) return false
  return indexOf(run).total('independentChildren') === 0
}

export function maybeRequestSuccessor(ctx: RunContext, run: RunState): void {
  if (!isSuccessorDue(run)) return
  const sender = HandlerContext.senderOf(ctx)
  if (sender.outboxBytes > 0) return
  const call = successorCommands.startSuccessor({ startedAt: run.startedAt })
  sender.send({ type: sender.definition.type, to: ctx.id, ...call })
}

/** Keeps the run from starting a successor. `cause` completes a message that ends with "because". */
export function dropSuccessor(ctx: RunContext, cause: string): void {
  const error = `its unread signals do not start a new run, because ${cause}`
  ctx.emit('signalsDiscarded', { at: ctx.nowMs, error, dropsSuccessor: true })
}
