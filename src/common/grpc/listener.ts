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
  /** The TLS connections on which no call has been authenticated yet, oldest first. */
  const unauthenticated = new Set<string>()
  const admitted: Admit = async (credentials, path) => {
    const principal = await admit!(credentials, path)
    unauthenticated.delete(credentials.from)
    return principal
  }
  const server = new grpc.Server({
    ...serverOptions,
    interceptors: admit === undefined ? [] : [authInterceptor(admitted), ...(options.interceptors ?? [])],
  })
  options.addServices(server)
  // `TlsAcceptor` terminates TLS before a connection is injected, so grpc-js itself needs no credentials.
  const injector = server.createConnectionInjector(grpc.ServerCredentials.createInsecure())
  const sockets = new Map<string, net.Socket>()
  const tlsAcceptor = tls && new TlsAcceptor(tls, 'h2', (socket) => injector.injectConnection(socket))
  const acceptor = net.createServer({ noDelay: true }, (socket) => {
    const name = addressOf(socket)
    if (sockets.size >= connectionsMax) {
      const silent = firstSilent(sockets.values())
      const evicted = silent ?? newestOfBusiestHost(sockets.values(), socket)
      const source = silent === undefined ? addressOf(evicted) : 'one that has never sent data'
      logger.log('warn', `${connectionsMax} connections are open, the maximum: ${source} is disconnected`)
      evicted.destroy()
      if (evicted === socket) return
    }
    sockets.set(name, socket)
    socket.on('close', () => sockets.delete(name))
    socket.on('error', (error) => logger.log('debug', `connection of ${name} failed: ${error.message}`))
    if (!tlsAcceptor) return injector.injectConnection(socket)
    tlsAcceptor.handleConnection(socket)
    socket.on('close', () => unauthenticated.delete(name))
    if (admit === undefined || unauthenticated.add(name).size <= UNAUTHENTICATED_MAX) return
    const [oldest] = unauthenticated
    unauthenticated.delete(oldest!)
    sockets.get(oldest!)?.destroy()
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

/**
 * Finds a connection that has sent nothing yet. Such connections are evicted first, so that port scanners, health
 * probes and hung programs cannot lock out real clients.
 */
export function firstSilent(sockets: Iterable<net.Socket>): net.Socket | undefined {
  for (const socket of sockets) if (socket.bytesRead === 0) return socket
  return undefined
}
