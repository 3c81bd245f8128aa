import type grpc from '@grpc/grpc-js'
import { GrpcConnector } from '../../client/grpc/connector.js'
import { HoldfastError } from '../../common/base/errors.js'
import { type Logger, type Metrics, silentMetrics } from '../../common/base/ports.js'
import { requiredVerbs } from '../../common/grpc/declared-permissions.js'
import { type Dialer, plainDialer } from '../../common/grpc/dialer.js'
import { listen } from '../../common/grpc/listener.js'
import { streamMethods } from '../../common/grpc/methods.js'
import { statusOf } from '../../common/grpc/statuses.js'
import type { InitRequest, InitResponse } from '../../common/protocol/generated/holdfast.js'
import type { ReplySink, Request, ServerHello } from '../../common/protocol/requests.js'
import type { ListenerTls } from '../../common/security/acceptor.js'
import type { Authenticate } from '../../common/security/credentials.js'
import { realClock } from '../node/real-ports.js'
import { ClientLoad } from './client-load.js'
import { ClientSession, type SessionHandler } from './client-session.js'
import { StreamForwarder } from './forwarding.js'
import { HealthService } from './health.js'
import { LazyReflectionService } from './reflection.js'
import { UnaryDispatcher } from './unary/dispatcher.js'
import type { AuthHandler, UnaryHandler } from './unary/handlers.js'
import { uploadInterceptor } from './unary/uploads.js'

export type { InitRequest, InitResponse }

/** A client that sends nothing for 12 ticks of 5 seconds is disconnected. */
const TICK_MS = 5_000
const SILENT_TICKS_MAX = 12

/** The node's side of the client API. Requests are validated before they reach it. */
export interface ClientHandler {
  /**
   * Returns the first message of a new stream, which describes the cluster. Returns null if the node belongs to no
   * cluster yet, or 'starting' if its store is not open yet. In both cases the stream is rejected with UNAVAILABLE.
   */
  hello(): ServerHello | 'starting' | null
  /** Submits the requests of one frame. The sink is the same object for the lifetime of the stream. */
  submit(requests: readonly Request[], sink: ReplySink): void
  /** The stream has ended, so replies to this sink are no longer read. */
  closed(sink: ReplySink): void
  init(request: InitRequest): Promise<InitResponse>
  readonly unary: UnaryHandler
  readonly auth: AuthHandler
  readonly authenticate: Authenticate
}

export interface ClientServer {
  /** The port that is bound, useful if 0 was requested. */
  readonly port: number
  /**
   * Shuts down gracefully. New requests are rejected with UNAVAILABLE, which guarantees that they were not applied.
   * Each stream ends once its in-flight requests are answered, or after `graceMs`.
   */
  close(graceMs: number): Promise<void>
  stats(): ClientStats
}

/** The current load of all clients. */
export interface ClientStats {
  readonly connections: number
  readonly requests: number
  readonly requestBytes: number
  readonly replyBytes: number
}

/** Listens for clients: the SDK's stream, unary calls, health, reflection. Rejects if the port can't be bound. */
export async function startClientServer(options: {
  host: string
  port: number
  handler: ClientHandler
  logger: Logger
  metrics?: Metrics
  tls?: ListenerTls | null
  /** Connects to other nodes, in order to forward streams. */
  dialer?: Dialer
  connectionsMax?: number
  /** The limit of forwarded streams. */
  forwardedMax?: number
}): Promise<ClientServer> {
  const { handler, logger, metrics = silentMetrics, dialer = plainDialer } = options
  const sessions = new Set<ClientSession>()
  const load = new ClientLoad()
  const unary = new UnaryDispatcher(logger)
  const forwarder = new StreamForwarder(new GrpcConnector({ dialer }), options.forwardedMax)
  const health = new HealthService()
  let isStopping = false

  const connect = (call: grpc.ServerDuplexStream<Buffer, Buffer>): void => {
    const hello = handler.hello()
    if (isStopping || hello === null || hello === 'starting') {
      const reason = isStopping ? 'the node is stopping' : hello === null ? NOT_INITIALISED : STARTING
      call.emit('error', statusOf(new HoldfastError('UNAVAILABLE', reason)))
      return
    }
    const onReleased = (session: ClientSession): void => {
      sessions.delete(session)
    }
    // When unread replies exceed the node's memory limit, disconnect the client that holds the most.
    const onReplyLimit = (): void => largestBacklog(sessions)?.evict()
    const disconnect = (peer: string): void => listener.disconnect(peer)
    const deps = { call, logger, metrics, load, disconnect, onReleased, onReplyLimit }
    const openSession = (greeting: ServerHello, target: SessionHandler): ClientSession => {
      const session = new ClientSession({ ...deps, hello: greeting, handler: target })
      sessions.add(session)
      return session
    }
    if (!forwarder.maybeForward(call, hello, openSession)) openSession(hello, handler)
  }

  const listener = await listen({
    ...options,
    async admit(credentials, path) {
      const principal = await handler.authenticate(credentials)
      if (principal.identity.kind === 'user') principal.requireAny(requiredVerbs(path))
      return principal
    },
    interceptors: [uploadInterceptor(realClock)],
    addServices(server) {
      server.addService(streamMethods, { connect })
      unary.addTo(server, handler, (request) => handler.init(request))
      health.addTo(server)
      new LazyReflectionService().addTo(server)
    },
  })
  const ticker = setInterval(() => {
    for (const session of sessions) session.tick(SILENT_TICKS_MAX)
  }, TICK_MS)
  ticker.unref()

  return {
    port: listener.port,
    stats: () => ({
      connections: listener.connections,
      requests: load.requests + unary.load.calls,
      requestBytes: load.requestBytes + unary.load.bytes,
      replyBytes: load.replyBytes,
    }),
    async close(graceMs) {
      isStopping = true
      clearInterval(ticker)
      health.stopping()
      unary.stop()
      for (const session of [...sessions]) session.stop()
      await listener.close(graceMs)
    },
  }
}

const STARTING = 'the node is starting'
const NOT_INITIALISED = 'this node belongs to no cluster yet: run `holdfast init` once, when all its nodes are up'

/** Returns the session with the most unsent reply bytes. */
function largestBacklog(sessions: Iterable<ClientSession>): ClientSession | undefined {
  let found: ClientSession | undefined
  for (const session of sessions) {
    if (found === undefined || session.unsentBytes > found.unsentBytes) found = session
  }
  return found
}
