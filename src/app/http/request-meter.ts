/** Counts an HTTP request under its route. A request's path is never a label, because anybody can choose it. */

import type { Clock } from '../../common/base/ports.js'
import type { HostMetrics } from '../runtime/base/metrics.js'
import {
  type FailureCause,
  type Operation,
  type OperationOutcome,
  type OperationStats,
  OTHER,
} from '../runtime/base/operations.js'
import { outcomeOfStatus, requestCauseOf, requestOutcomeOf } from './errors.js'
import type { Transport } from './transport.js'

/** The methods that OpenTelemetry's conventions know. */
const METHODS = new Set(['CONNECT', 'DELETE', 'GET', 'HEAD', 'OPTIONS', 'PATCH', 'POST', 'PUT', 'TRACE'])

export interface MeteredRoute {
  readonly operation: Operation
  /** OpenTelemetry's `http.route`: the path with its placeholders, or empty if there is none. */
  readonly path: string
}

export const FETCH_ROUTE = withoutPath('fetch')
export const ASSETS_ROUTE = withoutPath('assets')
const NO_ROUTE = withoutPath(OTHER)
/** A preflight would otherwise count as a success of the route that it asks about. */
const PREFLIGHT: Operation = { kind: 'http', type: '', name: 'OPTIONS' }

export function meteredRoute(method: string, path: string, type = ''): MeteredRoute {
  return { operation: { kind: 'http', type, name: `${method} ${path}` }, path }
}

function withoutPath(name: string): MeteredRoute {
  return { operation: { kind: 'http', type: '', name }, path: '' }
}

interface MeterDeps {
  readonly clock: Clock
  readonly operations: OperationStats
  readonly metrics?: Pick<HostMetrics, 'onHttpResponse'> | undefined
}

/**
 * A request is counted when its response has ended, or its client has gone. An event stream may stay open for minutes, so
 * it is counted when it opens, and again only if it fails.
 */
export class RequestMeter {
  /** Set once the request has been routed. */
  route = NO_ROUTE
  readonly #deps: MeterDeps
  readonly #transport: Transport
  readonly #startedMs: number
  /** Set if an error has decided the outcome. It tells more than the status, which is 503 for an overload and for a fault. */
  #outcome: OperationOutcome | null = null
  #cause: FailureCause | undefined
  #phase: 'pending' | 'streaming' | 'closed' = 'pending'

  constructor(deps: MeterDeps, transport: Transport) {
    this.#deps = deps
    this.#transport = transport
    this.#startedMs = deps.clock.monotonicMs()
  }

  onError(error: unknown): void {
    if (this.#outcome !== null) return
    this.#outcome = requestOutcomeOf(error)
    // Whatever `fetch` throws has passed through the app's code.
    this.#cause = this.route === FETCH_ROUTE ? { error } : requestCauseOf(error)
  }

  /** The body of a response has thrown after the status was sent. */
  onBrokenBody(error: unknown): void {
    this.#cause = { error }
    this.#outcome = 'failed'
  }

  onStreamOpened(): void {
    if (this.#phase !== 'pending') return
    this.#phase = 'streaming'
    this.#count('ok', 200)
  }

  /** `writtenStatus` is null unless Holdfast has begun the response. */
  onClosed(writtenStatus: number | null): void {
    if (this.#phase === 'pending') {
      // A `node:http` handler writes the response itself.
      const { outgoing } = this.#transport
      const status = writtenStatus ?? (outgoing?.headersSent ? outgoing.statusCode : null)
      this.#count(this.#outcome ?? (status === null ? 'cancelled' : outcomeOfStatus(status)), status)
    } else if (this.#outcome === 'failed')
      this.#deps.operations.record(this.route.operation, 'failed', null, this.#cause)
    this.#phase = 'closed'
  }

  #count(outcome: OperationOutcome, status: number | null): void {
    const { clock, operations, metrics } = this.#deps
    const { method } = this.#transport
    const operation = method === 'OPTIONS' ? PREFLIGHT : this.route.operation
    operations.record(operation, outcome, clock.monotonicMs() - this.#startedMs, this.#cause)
    if (status !== null) metrics?.onHttpResponse(METHODS.has(method) ? method : OTHER, this.route.path, status)
  }
}
