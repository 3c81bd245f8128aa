import { expectOutsideTransaction } from '../../../client/transactions/callback-scope.js'
import { errorCatalogue, HoldfastError } from '../../../common/base/errors.js'
import { HashedTimerWheel, WheelTimer } from '../../../common/base/timer-wheel.js'
import type { Call } from '../../entity/machine.js'
import { type Outcome, unwrapOutcome } from '../../entity/outcome.js'
import { decode } from '../../entity/values.js'
import {
  callBytes,
  type EntityAddress,
  type Failure,
  type HostReply,
  type HostRequest,
  requestBytes,
  userScopedCallId,
} from '../messages.js'
import type { AppPorts } from '../ports.js'
import type { Router } from '../routing/router.js'
import { backoffMs } from '../timing.js'
import { withTraceparent } from '../tracing.js'

const BACKOFF = { initialMs: 4, maxMs: 250 }

/** Tracks one call or query across all its attempts, until it completes or times out. */
export class PendingRequest extends WheelTimer {
  isDone = false
  /** Whether an attempt of this call is in flight. */
  isSent = false
  /** Whether an earlier attempt failed in a way that leaves its outcome unknown. */
  mayHaveRun = false
  /** Why the last attempt failed. It is reported if the request times out. */
  lastFailure: Failure | null = null
  readonly bytes: number
  readonly promise: Promise<unknown>
  readonly #onEnd: (pending: PendingRequest) => void
  #resolve!: (value: unknown) => void
  #reject!: (error: unknown) => void

  constructor(bytes: number, onEnd: (pending: PendingRequest) => void) {
    super()
    this.bytes = bytes
    this.#onEnd = onEnd
    this.promise = new Promise((resolve, reject) => {
      this.#resolve = resolve
      this.#reject = reject
    })
  }

  override onDue(): void {
    this.fail(this.lastFailure ?? { code: 'DEADLINE_EXCEEDED', message: 'no host replied within the timeout' })
  }

  resolve(value: unknown): void {
    if (this.#end()) this.#resolve(value)
  }

  /** Resolves or rejects according to an encoded `Outcome`. */
  settle(outcome: Uint8Array): void {
    try {
      this.resolve(unwrapOutcome(decode<Outcome>(outcome)))
    } catch (error) {
      if (this.#end()) this.#reject(error)
    }
  }

  fail({ code, message }: Pick<Failure, 'code' | 'message'>): void {
    if (!this.#end()) return
    if (this.isSent || this.mayHaveRun) {
      this.#reject(new HoldfastError('OUTCOME_UNKNOWN', `the call may have run, or may still run: ${message}`))
    } else this.#reject(new HoldfastError(code, message, { mayHaveBeenApplied: false }))
  }

  #end(): boolean {
    if (this.isDone) return false
    this.isDone = true
    this.#onEnd(this)
    return true
  }
}

/** The outstanding calls to one entity, oldest first. */
interface CallQueue extends EntityAddress {
  readonly name: string
  calls: { readonly call: Call; readonly pending: PendingRequest }[]
  attempt: number
}

/**
 * Sends a process's calls and queries, and handles their limits, timeouts and retries.
 *
 * Calls to one entity stay in order because at most one request per entity is in flight, and each request starts with
 * the oldest outstanding call. Calls made in the meantime are batched into the next request.
 */
export class RequestTracker {
  readonly #ports: AppPorts
  readonly #router: Router
  readonly #wheel: HashedTimerWheel
  readonly #queues = new Map<string, CallQueue>()
  #readyQueues: CallQueue[] = []
  #count = 0
  #bytes = 0
  #onDrained: (() => void) | null = null

  constructor(ports: AppPorts, router: Router) {
    this.#ports = ports
    this.#router = router
    this.#wheel = new HashedTimerWheel(ports.clock)
  }

  /** Queues a call, and resolves with the command's reply. */
  call({ type, id }: EntityAddress, original: Call, timeoutMs: number): Promise<unknown> {
    const { user, tracer } = this.#ports
    const scoped = user === undefined ? original : { ...original, id: userScopedCallId(original.id, user) }
    const call = withTraceparent(scoped, tracer?.activeTraceparent())
    const pending = this.#admit(callBytes(call), timeoutMs)
    if (pending.isDone) return pending.promise
    const name = `${type}/${id}`
    let queue = this.#queues.get(name)
    if (queue === undefined) {
      queue = { name, type, id, calls: [], attempt: 0 }
      this.#queues.set(name, queue)
      this.#sendSoon(queue)
    }
    // Calls that have timed out behind a request that hangs must not pile up.
    if (queue.calls.length > 2 * this.#count) queue.calls = queue.calls.filter((each) => !each.pending.isDone)
    queue.calls.push({ call, pending })
    return pending.promise
  }

  /** Sends an idempotent request. Its promise resolves with the value of the outcome, or with the reply to a poll. */
  query(request: HostRequest, timeoutMs: number | null): PendingRequest {
    const pending = this.#admit(requestBytes(request), timeoutMs)
    this.#attempt(request, pending, 0)
    return pending
  }

  /** Stops accepting requests, and resolves once the outstanding ones have finished. */
  async drain(): Promise<void> {
    await new Promise<void>((resolve) => {
      this.#onDrained = resolve
      if (this.#count === 0) resolve()
    })
    this.#wheel.close()
  }

  #admit(bytes: number, timeoutMs: number | null): PendingRequest {
    expectNoTransaction()
    const { clock, limits } = this.#ports
    const pending = new PendingRequest(bytes, this.#onRequestEnd)
    const isFull = limits.exceeds('callerCallsMax', this.#count + 1) || limits.exceeds('callerBytesMax', this.#bytes)
    this.#count++
    this.#bytes += bytes
    if (this.#onDrained !== null) pending.fail({ code: 'CANCELLED', message: 'the app is closed' })
    // A request without a timeout is a follow-up poll of a watcher that has been admitted already.
    else if (timeoutMs === null) return pending
    else if (isFull)
      pending.fail({ code: 'OVERLOADED', message: 'too many calls are in flight; await some before making more' })
    else this.#wheel.arm(pending, clock.monotonicMs() + timeoutMs)
    return pending
  }

  readonly #onRequestEnd = (pending: PendingRequest): void => {
    this.#wheel.disarm(pending)
    this.#bytes -= pending.bytes
    this.#count--
    if (this.#count === 0) this.#onDrained?.()
  }

  #attempt(request: HostRequest, pending: PendingRequest, attempt: number): void {
    if (pending.isDone) return
    this.#router.send(request, (reply) => {
      if (reply.type === 'outcomes') pending.settle(reply.outcomes[0]!)
      else if (reply.type !== 'failure') pending.resolve(reply)
      else if (!isRetryable(reply)) pending.fail(reply)
      else if (!pending.isDone) {
        pending.lastFailure = reply
        this.#retryLater(attempt, () => this.#attempt(request, pending, attempt + 1))
      }
    })
  }

  /** Sends in a microtask, so that callers that just got their replies can add their next calls to the same request. */
  #sendSoon(queue: CallQueue): void {
    this.#readyQueues.push(queue)
    if (this.#readyQueues.length > 1) return
    void Promise.resolve().then(() => {
      const queues = this.#readyQueues
      this.#readyQueues = []
      for (const each of queues) this.#send(each)
    })
  }

  #send(queue: CallQueue): void {
    const { limits } = this.#ports
    queue.calls = queue.calls.filter(({ pending }) => !pending.isDone)
    if (queue.calls.length === 0) return void this.#queues.delete(queue.name)
    const calls: Call[] = []
    const sent: PendingRequest[] = []
    let bytes = 0
    for (const { call, pending } of queue.calls) {
      if (limits.exceeds('requestCallsMax', calls.length + 1) || limits.exceeds('messageBytesTarget', bytes)) break
      pending.isSent = true
      calls.push(call)
      sent.push(pending)
      bytes += pending.bytes
    }
    const request = { op: 'calls', type: queue.type, id: queue.id, calls } as const
    const wasSent = this.#router.send(request, (reply) => this.#onReply(queue, sent, reply))
    if (!wasSent) for (const pending of sent) pending.isSent = false
  }

  #onReply(queue: CallQueue, sent: readonly PendingRequest[], reply: HostReply): void {
    for (const pending of sent) pending.isSent = false
    if (reply.type === 'outcomes') for (const [at, outcome] of reply.outcomes.entries()) sent[at]!.settle(outcome)
    if (reply.type === 'failure') {
      for (const pending of sent) {
        pending.mayHaveRun ||= reply.mayHaveRun === true
        pending.lastFailure = reply
        if (!isRetryable(reply)) pending.fail(reply)
      }
      if (isRetryable(reply)) {
        const attempt = queue.attempt++
        return this.#retryLater(attempt, () => this.#send(queue))
      }
    }
    queue.attempt = 0
    this.#sendSoon(queue)
  }

  #retryLater(attempt: number, action: () => void): void {
    this.#ports.clock.setTimer(backoffMs(this.#ports.random, attempt, BACKOFF), action)
  }
}

/** Also keeps the app's own timers and an in-process host from inheriting the async context of a transaction. */
export function expectNoTransaction(): void {
  expectOutsideTransaction('an entity, workflow or other part of an app', 'call it before or after the transaction')
}

function isRetryable({ code }: Failure): boolean {
  return errorCatalogue[code].retry === 'sdk'
}
