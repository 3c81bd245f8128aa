import '../process/bundled-require.js'
import net from 'node:net'
import * as grpc from '@grpc/grpc-js'
import type { Logger } from '../base/ports.js'
import { addressOf, destroySoon, type ListenerTls, TlsAcceptor } from '../security/acceptor.js'
import { type Admit, authInterceptor } from './auth-interceptor.js'
import { serverOptions } from './methods.js'

const CONNECTIONS_MAX = 4_096
/**
 * Above this many TLS connections without an authenticated call, the oldest is closed. Callers without credentials
 * therefore cannot use up all connections.
 */
const UNAUTHENTICATED_MAX = 1_024

/** A listening gRPC server. */
export interface Listener {
  readonly port: number
  /** Number of open connections. */
  readonly connections: number
  /** Closes the connection of `peer` (host:port, as grpc-js reports it) and discards its unsent data. */
  disconnect(peer: string): void
  /** Stops accepting connections, asks the open ones to end, and closes the rest after `graceMs`. */
  close(graceMs: number): Promise<void>
}

/**
 * Starts a gRPC server on a socket of our own, and injects the accepted connections into grpc-js. This lets us
 * disconnect a client that never reads, which grpc-js cannot do. Rejects with the socket's error, such as EADDRINUSE.
 */
export async function listen(options: {
  host: string
  port: number
  logger: Logger
  addServices: (server: grpc.Server) => void
  /** Without this, the listener is plaintext. */
  tls?: ListenerTls | null | undefined
  /** Authenticates each call. Without this, every call is served. */
  admit?: Admit
  /** Interceptors that see a call once it is authenticated. */
  interceptors?: readonly grpc.ServerInterceptor[]
  /** Limit for open connections. Default 4,096. */
  connectionsMax?: number
}): Promise<Listener> {
  const { connectionsMax = CONNECTIONS_MAX, logger, tls, admit } = options
  // grpc-js logs every header that it cannot parse, which would let unauthenticated callers flood the log with
  // arbitrary text.
  if (tls && !(process.env.GRPC_NODE_VERBOSITY ?? process.env.GRPC_VERBOSITY))
    grpc.setLogVerbosity(grpc.logVerbosity.NONE)
  /**
   * The connections on which no call has been accepted yet, oldest first. They are evicted first, so that port scanners
   * and hung programs cannot lock out real clients.
   */
  const unused = new Set<string>()
  const admitted: Admit = async (credentials, path) => {
    const principal = await admit!(credentials, path)
    unused.delete(credentials.from)
    return principal
  }
  const acceptEveryCall: grpc.ServerInterceptor = (_method, call) => {
    unused.delete(call.getPeer())
    return call as grpc.ServerInterceptingCall
  }
  const server = new grpc.Server({
    ...serverOptions,
    interceptors:
      admit === undefined ? [acceptEveryCall] : [authInterceptor(admitted), ...(options.interceptors ?? [])],
  })
  options.addServices(server)
  // `TlsAcceptor` terminates TLS before a connection is injected, so grpc-js itself needs no credentials.
  const injector = server.createConnectionInjector(grpc.ServerCredentials.createInsecure())
  const sockets = new Map<string, net.Socket>()
  const tlsAcceptor = tls && new TlsAcceptor(tls, 'h2', (socket) => injector.injectConnection(socket))
  const forget = (name: string): void => {
    sockets.delete(name)
    unused.delete(name)
  }
  // A socket emits 'close' only later, and must not be chosen again meanwhile.
  const evict = (name: string): void => {
    sockets.get(name)?.destroy()
    forget(name)
  }
  const acceptor = net.createServer({ noDelay: true }, (socket) => {
    const name = addressOf(socket)
    if (sockets.size >= connectionsMax) {
      const [oldestUnused] = unused
      const evicted = oldestUnused ?? addressOf(newestOfBusiestHost(sockets.values(), socket))
      const source = oldestUnused === undefined ? evicted : 'one that has never made a call'
      const problem = `${connectionsMax} connections are open on port ${socket.localPort}, the maximum`
      logger.log('warn', `${problem}: ${source} is disconnected. ${remedyFor(connectionsMax)}`)
      if (evicted === name) return void socket.destroy()
      evict(evicted)
    }
    sockets.set(name, socket)
    unused.add(name)
    socket.on('close', () => {
      if (sockets.get(name) === socket) forget(name)
    })
    socket.on('error', (error) => logger.log('debug', `connection of ${name} failed: ${error.message}`))
    if (!tlsAcceptor) return injector.injectConnection(socket)
    tlsAcceptor.handleConnection(socket)
    if (admit === undefined || unused.size <= UNAUTHENTICATED_MAX) return
    const [oldest] = unused
    evict(oldest!)
  })
  await new Promise<void>((resolve, reject) => {
    acceptor.once('error', reject)
    acceptor.listen(options.port, options.host, () => {
      acceptor.off('error', reject)
      resolve()
    })
  }).catch((error: unknown) => {
    tlsAcceptor?.close()
    throw error
  })
  acceptor.on('error', (error) => logger.log('error', `listener failed: ${error.message}`))
  const address = acceptor.address()
  return {
    port: typeof address === 'object' && address !== null ? address.port : options.port,
    get connections() {
      return sockets.size
    },
    disconnect: (peer) => destroySoon(sockets.get(peer)),
    async close(graceMs) {
      const closed = new Promise<void>((resolve) => acceptor.close(() => resolve()))
      tlsAcceptor?.close()
      injector.drain(graceMs)
      const force = setTimeout(() => {
        for (const socket of sockets.values()) socket.destroy()
      }, graceMs)
      await closed
      clearTimeout(force)
      server.forceShutdown()
    },
  }
}

/** A limit is below the default only if the process may open too few files. */
function remedyFor(connectionsMax: number): string {
  const remedy = 'Find out who holds them (ss -tn)'
  return connectionsMax < CONNECTIONS_MAX ? `${remedy}, or raise the limit of open files (ulimit -Hn)` : remedy
}

/** Chooses the connection to close so that one host cannot lock out the others. In a tie, that is the new one. */
function newestOfBusiestHost(open: Iterable<net.Socket>, arrived: net.Socket): net.Socket {
  const counts = new Map<string | undefined, number>()
  let busiest = { socket: arrived, count: 0 }
  for (const socket of [...open, arrived]) {
    if (socket.destroyed) continue
    const count = (counts.get(socket.remoteAddress) ?? 0) + 1
    counts.set(socket.remoteAddress, count)
    if (count >= busiest.count) busiest = { socket, count }
  }
  return busiest.socket
}
