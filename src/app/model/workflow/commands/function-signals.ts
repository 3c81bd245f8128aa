/** Admits signals and updates to the inbox of a workflow function. */

import { expectArgument, formatArgument } from '../../../../common/base/arguments.js'
import { ValidationError } from '../../../../common/base/schema.js'
import { expectId, expectName } from '../../entity/definition.js'
import { hash } from '../../entity/rows.js'
import { encode } from '../../entity/values/values.js'
import { earlierParsesOf, expectActive, type RunContext, rejection, requireRun } from '../reducers/context.js'
import { addressKey, addressOfWait, closedUpdateProblem } from '../reducers/inbox.js'
import { digest } from '../state/digest.js'
import type { ParsedMessage, SentMessage } from '../state/parsing.js'
import { type Address, asFunctionRun, type FunctionRun, isFunctionRun, type SignalKey } from '../state/run.js'
import { sizeOf } from '../state/sizes.js'
import type { JoinedStart, WaitStep } from '../state/step.js'
import { indexOf } from '../state/step-index.js'
import { needsFirstTurn } from '../steps/function-steps.js'

const AT_ADVICE = 'a workflow function takes no scheduled signals; use ctx.sleep in it'
export const UNREAD_MAX = { signals: 1_000, bytes: 128 * 1024 }

/**
 * The limits are a little higher for a signal that the function is waiting for. Otherwise an inbox full of signals that
 * nothing reads would keep out the one that lets the function go on.
 */
const AWAITED_MAX = { signals: UNREAD_MAX.signals + 10, bytes: UNREAD_MAX.bytes + 16 * 1024 }
/** The limit on unanswered updates. One commit must be able to write the answers to all of them. */
const OPEN_UPDATES_MAX = 250

interface Signal extends SentMessage, ParsedMessage {
  readonly atMs?: number | undefined
  readonly idempotencyKey: string | undefined
  readonly start?: JoinedStart | undefined
}

export function queueSignal(ctx: RunContext, signal: Signal): void {
  const { name, data, value, origin, isChecked, isEmpty, atMs, idempotencyKey, question, start } = signal
  const run = asFunctionRun(requireRun(ctx))
  expectName('the name of the signal', name)
  if (question !== undefined) expectId('question', question)
  if (atMs) throw new ValidationError(`the signal ${name}`, [{ path: ['at'], message: AT_ADVICE }])
  const key = idempotencyKey === undefined ? undefined : signalKeyOf(name, idempotencyKey, [data, question])
  if (key !== undefined && isRepeated(signal, key, run.function.signalKeys ?? [])) return
  expectReceiver(ctx, run, { name, question })
  const bytes = sizeInInbox(ctx, run, signal)
  ctx.emit('signalQueued', {
    ...timesOf(ctx),
    name,
    value,
    bytes,
    ...(origin && { origin }),
    ...(isChecked && { isChecked }),
    ...(isUnexpected(run, { name, question }) && { isUnexpected: true }),
    ...(isEmpty && { isEmpty }),
    ...(question && { question }),
    ...(key && { key }),
    ...(start && { start }),
  })
}

/** Returns the id under which the sender finds the answer. */
export function queueUpdate(ctx: RunContext, update: Signal & { readonly idempotencyKey: string }): string {
  const { name, data, value, origin, isChecked, idempotencyKey } = update
  const run = requireRun(ctx)
  if (!isFunctionRun(run)) throw rejection('INVALID_STATE', `${ctx.id} is a run of a graph, which takes no updates`)
  const { openUpdates, answeredUpdates } = run.function
  expectName('the name of the update', name)
  expectArgument('idempotencyKey', idempotencyKey, 'a string')
  const key = signalKeyOf(name, idempotencyKey, data)
  const [id] = key
  if (isRepeated(update, key, openUpdates) || isRepeated(update, key, answeredUpdates)) return id
  expectReceiver(ctx, run, { name, isUpdate: true })
  if (run.function.closedUpdates?.includes(name))
    throw rejection('TOO_MANY_SIGNALS', `${ctx.id} ${closedUpdateProblem(name)}`)
  if (openUpdates.length >= OPEN_UPDATES_MAX)
    throw rejection(
      'TOO_MANY_SIGNALS',
      `${ctx.id} has ${OPEN_UPDATES_MAX} unanswered updates; wait until it has answered some`,
    )
  const bytes = sizeInInbox(ctx, run, { ...update, isUpdate: true })
  ctx.emit('signalQueued', {
    ...timesOf(ctx),
    name,
    value,
    bytes,
    ...(origin && { origin }),
    ...(isChecked && { isChecked }),
    ...(isUnexpected(run, { name, isUpdate: true }) && { isUnexpected: true }),
    isUpdate: true,
    update: id,
    key,
  })
  return id
}

function timesOf(ctx: RunContext): { at: number; arrivedAt?: number } {
  const { arrivedAt } = earlierParsesOf(ctx)
  return { at: ctx.nowMs, ...(arrivedAt !== undefined && { arrivedAt }) }
}

/**
 * Whether the function must be asked if it has a handler for a signal. A deploy may have added one since the last job.
 * A job that is running has told the run of all its handlers.
 */
function isUnexpected(run: FunctionRun, address: Address): boolean {
  if (run.function.job !== undefined || needsFirstTurn(run.function)) return false
  const key = addressKey(address)
  const isMatched = indexOf(run).find('matched', ({ spec }) => addressOfWait(spec) === key) !== undefined
  return !isMatched && openWaitFor(run, address) === undefined
}

/** Whether the signal's idempotency key is known. Rejects the signal if the key was used with other data. */
function isRepeated({ name, idempotencyKey }: Signal, [id, dataHash]: SignalKey, known: readonly SignalKey[]): boolean {
  const earlier = known.find(([each]) => each === id)
  if (earlier === undefined) return false
  const [, earlierDataHash] = earlier
  if (earlierDataHash === dataHash) return true
  const problem = `the idempotency key ${formatArgument(idempotencyKey)} was used for a signal ${name} with other data`
  throw rejection('ALREADY_SIGNALED', `${problem}; use a new key for each signal`)
}

/** Rejects what the function cannot be expected to read, so that the sender knows. */
function expectReceiver(ctx: RunContext, run: FunctionRun, address: Address): void {
  const { name, question, isUpdate } = address
  const key = addressKey(address)
  const index = indexOf(run)
  const wait = openWaitFor(run, address)
  // A function that is cleaning up may still wait for a signal.
  if (wait === undefined) expectActive(ctx, run, `${isUpdate ? 'update' : 'signal'} ${name} is too late`)
  const isListening =
    wait !== undefined || index.find('matched', ({ spec }) => addressOfWait(spec) === key) !== undefined
  if (question !== undefined) {
    // A question takes only one answer, so none may be in the inbox yet.
    if (wait !== undefined && run.function.signals.every((each) => addressKey(each) !== key)) return
    const problem = `${ctx.id} is not waiting for ${name} with the question ${formatArgument(question)}`
    throw rejection('NOT_WAITING', `${problem}; it was answered, has timed out, or has not been asked`)
  }
  // A signal without a question is normally queued, even if nothing waits for it yet. It is rejected only if all the
  // waits for its name expect a question. The sender has then probably forgotten to pass that.
  if (isListening || isUpdate) return
  if (index.find('listening', ({ spec }) => spec.target === name && spec.question !== undefined))
    throw rejection('NOT_WAITING', `${ctx.id} waits for ${name} as the answer to a question; pass the option question`)
}

function openWaitFor(run: FunctionRun, address: Address): WaitStep | undefined {
  const key = addressKey(address)
  return indexOf(run).find('listening', ({ spec, expiredAt }) => expiredAt === undefined && addressOfWait(spec) === key)
}

/**
 * Returns the signal's size, or rejects it if the inbox is full. The signal cannot wait for room instead. The messages
 * of one sender arrive in order, so a waiting signal would hold up a `cancel` that was sent after it.
 */
function sizeInInbox(ctx: RunContext, run: FunctionRun, signal: Signal): number {
  const { signals } = run.function
  const { name, value, origin, question = '', start } = signal
  const max = openWaitFor(run, signal) === undefined ? UNREAD_MAX : AWAITED_MAX
  const count = signals.length
  const bytes = sizeOf(`the signal ${name}`, [name + question, value, ...(origin?.sent ?? [])])
  const held = [...signals, { bytes, start }]
  const unreadBytes = held.reduce((sum, each) => sum + each.bytes + (each.start?.bytes ?? 0), 0)
  if (count < max.signals && unreadBytes <= max.bytes) return bytes
  const problem = `${ctx.id} would have ${count + 1} unread signals of ${unreadBytes} bytes`
  const expected = `expected at most ${UNREAD_MAX.signals} signals and ${UNREAD_MAX.bytes} bytes`
  throw rejection('TOO_MANY_SIGNALS', `${problem}; ${expected}: send less data, or wait until it has read some`)
}

/** Returns the hash that identifies a signal or update, and the hash of its data. */
function signalKeyOf(name: string, idempotencyKey: string, data: unknown): SignalKey {
  return [digest(name, idempotencyKey), hash(encode([data]).join())]
}
