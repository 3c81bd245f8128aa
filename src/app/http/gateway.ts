import type { IncomingMessage, Server, ServerResponse } from 'node:http'
import { RESPONSE_ALREADY_SENT } from '@hono/node-server/utils/response'
import { Hono } from 'hono'
import { valueToJson } from '../../client/data/value-json.js'
import { ANONYMOUS } from '../../common/access/policy.js'
import { ANYBODY, type Principal } from '../../common/access/principal.js'
import { formatArgument, invalidArgument } from '../../common/base/arguments.js'
import { HoldfastError } from '../../common/base/errors.js'
import type { Clock, Logger } from '../../common/base/ports.js'
import { type HostPort, isLoopback, parseAddress } from '../../common/process/addresses.js'
import type { TlsAcceptor } from '../../common/security/acceptor.js'
import { CHALLENGE, withTls } from '../../common/security/http.js'
import { expectCaller, RESERVED_NAMES } from '../entity/definition.js'
import { messageOf, RejectedError } from '../entity/outcome.js'
import type { App } from '../host/types.js'
import { HttpError, hasPrivateMessage, toErrorResponse } from './errors.js'
import { failStream, sendStream } from './event-stream.js'
import { Exchange, type GatewayState } from './exchange.js'
import type { GatewayGuard } from './guard.js'
import type { GatewayLimits } from './limits.js'
import {
  type EntityRoute,
  expectWellFormedUrl,
  lastEventId,
  parseArguments,
  rejectCrossOrigin,
  wantsStream,
} from './request.js'
import { createHonoServer, listenOn } from './server.js'

/** A last segment that contains a dot is taken for a file name, and left to `fallback`. */
const ENTITY_PATH = '/:type/:id/:name{[^/.]+}'

/** The options of `createApp` that configure its HTTP gateway. */
export interface HttpOptions {
  /**
   * The `host:port` on which to serve all commands and views of the app, as `POST /type/id/command` and `GET
   * /type/id/view`. Port 0 picks a free port. If the client was connected with `certs`, the gateway uses HTTPS and
   * checks permissions. Otherwise the address must be a loopback address.
   * @defaultValue no HTTP gateway
   */
  readonly http?: string | undefined
  /**
   * Identifies the caller from a request's headers or URL. Return a name without "/", or null for an anonymous caller;
   * throw `RejectedError` to respond with 403. Commands see the name as `ctx.caller`, and views as their first
   * argument.
   * @defaultValue the authenticated cluster user, if any
   */
  readonly authenticate?: ((request: IncomingMessage) => string | null | Promise<string | null>) | undefined
  /**
   * Handles requests for all other paths, such as your own pages. Any `node:http` handler works, including an Express
   * app.
   * @defaultValue responds with 404
   */
  readonly fallback?: ((request: IncomingMessage, response: ServerResponse) => unknown) | undefined
}

export interface GatewayDeps {
  readonly app: App
  /** Checks permissions. Absent if the cluster has no TLS, in which case anyone may call. */
  readonly guard?: GatewayGuard | null
  readonly clock: Clock
  readonly logger: Logger
  readonly limits: GatewayLimits
}

/** Validates the HTTP options, and returns the address to listen on, or null if no gateway is configured. */
export function gatewayAddress({ http, authenticate, fallback }: HttpOptions, hasTls = false): HostPort | null {
  if (http === undefined) {
    if (authenticate === undefined && fallback === undefined) return null
    throw invalidArgument('http', http, 'host:port, because authenticate and fallback need the HTTP gateway')
  }
  const address = parseAddress('http', http)
  if (hasTls || isLoopback(address.host)) return address
  const problem = `http ${http} is outside loopback, and connections are neither encrypted nor authenticated`
  throw new HoldfastError('PERMISSION_DENIED', `${problem}; use 127.0.0.1, or connect with certs`)
}

/**
 * The HTTP gateway: serves an app's entity commands and views as JSON, and view updates as server-sent events. It calls
 * entities through an ordinary `App`, so it need not run on their host.
 */
export class HttpGateway {
  readonly #deps: GatewayDeps
  readonly #options: HttpOptions
  readonly #shared: GatewayState
  readonly #server: Server
  readonly #tlsAcceptor: TlsAcceptor | null
  readonly #exchanges = new Set<Exchange>()
  readonly #router = this.#createRouter()

  constructor(deps: GatewayDeps, options: HttpOptions) {
    const { app, clock, limits } = deps
    this.#deps = deps
    this.#options = options
    this.#shared = { clock, limits, heldBytes: 0, nowMs: () => app.nowMs() }
    this.#server = createHonoServer(
      (request, { incoming, outgoing }) => this.#handle(request, new Exchange(this.#shared, incoming, outgoing)),
      limits,
    )
    this.#tlsAcceptor = withTls(this.#server, deps.guard?.tls)
  }

  /** Starts listening, and returns the gateway's URL. */
  async listen(address: HostPort): Promise<string> {
    const bound = await listenOn(this.#server, address, 'the HTTP gateway')
    this.#server.on('error', (error) => this.#log(error))
    return `${this.#tlsAcceptor ? 'https' : 'http'}://${bound}`
  }

  /** Ends all streams, and waits up to `stallMs` for requests in flight to finish. */
  async close(): Promise<void> {
    const server = this.#server
    const cancel = this.#deps.clock.setTimer(this.#deps.limits.stallMs, () => server.closeAllConnections())
    server.close()
    this.#tlsAcceptor?.close()
    for (const exchange of this.#exchanges) exchange.interrupt()
    for (const exchange of this.#exchanges) await exchange.closed
    cancel()
    server.closeAllConnections()
  }

  #createRouter() {
    const sent = () => RESPONSE_ALREADY_SENT
    // Match the path exactly as it was sent, which is what `authenticate` and proxies see. A parsed URL resolves `..`,
    // so /cart/ann/../bob/clear would pass a check for ann's cart and reach bob's.
    return new Hono<{ Bindings: Exchange }>({ getPath: (_, options) => options!.env!.request.url!.split('?', 1)[0]! })
      .use(ENTITY_PATH, ({ env }, next) => {
        expectWellFormedUrl(env.request)
        return next()
      })
      .post(ENTITY_PATH, ({ env, req }) => this.#call(env, req.param()).then(sent))
      .get(ENTITY_PATH, ({ env, req }) => this.#view(env, req.param(), req.query()).then(sent))
      .all(ENTITY_PATH, ({ env }) => {
        env.response.setHeader('Allow', 'GET, HEAD, POST')
        throw new HttpError(405, 'INVALID_ARGUMENT', 'expected POST for a command, or GET for a view')
      })
      .notFound(({ env }) => this.#fallBack(env).then(sent))
      .onError((error, { env }) => this.#sendError(env, error).then(sent))
  }

  /** Checks and routes a request, and counts its memory until the response has been written. */
  async #handle(request: Request, exchange: Exchange): Promise<Response> {
    this.#exchanges.add(exchange)
    if (!this.#server.listening) exchange.interrupt()
    try {
      rejectCrossOrigin(exchange.request)
      exchange.admit()
      await this.#router.fetch(request, exchange)
    } catch (error) {
      await this.#sendError(exchange, error)
    }
    await exchange.closed
    exchange.release()
    this.#exchanges.delete(exchange)
    return RESPONSE_ALREADY_SENT
  }

  async #fallBack({ request, response }: Exchange): Promise<void> {
    const { fallback } = this.#options
    if (fallback === undefined) {
      throw new HttpError(404, 'INVALID_ARGUMENT', 'expected POST /type/id/command, or GET /type/id/view')
    }
    try {
      await fallback(request, response)
    } catch (error) {
      if (!response.headersSent) throw error
      this.#log(error)
      response.destroy()
    }
  }

  async #call(exchange: Exchange, route: EntityRoute): Promise<void> {
    const { type, id, name } = route
    const { guard } = this.#deps
    // Reserved names are methods of the entity handle. Calling `stateAt`, for example, would expose the whole state.
    if (RESERVED_NAMES.includes(name)) {
      throw new HoldfastError('INVALID_ARGUMENT', `no entity has a command ${formatArgument(name)}`)
    }
    // Authorize before buffering the body, and again afterwards: a client could delay its body until its permission is
    // revoked.
    if (guard) await guard.admit(exchange.request, type)
    const args = parseArguments('the body', await exchange.readBody())
    const principal = await guard?.admit(exchange.request, type)
    const caller = await this.#callerOf(exchange, principal)
    const idempotencyKey = exchange.request.headers['idempotency-key'] as string | undefined
    const handle = this.#deps.app.entity(type, id).withOptions({ idempotencyKey })
    const call = () => (caller === null ? handle : handle.as(caller))[name]!(...args)
    const reply = await (guard?.audited(principal!, route, call) ?? call())
    await exchange.sendJson(200, valueToJson(reply ?? null))
  }

  async #view(exchange: Exchange, { type, id, name }: EntityRoute, query: Record<string, string>): Promise<void> {
    const { request, signal } = exchange
    const { guard } = this.#deps
    const principal = await guard?.admit(request, type)
    const mode = query.mode ?? 'values'
    if (mode !== 'values' && mode !== 'patches') throw invalidArgument('mode', mode, 'values or patches')
    const view = [name, await this.#callerOf(exchange, principal), ...parseArguments('args', query.args ?? '')] as const
    const handle = this.#deps.app.entity(type, id)
    if (!wantsStream(request)) {
      const value = await handle.query(...view)
      exchange.admit()
      return exchange.sendJson(200, valueToJson(value))
    }
    // Query first, so that an error gets its HTTP status. A resumed watch would report nothing until the view changes.
    await handle.query(...view)
    const updates = handle.watch({ view, from: lastEventId(request), signal })
    await sendStream(this.#shared, exchange, { updates: guard?.watch(principal!, type, updates) ?? updates, mode })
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

  #sendError(exchange: Exchange, error: unknown): Promise<void> {
    const isKnown = error instanceof RejectedError || error instanceof HoldfastError
    // The reason for a suspension was already logged by the entity's host.
    if (!isKnown || (hasPrivateMessage(error) && error.code !== 'SUSPENDED')) this.#log(error)
    const problem = toErrorResponse(isKnown ? error : new HoldfastError('INTERNAL', messageOf(error)))
    // An EventSource never reconnects after a status other than 200, so server errors are sent to it as events.
    const isStream = exchange.response.headersSent || (wantsStream(exchange.request) && problem.status >= 500)
    if (!isStream && problem.status === 401) exchange.response.setHeader(...CHALLENGE)
    return isStream ? failStream(exchange, problem) : exchange.sendJson(problem.status, problem.body)
  }

  #log(error: unknown): void {
    this.#deps.logger.log('error', `an HTTP request failed: ${messageOf(error)}`, { error })
  }
}
