import {
  CLOSE_CODES,
  INPUT_LENGTH_MAX,
  PROTOCOL,
  type RequestMessage,
  type WireError,
} from '../../../browser/protocol.js'
import { valueToJson } from '../../../client/data/value-json.js'
import { formatArgument, invalidArgument } from '../../../common/base/arguments.js'
import { HoldfastError } from '../../../common/base/errors.js'
import type { Random } from '../../../common/base/ports.js'
import type { App } from '../../model/app-types.js'
import { sizeOf } from '../../model/entity/patch/diff.js'
import { every } from '../../runtime/base/timing.js'
import type { Tracer } from '../../runtime/base/tracing.js'
import { Access, type AccessPolicy } from '../access.js'
import { overloadedError } from '../exchange.js'
import type { AnonymousSockets } from './anonymous-sockets.js'
import { ChangeOrder } from './change-order.js'
import { type Endpoint, endpointKey } from './endpoints.js'
import type { FeedQuota } from './feed-quota.js'
import { SocketMemory } from './memory.js'
import { notServedError } from './not-served.js'
import type { SocketEvents, SocketHandshake, SocketPort } from './port.js'
import { SocketPresence } from './presence.js'
import { type EndReason, type RequestHost, SocketRequest } from './request.js'
import { Wire, type WireDeps } from './wire.js'
import { toWireError } from './wire-error.js'

const HEARTBEAT_MS = 2_000
/** Moves are spread over this time, so that the clients of a server do not all reconnect at once. */
export const MOVE_SPREAD_MS = 5_000
/** A client that has been asked to move has this long, unless the server is stopping. */
const MOVE_MS = 10_000
const MOVE_BEFORE_EXPIRY_MS = 30_000
/** The time for the closing handshake. */
const CLOSE_MS = 1_000
/** The same for a refused socket while anonymous ones have used up their share, so that it does not take from the rest. */
const CROWDED_CLOSE_MS = 50
/** The estimated memory of a request, without its message. A reply below this size is sent even without room. */
const REQUEST_BYTES = 1024

/** What the sessions of one server share. */
export interface SessionDeps extends WireDeps, Pick<AccessPolicy, 'guard' | 'authenticate'> {
  readonly app: App
  readonly random: Random
  readonly tracer: Tracer | undefined
  readonly endpoints: ReadonlyMap<string, Endpoint>
  readonly feeds: FeedQuota
  readonly anonymous: AnonymousSockets
  /** Counts a socket of a named caller, until the returned function is called. It throws if there are too many. */
  admitCaller(caller: string): () => void
}

/** Serves one socket. It keeps nothing that the client could not give to another server after a reconnect. */
export class SocketSession implements SocketEvents, RequestHost {
  readonly number: number
  readonly wire: Wire
  readonly presence: SocketPresence
  /** Resolves once the transport has closed. */
  readonly closed: Promise<void>
  /** Undefined until the client has been greeted. */
  caller: string | null | undefined
  readonly #deps: SessionDeps
  readonly #port: SocketPort
  readonly #handshake: SocketHandshake
  readonly #memory: SocketMemory
  readonly #order: ChangeOrder
  readonly #requests = new Map<number, SocketRequest>()
  /** They cancel timers and return quotas when the session ends. */
  readonly #cleanups: (() => void)[] = []
  #requestBytes = 0
  #usedMs: number
  #isMoving = false
  #isEnded = false
  #onClosed = () => {}

  constructor(deps: SessionDeps, port: SocketPort, handshake: SocketHandshake, number: number) {
    const { shared } = deps
    this.number = number
    this.#deps = deps
    this.#port = port
    this.#handshake = handshake
    this.#usedMs = shared.clock.monotonicMs()
    this.#order = new ChangeOrder(shared.limits.socketRequestsMax)
    this.#memory = new SocketMemory(shared, () => this.#drop())
    this.wire = new Wire(deps, port, {
      onMessage: (line) => this.#onMessage(line),
      onFault: (code, reason) => this.#close(code, reason),
      onBuffered: () => this.trackMemory(0),
    })
    const silenceMs = () => shared.clock.monotonicMs() - this.wire.aliveAtMs
    this.presence = new SocketPresence({ app: deps.app, silenceMs })
    this.closed = new Promise((resolve) => {
      this.#onClosed = resolve
    })
    this.#cleanups.push(every(shared.clock, HEARTBEAT_MS, () => this.#onTick()))
    this.#greet().catch((error: unknown) => this.#refuse(error))
  }

  get app(): App {
    return this.#deps.app
  }

  get random(): Random {
    return this.#deps.random
  }

  get feeds(): FeedQuota {
    return this.#deps.feeds
  }

  onFrame(text: string | null): void {
    this.wire.onFrame(text)
  }

  onClose(isClean: boolean): void {
    this.#end(isClean ? 'ended' : 'lost')
    this.#onClosed()
  }

  hasRoom(): boolean {
    return this.#memory.hasRoom()
  }

  trackMemory(bytes: number): void {
    this.#requestBytes += bytes
    // Handlers that outlast their socket still hold their memory.
    const socketBytes = this.#isEnded ? 0 : this.#deps.shared.limits.requestBytes + this.wire.heldBytes
    this.#memory.set(socketBytes + this.#requestBytes)
    if (this.#memory.isExhausted) this.#drop()
  }

  /** Asks the client to open another socket after `inMs`, and closes this one `withinMs` later. */
  move({ inMs, withinMs }: { inMs: number; withinMs: number }): void {
    const close = () => this.#close(CLOSE_CODES.reconnect, 'moved')
    this.#setTimer(inMs, () => {
      if (this.#requests.size === 0) return close()
      if (!this.#isMoving) this.wire.send({ op: 'move' })
      this.#isMoving = true
      this.#setTimer(withinMs, close)
    })
  }

  async #greet(): Promise<void> {
    const { refusal, protocol } = this.#handshake
    if (refusal !== undefined) throw refusal
    if (protocol !== PROTOCOL) {
      const problem = `the protocol is ${formatArgument(protocol)}, but this server speaks ${PROTOCOL}`
      throw new HoldfastError(
        'FAILED_PRECONDITION',
        `${problem}; reload the page, or upgrade its client to the server's release`,
      )
    }
    this.trackMemory(0)
    if (!this.hasRoom()) throw overloadedError()
    const access = this.#newAccess()
    const caller = await access.identify()
    if (this.#isEnded) return
    if (caller === null) this.#admitAnonymous()
    else this.#cleanups.push(this.#deps.admitCaller(caller))
    this.caller = caller
    this.wire.send({ op: 'hello', caller })
    this.#scheduleMove(access.expiresAtMs)
  }

  /** The socket keeps its place while it is closing, because it still holds a connection. */
  #admitAnonymous(): void {
    const release = this.#deps.anonymous.admit({ evict: () => this.#drop() }, this.#handshake.address)
    if (release === null)
      throw new HoldfastError('OVERLOADED', 'the server has too many anonymous sockets; log in, or try again')
    void this.closed.then(release)
    this.#memory.isAnonymous = true
    this.trackMemory(0)
  }

  /** A new handshake passes the server's own middleware again, and brings a fresh token. */
  #scheduleMove(expiresAtMs: number): void {
    const { shared, random } = this.#deps
    const renewalMs = expiresAtMs - MOVE_BEFORE_EXPIRY_MS - shared.nowMs()
    const latestMs = renewalMs > 0 ? Math.min(renewalMs, shared.streamMsMax) : shared.streamMsMax
    const jitterMs = random.next() * Math.min(MOVE_SPREAD_MS, latestMs / 2)
    this.move({ inMs: latestMs - jitterMs, withinMs: MOVE_MS })
  }

  #refuse(error: unknown): void {
    const refusal = toWireError(this.#deps.shared, error)
    this.wire.send({ op: 'refused', error: refusal })
    this.#close(CLOSE_CODES.normal, refusal.code)
  }

  #onTick(): void {
    const { clock, limits } = this.#deps.shared
    const isIdle = this.#requests.size === 0 && clock.monotonicMs() - this.#usedMs >= limits.socketIdleMs
    if (isIdle) this.#close(CLOSE_CODES.normal, 'idle')
    else this.wire.heartbeat()
  }

  #onMessage(line: string): void {
    const message = parseMessage(line)
    if (message === null) return this.#close(CLOSE_CODES.protocolError, 'a message is malformed')
    if (this.caller === undefined) return this.#close(CLOSE_CODES.protocolError, 'a message came before the greeting')
    const { n, op } = message
    if (op === 'end') return this.#requests.get(n)?.end('ended')
    if (op === 'set') return this.#setBody(message, line.length)
    if (this.#requests.has(n)) return this.#close(CLOSE_CODES.protocolError, 'a request number is in use')
    try {
      const endpoint = this.#admit(message)
      void this.#serve(new SocketRequest(this, message, this.#newAccess(endpoint)), endpoint, line.length)
    } catch (error) {
      this.wire.send({ op: 'error', n, error: toWireError(this.#deps.shared, error, op) })
    }
  }

  /** A request holds the last such body without counting its memory, so it must be small. */
  #setBody({ n, body }: RequestMessage, length: number): void {
    const request = this.#requests.get(n)
    if (request?.message.op !== 'input') return
    if (length <= INPUT_LENGTH_MAX) request.setBody(body)
    else request.fail(new HoldfastError('TOO_LARGE', `the input has ${length} characters; expected at most 1 KiB`))
  }

  #admit(message: RequestMessage): Endpoint {
    const { endpoints, shared } = this.#deps
    expectRoutable(message)
    const endpoint = endpoints.get(endpointKey(message))
    if (endpoint === undefined) throw notServedError(message, endpoints)
    if (this.#requests.size >= shared.limits.socketRequestsMax || !this.hasRoom()) throw overloadedError()
    return endpoint
  }

  /** A request keeps its number and its memory until its handler has returned, even if the client has ended it. */
  async #serve(request: SocketRequest, endpoint: Endpoint, length: number): Promise<void> {
    const { n } = request.message
    const onAnswered = endpoint.isChange ? this.#order.begin(n) : undefined
    this.#requests.set(n, request)
    if (endpoint.makesPresent) this.presence.expect(request)
    this.trackMemory(REQUEST_BYTES + length)
    const error = await this.#traced(endpoint, () => this.#answer(request, endpoint))
    request.end(error?.isRetryable ? 'lost' : 'ended')
    request.hold(0)
    this.trackMemory(-REQUEST_BYTES - length)
    this.#requests.delete(n)
    this.#usedMs = this.#deps.shared.clock.monotonicMs()
    onAnswered?.(request.hasOutcome)
  }

  /** Runs the handler, and sends its reply or error. Returns the error, and never rejects. */
  async #answer(request: SocketRequest, endpoint: Endpoint): Promise<WireError | undefined> {
    const { message, access, signal } = request
    try {
      if (endpoint.isChange) await this.#order.awaitTurn(message)
      await access.admit()
      if (access.caller !== this.caller) throw new HoldfastError('UNAUTHENTICATED', 'the login has changed')
      signal.throwIfAborted()
      const reply = await endpoint.serve(request)
      signal.throwIfAborted()
      this.#sendReply(request, endpoint, reply)
      return undefined
    } catch (error) {
      const isAbandoned = signal.aborted && request.failure === undefined
      return isAbandoned ? undefined : this.#sendError(request, request.failure ?? error)
    }
  }

  #sendReply(request: SocketRequest, { isChange }: Endpoint, reply: unknown): void {
    if (sizeOf(reply, REQUEST_BYTES) >= REQUEST_BYTES && !this.hasRoom())
      throw isChange ? new HoldfastError('OUTCOME_UNKNOWN', 'there is no room for the reply') : overloadedError()
    this.wire.send({ op: 'reply', n: request.message.n, body: valueToJson(reply) })
    request.hasOutcome = true
  }

  async #sendError({ message: { n, op }, hasOutcome }: SocketRequest, thrown: unknown): Promise<WireError> {
    const error = toWireError(this.#deps.shared, thrown, op)
    const isDenial = !error.isRejection && ['UNAUTHENTICATED', 'PERMISSION_DENIED'].includes(error.code)
    // The client may have newer credentials than those of the handshake, so it should try again on another socket.
    const hasLoginEnded = isDenial && !(await this.#isLoginValid())
    const isRetryable = hasLoginEnded || error.isRetryable === true
    this.wire.send({ op: 'error', n, error: { ...error, isRetryable, isOutcome: hasOutcome } })
    if (hasLoginEnded) this.#close(CLOSE_CODES.reconnect, 'the login has ended', 'ended')
    return error
  }

  async #isLoginValid(): Promise<boolean> {
    const [result] = await Promise.allSettled([this.#newAccess().identify()])
    return result.status === 'fulfilled' && result.value === this.caller
  }

  #newAccess(
    endpoint: Pick<Endpoint, 'type' | 'permission' | 'authorize'> = { type: '*', permission: 'view' },
  ): Access {
    const { shared, guard, authenticate } = this.#deps
    return new Access({ shared, transport: this.#handshake }, { ...endpoint, guard, authenticate })
  }

  /** Each request starts a trace, because that of the handshake would last as long as the socket. */
  async #traced(endpoint: Endpoint, answer: () => Promise<WireError | undefined>): Promise<WireError | undefined> {
    const { tracer } = this.#deps
    if (tracer === undefined) return answer()
    const { op, type, name } = endpoint
    const method = name === undefined ? `${op} ${type}` : `${op} ${type}.${name}`
    const attributes = { 'network.protocol.name': 'websocket', 'rpc.method': method }
    const span = tracer.startSpan(method, { kind: 'SERVER', parent: undefined, attributes })
    const error = await span.run(answer)
    span.end({}, error?.isRejection ? undefined : error?.code)
    return error
  }

  #setTimer(delayMs: number, action: () => void): void {
    if (!this.#isEnded) this.#cleanups.push(this.#deps.shared.clock.setTimer(delayMs, action))
  }

  #close(code: number, reason: string, endReason: EndReason = 'lost'): void {
    if (this.#isEnded) return
    this.#end(endReason)
    this.#port.close(code, reason)
    const isCrowded = this.caller === undefined && this.#deps.anonymous.isFull
    const cancel = this.#deps.shared.clock.setTimer(isCrowded ? CROWDED_CLOSE_MS : CLOSE_MS, () => this.#port.destroy())
    void this.closed.then(cancel)
  }

  #drop(): void {
    this.#end('lost')
    this.#port.destroy()
  }

  #end(reason: EndReason): void {
    if (this.#isEnded) return
    this.#isEnded = true
    this.wire.close()
    for (const request of this.#requests.values()) request.end(reason)
    for (const cleanup of this.#cleanups) cleanup()
    this.trackMemory(0)
  }
}

/** Returns null for a message that cannot be answered, because it has no request number or operation. */
function parseMessage(line: string): RequestMessage | null {
  try {
    const message = JSON.parse(line) as RequestMessage
    return Number.isSafeInteger(message.n) && typeof message.op === 'string' ? message : null
  } catch {
    return null
  }
}

/** Checks the fields by which a request is routed and ordered. Its endpoint checks the others. */
function expectRoutable({ type = '', name = '', after = 0 }: RequestMessage): void {
  if (typeof type !== 'string') throw invalidArgument('type', type, 'a string')
  if (typeof name !== 'string') throw invalidArgument('name', name, 'a string')
  if (!Number.isSafeInteger(after)) throw invalidArgument('after', after, 'the number of an earlier request')
}
