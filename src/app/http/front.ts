import { once } from 'node:events'
import { createServer, type IncomingMessage, type Server, type ServerResponse } from 'node:http'
import type { AddressInfo } from 'node:net'
import { ANONYMOUS } from '../../common/access/policy.js'
import { ANYBODY, type Principal } from '../../common/access/principal.js'
import { formatArgument, invalidArgument } from '../../common/base/arguments.js'
import { HoldfastError } from '../../common/base/errors.js'
import type { Clock, Logger } from '../../common/base/ports.js'
import { valueToJson } from '../../client/data/value-json.js'
import { expectCaller, RESERVED_NAMES } from '../entity/definition.js'
import { messageOf, RejectedError } from '../entity/outcome.js'
import type { App } from '../host/types.js'
import type { TlsAcceptor } from '../../common/security/acceptor.js'
import { CHALLENGE, withTls } from '../../common/security/http.js'
import { formatAddress, type HostPort, isLoopback, parseAddress } from '../../common/process/addresses.js'
import { failStream, sendStream } from './event-stream.js'
import { Exchange, type Shared } from './exchange.js'
import type { FrontGuard } from './guard.js'
import type { FrontLimits } from './limits.js'
import { HttpError, isPrivate, problemOf } from './problems.js'
import { argumentsIn, lastEventId, type Route, refuseForeign, routeOf, wantsStream } from './request.js'

export interface HttpOptions {
  /**
   * host:port at which all commands and views of the app are served, as `POST /kind/id/command` and
   * `GET /kind/id/view`. Port 0: a free one. Default: no HTTP. With `certs` in `connect` it is HTTPS, and requests need
   * rights (docs/guides/security.md); without, it must be on loopback.
   */
  readonly http?: string | undefined
  /**
   * Who makes a request, by its headers or URL: `turn.caller` of commands, and the first argument of views. A name
   * without "/", or null for nobody. To answer 403, throw `Refused`. Default: the user of the cluster, if there is one.
   */
  readonly authenticate?: ((request: IncomingMessage) => string | null | Promise<string | null>) | undefined
  /** Answers the requests for all other paths, such as your pages. An Express app will do. Default: 404. */
  readonly fallback?: ((request: IncomingMessage, response: ServerResponse) => unknown) | undefined
}

export interface FrontPorts {
  readonly app: App
  /** Default: the cluster has no TLS, and anybody may call. */
  readonly guard?: FrontGuard | null
  readonly clock: Clock
  readonly logger: Logger
  readonly limits: FrontLimits
}

/** Where to listen; null: nowhere. */
export function frontAddress({ http, authenticate, fallback }: HttpOptions, hasTls = false): HostPort | null {
  if (http === undefined) {
    if (authenticate === undefined && fallback === undefined) return null
    throw invalidArgument('http', http, 'host:port, without which caller and fallback have no effect')
  }
  const address = parseAddress('http', http)
  if (hasTls || isLoopback(address.host)) return address
  const problem = `http ${http} is outside loopback, and connections are neither encrypted nor authenticated`
  throw new HoldfastError('PERMISSION_DENIED', `${problem}; use 127.0.0.1, or connect with certs`)
}

/** The commands and views of an app over HTTP. */
export class Front {
  readonly #ports: FrontPorts
  readonly #options: HttpOptions
  readonly #shared: Shared
  readonly #server: Server
  readonly #secured: TlsAcceptor | null
  readonly #open = new Set<Exchange>()

  constructor(ports: FrontPorts, options: HttpOptions) {
    const { app, clock, limits } = ports
    const timeouts = { requestTimeout: limits.stallMs, connectionsCheckingInterval: limits.stallMs / 10 }
    this.#ports = ports
    this.#options = options
    this.#shared = { clock, limits, heldBytes: 0, nowMs: () => app.nowMs() }
    this.#server = createServer(timeouts, (request, response) => {
      void this.#attend(new Exchange(this.#shared, request, response))
    })
    this.#secured = withTls(this.#server, ports.guard?.tls)
    this.#server.maxConnections = limits.connectionsMax
  }

  /** Resolves with its URL. */
  async listen({ host, port }: HostPort): Promise<string> {
    await once(this.#server.listen(port, host), 'listening').catch((cause: unknown) => {
      throw new HoldfastError('UNAVAILABLE', `http: ${messageOf(cause)}; choose another address`, { cause })
    })
    this.#server.on('error', (error) => this.#log(error))
    return `${this.#secured ? 'https' : 'http'}://${formatAddress({ host, port: (this.#server.address() as AddressInfo).port })}`
  }

  /** Ends streams, and waits up to `stallMs` for the answers to open requests. */
  async close(): Promise<void> {
    const server = this.#server
    const cancel = this.#ports.clock.setTimer(this.#ports.limits.stallMs, () => server.closeAllConnections())
    server.close()
    this.#secured?.close()
    for (const exchange of this.#open) exchange.interrupt()
    for (const exchange of this.#open) await exchange.closed
    cancel()
    server.closeAllConnections()
  }

  async #attend(exchange: Exchange): Promise<void> {
    this.#open.add(exchange)
    if (!this.#server.listening) exchange.interrupt()
    await this.#serve(exchange).catch((error: unknown) => this.#fail(exchange, error))
    await exchange.closed
    exchange.release()
    this.#open.delete(exchange)
  }

  async #serve(exchange: Exchange): Promise<void> {
    const { request, response } = exchange
    refuseForeign(request)
    exchange.admit()
    const route = routeOf(request)
    if (route === null) return this.#fallBack(exchange)
    if (request.method === 'POST') return this.#call(exchange, route)
    if (request.method === 'GET' || request.method === 'HEAD') return this.#view(exchange, route)
    response.setHeader('Allow', 'GET, HEAD, POST')
    throw new HttpError(405, 'INVALID_ARGUMENT', 'expected POST for a command, or GET for a view')
  }

  async #fallBack({ request, response }: Exchange): Promise<void> {
    const { fallback } = this.#options
    if (fallback === undefined) {
      throw new HttpError(404, 'INVALID_ARGUMENT', 'expected POST /kind/id/command, or GET /kind/id/view')
    }
    try {
      await fallback(request, response)
    } catch (error) {
      if (!response.headersSent) throw error
      this.#log(error)
      response.destroy()
    }
  }

  async #call(exchange: Exchange, route: Route): Promise<void> {
    const { kind, id, name } = route
    const { guard } = this.#ports
    // These are methods of the handle: `at` would give away the whole state.
    if (RESERVED_NAMES.includes(name)) {
      throw new HoldfastError('INVALID_ARGUMENT', `no entity has a command ${formatArgument(name)}`)
    }
    // Before the body, which costs memory, and after it, as it may be held back.
    if (guard) await guard.admit(exchange.request, kind)
    const args = argumentsIn('the body', await exchange.readBody())
    const principal = await guard?.admit(exchange.request, kind)
    const caller = await this.#callerOf(exchange, principal)
    const idempotencyKey = exchange.request.headers['idempotency-key'] as string | undefined
    const handle = this.#ports.app.entity(kind, id).withOptions({ idempotencyKey })
    const call = () => (caller === null ? handle : handle.as(caller))[name]!(...args)
    const reply = await (guard?.audited(principal!, route, call) ?? call())
    await exchange.answer(200, valueToJson(reply ?? null))
  }

  async #view(exchange: Exchange, { kind, id, name, query }: Route): Promise<void> {
    const { request, signal } = exchange
    const { guard } = this.#ports
    const principal = await guard?.admit(request, kind)
    const as = query.get('mode') ?? 'values'
    if (as !== 'values' && as !== 'patches') throw invalidArgument('mode', as, 'values or patches')
    const view = [
      name,
      await this.#callerOf(exchange, principal),
      ...argumentsIn('args', query.get('args') ?? ''),
    ] as const
    const handle = this.#ports.app.entity(kind, id)
    if (!wantsStream(request)) {
      const value = await handle.query(...view)
      exchange.admit()
      return exchange.answer(200, valueToJson(value))
    }
    // For the status: a watcher that resumes hears nothing until the view changes.
    await handle.query(...view)
    const updates = handle.watch({ view, from: lastEventId(request), signal })
    await sendStream(this.#shared, exchange, { updates: guard?.watch(principal!, kind, updates) ?? updates, as })
  }

  async #callerOf({ request }: Exchange, { user = ANONYMOUS }: Partial<Principal> = {}): Promise<string | null> {
    if (this.#options.authenticate === undefined) return user === ANONYMOUS || user === ANYBODY.user ? null : user
    let caller: string | null
    try {
      caller = (await this.#options.authenticate(request)) ?? null
    } catch (error) {
      if (error instanceof RejectedError) throw new HoldfastError('PERMISSION_DENIED', error.code)
      this.#log(error)
      throw new HoldfastError('UNAVAILABLE', "the caller could not be identified; see the server's log")
    }
    if (caller !== null) expectCaller(caller)
    return caller
  }

  #fail(exchange: Exchange, error: unknown): Promise<void> {
    const isKnown = error instanceof RejectedError || error instanceof HoldfastError
    // Why an entity was parked is logged once, by its host.
    if (!isKnown || (isPrivate(error) && error.code !== 'SUSPENDED')) this.#log(error)
    const problem = problemOf(isKnown ? error : new HoldfastError('INTERNAL', messageOf(error)))
    // An EventSource gives up for good on any status but 200, which is right only if the request is to blame.
    const isStream = exchange.response.headersSent || (wantsStream(exchange.request) && problem.status >= 500)
    if (!isStream && problem.status === 401) exchange.response.setHeader(...CHALLENGE)
    return isStream ? failStream(exchange, problem) : exchange.answer(problem.status, problem.body)
  }

  #log(error: unknown): void {
    this.#ports.logger.log('error', `an HTTP request failed: ${messageOf(error)}`, { error })
  }
}
