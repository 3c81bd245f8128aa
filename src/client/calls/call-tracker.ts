import { onAbort } from '../../common/base/abort.js'
import { parseDuration } from '../../common/base/duration.js'
import { HoldfastError } from '../../common/base/errors.js'
import type { SessionId, Version } from '../../common/base/ids.js'
import { NO_VERSION } from '../../common/base/ids.js'
import { InFlightMap } from '../../common/base/in-flight-map.js'
import type { Limits } from '../../common/base/limits.js'
import { afterPendingInput } from '../../common/base/pending-input.js'
import type { Clock } from '../../common/base/ports.js'
import type { HashedTimerWheel } from '../../common/base/timer-wheel.js'
import { requestBytes, requestKeys } from '../../common/protocol/operations.js'
import type { Reply } from '../../common/protocol/requests.js'
import type { TransactionId } from '../../common/protocol/transactions.js'
import { cancelled, finalError, isDefinite } from '../errors.js'
import { Admission } from './admission.js'
import { Call, type CallBody, type CallOwner, type CallResult, type Completion, type CoreCallOptions } from './call.js'
import { CallOrder } from './call-order.js'
import { OpeningWatches } from './opening-watches.js'
import type { SendContext } from './requests.js'
import { SequenceAllocator } from './sequences.js'
import { WriteFences } from './write-fences.js'

/**
 * A call that still waits for admission fails when only this part of its timeout remains. Otherwise an overloaded client
 * would send every call just before its deadline, and none would succeed.
 */
const RESERVED_TIMEOUT_FRACTION = 0.1
const NOTIFY_TIMEOUT_MS = 2_000

export interface CallTrackerDeps extends CallOwner {
  readonly limits: Limits
  readonly clock: Clock
  readonly wheel: HashedTimerWheel
  readonly session: SessionId
  readonly defaultTimeoutMs: number
  /** Whether independent callers share the client. Their calls on a key are then not ordered. */
  readonly isShared: boolean
  /** Routes and sends a call that has been admitted. */
  dispatch(call: Call): void
  /** Dispatches calls again after the writes that blocked them have ended. */
  unblock(calls: readonly Call[]): void
}

/**
 * Manages the lifecycle of a client's calls: admission control, the sequence numbers by which ranges deduplicate
 * retried writes, cancellation and completion. Routing and retries are the job of the `Dispatcher`.
 */
export class CallTracker {
  readonly #deps: CallTrackerDeps
  readonly #open = new InFlightMap<Call, Call>()
  readonly #sequences = new SequenceAllocator()
  readonly #admission: Admission<Call>
  readonly #fences: WriteFences
  readonly order: CallOrder
  readonly openingWatches = new OpeningWatches((calls) => this.#unblock(calls))
  #highestSeenVersion: Version = NO_VERSION
  #isClosed = false
  /** One error serves all refusals until a call is admitted, because each stack trace takes about a kilobyte. */
  #refusal: HoldfastError | null = null

  constructor(deps: CallTrackerDeps) {
    this.#deps = deps
    this.#admission = new Admission(deps.limits, (call) => this.#onAdmitted(call))
    this.#fences = new WriteFences({
      clock: deps.clock,
      push: (body, onEnd) => this.notify(body, onEnd),
      onFenced: (write) => this.#unblock(this.order.markSettled(write, false)),
    })
    this.order = new CallOrder(deps.session, this.#fences)
  }

  /**
   * The highest version (MVCC timestamp) in any reply so far. Every request to a range carries it as a causality token.
   */
  get seen(): Version {
    return this.#highestSeenVersion
  }

  /** Raises `seen` to this version. */
  see(version: Version): void {
    if (version > this.#highestSeenVersion) this.#highestSeenVersion = version
  }

  start(body: CallBody, options: CoreCallOptions, completion: Completion): void {
    const timeoutMs = parseDuration(options.timeout ?? this.#deps.defaultTimeoutMs)
    const rejection = this.#checkStart(timeoutMs, options.signal)
    if (rejection !== null) {
      completion.reject(rejection)
      return
    }
    const call = this.#create(body, this.#deps.clock.monotonicMs() + timeoutMs, completion)
    if (options.timeout === undefined) call.progressTimeoutMs = timeoutMs
    this.#listen(call, options.signal)
    // These calls bypass admission control. Admitted calls may be waiting for a route lookup, so queueing the lookup
    // behind them could deadlock. Long polls would hold capacity while idle.
    if (
      body.kind === 'routes' ||
      body.kind === 'status' ||
      body.kind === 'recover' ||
      body.kind === 'compact' ||
      body.kind === 'hello' ||
      call.isLongPoll
    ) {
      this.#deps.dispatch(call)
      return
    }
    if (options.isUrgent === true) {
      if (!this.#deps.isShared) this.order.enterUnordered(call)
      this.#admission.admit(call)
      return
    }
    if (!this.#deps.isShared) {
      this.order.enter(call, options.orderedAfter)
      this.openingWatches.enter(call)
    }
    const entered = this.#admission.enter(call)
    if (entered === null) this.fail(call, this.#queueIsFull())
    else if (!entered) this.#deps.wheel.arm(call, call.deadlineAtMs - timeoutMs * RESERVED_TIMEOUT_FRACTION)
  }

  /** @throws HoldfastError `OVERLOADED` if the queue of admission control is full. */
  expectRoom(): void {
    if (this.#admission.isFull && !this.#isClosed) throw this.#queueIsFull()
  }

  #queueIsFull(): HoldfastError {
    this.#refusal ??= new HoldfastError(
      'OVERLOADED',
      'too many calls are waiting already; await some before making more',
    )
    return this.#refusal
  }

  /** Creates an additional call for a part of `call`. */
  fork(call: Call, body: CallBody): Call {
    const part = this.#create(body, call.deadlineAtMs, call.completion)
    part.progressTimeoutMs = call.progressTimeoutMs
    part.admitted = true
    call.parts ??= [call]
    part.parts = call.parts
    part.parts.push(part)
    this.#admission.adopt(part)
    return part
  }

  /** Creates a step of the two-phase commit of `call`. It never waits for admission, because locks may be held. */
  createStep(call: Call, body: CallBody, completion: Completion): Call {
    const step = this.#create(body, call.deadlineAtMs, completion)
    step.admitted = true
    step.stepOf = call
    step.serial = call.serial
    this.#admission.adopt(step)
    return step
  }

  /** Sends a request in the background. It frees keys that admitted calls may be waiting for. */
  notify(body: CallBody, onEnd: (error: HoldfastError | null) => void = () => {}): void {
    this.start(body, { timeout: NOTIFY_TIMEOUT_MS, isUrgent: true }, { resolve: () => onEnd(null), reject: onEnd })
  }

  /** Returns the id under which a write is sent, and reserves it if the write has none yet. */
  idOf(call: Call): TransactionId {
    const sequence = this.#sequenceOf(call)
    return { session: this.#deps.session, sequence, firstSent: call.firstSent }
  }

  /** The fields of the call's next request. A mutation gets its sequence when it is first sent. */
  sendContext(call: Call, id: number): SendContext {
    if (call.mutation) this.#sequenceOf(call)
    const remainingMs = Math.ceil(call.deadlineAtMs - this.#deps.clock.monotonicMs())
    const { session } = this.#deps
    const { lowest } = this.#sequences
    const order = this.order.orderOf(call, lowest, (write) => this.#sequenceOf(write))
    return { id, timeoutMs: Math.max(1, remainingMs), seen: this.#highestSeenVersion, session, lowest, order }
  }

  #sequenceOf(call: Call): number {
    if (call.sequence === 0) {
      call.sequence = this.#sequences.open()
      call.firstSent = this.#highestSeenVersion
    }
    return call.sequence
  }

  /** Gives the call a new sequence for its next attempt. Safe only if every earlier attempt was definitely rejected. */
  resetSequence(call: Call): void {
    this.#sequences.settle(call.sequence)
    call.sequence = 0
  }

  succeed(call: Call, answer: CallResult): void {
    if (call.isDone) return
    this.#end(call, true)
    call.completion.resolve(answer, call)
  }

  /**
   * Handles a late reply to a write that already ended with an unknown outcome. Once its outcome is certain, later
   * calls on its keys no longer need to guard against it (see `CallOrder`).
   */
  onLateReply(call: Call, reply: Reply): void {
    if (reply.kind === 'error' && isDefinite(reply.error.code)) call.unanswered--
    const wasExecuted = reply.kind !== 'error' || reply.error.code === 'CONDITION_FAILED'
    if (wasExecuted || call.unanswered === 0) this.#unblock(this.order.markSettled(call, wasExecuted))
  }

  /** Ends the call with `error`, or with OUTCOME_UNKNOWN if an earlier attempt may have been executed. */
  fail(call: Call, error: HoldfastError): void {
    if (call.isDone) return
    if (call.state === 'coordinating') return call.coordinator!.interrupt(error)
    const final = finalError(call, error)
    // Across ranges, a failed condition proves only that one of the parts was executed.
    this.#end(call, error.code === 'CONDITION_FAILED' && call.coordinator === null)
    // One failure fails the whole get, so its other parts are cancelled.
    for (const part of call.parts ?? []) if (!part.isDone) this.#end(part, false)
    call.completion.reject(final)
  }

  onHello(answer: Extract<CallResult, { kind: 'hello' }>): void {
    for (const call of this.#open.values()) if (call.body.kind === 'hello') this.succeed(call, answer)
  }

  close(): void {
    this.#isClosed = true
    this.#fences.close()
    this.failAll(new HoldfastError('CANCELLED', 'the client was closed'))
  }

  failAll(error: HoldfastError, matches: (call: Call) => boolean = () => true): void {
    for (const call of this.#open.values()) if (matches(call)) this.fail(call, error)
  }

  #checkStart(timeoutMs: number, signal: AbortSignal | undefined): HoldfastError | null {
    if (this.#isClosed) return new HoldfastError('CANCELLED', 'the client is closed')
    if (signal?.aborted) return cancelled(signal)
    const { timeoutMsMax } = this.#deps.limits
    if (timeoutMs > 0 && timeoutMs <= timeoutMsMax) return null
    const expected = `expected above 0 and at most ${timeoutMsMax}`
    return new HoldfastError('INVALID_ARGUMENT', `timeout is ${timeoutMs}; ${expected}`)
  }

  /**
   * Rejects a new write if too many earlier ones are abandoned: they ended with an unknown outcome, and may still be
   * executed. A write must list the abandoned writes to its keys (see `CallOrder`), and nodes limit that list.
   * Writes to other ranges go on, so that one unavailable range does not stop the client.
   */
  #checkAbandonedLimit(body: CallBody): HoldfastError | null {
    const { limits } = this.#deps
    if (body.kind !== 'write' || !limits.exceeds('clientRequestsInFlightMax', this.#fences.size)) return null
    if (!this.#fences.hasBacklogFor(requestKeys(body))) return null
    return new HoldfastError('OVERLOADED', 'too many writes of unknown outcome may still be executed')
  }

  #create(body: CallBody, deadlineAtMs: number, completion: Completion): Call {
    const call = new Call(
      this.#deps,
      body,
      { deadlineAtMs, bytes: body.kind === 'hello' ? 0 : requestBytes(body) },
      completion,
    )
    this.#open.set(call, call)
    return call
  }

  #listen(call: Call, signal: AbortSignal | undefined): void {
    if (signal === undefined) return
    const cancel = (): void => {
      const open = call.parts?.find(({ isDone }) => !isDone) ?? call
      this.fail(open, cancelled(signal))
    }
    call.unlisten = onAbort(signal, () => {
      // The timer of AbortSignal.timeout can fire before replies that have already arrived are read, so read those
      // first.
      if (signal.reason?.name === 'TimeoutError') afterPendingInput(this.#deps.clock, cancel)
      else cancel()
    })
  }

  #onAdmitted(call: Call): void {
    call.admitted = true
    this.#refusal = null
    // When many calls time out together, or the client closes, each call that ends admits another that is about to fail
    // too. Sending such a write would needlessly make its outcome unknown.
    const isLate = this.#deps.clock.monotonicMs() >= call.deadlineAtMs
    // Only a call that was queued has a timer to end it. Any other is late if the process has paused since its start.
    if (isLate && !this.#deps.wheel.isArmed(call))
      this.fail(call, new HoldfastError('DEADLINE_EXCEEDED', 'the deadline passed before the call was sent'))
    if (this.#isClosed || isLate) return
    // This is checked only now, because more writes may have been abandoned while this call was queued.
    const rejection = this.#checkAbandonedLimit(call.body)
    if (rejection === null) this.#deps.dispatch(call)
    else this.fail(call, rejection)
  }

  /**
   * Removes the call's abort listener. The parts of a divided get share one, which is passed on until the last ends.
   */
  #unlisten(call: Call): void {
    const openPart = call.parts?.find(({ isDone }) => !isDone)
    if (openPart === undefined) call.unlisten?.()
    else openPart.unlisten ??= call.unlisten
    call.unlisten = null
  }

  /** `wasExecuted` is true if the call succeeded, or its condition definitely failed. */
  #end(call: Call, wasExecuted: boolean): void {
    call.state = 'done'
    this.#open.delete(call)
    this.openingWatches.leave(call)
    this.#deps.wheel.disarm(call)
    this.#unlisten(call)
    call.cancelReadAttempts()
    if (call.sequence !== 0) this.#sequences.settle(call.sequence)
    const unblocked = this.order.markEnded(call, wasExecuted)
    if (call.admitted) this.#admission.leave(call)
    this.#unblock(unblocked)
  }

  #unblock(calls: readonly Call[]): void {
    if (calls.length > 0 && !this.#isClosed) this.#deps.unblock(calls)
  }
}
