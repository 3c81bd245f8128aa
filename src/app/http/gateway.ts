import type { IncomingMessage, Server, ServerResponse } from 'node:http'
import { invalidArgument } from '../../common/base/arguments.js'
import { HoldfastError } from '../../common/base/errors.js'
import { type HostPort, isLoopback, parseAddress } from '../../common/process/addresses.js'
import type { TlsAcceptor } from '../../common/security/acceptor.js'
import { withTls } from '../../common/security/http.js'
import { Access } from './access.js'
import type { Account } from './admission/account.js'
import { GatewayConnections } from './admission/connections.js'
import type { Exchange } from './exchange.js'
import { logLateError, ownRouteRequest, serveFetch } from './fetch-route.js'
import { nodeRequestLine } from './handler.js'
import { callWithoutTimeout } from './hooks.js'
import { KeepAliveConnections } from './keep-alive.js'
import { expectFetchOption } from './node-handler.js'
import { type FetchContext, HTTP_OPTION_TYPES, type HttpOptions } from './options.js'
import { OriginPolicy } from './origins.js'
import { rejectUnknownHost } from './request.js'
import { FETCH_ROUTE } from './request-meter.js'
import { createLimitedServer, listenOn } from './server.js'
import { type HttpDeps, HttpService } from './service.js'
import { setRequestHeader } from './socket/handshake-headers.js'
import type { SocketUpgrades } from './socket/upgrades.js'
import { hopsOf, NodeTransport } from './transport.js'

const FORWARDING_HEADERS = ['x-forwarded-for', 'x-real-ip', 'forwarded']

/** Returns the address to listen on, or null if no gateway is configured. */
export function gatewayAddress(options: HttpOptions, hasTls = false): HostPort | null {
  const { http } = options
  if (http === undefined) {
    const unused = Object.keys(HTTP_OPTION_TYPES).find((name) => options[name as keyof HttpOptions] !== undefined)
    if (unused === undefined) return null
    throw invalidArgument('http', http, `host:port, because ${unused} needs the HTTP gateway; or use app.httpHandler()`)
  }
  const address = parseAddress('http', http)
  if (hasTls || isLoopback(address.host)) return address
  const problem = `http ${http} is outside loopback, and connections are neither encrypted nor authenticated`
  throw new HoldfastError('INVALID_ARGUMENT', `${problem}; use 127.0.0.1, or connect with certs`)
}

interface GatewayDeps extends HttpDeps {
  /** The secret with which runners vouch for the addresses of their clients. Only a deployed app has one. */
  readonly proxyKey?: string | undefined
}

/** The HTTP gateway: runs the HTTP service on a server of its own, with the cluster's TLS and permissions. */
export class HttpGateway {
  readonly #options: HttpOptions
  readonly #deps: GatewayDeps
  readonly #service: HttpService
  readonly #origins: OriginPolicy
  readonly #server: Server
  readonly #connections: GatewayConnections
  readonly #keepAlive: KeepAliveConnections
  readonly #tlsAcceptor: TlsAcceptor | null
  #closed: Promise<void> | undefined

  constructor(deps: GatewayDeps, options: HttpOptions) {
    expectFetchOption(options.fetch)
    this.#options = options
    this.#deps = deps
    this.#service = new HttpService(deps, options)
    this.#origins = new OriginPolicy(options)
    this.#server = createLimitedServer((request, response) => this.#handle(request, response), deps)
    this.#keepAlive = new KeepAliveConnections(this.#server, deps.clock)
    this.sockets.precheck = (request) => rejectUnknownHost(request, options.publicOrigins ?? [])
    // This comes first, because it needs the server's own connection listener, which `withTls` replaces.
    this.sockets.attach(this.#server)
    // Each of the next three steps wraps the connection listener of the one before. So a connection is first counted,
    // then decrypted, and then given the address of its client.
    this.#connections = new GatewayConnections({
      ...deps,
      ...this.#service.shared,
      drain: (sockets) => this.#keepAlive.drain(sockets),
    })
    this.#connections.restoreAddresses(this.#server)
    const tls = deps.guard?.tls
    this.#tlsAcceptor = withTls(
      this.#server,
      tls && { ...tls, clientOf: (socket) => this.#connections.networkBehind(socket) },
    )
    this.#connections.admitTo(this.#server)
    // With TLS, a connection's first request comes several iterations of the event loop later.
    this.#server.on('connection', () => this.#service.shared.scheduler.markConnection())
  }

  get server(): Server {
    return this.#server
  }

  get sockets(): SocketUpgrades {
    return this.#service.upgrades
  }

  /** What the connections of all clients hold. */
  get account(): Account<unknown> {
    return this.#service.shared.admission.server
  }

  /** The DNS names and IP addresses in the certificate that the gateway presents, if it has TLS. */
  get certificateNames(): string[] | undefined {
    const names = this.#deps.guard?.tls?.certificates.current.own?.certificate.subjectAltName
    const addresses = names?.split(', ').filter((name) => !name.startsWith('URI:'))
    return addresses?.map((name) => name.slice(name.indexOf(':') + 1))
  }

  /** Starts listening, and returns the gateway's URL. */
  async listen(address: HostPort): Promise<string> {
    const bound = await listenOn(this.#server, address, 'the HTTP gateway')
    this.#server.on('error', (error) => this.#deps.logger.log('error', `the HTTP gateway failed: ${error.message}`))
    return `${this.#tlsAcceptor ? 'https' : 'http'}://${bound}`
  }

  /** Stops listening, ends event streams and sockets, and gives other requests the grace period to finish. */
  close(): Promise<void> {
    this.#closed ??= this.#close()
    return this.#closed
  }

  async #close(): Promise<void> {
    this.#server.close()
    this.#connections.close()
    this.#tlsAcceptor?.close()
    await this.#service.close(this.#keepAlive.close())
    this.#server.closeAllConnections()
  }

  /** Serves an exposed route or asset if one matches, and otherwise the app's `fetch` option. */
  #handle(request: IncomingMessage, response: ServerResponse): Promise<void> {
    const { publicOrigins = [], cors, fetch } = this.#options
    this.#correctForwardingHeaders(request)
    return this.#service.serve(new NodeTransport(request, response), async (exchange) => {
      rejectUnknownHost(request, publicOrigins)
      const line = nodeRequestLine(request)
      const respond = this.#service.match(line)
      if (respond !== null) return respond(exchange)
      if (fetch !== undefined) exchange.meter.route = FETCH_ROUTE
      // A cache must not give another site a response that was made without CORS headers.
      if (cors !== undefined) exchange.headers.Vary = 'Origin'
      if (request.headers.origin !== undefined) this.#origins.admitToOwnRoute(exchange.request, exchange.headers)
      const isPreflight = request.method === 'OPTIONS' && 'access-control-request-method' in request.headers
      if (isPreflight) return exchange.sendNoContent()
      await exchange.admitCall()
      if (fetch === undefined) return this.#service.fallback(line)(exchange)
      if (typeof fetch === 'function') return serveFetch(exchange, fetch, this.#fetchContext(exchange))
      // The option is a `node:http` handler, which writes the response itself.
      for (const [name, value] of Object.entries(exchange.headers)) response.setHeader(name, value)
      response.setHeader('Holdfast-Time', exchange.shared.nowMs())
      const handler = fetch['~nodeHandler']
      const visitorRequest = ownRouteRequest(exchange, () => response.writableEnded)
      const handle = () => visitorRequest.run(() => handler(request, response))
      const handled = callWithoutTimeout(exchange.shared, 'the node:http handler', handle)
      // A handler that never returns must not keep its request in the memory budget after the client has left.
      await Promise.race([handled, exchange.transport.closed])
      void handled.catch((error) => logLateError(exchange, error))
    })
  }

  /** Libraries read a client's address from these headers, so a forged one must not reach the app's code. */
  #correctForwardingHeaders(request: IncomingMessage): void {
    const present = FORWARDING_HEADERS.filter((name) => name in request.headers)
    if (present.length === 0) return
    const address = this.#service.shared.proxies.clientAddress(hopsOf(request))
    for (const name of present) setRequestHeader(request, name, name === 'forwarded' ? null : address)
  }

  #fetchContext(exchange: Exchange): FetchContext {
    const { app, db, guard } = this.#deps
    const { authenticate } = this.#options
    const access = new Access(exchange, { guard, authenticate, type: '*', permission: 'call', rules: {} })
    return { app, db, address: exchange.ticket.address, authenticate: () => access.identify() }
  }
}
