/**
 * Turns the replies to a run's messages, and the outcomes of its children, into events.
 *
 * Each message from a child carries its *tag*, which names the step that has started it. A child's id is generated from
 * the step and item, unless the workflow's code has chosen one.
 */

import { HoldfastError } from '../../../../common/base/errors.js'
import { type Outcome, unwrapOutcome } from '../../entity/calls/outcome.js'
import { HandlerContext } from '../../entity/context.js'
import { MESSAGE_EXPIRED, releaseOf } from '../../entity/messages/receipts.js'
import type { PendingMessage } from '../../entity/rows.js'
import { LIMITER } from '../../limit/protocol.js'
import { checked, definiteFailure, reportLateResult, reportStuck } from '../effects/outgoing.js'
import { linkChildOutput } from '../effects/output.js'
import { onLimiterResponse } from '../effects/permits.js'
import { placeValue } from '../effects/results.js'
import { dropSuccessor, successorCommands } from '../effects/successor.js'
import { describeFailure, fromStepError } from '../errors/failure.js'
import { type RunContext, requireRun } from '../reducers/context.js'
import { COLLECTED_BYTES_MAX, INLINE_BYTES_MAX, isLargeValue } from '../rows/large-values.js'
import { type ChildTag, childCommands } from '../state/child-protocol.js'
import { actionAt, asKind, feedsCommand, isStopping, type RunEntityState, type RunState, stepAt } from '../state/run.js'
import { sizeLimitError, sizeOf } from '../state/sizes.js'
import { childrenOf, isActionStep, isRefused } from '../state/status.js'
import { type ActionStep, type ChildrenStep, MAIN_STEP, type StepState } from '../state/step.js'
import { type ChildResult, childIdPrefixOf, generatedChildId, largeBytesOf } from '../steps/children.js'
import { retrySafeSteps } from './commands.js'
import type { RunFields } from './protocol.js'

/** Handles the reply to one of the run's messages, or the failure to deliver it. */
export function onSettled(ctx: RunContext, message: PendingMessage, outcome: Outcome): void {
  if (message.type === LIMITER.type) return onLimiterResponse(ctx, message, outcome)
  const run = requireRun(ctx)
  noteDelivery(ctx, run, message, outcome)
  // Only the message of a command step asks its receiver to keep a receipt.
  if (message.receipt === 'keep') return onCommandSettled(ctx, run, message, outcome)
  if (message.name === 'startChild') return onStartSettled(ctx, run, message, outcome)
  if (message.name === 'startSuccessor') return onSuccessorSettled(ctx, run, message, outcome)
  // A rejection of any other message means that its receiver has ended.
  if (!isUnknown(outcome)) return
  // The message may not have arrived. Send a fresh `childStuck`, because repeating an old report could undo a later
  // one. The other messages are idempotent, and are sent again as they were.
  if (message.name === 'childStuck') reportStuck(ctx, run)
  else resend(ctx, message)
}

/**
 * Records that a step's message has got through. The step may have been stuck because no host took the message
 * (`hasNoWorker`), or because none had the versions of the code that its child needs (`isRefused`).
 */
function noteDelivery(ctx: RunContext, run: RunState, message: PendingMessage, outcome: Outcome): void {
  const step = senderStepOf(run, message)
  if (!isActionStep(step)) return
  const endsRefusal = isRefused(step) && message.name === 'startChild' && failureOf(outcome) === null
  if (step.hasNoWorker || endsRefusal) ctx.emit('delivered', { at: ctx.nowMs, node: step.number })
}

function onStartSettled(ctx: RunContext, run: RunState, message: PendingMessage, outcome: Outcome): void {
  const failure = failureOf(outcome)
  if (failure === null) return
  const { tag } = childCommands.startChild.parse(message.args)
  const event = openChildEvent(ctx, tag, `${message.type}/${message.to}`)
  if (event === null) return
  if ('rejected' in outcome && outcome.rejected === 'VERSION_CHANGED')
    return ctx.emit('childRefused', { ...event, error: String(outcome.details) })
  if (!isUnknown(outcome)) return ctx.emit('childFailed', { ...event, ...failure })
  // The start was too old for the receiver to rule out that it has run. But a child keeps its log until its parent has its
  // outcome, and would have recognized the start. So there is no child, and the start can be sent again. A step that is
  // stopping does not do so: the start would arrive after the cancellation, and the child would run on.
  if (isStopping(run, stepAt(run, event.node))) ctx.emit('childFailed', { ...event, ...failure, isExpected: true })
  else resend(ctx, message)
}

/**
 * A run that ends with unread signals may ask for a successor to read them. If that start fails, as with an invalid input,
 * the signals are discarded. After an unknown outcome, `maybeRequestSuccessor` asks again.
 */
function onSuccessorSettled(ctx: RunContext, run: RunState, message: PendingMessage, outcome: Outcome): void {
  const { startedAt } = successorCommands.startSuccessor.parse(message.args)
  const failure = failureOf(outcome)
  if (failure === null || isUnknown(outcome) || run.startedAt !== startedAt) return
  dropSuccessor(ctx, `its start has failed: ${failure.error}`)
}

/** Returns the step that has sent a message, unless the run itself has, or the step has left the state. */
function senderStepOf(run: RunState, { node }: PendingMessage): StepState | undefined {
  return node === undefined ? undefined : run.nodes[node]
}

function isUnknown(outcome: Outcome): boolean {
  return 'failed' in outcome && outcome.failed === 'OUTCOME_UNKNOWN'
}

export function childEnded(ctx: RunContext, { outcome, tag }: RunFields<'childEnded'>): void {
  const event = openChildEvent(ctx, tag, ctx.caller ?? '')
  if (event === null) return
  const run = requireRun(ctx)
  const step = asKind('children', run.nodes[event.node])
  if (outcome.status === 'completed' && step.spec.collect === false)
    return ctx.emit('childCompleted', { ...event, value: undefined, bytes: 0 })
  if ('error' in outcome) {
    const { step: failedStep, message } = outcome.error
    const failed = {
      ...event,
      error: failedStep ? `${failedStep}: ${message}` : message,
      failure: fromStepError(outcome.error),
    }
    // A completed child has an error only if its result was too large to send.
    if (outcome.status === 'completed') return ctx.emit('resultLost', failed)
    const isExpected = outcome.status === 'cancelled' && isStopping(run, step)
    return ctx.emit('childFailed', {
      ...failed,
      ...(outcome.isUndone && { isDefinite: true }),
      ...(outcome.needsUndo && { needsUndo: true }),
      ...(outcome.keyOrigin && { keyOrigin: outcome.keyOrigin }),
      ...(outcome.repeatedSteps && { repeatedSteps: outcome.repeatedSteps }),
      ...(isExpected && { isExpected }),
    })
  }
  const result = checked(() => childResultOf(run, step, outcome))
  if (result instanceof HoldfastError) ctx.emit('resultLost', { ...event, ...definiteFailure(result) })
  else ctx.emit('childCompleted', { ...event, ...result, ...placeValue(ctx, step, result) })
}

export function childWrote(ctx: RunContext, { tag, startedAt }: RunFields<'childWrote'>): void {
  const event = openChildEvent(ctx, tag, ctx.caller ?? '')
  if (event !== null) linkChildOutput(ctx, event, startedAt)
}

export function childStuck(ctx: RunContext, { report, tag }: RunFields<'childStuck'>): void {
  const event = openChildEvent(ctx, tag, ctx.caller ?? '')
  if (event === null) return
  const { stuck } = asKind('children', requireRun(ctx).nodes[event.node]).children
  if (report !== null) ctx.emit('childStuck', { ...event, report })
  else if (stuck?.some(([item]) => item === event.item)) ctx.emit('childResumed', event)
}

/**
 * The command with which a parent passes on an operator's retry. When it sends this, the parent stops counting this run
 * as stuck. So this run always answers with a report. Without one, the parent would not learn that it is still stuck.
 */
export function retryForParent(ctx: RunContext): void {
  const run = requireRun(ctx)
  if (run.parent === undefined || ctx.caller !== `${run.parent.type}/${run.parent.id}`) return
  retrySafeSteps(ctx, run)
  reportStuck(ctx, run)
}

/** A child's late result may need undoing, so the run records it like one of its own, and passes it on. */
export function childSucceededLate(ctx: RunContext, { notice, tag }: RunFields<'childSucceededLate'>): void {
  const event = anyChildEvent(ctx, tag, ctx.caller ?? '')
  if (event === null) return
  const run = requireRun(ctx)
  const { execution, resultIds } = actionAt(run, event.node)
  const { resultId } = notice
  // The message is repeated if its outcome is unknown.
  if (resultIds?.includes(resultId)) return
  // The outcome of a child that is still open will account for the effect.
  const isHandled = notice.isHandled || openChildEvent(ctx, tag, ctx.caller ?? '') !== null
  const error = `its result was not used by the child run ${notice.run}`
  ctx.emit('discarded', { ...event, execution, error, resultId, ...(isHandled && { isHandled }) })
  reportLateResult(ctx, run, event.node, { ...notice, isHandled })
}

function onCommandSettled(ctx: RunContext, run: RunState, message: PendingMessage, outcome: Outcome): void {
  const step = asKind('command', senderStepOf(run, message))
  const isExpired = 'rejected' in outcome && outcome.rejected === MESSAGE_EXPIRED
  // The receiver has kept a receipt, in order to recognize a repeated message. It can forget that now.
  if (!isExpired) HandlerContext.senderOf(ctx).send(releaseOf(message))
  if (run.status === 'terminated') return
  // The message was too old for the receiver to run it, so it has had no effect.
  if (isExpired) return resend(ctx, message)
  const event = { at: ctx.nowMs, node: step.number }
  const failure = failureOf(outcome)
  if (failure !== null) return ctx.emit('failed', { ...event, ...failure, dueAt: null })
  const value = unwrapOutcome(outcome)
  const bytes = checked(() => resultBytes(run, step, value))
  if (bytes instanceof HoldfastError) ctx.emit('resultLost', { ...event, ...definiteFailure(bytes) })
  else ctx.emit('completed', { ...event, ...placeValue(ctx, step, { value, bytes }) })
}

function childResultOf(
  run: RunState,
  step: ChildrenStep,
  { value, isSkipped }: { value: unknown; isSkipped?: true },
): ChildResult {
  const sized = (kept: unknown) => ({ value: kept, bytes: resultBytes(run, step, kept) })
  if (step.spec.type === 'map') return mapResultOf(run, step, sized(value))
  return isSkipped ? { value, bytes: 0, ends: 'skipped' } : { ...sized(value), ends: 'completed' }
}

/**
 * Marks a result with `needsPages` if the map's results must from now on be stored outside the run.
 *
 * @throws HoldfastError if the results of the map would be too large together.
 */
function mapResultOf(run: RunState, step: ChildrenStep, result: ChildResult): ChildResult {
  const { bytes: heldBytes, largeBytes = 0 } = step.children
  const bytes = largeBytes + heldBytes + result.bytes + largeBytesOf(result.value)
  if (bytes > COLLECTED_BYTES_MAX) {
    const advice = 'return less from each child, or pass collect: false'
    throw new HoldfastError(
      'TOO_LARGE',
      `the results of ${step.name} take over ${COLLECTED_BYTES_MAX} bytes; ${advice}`,
    )
  }
  const needsPages = isLargeValue(result.value) || (bytes > INLINE_BYTES_MAX && !feedsCommand(run, step))
  return needsPages ? { ...result, needsPages } : result
}

/** @throws HoldfastError if the run has no room for the value. */
function resultBytes(run: RunState, step: ActionStep, value: unknown): number {
  // A map stores its results in an array, so check the nesting depth with that extra level.
  const bytes = sizeOf(`the result of ${step.name}`, [value])
  const error = sizeLimitError(run, step, bytes + (childrenOf(step)?.bytes ?? 0))
  if (error !== null) throw error
  return bytes
}

/** Returns the common fields of a child's events, or null unless the step is waiting for the run `workflow/id`. */
function openChildEvent(ctx: RunContext, tag: ChildTag | null, sender: string) {
  if (tag === null) return null
  const { stepNumber, name, child } = identifyChild(tag, sender)
  const { run } = ctx.state as RunEntityState
  const step = run?.nodes[stepNumber]
  const item = itemOf(name)
  if (run === undefined || step?.kind !== 'children' || step.status !== 'running') return null
  const open = step.children.open.find(([each]) => each === item)
  if (open === undefined) return null
  const generatedId = generatedChildId(run, stepNumber, open)
  return name === `${step.spec.target}/${generatedId}` ? { at: ctx.nowMs, node: stepNumber, item, child } : null
}

/**
 * Like `openChildEvent`, but accepts every child that the step has ever started. If the step has left the state of a
 * function's run, the event belongs to the function's main step.
 */
function anyChildEvent(ctx: RunContext, tag: ChildTag | null, sender: string) {
  if (tag === null) return null
  const { stepNumber, name, child } = identifyChild(tag, sender)
  const { run } = ctx.state as RunEntityState
  const step = run?.nodes[stepNumber]
  const item = itemOf(name)
  if (run === undefined) return null
  const hasLeft = step === undefined && run.function !== undefined
  const isOwnChild = name.startsWith(childIdPrefixOf(run), name.indexOf('/') + 1)
  if (!isOwnChild || !(hasLeft || step?.kind === 'children')) return null
  return { at: ctx.nowMs, node: hasLeft ? MAIN_STEP : stepNumber, item, child }
}

/**
 * Finds out which child has sent a message. `sender` is its `workflow/id`, and the returned `child` is that id. The
 * returned `name` is `workflow/<generated id>`, even if the workflow's code has chosen another id. Only the generated
 * id shows the item and the attempt.
 */
function identifyChild(tag: ChildTag, sender: string): { stepNumber: number; name: string; child: string } {
  const idStart = sender.indexOf('/') + 1
  const child = sender.slice(idStart)
  if (typeof tag === 'number') return { stepNumber: tag, name: sender, child }
  return { stepNumber: tag.node, name: sender.slice(0, idStart) + tag.generatedId, child }
}

/** A generated id ends with a dot and the index of the child's item. */
function itemOf(childName: string): number {
  return Number(childName.slice(childName.lastIndexOf('.') + 1))
}

function failureOf(outcome: Outcome): ReturnType<typeof definiteFailure> | null {
  try {
    unwrapOutcome(outcome)
    return null
  } catch (error) {
    // The stack of this error would lead here, whereas that of the outcome leads to the receiver's code.
    const { stack: _stack, ...failure } = { code: '', ...describeFailure(error) }
    const stack = 'failed' in outcome ? outcome.stack : undefined
    return { ...definiteFailure(failure), failure: { ...failure, ...(stack !== undefined && { stack }) } }
  }
}

/** Sends a message again, with a new id and time. */
function resend(ctx: RunContext, { type, to, name, args, receipt, node }: PendingMessage): void {
  HandlerContext.senderOf(ctx).send({
    type,
    to,
    name,
    args,
    ...(receipt && { receipt }),
    ...(node !== undefined && { node }),
  })
}
