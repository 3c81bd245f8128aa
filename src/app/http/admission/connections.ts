/**
 * Limits the TCP connections of each client address to the gateway before they carry any request (decision 0130).
 *
 * A deployed app is reached through a runner, which forwards TCP connections and so hides the client's address. The
 * runner therefore starts each connection with a *preamble* of fixed length, which has a secret key and that address.
 */
import { timingSafeEqual } from 'node:crypto'
import type { Server, Socket } from 'node:net'
import type { Clock } from '../../../common/base/ports.js'
import { addressOf } from '../../../common/security/acceptor.js'
import type { HostMetrics } from '../../runtime/base/metrics.js'
import type { GatewayLimits } from '../limits.js'
import type { Admission } from './admission.js'
import { networkOf, type TrustedProxies } from './client-address.js'

/** Neither HTTP nor TLS can start with a zero byte. */
const PREAMBLE_START = '\0holdfast-proxy.v1 '
const PREAMBLE_BYTES = 128
/** Takes the place of the client's address in `drainPreamble`. */
const DRAIN = 'drain'

/** What a runner sends before a client's bytes. It resembles the PROXY protocol, but the key proves who has sent it. */
export function proxyPreamble(key: string, clientAddress: string): string {
  return `${PREAMBLE_START}${key} ${clientAddress}`.padEnd(PREAMBLE_BYTES)
}

/**
 * What a stopping runner sends, on a connection of its own, to have the gateway close the connections from its machine.
 * The runner cannot do that itself without losing requests, because it does not see where they begin and end.
 */
export function drainPreamble(key: string): string {
  return proxyPreamble(key, DRAIN)
}

interface ConnectionsDeps {
  readonly clock: Clock
  readonly limits: GatewayLimits
  readonly admission: Admission
  readonly proxies: TrustedProxies
  readonly metrics?: Pick<HostMetrics, 'onClientLimit'> | undefined
  readonly proxyKey?: string | undefined
  /** Closes connections gracefully. */
  drain(sockets: readonly Socket[]): void
}

/** Finds the client of each connection, and keeps one address from using up the server's connections with idle ones. */
export class GatewayConnections {
  readonly #deps: ConnectionsDeps
  readonly #counts = new Map<string, number>()
  /** The client behind each connection of a runner, by that connection's own address and port. */
  readonly #clients = new Map<string, string>()
  /** The address of the runner behind each forwarded connection that the HTTP server has got. */
  readonly #runners = new Map<Socket, string | undefined>()
  /** The connections that have not sent their first bytes. The HTTP server does not know of them. */
  readonly #silent = new Set<Socket>()

  constructor(deps: ConnectionsDeps) {
    this.#deps = deps
  }

  /** Checks each connection before the server's present listener gets it. */
  admitTo(server: Server): void {
    interceptConnections(server, (socket, serve) => {
      const { proxyKey } = this.#deps
      const serveClient = (address: string | undefined) => {
        this.#count(socket, address, 'client')
        if (!socket.destroyed) serve()
      }
      if (proxyKey === undefined) return serveClient(socket.remoteAddress)
      // Until its first bytes arrive, we cannot tell a runner's connection from a client's. So it is counted
      // separately, as `silent`. Suppose that there were only one count, and a client on the runner's machine had
      // reached its limit. The runner has the same address, so all the connections that it forwards would be refused.
      const uncount = this.#count(socket, socket.remoteAddress, 'silent')
      this.#readPreamble(socket, (preamble) => {
        uncount()
        if (preamble === null) return serveClient(socket.remoteAddress)
        const client = parsePreamble(preamble, proxyKey)
        if (client === null) return void socket.destroy()
        if (client === DRAIN) return this.#drainRunnerOf(socket)
        this.#rememberClient(socket, client)
        serveClient(client)
      })
    })
  }

  /**
   * Makes `remoteAddress` name the client and not its runner. TLS replaces the socket with a new one, so the address
   * has to be set on the socket that the HTTP server finally gets. Call this before TLS is added to the server: the
   * interceptor that is added first runs last.
   */
  restoreAddresses(server: Server): void {
    interceptConnections(server, (socket, serve) => {
      const client = this.#clients.get(addressOf(socket))
      if (client !== undefined) {
        this.#runners.set(socket, socket.remoteAddress)
        socket.once('close', () => this.#runners.delete(socket))
        Object.defineProperty(socket, 'remoteAddress', { value: client })
      }
      serve()
    })
  }

  /**
   * Returns the network of the client behind an admitted connection. It works even before `remoteAddress` is restored.
   */
  networkBehind(socket: Socket): string {
    return networkOf(this.#clients.get(addressOf(socket)) ?? socket.remoteAddress ?? '')
  }

  close(): void {
    for (const socket of this.#silent) socket.destroy()
  }

  #drainRunnerOf(request: Socket): void {
    const forwarded = [...this.#runners].filter(([, runner]) => runner === request.remoteAddress)
    this.#deps.drain(forwarded.map(([socket]) => socket))
    request.destroy()
  }

  #rememberClient(socket: Socket, client: string): void {
    const name = addressOf(socket)
    this.#clients.set(name, client)
    socket.once('close', () => this.#clients.delete(name))
  }

  /** Counts a connection until it closes or the returned function is called. It destroys one that exceeds the limit. */
  #count(socket: Socket, address: string | undefined, kind: 'silent' | 'client'): () => void {
    const { admission, proxies, metrics, limits } = this.#deps
    if (address === undefined || proxies.includes(address)) return () => {}
    const key = `${kind} ${networkOf(address)}`
    const uncount = () => {
      socket.off('close', uncount)
      this.#changeCount(key, -1)
    }
    socket.on('close', uncount)
    const count = this.#changeCount(key, 1)
    if (count > admission.quotas.address.connections + limits.requestConnectionsMax) {
      metrics?.onClientLimit('address', 'connections')
      socket.destroy()
    }
    return uncount
  }

  #changeCount(key: string, change: 1 | -1): number {
    const count = (this.#counts.get(key) ?? 0) + change
    if (count === 0) this.#counts.delete(key)
    else this.#counts.set(key, count)
    return count
  }

  /** Calls `done` with null if the connection does not start with a preamble, and not at all if it closes first. */
  #readPreamble(socket: Socket, done: (preamble: Buffer | null) => void): void {
    const { clock, limits } = this.#deps
    const destroy = () => socket.destroy()
    const cancelTimer = clock.setTimer(limits.stallMs, destroy)
    const stop = () => {
      cancelTimer()
      this.#silent.delete(socket)
      socket.off('end', destroy).off('close', stop)
    }
    let start = Buffer.alloc(0)
    const onReadable = () => {
      start = Buffer.concat([start, socket.read() ?? Buffer.alloc(0)])
      const length = start[0] === 0 ? PREAMBLE_BYTES : 0
      if (start.length === 0 || start.length < length) return
      socket.off('readable', onReadable).unshift(start.subarray(length))
      const preamble = length === 0 ? null : start.subarray(0, length)
      start = Buffer.alloc(0)
      // A stream notices only in the next tick that its listener has gone, and would not start flowing before.
      clock.defer(() => {
        stop()
        if (!socket.destroyed) done(preamble)
      })
    }
    this.#silent.add(socket)
    socket.on('readable', onReadable).on('error', destroy).on('end', destroy).on('close', stop)
  }
}

/** Returns the client's address, or null if the key is wrong. */
function parsePreamble(preamble: Buffer, key: string): string | null {
  const expected = Buffer.from(`${PREAMBLE_START}${key} `)
  if (!timingSafeEqual(preamble.subarray(0, expected.length), expected)) return null
  return preamble.toString('latin1', expected.length).trimEnd()
}

/** Wraps the server's one connection listener. `intercept` calls `serve` to pass a connection on to that listener. */
function interceptConnections(server: Server, intercept: (socket: Socket, serve: () => void) => void): void {
  const listener = server.listeners('connection')[0] as (socket: Socket) => void
  server.off('connection', listener)
  server.on('connection', (socket) => intercept(socket, () => listener.call(server, socket)))
}
