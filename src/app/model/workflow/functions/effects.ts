/** The rows and events that follow from the state of a function's run, in the same commit that changes the state. */
import { HandlerContext } from '../../entity/context.js'
import { encode } from '../../entity/values.js'
import type { RunContext } from '../commands.js'
import { FUNCTION_NODE, type FunctionState, hasCompensation, isFinished, isSettled, type RunState } from '../run.js'
import { isTask } from '../task.js'
import { syncIntents } from './intents.js'
import { type JournalId, journalKeys } from './journal.js'
import { functionSteps } from './state.js'

/**
 * The state holds this many bytes of results that are waiting to be delivered. The others get rows of their own, so
 * whether parallel results fit does not depend on how soon a worker takes them.
 */
const READY_BYTES_MAX = 64 * 1024

export function applyFunctionEffects(ctx: RunContext, run: RunState, state: FunctionState, wasFinished: boolean): void {
  syncIntents(ctx, run)
  if (state.ready.length > 0) spillValues(ctx, run, state)
  if (isRoundOver(run, state)) startNextRound(ctx, run)
  if (wasFinished || !isFinished(run.status) || state.signals.length === 0) return
  ctx.emit('signalsDiscarded', {
    at: ctx.nowMs,
    error: `the run has ended with ${state.signals.length} unread signals`,
  })
}

export function journalOf(ctx: RunContext, { startedAt }: RunState, { round }: FunctionState): JournalId {
  return { run: HandlerContext.senderOf(ctx).key, startedAt, round }
}

function spillValues(ctx: RunContext, run: RunState, state: FunctionState): void {
  let keptBytes = 0
  for (const number of state.ready) {
    const node = run.nodes[number]!
    if (keptBytes + node.bytes <= READY_BYTES_MAX) keptBytes += node.bytes
    else if (!hasCompensation(run, node)) {
      const key = journalKeys.value(journalOf(ctx, run, state), number)
      HandlerContext.senderOf(ctx).write({ key, value: encode([node.value]) })
      ctx.emit('spilled', { node: number })
    }
  }
}

function isRoundOver(run: RunState, { ending }: FunctionState): boolean {
  const isActive = run.stop === undefined && !isFinished(run.status)
  return ending?.type === 'continued' && isActive && functionSteps(run).every(isSettled)
}

/** A round uses the owner's newest version, unless a deploy has turned the function into a graph. */
function startNextRound(ctx: RunContext, run: RunState): void {
  const { definition } = HandlerContext.senderOf(ctx)
  const code =
    isTask(definition) && definition.isDurable
      ? { version: definition.workflowVersion!, target: definition.id }
      : { version: run.version, target: run.nodes[FUNCTION_NODE]!.spec.target }
  ctx.emit('continued', { at: ctx.nowMs, ...code })
}
