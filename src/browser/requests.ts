import { type BackoffPolicy, backoffMs } from '../common/base/backoff.js'
import { Connection } from './connection.js'
import { ClientError, clientError } from './errors.js'
import { BACKOFF, type ClientPorts } from './ports.js'
import { MESSAGE_LENGTH_MAX, type RequestFields, type Response, type Update, type WireError } from './protocol.js'
import type { ClientOptions } from './types.js'
import { fromJson } from './values.js'

/** The changes to one entity that may be in flight at once. */
const PIPELINE_MAX = 64
/** Room in a message for the fields that are added to each attempt. */
const ENVELOPE_LENGTH = 200
/** A watch that is denied asks again about as often as the server checks one that is allowed. */
const DENIED_BACKOFF = { initialMs: 250, maxMs: 5_000 }
/**
 * The retries of requests that an overloaded app has shed, as in gRPC's retry throttling. Each costs one token, and each
 * reply earns a part of one. So retries add at most a tenth to the load.
 */
const RETRY_BUDGET = { tokensMax: 2, tokensPerReply: 0.1 }
/** A request without a timeout, such as a watch, cannot give up, and so waits longer once the budget is used up. */
const SHED_BACKOFF = { initialMs: 2_000, maxMs: 8_000 }
/** A browser does not tell a page why a handshake has failed. */
const NO_SOCKET =
  'no socket could be opened; the server may be down, overloaded or lack api.attach, or a proxy may drop upgrades'

/** A request, with the callbacks for its responses. They must not run a page's code synchronously. */
export interface RequestSpec {
  /** Called for each attempt. */
  fields(): RequestFields
  /** A change gets an idempotency key, and stays in order with the other changes to its entity or run. */
  readonly isWrite?: boolean
  /** Without it, the request is retried until it ends. */
  readonly timeoutMs?: number
  onReply(value: unknown): void
  onError(error: ClientError): void
  /** `isFirst` marks the first update of an attempt. */
  onUpdate?(update: Update, isFirst: boolean): void
  /** The watch goes on, but its view has no value for now. A request that has this callback also outlasts a denial. */
  onViewError?(error: ClientError): void
  /** An attempt has ended, and another will follow. A request that has this callback also outlasts a refused login. */
  onInterrupted?(error?: ClientError): void
}

interface Pending {
  readonly spec: RequestSpec
  /** The changes to one entity or run, oldest first. Any other request is alone in its queue. */
  readonly queue: Pending[]
  readonly queueName: unknown
  /** The number of the attempt in flight. */
  n?: number | undefined
  key?: string
  /** Whom a change was made as. Keys are deduplicated per caller, so it must not be sent as anybody else. */
  caller: string | null | undefined
  /** Whether an attempt has ended without saying that it changed nothing. */
  mayHaveRun?: boolean
  hasUpdate?: boolean
  /** Set once its predecessor has failed. Otherwise each failure in a long queue would resend the whole rest. */
  mustBeFirst?: boolean
  failures: number
  lastError?: ClientError
  cancelBackoff?: (() => void) | undefined
  cancelTimeout?: () => void
}

/** Sends requests, and sends them again after a transient error and on each new socket. */
export class Requests {
  readonly connection: Connection
  readonly #ports: ClientPorts
  readonly #queues = new Map<unknown, Pending[]>()
  readonly #inFlight = new Map<number, Pending>()
  /** The watches that the new socket of a move has yet to answer. */
  readonly #moving = new Set<Pending>()
  #nextNumber = 1
  #retryTokens = RETRY_BUDGET.tokensMax

  constructor(ports: ClientPorts, getToken: ClientOptions['token']) {
    this.#ports = ports
    this.connection = new Connection(ports, getToken, {
      hasRequests: () => this.#queues.size > 0,
      onDetached: (isMove) => this.#onDetached(isMove),
      onAttached: () => this.#onAttached(),
      onResponse: (response) => this.#onResponse(response),
      onRefused: (error) => this.#onRefused(error),
    })
  }

  /**
   * Starts a request, and returns a function that ends it without any further callback.
   *
   * @throws ClientError `CANCELLED` if the client is closed, or `TOO_LARGE`.
   */
  add(spec: RequestSpec): () => void {
    const { connection } = this
    const fields = spec.fields()
    if (connection.status === 'closed') throw closedError()
    if (JSON.stringify(fields).length + ENVELOPE_LENGTH > MESSAGE_LENGTH_MAX)
      throw clientError('TOO_LARGE', `the request exceeds ${MESSAGE_LENGTH_MAX} characters; send less at once`)
    const queueName = spec.isWrite && fields.id !== undefined ? `${fields.type}/${fields.id}` : spec
    const queue = this.#queues.get(queueName) ?? []
    const pending: Pending = { spec, queue, queueName, caller: connection.caller, failures: 0 }
    this.#queues.set(queueName, queue)
    queue.push(pending)
    if (spec.timeoutMs !== undefined) {
      pending.cancelTimeout = this.#ports.clock.setTimer(spec.timeoutMs, () => {
        const problem = connection.link === null ? NO_SOCKET : 'the server did not answer in time'
        this.#fail(pending, pending.lastError ?? clientError('DEADLINE_EXCEEDED', problem))
      })
    }
    connection.demand()
    this.#send(queue)
    return () => this.#remove(pending)
  }

  /** Tells the server that the body of an open request has changed. Any later attempt reads the new one anyway. */
  sendBody(spec: RequestSpec, body = spec.fields().body): void {
    const n = this.#queues.get(spec)?.[0]?.n
    if (n !== undefined) this.connection.link?.send({ op: 'set', n, body })
  }

  close(): void {
    this.connection.close()
    for (const pending of this.#all()) this.#fail(pending, closedError())
  }

  #all(): Pending[] {
    return [...this.#queues.values()].flat()
  }

  /** Sends what is due in a queue. Each change names its predecessor, so that the server can keep their order. */
  #send(queue: readonly Pending[]): void {
    const { link, caller } = this.connection
    if (link === null) return
    let after: number | undefined
    for (const pending of queue.slice(0, PIPELINE_MAX)) {
      if (pending.n === undefined) {
        if (pending.cancelBackoff !== undefined || (pending.mustBeFirst && after !== undefined)) return
        if (this.#isForeign(pending)) return
        if (pending.spec.isWrite) pending.key ??= `${this.#randomText()}@${link.nowMs()}`
        pending.n = this.#nextNumber++
        pending.caller = caller
        pending.hasUpdate = false
        this.#inFlight.set(pending.n, pending)
        // The number comes first, so that the server can refuse a request without parsing it.
        link.send({ n: pending.n, ...pending.spec.fields(), key: pending.key, after })
      }
      after = pending.n
    }
  }

  #isForeign({ spec, caller }: Pending): boolean {
    return spec.isWrite === true && caller !== undefined && caller !== this.connection.caller
  }

  #randomText(): string {
    return Array.from({ length: 4 }, () => Math.floor(this.#ports.random.next() * 2 ** 32).toString(36)).join('-')
  }

  #onDetached(isMove: boolean): void {
    this.#moving.clear()
    for (const pending of this.#inFlight.values()) {
      pending.n = undefined
      pending.mayHaveRun = true
      if (pending.spec.onInterrupted === undefined) continue
      if (isMove) this.#moving.add(pending)
      else pending.spec.onInterrupted()
    }
    this.#inFlight.clear()
  }

  #onAttached(): void {
    for (const pending of this.#all()) {
      pending.cancelBackoff?.()
      pending.cancelBackoff = undefined
      if (this.#isForeign(pending)) this.#fail(pending, clientError('UNAUTHENTICATED', 'the login has changed'))
    }
    for (const queue of this.#queues.values()) this.#send(queue)
    if (this.#moving.size === 0) this.connection.finishMove()
  }

  #onRefused(error: ClientError): void {
    for (const pending of this.#all()) {
      if (pending.spec.onInterrupted === undefined) this.#fail(pending, error)
      else pending.spec.onInterrupted(error)
    }
  }

  #onResponse(response: Response): void {
    const pending = this.#inFlight.get(response.n)
    if (pending === undefined) return
    this.#markMoved(pending)
    if (response.op === 'update' && response.error !== undefined) {
      pending.hasUpdate = false
      pending.spec.onViewError?.(errorOf(response.error))
      return
    }
    if (response.op === 'update') {
      const isFirst = !pending.hasUpdate
      pending.hasUpdate = true
      pending.failures = 0
      pending.spec.onUpdate?.({ ...response, body: fromJson(response.body) }, isFirst)
      return
    }
    this.#inFlight.delete(response.n)
    pending.n = undefined
    if (response.op === 'error') return this.#onError(pending, response.error)
    this.#retryTokens = Math.min(RETRY_BUDGET.tokensMax, this.#retryTokens + RETRY_BUDGET.tokensPerReply)
    this.#remove(pending)
    pending.spec.onReply(fromJson(response.body))
  }

  #onError(pending: Pending, wire: WireError): void {
    const error = errorOf(wire)
    if (wire.isOutcome) pending.mayHaveRun = false
    if (wire.mayHaveBeenApplied) pending.mayHaveRun = true
    const isDenied = wire.code === 'PERMISSION_DENIED' || wire.code === 'UNAUTHENTICATED'
    // Only the end of the socket's login makes a denial worth another try.
    if (isDenied && wire.isRetryable) this.connection.endCaller(error)
    if (isDenied && pending.spec.onInterrupted !== undefined && this.connection.awaitsLogin) {
      // The request stays in its queue, so the next socket sends it again.
      const report = pending.spec.onViewError ?? pending.spec.onInterrupted
      return report(error)
    }
    // Nothing tells a page that it has been granted access, so its watches keep asking.
    if (wire.code === 'PERMISSION_DENIED' && !wire.isRetryable && pending.spec.onViewError !== undefined) {
      this.#sendLater(pending, DENIED_BACKOFF)
      return pending.spec.onViewError(error)
    }
    if (!wire.isRetryable) return this.#fail(pending, error)
    if (wire.code === 'OUT_OF_ORDER') {
      pending.mustBeFirst = true
      return this.#send(pending.queue)
    }
    const isOverBudget = wire.isShed && this.#retryTokens < 1
    if (isOverBudget && pending.spec.timeoutMs !== undefined) return this.#fail(pending, error)
    if (wire.isShed && !isOverBudget) this.#retryTokens--
    pending.lastError = error
    this.#sendLater(pending, isOverBudget ? SHED_BACKOFF : BACKOFF)
    pending.spec.onInterrupted?.(error)
  }

  #sendLater(pending: Pending, backoff: BackoffPolicy): void {
    pending.cancelBackoff = this.#ports.clock.setTimer(backoffMs(this.#ports.random, pending.failures, backoff), () => {
      pending.cancelBackoff = undefined
      this.#send(pending.queue)
    })
    pending.failures++
  }

  /** An error describes only the last attempt of a change, so it is not passed on if another may have run. */
  #fail(pending: Pending, error: ClientError): void {
    const { spec, mayHaveRun, n } = pending
    const isUnknown = spec.isWrite && (mayHaveRun || n !== undefined) && !error.mayHaveBeenApplied
    this.#remove(pending)
    spec.onError(isUnknown ? clientError('OUTCOME_UNKNOWN', `the request may have run: ${error.message}`) : error)
  }

  #remove(pending: Pending): void {
    const { queue, n } = pending
    const at = queue.indexOf(pending)
    if (at < 0) return
    queue.splice(at, 1)
    if (queue.length === 0) this.#queues.delete(pending.queueName)
    pending.cancelBackoff?.()
    pending.cancelTimeout?.()
    this.#markMoved(pending)
    if (n !== undefined) {
      this.#inFlight.delete(n)
      this.connection.link?.send({ op: 'end', n })
    }
    this.#send(queue)
  }

  #markMoved(pending: Pending): void {
    if (this.#moving.delete(pending) && this.#moving.size === 0) this.connection.finishMove()
  }
}

function errorOf(wire: WireError): ClientError {
  return new ClientError({ ...wire, details: fromJson(wire.details) })
}

function closedError(): ClientError {
  return clientError('CANCELLED', 'the client is closed')
}
