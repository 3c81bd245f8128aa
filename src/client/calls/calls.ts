import { parseDuration } from '../../common/base/duration.js'
import { HoldfastError } from '../../common/base/errors.js'
import type { SessionId, Version } from '../../common/base/ids.js'
import { NO_VERSION } from '../../common/base/ids.js'
import type { Limits } from '../../common/base/limits.js'
import type { Clock } from '../../common/base/ports.js'
import { requestBytes } from '../../common/protocol/operations.js'
import type { Reply } from '../../common/protocol/requests.js'
import { cancelled, finalError, isDefinite } from '../errors.js'
import { Admission } from './admission.js'
import { type Answer, type Body, Call, type CoreCallOptions, type CallOwner, type Ending } from './call.js'
import { CallOrder } from './call-order.js'
import { afterPendingInput } from '../../common/base/pending-input.js'
import type { Stamp } from './requests.js'
import { Sequences } from './sequences.js'
import type { TimerWheel } from '../../common/base/timer-wheel.js'

export interface CallsPorts extends CallOwner {
  readonly limits: Limits
  readonly clock: Clock
  readonly wheel: TimerWheel
  readonly session: SessionId
  readonly defaultTimeoutMs: number
  readonly isShared: boolean
  /** The call was admitted: route it. */
  go(call: Call): void
  /** The calls that these ones waited for have ended. */
  wake(calls: readonly Call[]): void
}

/** All open calls, from admission to their end, and the session that they share. */
export class Calls {
  readonly #ports: CallsPorts
  readonly #open = new Set<Call>()
  readonly #sequences = new Sequences()
  readonly #admission: Admission<Call>
  readonly order = new CallOrder()
  #seen: Version = NO_VERSION
  #isClosed = false

  constructor(ports: CallsPorts) {
    this.#ports = ports
    this.#admission = new Admission(ports.limits, (call) => this.#admitted(call))
  }

  /** Highest version in any reply. */
  get seen(): Version {
    return this.#seen
  }

  see(version: Version): void {
    if (version > this.#seen) this.#seen = version
  }

  start(body: Body, options: CoreCallOptions, ending: Ending): void {
    const deadlineMs = parseDuration(options.timeout ?? this.#ports.defaultTimeoutMs)
    const refusal = this.#refusalOf(deadlineMs, options.signal)
    if (refusal !== null) {
      ending.reject(refusal)
      return
    }
    const call = this.#create(body, this.#ports.clock.monotonicMs() + deadlineMs, ending)
    this.#listen(call, options.signal)
    if (
      body.kind === 'routes' ||
      body.kind === 'status' ||
      body.kind === 'recover' ||
      body.kind === 'hello' ||
      call.isLongPoll
    ) {
      this.#ports.go(call)
      return
    }
    if (!this.#ports.isShared) this.order.enter(call)
    const entered = this.#admission.enter(call)
    if (entered === null) this.fail(call, new HoldfastError('OVERLOADED', 'too many calls are waiting already'))
    else if (!entered) this.#ports.wheel.arm(call, call.deadlineAtMs)
  }

  /** Creates an additional call for a part of `call`. */
  fork(call: Call, body: Body): Call {
    const part = this.#create(body, call.deadlineAtMs, call.ending)
    part.admitted = true
    part.parts = call.parts ??= [call]
    part.parts.push(part)
    this.#admission.adopt(part)
    return part
  }

  /** The fields of the call's next request. A mutation gets its sequence when it is first sent. */
  stamp(call: Call, id: number): Stamp {
    if (call.mutation) this.#sequenceOf(call)
    const leftMs = Math.ceil(call.deadlineAtMs - this.#ports.clock.monotonicMs())
    const { session } = this.#ports
    const { lowest } = this.#sequences
    const order = this.order.orderOf(call, lowest, (write) => this.#sequenceOf(write))
    return { id, deadlineMs: Math.max(1, leftMs), seen: this.#seen, session, lowest, order }
  }

  #sequenceOf(call: Call): number {
    if (call.sequence === 0) {
      call.sequence = this.#sequences.open()
      call.firstSent = this.#seen
    }
    return call.sequence
  }

  /** Every attempt was definitely refused: the next one uses a new sequence. */
  restamp(call: Call): void {
    this.#sequences.settle(call.sequence)
    call.sequence = 0
  }

  succeed(call: Call, answer: Answer): void {
    if (call.isDone) return
    this.#end(call, true)
    call.ending.resolve(answer, call)
  }

  /** A late reply to a write that ended with an unknown outcome: later writes may no longer have to list it. */
  answered(call: Call, reply: Reply): void {
    if (reply.kind !== 'error' || reply.error.code === 'CONDITION_FAILED') this.order.settled(call, true)
    else if (isDefinite(reply.error.code) && --call.unanswered === 0) this.order.settled(call, false)
  }

  /** Ends the call with `error`, or with OUTCOME_UNKNOWN if an earlier attempt may have been executed. */
  fail(call: Call, error: HoldfastError): void {
    if (call.isDone) return
    const final = finalError(call, error)
    this.#end(call, error.code === 'CONDITION_FAILED')
    // One failure fails the whole get, so its other parts are cancelled.
    for (const part of call.parts ?? []) if (!part.isDone) this.#end(part, false)
    call.ending.reject(final)
  }

  helloCame(answer: Extract<Answer, { kind: 'hello' }>): void {
    for (const call of [...this.#open]) if (call.body.kind === 'hello') this.succeed(call, answer)
  }

  close(): void {
    this.#isClosed = true
    this.failAll(new HoldfastError('CANCELLED', 'the client was closed'))
  }

  failAll(error: HoldfastError): void {
    for (const call of [...this.#open]) this.fail(call, error)
  }

  #refusalOf(deadlineMs: number, signal: AbortSignal | undefined): HoldfastError | null {
    if (this.#isClosed) return new HoldfastError('CANCELLED', 'the client is closed')
    if (signal?.aborted) return cancelled(signal)
    const { timeoutMsMax } = this.#ports.limits
    if (deadlineMs > 0 && deadlineMs <= timeoutMsMax) return null
    const expected = `expected above 0 and at most ${timeoutMsMax}`
    return new HoldfastError('INVALID_ARGUMENT', `timeout is ${deadlineMs}; ${expected}`)
  }

  #overload(body: Body): HoldfastError | null {
    const { limits } = this.#ports
    if (body.kind !== 'write' || this.order.lingering <= limits.clientRequestsInFlightMax) return null
    this.order.discardBelow(this.#sequences.lowest)
    if (!limits.exceeds('clientRequestsInFlightMax', this.order.lingering)) return null
    return new HoldfastError('OVERLOADED', 'too many writes of unknown outcome may still be executed')
  }

  #create(body: Body, deadlineAtMs: number, ending: Ending): Call {
    const call = new Call(this.#ports, body, { deadlineAtMs, bytes: body.kind === 'hello' ? 0 : requestBytes(body) }, ending)
    this.#open.add(call)
    return call
  }

  #listen(call: Call, signal: AbortSignal | undefined): void {
    if (signal === undefined) return
    const giveUp = (): void => {
      const open = call.parts?.find(({ isDone }) => !isDone) ?? call
      this.fail(open, cancelled(signal))
    }
    const onAbort = (): void => {
      // AbortSignal.timeout: like any timer it may fire late, before replies that have already arrived are read.
      if (signal.reason?.name === 'TimeoutError') afterPendingInput(this.#ports.clock, giveUp)
      else giveUp()
    }
    signal.addEventListener('abort', onAbort, { once: true })
    call.unlisten = () => signal.removeEventListener('abort', onAbort)
  }

  #admitted(call: Call): void {
    call.admitted = true
    // Calls that end make room for others, which may be past their deadline, too, or the client is closing: don't send
    // these.
    const isLate = this.#ports.clock.monotonicMs() >= call.deadlineAtMs
    if (this.#isClosed || isLate) return
    // Checked when the call is sent, not when it begins to wait: a node refuses writes that list too many others.
    const refusal = this.#overload(call.body)
    if (refusal === null) this.#ports.go(call)
    else this.fail(call, refusal)
  }

  /** A get that was divided has one listener: the last part to end removes it. */
  #unlisten(call: Call): void {
    const openPart = call.parts?.find(({ isDone }) => !isDone)
    if (openPart === undefined) call.unlisten?.()
    else openPart.unlisten ??= call.unlisten
    call.unlisten = null
  }

  /** `isKnown`: the call is a write that was certainly executed, or whose condition certainly failed. */
  #end(call: Call, isKnown: boolean): void {
    call.state = 'done'
    this.#open.delete(call)
    this.#ports.wheel.disarm(call)
    this.#unlisten(call)
    call.disown()
    if (call.sequence !== 0) this.#sequences.settle(call.sequence)
    const woken = this.order.ended(call, isKnown)
    if (call.admitted) this.#admission.leave(call)
    if (woken.length > 0 && !this.#isClosed) this.#ports.wake(woken)
  }
}
