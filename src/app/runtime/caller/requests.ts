/**
 * The sending side of all requests to the hosts that own entities. A *call* runs a command, and is deduplicated by its
 * id. A *query* is any request that is safe to repeat. A *poll* is a query that the host answers once it has news.
 */

import { expectOutsideTransaction } from '../../../client/transactions/callback-scope.js'
import { backoffMs } from '../../../common/base/backoff.js'
import { errorCatalogue, HoldfastError } from '../../../common/base/errors.js'
import { HashedTimerWheel, WheelTimer } from '../../../common/base/timer-wheel.js'
import { type Outcome, unwrapOutcome } from '../../model/entity/calls/outcome.js'
import { ThrottledError } from '../../model/entity/calls/visitor.js'
import type { Call } from '../../model/entity/machine.js'
import { decode, encode } from '../../model/entity/values/values.js'
import {
  callBytes,
  type EntityAddress,
  type Failure,
  type HostReply,
  type HostRequest,
  isLongPoll,
  requestBytes,
  SHED,
  shedError,
  userScopedCallId,
  type WaitRequest,
} from '../base/messages.js'
import type { AppPorts } from '../base/ports.js'
import { withTraceparent } from '../base/tracing.js'
import { BURST_MS } from '../base/work-queue.js'
import type { Router } from '../routing/router.js'

const BACKOFF = { initialMs: 4, maxMs: 250 }
const SHED_BACKOFF = { initialMs: 250, maxMs: 2_000, factor: 4 }
/** How long a cancellation is retried. A host closes a stalled connection much sooner, unless it is paused itself. */
const CANCELLATION_TIMEOUT_MS = 600_000
/** An entity is overloaded only after this many partial replies in a row. One slow handler or pause causes fewer. */
const PARTIAL_REPLIES_MAX = 5
/** No entity has this command, so a host of any release commits a failure under the id of the call. */
const CANCELLATION = { name: ':cancel', args: new Uint8Array(encode([])) }

/** The outstanding requests of one kind. */
interface Tally {
  count: number
  bytes: number
}

/** Tracks one call or query across all its attempts, until it completes or times out. */
export class PendingRequest extends WheelTimer {
  isDone = false
  /** Whether an attempt of this call is in flight. */
  isSent = false
  /** Whether an earlier attempt failed in a way that leaves its outcome unknown. */
  mayHaveRun = false
  /** Whether the user may have made the same call before. A host sheds a call without looking that up. */
  mayBeRetry = false
  /** Whether a host that sheds this call fails it, although it is not a visitor's own. */
  failsIfShed = false
  /** Whether an attempt of this query is in flight. */
  isPolling = false
  /** Why the last attempt failed. It is reported if the request times out. */
  lastFailure: Failure | null = null
  /** Called if the request fails with `OUTCOME_UNKNOWN`. */
  onUnknownOutcome: (() => void) | null = null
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
      // Throttling and a mismatch of schemas are not committed under the call's id. An earlier attempt that is still on
      // its way may therefore run, and `fail` reports that the outcome is unknown.
      const isUncommitted =
        error instanceof ThrottledError || (error instanceof HoldfastError && error.code === 'UNAVAILABLE')
      if (isUncommitted && this.mayHaveRun) this.fail(error)
      else if (this.#end()) this.#reject(error)
    }
  }

  fail({ code, message, isShed }: Pick<Failure, 'code' | 'message' | 'isShed'>): void {
    if (!this.#end()) return
    if (this.isSent || this.mayHaveRun) {
      this.#reject(new HoldfastError('OUTCOME_UNKNOWN', `the call may have run, or may still run: ${message}`))
      this.onUnknownOutcome?.()
    } else if (isShed) this.#reject(Object.assign(shedError(), { mayHaveBeenApplied: this.mayBeRetry }))
    else this.#reject(new HoldfastError(code, message, { mayHaveBeenApplied: false }))
  }

  #end(): boolean {
    if (this.isDone) return false
    this.isDone = true
    this.#onEnd(this)
    return true
  }
}

/** A place in the order of an entity's calls. A call of unknown outcome leaves its place to its cancellation. */
interface QueuedCall {
  call: Call
  pending: PendingRequest
  readonly sinceMs: number
  readonly hold: Hold | undefined
}

/** Keeps calls and queries back until the watches of their entity that were called before them have their position. */
interface Hold {
  isReleased: boolean
  readonly released: Promise<void>
}

/** The outstanding calls to one entity, oldest first. */
interface CallQueue extends EntityAddress {
  readonly name: string
  calls: QueuedCall[]
  /** The cancellations among the calls. Null until there has been one. */
  cancellations: Set<PendingRequest> | null
  attempt: number
  /** How many replies in a row have left calls unanswered for lack of time. */
  partialReplies: number
  /** Ends the wait for the retry budget, if there is one. A visitor's call must not wait behind the app's own. */
  retryNow?: () => void
}

/**
 * Sends a process's calls and queries, and handles their limits, timeouts and retries.
 *
 * Calls to one entity stay in order because at most one request per entity is in flight, and each request starts with
 * the oldest outstanding call. Calls made in the meantime are batched into the next request. The one exception is
 * the start of a run, which overtakes the calls that wait for that run to exist.
 *
 * A call that has timed out may still be on its way, in a stalled connection or a paused host. So that it cannot run
 * after later calls, it is replaced by a *cancellation*: a call with the same id that always fails. The host
 * deduplicates whichever of the two comes second. Queries wait for it too, so what they return is final.
 */
export class RequestTracker {
  readonly #ports: AppPorts
  readonly #router: Router
  readonly #wheel: HashedTimerWheel
  readonly #queues = new Map<string, CallQueue>()
  /** The latest hold on each entity, until it is released. It includes the earlier ones. */
  readonly #holds = new Map<string, Hold>()
  readonly #shedRetries = new Set<() => void>()
  #readyQueues: CallQueue[] = []
  /** Each kind has limits of its own. Polls and waits may last for days, and must leave room for the calls that end them. */
  readonly #calls: Tally = { count: 0, bytes: 0 }
  readonly #polls: Tally = { count: 0, bytes: 0 }
  readonly #waits: Tally = { count: 0, bytes: 0 }
  #onDrained: (() => void) | null = null

  constructor(ports: AppPorts, router: Router) {
    this.#ports = ports
    this.#router = router
    this.#wheel = new HashedTimerWheel(ports.clock)
  }

  /** Queues a call, and resolves with the command's reply. */
  call(
    { type, id }: EntityAddress,
    original: Call,
    timeoutMs: number,
    { cancelsIfUnknown = false, mayBeRetry = false, failsIfShed = false } = {},
  ): Promise<unknown> {
    const { user, tracer } = this.#ports
    const scoped = user === undefined ? original : { ...original, id: userScopedCallId(original.id, user) }
    const call = withTraceparent(scoped, tracer?.activeTraceparent())
    const pending = this.#admit(this.#calls, callBytes(call), timeoutMs)
    if (pending.isDone) return pending.promise
    // For a visitor's call, the transport knows better.
    pending.mayBeRetry = mayBeRetry && call.visitor === undefined
    pending.failsIfShed = failsIfShed
    const name = `${type}/${id}`
    let queue = this.#queues.get(name)
    if (queue === undefined) {
      queue = { name, type, id, calls: [], cancellations: null, attempt: 0, partialReplies: 0 }
      this.#queues.set(name, queue)
      this.#sendSoon(queue)
    }
    // Calls that have timed out behind a request that hangs must not pile up. The sum is an upper bound of the entries
    // that are still needed, so this filters only when it removes at least half.
    if (queue.calls.length > 2 * (this.#count + (queue.cancellations?.size ?? 0)))
      queue.calls = queue.calls.filter((each) => !each.pending.isDone)
    const queued = { call, pending, sinceMs: this.#ports.clock.monotonicMs(), hold: this.#holds.get(name) }
    queue.calls.push(queued)
    if (cancelsIfUnknown) pending.onUnknownOutcome = () => this.#cancel(queue, queued)
    if (call.visitor !== undefined) queue.retryNow?.()
    return pending.promise
  }

  /** Sends an idempotent request. Its promise resolves with the value of the outcome, or with the reply to a poll. */
  query(request: HostRequest, timeoutMs: number | null): PendingRequest {
    const pending = this.#admit(isLongPoll(request) ? this.#polls : this.#calls, requestBytes(request), timeoutMs)
    const readsState = request.op === 'state' || (request.op === 'query' && !request.isStale)
    const cancellations = readsState ? this.#queues.get(`${request.type}/${request.id}`)?.cancellations : null
    const hold = readsState && this.#holds.size > 0 ? this.#holds.get(`${request.type}/${request.id}`) : undefined
    const awaited = cancellations ? [...cancellations] : []
    if (hold === undefined) this.#attemptAfter(awaited, request, pending, 0)
    else void hold.released.then(() => this.#attemptAfter(awaited, request, pending, 0))
    return pending
  }

  /**
   * Makes later calls and queries of an entity wait until a watch has learned its position, or has failed to. Otherwise
   * it could begin after such a call, or after a commit that such a query has not seen.
   */
  holdUntil({ type, id }: EntityAddress, position: PendingRequest): void {
    const name = `${type}/${id}`
    const released = Promise.allSettled([this.#holds.get(name)?.released, position.promise]).then(() => {
      hold.isReleased = true
      if (this.#holds.get(name) === hold) this.#holds.delete(name)
    })
    const hold: Hold = { isReleased: false, released }
    this.#holds.set(name, hold)
  }

  /** Like `query`, for a wait that may have no timeout. */
  wait(request: WaitRequest, timeoutMs: number | null): PendingRequest {
    expectNoTransaction()
    if (this.#ports.limits.exceeds('watchersMax', this.#waits.count + 1)) {
      const message = `this process already has ${this.#waits.count} waits for runs; await fewer at once. The run continues`
      throw new HoldfastError('OVERLOADED', message, { mayHaveBeenApplied: false })
    }
    const pending = this.#admit(this.#waits, requestBytes(request), timeoutMs)
    this.#attempt(request, pending, 0)
    return pending
  }

  /** Sends a request once, and ignores the reply. */
  notify(request: HostRequest): void {
    this.#router.send(request, () => {})
  }

  /** Stops accepting requests, and resolves once the outstanding ones have finished. */
  async drain(): Promise<void> {
    await new Promise<void>((resolve) => {
      this.#onDrained = resolve
      if (this.#count === 0) resolve()
    })
    for (const { cancellations } of this.#queues.values()) {
      for (const cancellation of cancellations ?? []) cancellation.resolve(undefined)
    }
    this.#wheel.close()
  }

  /**
   * Counts a new request and starts its timeout. If the app is closed or overloaded, the request has already failed.
   */
  #admit(tally: Tally, bytes: number, timeoutMs: number | null): PendingRequest {
    expectNoTransaction()
    const { clock, limits } = this.#ports
    const pending: PendingRequest = new PendingRequest(bytes, () => this.#onRequestEnd(tally, pending))
    const isFull = limits.exceeds('callerCallsMax', tally.count + 1) || limits.exceeds('callerBytesMax', tally.bytes)
    tally.count++
    tally.bytes += bytes
    if (this.#onDrained !== null) pending.fail({ code: 'CANCELLED', message: 'the app is closed' })
    // A request without a timeout is a follow-up poll of a watcher that has been admitted already.
    else if (timeoutMs === null) return pending
    else if (isFull)
      pending.fail({ code: 'OVERLOADED', message: 'too many calls are in flight; await some before making more' })
    else this.#wheel.arm(pending, clock.monotonicMs() + timeoutMs)
    return pending
  }

  get #count(): number {
    return this.#calls.count + this.#polls.count + this.#waits.count
  }

  #onRequestEnd(tally: Tally, pending: PendingRequest): void {
    this.#wheel.disarm(pending)
    tally.bytes -= pending.bytes
    tally.count--
    if (this.#count === 0) this.#onDrained?.()
  }

  /**
   * Puts a cancellation in the place of a call of unknown outcome. If the call is still in flight, its reply may show
   * that no attempt can run any more. The cancellation then need not be sent.
   */
  #cancel(queue: CallQueue, queued: QueuedCall): void {
    // A cancellation must not be throttled.
    const { visitor: _visitor, ...call } = { ...queued.call, ...CANCELLATION }
    const cancellation = new PendingRequest(callBytes(call), () => {
      this.#wheel.disarm(cancellation)
      queue.cancellations!.delete(cancellation)
    })
    cancellation.promise.catch(() => {})
    cancellation.mayHaveRun = queued.pending.mayHaveRun
    this.#wheel.arm(cancellation, this.#ports.clock.monotonicMs() + CANCELLATION_TIMEOUT_MS)
    queue.cancellations ??= new Set()
    queue.cancellations.add(cancellation)
    queued.call = call
    queued.pending = cancellation
  }

  /**
   * Sends a query once the cancellations have ended. It checks them periodically, because a callback on their promises
   * would keep each query in memory that times out during an outage.
   */
  #attemptAfter(
    cancellations: readonly PendingRequest[],
    request: HostRequest,
    pending: PendingRequest,
    polls: number,
  ): void {
    const open = cancellations.find(({ isDone }) => !isDone)
    if (open === undefined || pending.isDone) return this.#attempt(request, pending, 0)
    pending.lastFailure = open.lastFailure
    this.#retryLater(polls, () => this.#attemptAfter(cancellations, request, pending, polls + 1))
  }

  #attempt(request: HostRequest, pending: PendingRequest, attempt: number): void {
    if (pending.isDone) return
    pending.isPolling = true
    this.#router.send(request, (reply) => {
      pending.isPolling = false
      if (reply.type === 'outcomes') this.#earnRetries()
      if (reply.type === 'outcomes') pending.settle(reply.outcomes[0]!)
      else if (reply.type !== 'failure') pending.resolve(reply)
      else if (!isRetryable(reply, 'visitor' in request)) pending.fail(reply)
      else if (!pending.isDone) {
        pending.lastFailure = reply
        const retry = () => this.#attempt(request, pending, attempt + 1)
        if (reply.isShed) this.#retryWithinBudget(attempt, retry)
        else this.#retryLater(attempt, retry)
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
    const { hold } = queue.calls[0]!
    if (hold?.isReleased === false) return void hold.released.then(() => this.#send(queue))
    const calls: Call[] = []
    const sent: QueuedCall[] = []
    let bytes = 0
    for (const queued of queue.calls) {
      const { call, pending } = queued
      if (queued.hold?.isReleased === false) break
      if (limits.exceeds('requestCallsMax', calls.length + 1) || limits.exceeds('messageBytesTarget', bytes)) break
      pending.isSent = true
      calls.push(call)
      sent.push(queued)
      bytes += pending.bytes
    }
    const request = { op: 'calls', type: queue.type, id: queue.id, calls } as const
    const attempted = sent.map(({ pending }) => pending)
    const wasSent = this.#router.send(request, (reply) => this.#onReply(queue, sent, attempted, reply))
    if (!wasSent) for (const { pending } of sent) pending.isSent = false
  }

  /**
   * `attempted` is what `sent` held when it was sent. The answer to a call must not settle a cancellation that has
   * replaced it since: a refusal commits nothing, so an earlier attempt could still run.
   */
  #onReply(
    queue: CallQueue,
    sent: readonly QueuedCall[],
    attempted: readonly PendingRequest[],
    reply: HostReply,
  ): void {
    for (const { pending } of sent) pending.isSent = false
    if (reply.type === 'outcomes') {
      for (const [at, outcome] of reply.outcomes.entries()) attempted[at]!.settle(outcome)
      this.#earnRetries()
    }
    queue.partialReplies = reply.type === 'outcomes' && reply.isOutOfTime ? queue.partialReplies + 1 : 0
    if (queue.partialReplies > PARTIAL_REPLIES_MAX) this.#shedOverdue(queue)
    // With `failsFirstCall`, the failure concerns only that call, and the others are sent again at once.
    const failsFirstCall = reply.type === 'failure' && reply.failsFirstCall === true
    if (failsFirstCall) attempted[0]!.fail(reply)
    else if (reply.type === 'failure') {
      for (const { call, pending } of sent) {
        pending.mayHaveRun ||= reply.mayHaveRun === true
        pending.lastFailure = reply
        if (!isRetryable(reply, call.visitor !== undefined || pending.failsIfShed)) pending.fail(reply)
      }
    }
    // A call needs no cancellation if it turns out that none of its attempts can have run.
    for (const cancellation of queue.cancellations ?? []) if (!cancellation.mayHaveRun) cancellation.resolve(undefined)
    const hasMovedStart = reply.type === 'failure' && reply.awaitsStart === true && maybeMoveStartToFront(queue)
    if (reply.type === 'failure' && isRetryable(reply) && !failsFirstCall && !hasMovedStart) {
      const attempt = queue.attempt++
      const retry = () => this.#send(queue)
      const hasVisitor = queue.calls.some(({ call, pending }) => call.visitor !== undefined && !pending.isDone)
      if (reply.isShed && !hasVisitor) queue.retryNow = this.#retryWithinBudget(attempt, retry)
      else this.#retryLater(attempt, retry)
      return
    }
    queue.attempt = 0
    this.#sendSoon(queue)
  }

  /** The calls to one busy entity wait here, where its host's scheduler cannot see them. */
  #shedOverdue({ type, calls }: CallQueue): void {
    const nowMs = this.#ports.clock.monotonicMs()
    for (const { call, pending, sinceMs } of calls) {
      const waitMs = Math.round(nowMs - sinceMs)
      if (call.visitor === undefined || pending.mayHaveRun || pending.isDone || waitMs <= BURST_MS) continue
      this.#ports.scheduler.recordRefusal({ queue: `calls to one ${type}`, waitMs })
      pending.fail(SHED)
    }
  }

  /** A request that a host has shed is retried once an answer has earned that, and otherwise after a long backoff. */
  #retryWithinBudget(attempt: number, action: () => void): () => void {
    const retry = () => {
      if (!this.#shedRetries.has(retry)) return
      cancelBackoff()
      this.#shedRetries.delete(retry)
      // A host in this process can answer synchronously, which would nest one retry in another.
      void Promise.resolve().then(action)
    }
    const cancelBackoff = this.#ports.clock.setTimer(backoffMs(this.#ports.random, attempt, SHED_BACKOFF), retry)
    this.#shedRetries.add(retry)
    return retry
  }

  /** Each answer earns two retries, as in TCP's slow start, so that a burst soon keeps the host busy again. */
  #earnRetries(): void {
    const [first, second] = this.#shedRetries
    first?.()
    second?.()
  }

  #retryLater(attempt: number, action: () => void): void {
    this.#ports.clock.setTimer(backoffMs(this.#ports.random, attempt, BACKOFF), action)
  }
}

/**
 * Throws inside the callback of a store transaction, which may run several times, and so would repeat the request. This
 * also keeps the app's own timers, and a host in the same process, from inheriting the transaction's async context.
 */
export function expectNoTransaction(): void {
  expectOutsideTransaction('an entity, workflow or other part of an app', 'call it before or after the transaction')
}

/** Lets the first start in a run's queue overtake the calls that wait for it. Returns whether there was one. */
function maybeMoveStartToFront({ calls }: CallQueue): boolean {
  const at = calls.findIndex(({ call, pending }) => call.name === 'start' && !pending.isDone)
  if (at <= 0) return false
  calls.unshift(...calls.splice(at, 1))
  return true
}

/** A visitor's own client decides whether to retry what a host has shed. Retries at two levels would multiply. */
function isRetryable({ code, isShed }: Failure, isForVisitor = false): boolean {
  if (isShed && isForVisitor) return false
  return errorCatalogue[code].retry === 'sdk'
}
