/**
 * Sends the messages that a run's state calls for: commands to entities, starts and cancellations to children, and its
 * outcome to its parent. Whatever does not fit into the outbox is sent by a later commit, such as the one that settles
 * an earlier message.
 */

import { HoldfastError } from '../../../common/base/errors.js'
import { HandlerContext } from '../entity/context.js'
import { expectId } from '../entity/definition.js'
import { isEqualValue } from '../entity/equality.js'
import {
  type ChildOptions,
  type ChildOutcome,
  type KeyOrigin,
  type LateResultNotice,
  type ParentLink,
  startChildMessage,
} from './child-protocol.js'
import { childId, childInput, nextItem } from './children.js'
import { type RunContext, sizeOf, tooLarge } from './commands.js'
import { compensationsOf, handlesLateResult, isUndone, stepsNotUndone } from './compensation.js'
import { isLargeValue, scopeOf } from './large-values.js'
import { MESSAGE_BYTES_MAX, OutboxRoom } from './outbox-room.js'
import { heldLimitsOf } from './permit-state.js'
import {
  type Children,
  findNumber,
  inputValue,
  inputValues,
  isFinished,
  missingResultOf,
  type NodeState,
  type RunState,
} from './run.js'
import { stuckReportOf } from './stuck.js'
import type { TaskFailure } from './types.js'
import type { VersionPins } from './versions.js'

/** A parent stores the names of the steps that a retry would repeat, so their length is limited. */
const STEP_NAMES_LENGTH_MAX = 100

/** Returns whether messages are left that only need another commit. */
export function sendDueMessages(ctx: RunContext, run: RunState): boolean {
  if (nextSender(run) < 0) return false
  const room = new OutboxRoom(HandlerContext.senderOf(ctx))
  const waiting = new Set<NodeState>()
  // Search from the start each time, because a message that cannot be sent fails its step, which may stop the run.
  for (let index = nextSender(run); index >= 0; index = nextSender(run, waiting)) {
    const node = run.nodes[index]!
    const { children } = node
    const send = children === undefined ? maybeSendCommand : hasOrders(children) ? maybeSendOrders : maybeStartChild
    if (!send(ctx, room, run, index)) waiting.add(node)
  }
  return room.needsCommit
}

export function reportToParent(ctx: RunContext, run: RunState, { type, id, tag }: ParentLink): void {
  const sender = HandlerContext.senderOf(ctx)
  sender.send({ type, to: id, name: 'childEnded', args: [childOutcomeOf(sender.name, run), tag] })
}

/** Whether the parent of a run has an outdated idea of whether and why the run is stuck. */
function isReportDue(name: string, run: RunState): boolean {
  if (run.parent === undefined || isFinished(run.status)) return false
  return !isEqualValue(run.reported ?? null, stuckReportOf(name, run))
}

/** Returns whether a report is left that only needs another commit. */
export function maybeReportStuck(ctx: RunContext, run: RunState): boolean {
  if (run.status !== 'stuck' && run.reported === undefined) return false
  const room = new OutboxRoom(HandlerContext.senderOf(ctx))
  if (isReportDue(room.sender.name, run) && room.fits(0, run.parent!.type, run.parent!.id)) reportStuck(ctx, run)
  return room.needsCommit
}

/** Tells the parent whether the run is stuck now. */
export function reportStuck(ctx: RunContext, run: RunState): void {
  if (run.parent === undefined || isFinished(run.status)) return
  const { type, id, tag } = run.parent
  const sender = HandlerContext.senderOf(ctx)
  const report = stuckReportOf(sender.name, run)
  sender.send({ type, to: id, name: 'childStuck', args: [report, tag] })
  ctx.emit('stuckReported', { report })
}

/** Passes a late success in one of a run's steps on to its parent, if it has one. */
export function reportLateResult(ctx: RunContext, run: RunState, step: number, notice: LateResultNotice): void {
  if (run.parent === undefined) return
  const { type, id, tag } = run.parent
  const isHandled = notice.isHandled || handlesLateResult(run, step)
  const args = [{ ...notice, isHandled }, tag]
  HandlerContext.senderOf(ctx).send({ type, to: id, name: 'childSucceededLate', args })
}

/** The fields of an event for a failure that is known to have had no effect. */
export function definiteFailure({ name, code, message }: Required<Pick<TaskFailure, 'name' | 'code' | 'message'>>) {
  const error = message.startsWith(String(code)) ? message : `${code}: ${message}`
  return { error, failure: { name, code, message }, isDefinite: true } as const
}

/** Returns the result of a size or argument check, or the error that it throws. */
export function checked<T>(check: () => T): T | HoldfastError {
  try {
    return check()
  } catch (error) {
    if (error instanceof HoldfastError) return error
    throw error
  }
}

/** Returns the index of the first node that has a message to send, or -1. */
export function nextSender(run: RunState, except?: ReadonlySet<NodeState>): number {
  return findNumber(run, (node) => !except?.has(node) && hasMessageToSend(run, node))
}

function hasMessageToSend(run: RunState, node: NodeState): boolean {
  const { status, spec, children, isSent } = node
  if (children === undefined) return status === 'running' && spec.type === 'command' && !isSent
  return hasOrders(children) || (status === 'running' && nextItem(run, node) !== null)
}

function hasOrders({ toStop, toRetry = [] }: Children): boolean {
  return toStop.length > 0 || toRetry.length > 0
}

function maybeSendCommand(ctx: RunContext, room: OutboxRoom, run: RunState, index: number): boolean {
  const { sender } = room
  const node = run.nodes[index]!
  const [to, ...args] = inputValues(run, node)
  const event = { at: ctx.nowMs, node: index }
  const bytes = checked(() => {
    expectId(`the id of the ${node.spec.target}`, to)
    const large = args.find(isLargeValue)
    if (large !== undefined) throw tooLarge(`an argument of ${node.name}`, large.$largeValue.bytes, MESSAGE_BYTES_MAX)
    return payloadBytes(`the arguments of ${node.name}`, args)
  })
  if (bytes instanceof HoldfastError) ctx.emit('failed', { ...event, ...definiteFailure(bytes), dueAt: null })
  else if (!room.fits(bytes, node.spec.target, to as string)) return false
  else {
    sender.send({
      type: node.spec.target,
      to: to as string,
      name: node.spec.command!,
      args,
      receipt: 'keep',
      node: index,
    })
    ctx.emit('sent', event)
  }
  return true
}

function maybeStartChild(ctx: RunContext, room: OutboxRoom, run: RunState, index: number): boolean {
  const { sender } = room
  const node = run.nodes[index]!
  const item = nextItem(run, node)!
  const input = childInput(run, node, item)
  const bytes = checked(() => payloadBytes(`the input of ${node.name}`, input))
  if (typeof bytes === 'number' && !room.fits(bytes, node.spec.target)) return false
  const id = childId(sender.name, run, index, [item, node.jobNumber])
  const event = { at: ctx.nowMs, node: index, item, child: id }
  ctx.emit('childStarted', event)
  if (bytes instanceof HoldfastError) ctx.emit('childFailed', { ...event, ...definiteFailure(bytes) })
  else {
    const depth = (run.parent?.depth ?? 0) + 1
    const options = {
      pins: pinsOf(run, node),
      keyOrigin: keyOriginOf(sender.name, run, index, item),
      ...inheritedFrom(run),
      parentScope: scopeOf(sender.name, run),
    }
    const start = { workflow: node.spec.target, id, input, fairnessKey: run.fairnessKey, depth, tag: index, ...options }
    sender.send({ node: index, ...startChildMessage(start) })
  }
  return true
}

function inheritedFrom(run: RunState): Pick<ChildOptions, 'priority' | 'owner' | 'ancestorLimits'> {
  const { priority, owner } = run
  const ancestorLimits = heldLimitsOf(run)
  return {
    ...(priority && { priority }),
    ...(owner && { owner }),
    ...(ancestorLimits.length > 0 && { ancestorLimits }),
  }
}

function pinsOf(run: RunState, { spec, children }: NodeState): VersionPins {
  return children!.isUnpinned ? {} : { workflow: spec.version, atStart: run.versions }
}

function keyOriginOf(parent: string, run: RunState, index: number, item: number): KeyOrigin | undefined {
  const origin = run.nodes[index]!.children!.keyOrigins?.find(([each]) => each === item)
  if (origin === undefined) return undefined
  const [, attempt, startedAt] = origin
  return { id: childId(parent, run, index, [item, attempt]), startedAt }
}

/** Tells open children to retry or to stop. A retry that is still unsent goes first, as the operator gave it first. */
function maybeSendOrders(ctx: RunContext, room: OutboxRoom, run: RunState, index: number): boolean {
  const { sender } = room
  const { spec, children } = run.nodes[index]!
  const { toStop, toRetry = [] } = children!
  const isRetry = toRetry.length > 0
  const stopName = run.status === 'terminated' ? 'terminate' : 'cancel'
  const name = isRetry ? 'retryForParent' : stopName
  let count = 0
  for (const child of isRetry ? toRetry : toStop) {
    if (!room.fits(0, spec.target)) break
    sender.send({ type: spec.target, to: childId(sender.name, run, index, child), name, args: [], node: index })
    count++
  }
  if (count > 0) ctx.emit(isRetry ? 'childrenRetried' : 'childrenStopped', { at: ctx.nowMs, node: index, count })
  return count > 0
}

function childOutcomeOf(name: string, run: RunState): ChildOutcome {
  if (run.status !== 'completed') {
    const status = run.status === 'terminated' ? run.status : run.stop!.status
    const ended = { step: '', name: 'RejectedError', code: status.toUpperCase(), message: `${name} was ${status}` }
    const error = status === 'failed' && run.stop?.status === status ? run.stop.error : ended
    if (isUndone(run)) return { status, error, isUndone: true }
    const needsUndo = status !== 'terminated' && compensationsOf(run).length === 0
    // A function may take another path the next time, on which the same key would belong to another step.
    const keepsKeys = needsUndo && run.function === undefined
    // A task that gets its idempotency key again can be deduplicated, like any retry of a task.
    const repeated = stepsNotUndone(run).filter(({ spec }) => !keepsKeys || spec.type !== 'task')
    const { firstEffect } = run.function ?? {}
    const names = [...(firstEffect === undefined ? [] : [firstEffect]), ...repeated.map((step) => step.name)]
    return {
      status,
      error,
      isUndone: false,
      ...(needsUndo && { needsUndo }),
      ...(keepsKeys && { startedAt: run.startedAt }),
      ...(names.length > 0 && { repeatedSteps: listOf(names) }),
    }
  }
  if (missingResultOf(run) !== null) return { status: 'completed', value: undefined, isSkipped: true }
  const value = inputValue(run, run.result)
  const bytes = checked(() => payloadBytes(`the result of ${name}`, value))
  if (bytes instanceof HoldfastError)
    return { status: 'completed', error: { step: '', ...definiteFailure(bytes).failure } }
  return { status: 'completed', value }
}

function listOf(names: readonly string[]): string {
  const text = names.join(', ')
  return text.length > STEP_NAMES_LENGTH_MAX ? `${text.slice(0, STEP_NAMES_LENGTH_MAX).toWellFormed()}…` : text
}

function payloadBytes(what: string, value: unknown): number {
  const bytes = sizeOf(what, value)
  if (bytes > MESSAGE_BYTES_MAX) throw tooLarge(what, bytes, MESSAGE_BYTES_MAX)
  return bytes
}
