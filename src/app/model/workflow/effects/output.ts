/**
 * Decides whose chunks belong to a run's output. A step's handler may be called several times, because of
 * retries and failovers, and readers must not get a mixture of those calls.
 *
 * The chunks are rows beside the run's log. The state only names each step's writer.
 *
 * Invariant: if a step has a result, then its output since its last reset is all that the handler with that result has
 * written, and nothing else.
 *
 * A commit for each token would cost many times the token's size. A child's output is a stream of its own, to which the
 * parent's links, so that a large map cannot flood one stream, and no chunk is stored once per level.
 */
import { HandlerContext } from '../../entity/context.js'
import type { RunContext } from '../reducers/context.js'
import { outputNameOf, resetOf } from '../reducers/output-events.js'
import { isReusableId } from '../state/causes.js'
import { parentCommands } from '../state/child-protocol.js'
import { type RunState, stepAt, workerStepAt } from '../state/run.js'
import type { OutputWriter, WorkerStep } from '../state/step.js'
import { indexOf } from '../state/step-index.js'

/** The fields of a `JobReport` that identify a call of a handler. */
interface Reporter {
  readonly host: string
  readonly serial?: number
}

export function isWriter({ writer }: WorkerStep, { host, serial }: Reporter): boolean {
  return writer?.host === host && writer.serial === serial
}

/**
 * Whether the stream has all that a handler has written. Otherwise its step must not use its result. `output` is
 * undefined if the handler wrote nothing, and otherwise says whether the run has stored all its chunks.
 */
export function hasCompleteOutput(step: WorkerStep, reporter: Reporter, output?: 'stored' | 'refused'): boolean {
  return output === undefined || (output === 'stored' && isWriter(step, reporter))
}

export function openOutput(ctx: RunContext, node: number, writer: OutputWriter): void {
  const run = ctx.state.run as RunState
  maybeResetOutput(ctx, run, workerStepAt(run, node))
  maybeTellParent(ctx, run)
  ctx.emit('outputOpened', { node, writer })
}

/** Adds a link to a child's stream. */
export function linkChildOutput(
  ctx: RunContext,
  child: { node: number; item: number; child: string },
  startedAt: number | undefined,
): void {
  const run = ctx.state.run as RunState
  const step = stepAt(run, child.node)
  const item = step.spec.type === 'child' ? {} : { item: child.item }
  maybeTellParent(ctx, run)
  ctx.emit('childWrote', {
    step: outputNameOf(run, step),
    workflow: step.spec.target,
    id: child.child,
    ...item,
    ...(startedAt !== undefined && { startedAt }),
  })
}

/** Tells readers to discard what a step has written, if it has written anything. */
export function maybeResetOutput(ctx: RunContext, run: RunState, step: WorkerStep): void {
  if (step.writer !== undefined) ctx.emit('outputReset', resetOf(run, step))
}

/** Resets the output of the steps that have started again, or that a restart has made pending or skipped. */
export function resetRestartedSteps(ctx: RunContext, run: RunState): void {
  for (const step of indexOf(run).members('withStaleOutput')) maybeResetOutput(ctx, run, step)
}

/**
 * Before a child's first output, tells its parent, which then links to the child's stream. The message arrives before
 * the child's outcome, because messages keep their order.
 */
function maybeTellParent(ctx: RunContext, { hasOutput, parent, startedAt }: RunState): void {
  // A schedule gives its runs no tag, and has no stream.
  if (hasOutput === true || parent === undefined || parent.tag === null) return
  // An id that the workflow's code has chosen can belong to several runs in turn, so the link needs the start time too.
  const call = parentCommands.childWrote({ tag: parent.tag, ...(isReusableId(ctx.id) && { startedAt }) })
  HandlerContext.senderOf(ctx).send({ type: parent.type, to: parent.id, ...call })
}
