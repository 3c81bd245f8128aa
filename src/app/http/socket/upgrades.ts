/**
 * Takes a WebSocket handshake from a Node server to a session. The handshake passes through the server's
 * middleware as an ordinary request, and is accepted only if it reaches the socket's route. Of the response, only the
 * cookies are kept.
 *
 * Accepting it at once would bypass the user's login check. Browsers apply no CORS to a handshake, so the origin is
 * checked first. A site that may not send credentials keeps only known headers, because a login proxy turns cookies
 * into headers of any name. Refusing its cookies instead would break the token login of a visitor who has any cookie.
 */
import { randomUUID } from 'node:crypto'
import type { EventEmitter } from 'node:events'
import { type IncomingMessage, ServerResponse } from 'node:http'
import type { Socket } from 'node:net'
import { Duplex } from 'node:stream'
import { HoldfastError } from '../../../common/base/errors.js'
import type { HostMetrics } from '../../runtime/base/metrics.js'
import { HttpError, RefusalError, stoppingError } from '../errors.js'
import type { Exchange, ServiceState } from '../exchange.js'
import type { OriginPolicy } from '../origins.js'
import { toRequest } from '../transport.js'
import { removeAmbientCredentials, selectProtocol, setBearerToken, setRequestHeader } from './handshake-headers.js'
import type { SocketEvents, SocketHandshake, SocketPort } from './port.js'
import { interceptUpgrades } from './upgrade-listener.js'
import { openWebSocket, type UpgradeArguments } from './ws-port.js'

export const SOCKET_PATH = '/-/socket'
/** Tells the route which handshake a request stands for. A header survives a framework's conversion to `Request`. */
const ID_HEADER = 'holdfast-upgrade'
/** The property of a server that lists the `SocketUpgrades` of each HTTP service attached to it. */
const ATTACHED = Symbol.for('holdfast.socketUpgrades')

interface UpgradeDeps {
  readonly shared: ServiceState
  readonly origins: OriginPolicy
  readonly basePath: string
  readonly metrics: Pick<HostMetrics, 'onSocket'> | undefined
  accept(port: SocketPort, handshake: SocketHandshake): SocketEvents
}

/** Accepts a handshake that is passing through middleware. Its WebSocket opens when the response has ended. */
type Completion = (handler: SocketUpgrades, handshake: Omit<SocketHandshake, 'protocol'>) => void

/** The handshakes and open WebSockets of one HTTP service. */
export class SocketUpgrades {
  /** The number of open sockets. */
  count = 0
  /** The handshakes that this service may accept, by their ids. */
  readonly pending = new Map<string, Completion>()
  readonly deps: UpgradeDeps
  /** Checks a handshake before its origin. It throws to refuse it. */
  precheck: (request: IncomingMessage) => void = () => {}
  /** For each server that this service is attached to, the set of all that are. */
  readonly #attachments = new Set<Set<SocketUpgrades>>()
  readonly #loggedProblems = new Set<string>()
  #closedMs = Number.NEGATIVE_INFINITY
  #isDetached = false

  constructor(deps: UpgradeDeps) {
    this.deps = deps
  }

  /** How long no socket has been open. */
  get idleMs(): number {
    return this.count > 0 ? 0 : this.deps.shared.clock.monotonicMs() - this.#closedMs
  }

  attach(server: EventEmitter & { [ATTACHED]?: Set<SocketUpgrades> }): void {
    const attached = server[ATTACHED] ?? new Set()
    if (server[ATTACHED] === undefined) {
      interceptUpgrades(server, {
        wants: (request) => handlersOf(request, attached).length > 0,
        take: (upgrade) => new PendingUpgrade(upgrade, handlersOf(upgrade[0], attached)).start(server),
      })
    }
    server[ATTACHED] = attached.add(this)
    this.#attachments.add(attached)
  }

  detach(): void {
    for (const attached of this.#attachments) attached.delete(this)
    this.#attachments.clear()
    this.#isDetached = true
  }

  /** Serves the socket's route. */
  async serve(exchange: Exchange): Promise<void> {
    const { request, native } = exchange.transport
    const complete = this.pending.get(request.headers.get(ID_HEADER) ?? '')
    if (complete === undefined) throw this.#explainOrdinaryRequest(request)
    complete(this, { request, native, address: exchange.ticket.address })
    await exchange.sendNoContent()
  }

  open(upgrade: UpgradeArguments, handshake: SocketHandshake, headerLines: readonly string[]): void {
    openWebSocket(upgrade, { clock: this.deps.shared.clock, headerLines }, (port) => {
      this.#changeCount(1)
      upgrade[1].once('close', () => this.#changeCount(-1))
      return this.deps.accept(port, handshake)
    })
  }

  #changeCount(change: 1 | -1): void {
    this.count += change
    this.#closedMs = this.deps.shared.clock.monotonicMs()
    this.deps.metrics?.onSocket(change)
  }

  /** A web page cannot see the response to a failed handshake, so a mistake in the setup is also logged, once. */
  #explainOrdinaryRequest({ headers }: Request): HoldfastError {
    if (headers.has(ID_HEADER)) return new RefusalError('UNAVAILABLE', 'the handshake has already been refused')
    if (!headers.has('sec-websocket-key'))
      return new HttpError(426, 'INVALID_ARGUMENT', "this route serves the WebSocket of 'holdfast/browser'")
    // A service that is closing still answers requests, as during a deploy, but has stopped taking handshakes.
    if (this.#isDetached) return stoppingError()
    const problem =
      headers.has('upgrade') || this.#attachments.size === 0
        ? 'a WebSocket cannot be opened, because the handler is not attached; call api.attach(httpServer, options)'
        : 'a WebSocket cannot be opened, because a proxy has removed the headers Upgrade and Connection; pass them on'
    if (!this.#loggedProblems.has(problem)) this.deps.shared.logger.log('error', problem)
    this.#loggedProblems.add(problem)
    return new HoldfastError('FAILED_PRECONDITION', problem)
  }
}

/** Returns the handlers that a handshake may be for. Only the framework knows at which path each is mounted. */
function handlersOf(request: IncomingMessage, attached: ReadonlySet<SocketUpgrades>): SocketUpgrades[] {
  const path = request.url!.split('?', 1)[0]!
  const isHandshake = request.method === 'GET' && request.headers.upgrade?.toLowerCase() === 'websocket'
  if (!isHandshake || !path.startsWith('/')) return []
  return [...attached].filter(({ deps }) => path.endsWith(deps.basePath + SOCKET_PATH))
}

class PendingUpgrade {
  readonly #id = randomUUID()
  readonly #upgrade: UpgradeArguments
  readonly #handlers: readonly SocketUpgrades[]
  #protocol = ''
  #accepted: Parameters<Completion> | null = null
  #allowsCredentials = true
  /** The first chunk of the response, which has all its headers. */
  #responseStart = ''
  #stopWaiting = () => {}

  constructor(upgrade: UpgradeArguments, handlers: readonly SocketUpgrades[]) {
    this.#upgrade = upgrade
    this.#handlers = handlers
  }

  start(server: EventEmitter): void {
    const [request, socket] = this.#upgrade
    // Node has removed its own listener.
    socket.on('error', () => {})
    try {
      const { protocol, token } = selectProtocol(request)
      this.#protocol = protocol
      this.#checkOrigin()
      if (token) setBearerToken(request, token)
    } catch (error) {
      return this.#refuse(error as HoldfastError)
    }
    setRequestHeader(request, ID_HEADER, this.#id)
    server.emit('request', request, this.#createResponse())
  }

  /** Registers the handshake with the handlers that admit its origin. Middleware sees only what all of them allow. */
  #checkOrigin(): void {
    const [request] = this.#upgrade
    const original = toRequest(request)
    const refusals: unknown[] = []
    for (const handler of this.#handlers) {
      try {
        handler.precheck(request)
        const { allowsCredentials } = handler.deps.origins.admitSocket(original)
        if (!allowsCredentials) removeAmbientCredentials(request)
        this.#allowsCredentials &&= allowsCredentials
        handler.pending.set(this.#id, (...accepted) => {
          this.#accepted = accepted
        })
      } catch (error) {
        refusals.push(error)
      }
    }
    if (refusals.length === this.#handlers.length) throw refusals[0]
  }

  /** Creates a response that goes nowhere. If it ends before the route was reached, its status is the refusal. */
  #createResponse(): ServerResponse {
    const [request, socket] = this.#upgrade
    const { clock, limits } = this.#handlers[0]!.deps.shared
    const write = (chunk: Buffer, _encoding: string, done: () => void) => {
      this.#responseStart ||= chunk.toString('latin1')
      done()
    }
    const sink = Object.assign(new Duplex({ read() {}, write }), { setTimeout: () => {} })
    const response = new ServerResponse(request)
    response.assignSocket(sink as unknown as Socket)
    response.once('finish', () => sink.destroy())
    response.once('close', () => {
      if (this.#accepted !== null) this.#complete(...this.#accepted)
      else this.#refuse(refusalFor(response.headersSent ? response.statusCode : 504))
    })
    const giveUp = () => sink.destroy()
    const cancelTimer = clock.setTimer(limits.hookMs, giveUp)
    // A browser may leave while its handshake waits for a busy host.
    socket.once('end', giveUp)
    this.#stopWaiting = () => {
      cancelTimer()
      socket.off('end', giveUp)
    }
    return response
  }

  /** A web page cannot see the status of a handshake, so the socket is opened, and the session sends the refusal. */
  #refuse(refusal: HoldfastError): void {
    this.#complete(this.#handlers[0]!, { request: new Request('http://localhost'), native: undefined, refusal })
  }

  #complete(handler: SocketUpgrades, handshake: Omit<SocketHandshake, 'protocol'>): void {
    this.#stopWaiting()
    for (const { pending } of this.#handlers) pending.delete(this.#id)
    handler.open(this.#upgrade, { ...handshake, protocol: this.#protocol }, this.#cookieLines())
  }

  /**
   * Returns the Set-Cookie lines that middleware has written. They are dropped if the visitor's cookies were hidden
   * from it, because it would then have started a new session, whose cookie would replace the real one.
   */
  #cookieLines(): string[] {
    const [head] = this.#responseStart.split('\r\n\r\n', 1)
    return this.#allowsCredentials ? head!.split('\r\n').filter((line) => /^set-cookie:/i.test(line)) : []
  }
}

function refusalFor(status: number): HoldfastError {
  const problem = `the server has answered the socket's handshake with the status ${status}`
  // A redirect usually leads to a login page.
  if (status === 401 || (status >= 300 && status < 400)) return new HoldfastError('UNAUTHENTICATED', problem)
  if (status === 403) return new HoldfastError('PERMISSION_DENIED', problem)
  if (status === 429) return new HoldfastError('OVERLOADED', problem)
  // These also stand for an overload, a pause, or a browser that has left.
  if ([408, 503, 504].includes(status)) return new RefusalError('UNAVAILABLE', problem)
  if (status >= 500) return new HoldfastError('UNAVAILABLE', problem)
  return new HoldfastError('NOT_FOUND', `${problem}; check that the handler is mounted at the URL given to connect`)
}
