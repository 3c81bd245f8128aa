import { constants } from 'node:crypto'
import type { Socket } from 'node:net'
import { createServer, type PeerCertificate, type Server, type TLSSocket } from 'node:tls'
import type { AuditLog } from '../access/audit.js'
import { CERTIFICATE_KINDS, type Certificates, type LoadedCertificates } from './certificates.js'

const HANDSHAKE_MS_MAX = 10_000
/** Above this many pending handshakes, the client that has the most loses its oldest. */
const HANDSHAKES_MAX = 512
const SWEEP_MS = 1_000
/** The first byte of every TLS connection. */
const HANDSHAKE_RECORD = 0x16
const ABANDONED = 'it has left during the TLS handshake, after a timeout or because it does not trust the certificate'

export interface ListenerTls {
  readonly certificates: Certificates
  /** Whether plaintext connections are accepted too. */
  readonly allowsPlaintext: boolean
  /**
   * Whether a node certificate is required. By default a client may present any certificate of the cluster, or none.
   */
  readonly isForNodes?: boolean
  readonly audit: Pick<AuditLog, 'logRejection'>
  /** Names the client behind a connection. By default, that is the address of its other end. */
  readonly clientOf?: (socket: Socket) => string
}

interface Handshake {
  readonly socket: Socket
  readonly from: string
  readonly client: string | undefined
  readonly sinceMs: number
}

/** Performs the TLS handshakes of a listener. No data from a rejected connection reaches the HTTP or gRPC server. */
export class TlsAcceptor {
  readonly #tls: ListenerTls
  readonly #protocol: string
  readonly #accept: (socket: Socket) => void
  readonly #handshakes = new Map<string, Handshake>()
  readonly #servers = new WeakMap<LoadedCertificates, Server>()
  readonly #timer = setInterval(() => this.#sweep(), SWEEP_MS).unref()

  constructor(tls: ListenerTls, protocol: 'h2' | 'http/1.1', accept: (socket: Socket) => void) {
    this.#tls = tls
    this.#protocol = protocol
    this.#accept = accept
  }

  handleConnection(socket: Socket): void {
    const name = connectionKey(socket)
    const client = this.#tls.clientOf?.(socket) ?? socket.remoteAddress
    const handshake = { socket, client, from: addressOf(socket), sinceMs: performance.now() }
    if (this.#handshakes.size >= HANDSHAKES_MAX) this.#reject(this.#handshakeToEvict(), 'too many handshakes are open')
    this.#handshakes.set(name, handshake)
    socket.on('error', () => socket.destroy())
    socket.once('close', () => {
      if (this.#handshakes.get(name) === handshake) this.#reject(name, ABANDONED)
    })
    socket.once('readable', () => this.#begin(name, socket))
  }

  close(): void {
    clearInterval(this.#timer)
    for (const { socket } of this.#handshakes.values()) destroySoon(socket)
    this.#handshakes.clear()
  }

  /** A distant client needs several round trips, in which a flood from one address would make its handshake the oldest. */
  #handshakeToEvict(): string {
    const clients = new Map<string | undefined, { readonly oldest: string; count: number }>()
    for (const [name, { client }] of this.#handshakes) clients.getOrInsert(client, { oldest: name, count: 0 }).count++
    return [...clients.values()].reduce((most, each) => (each.count > most.count ? each : most)).oldest
  }

  /** Peeks at the first byte to tell TLS from plaintext, and hands the connection on accordingly. */
  #begin(name: string, socket: Socket): void {
    const first = socket.read() as Buffer | null
    if (first === null) {
      // The peer closed without sending anything, as a TCP health check does.
      this.#handshakes.delete(name)
      return void socket.destroy()
    }
    socket.unshift(first)
    if (first[0] === HANDSHAKE_RECORD) {
      socket.allowHalfOpen = false
      return void this.#server().emit('connection', socket)
    }
    if (!this.#tls.allowsPlaintext) return this.#reject(name, 'it does not speak TLS')
    this.#handshakes.delete(name)
    this.#accept(socket)
  }

  /** Returns the TLS server for the current certificates. It never listens, and only performs handshakes. */
  #server(): Server {
    const loaded = this.#tls.certificates.current
    const known = this.#servers.get(loaded)
    if (known !== undefined) return known
    // Session tickets are disabled because a resumed session skips certificate checks. `#onSecure` rejects invalid
    // certificates.
    const checks = { requestCert: true, rejectUnauthorized: false, secureOptions: constants.SSL_OP_NO_TICKET }
    const server = createServer({ ...loaded.options, ...checks, ALPNProtocols: [this.#protocol] })
    server.on('secureConnection', (socket) => this.#onSecure(socket))
    server.on('tlsClientError', (error: NodeJS.ErrnoException, socket) => {
      this.#reject(connectionKey(socket), `the TLS handshake failed: ${error.code}`)
      socket.destroy()
    })
    this.#servers.set(loaded, server)
    return server
  }

  #onSecure(socket: TLSSocket): void {
    socket.on('error', () => socket.destroy())
    const certificate: Partial<PeerCertificate> = socket.getPeerCertificate() ?? {}
    const peer = certificate.raw === undefined ? null : (certificate as PeerCertificate)
    const rejectionReason = this.#rejectionReason(socket, peer)
    if (rejectionReason !== null) this.#reject(connectionKey(socket), rejectionReason)
    // The entry is missing if the connection was rejected, just now or earlier.
    if (!this.#handshakes.delete(connectionKey(socket))) return destroySoon(socket)
    if (peer !== null) this.#tls.certificates.sockets.add(socket)
    this.#accept(socket)
  }

  #rejectionReason(socket: TLSSocket, certificate: PeerCertificate | null): string | null {
    const { certificates, isForNodes } = this.#tls
    if (this.#protocol === 'h2' && socket.alpnProtocol !== 'h2') return 'it does not speak HTTP/2'
    if (certificate === null) return isForNodes ? 'it has no certificate' : null
    if (!socket.authorized) return `its certificate is not valid here: ${socket.authorizationError}`
    return certificates.rejectionReason(certificate, isForNodes ? ['node'] : CERTIFICATE_KINDS)
  }

  #reject(name: string, reason: string): void {
    const handshake = this.#handshakes.get(name)
    if (handshake === undefined) return
    this.#handshakes.delete(name)
    this.#tls.audit.logRejection(handshake.from, reason)
    destroySoon(handshake.socket)
  }

  #sweep(): void {
    for (const [name, { sinceMs }] of this.#handshakes) {
      if (performance.now() - sinceMs > HANDSHAKE_MS_MAX) this.#reject(name, 'the TLS handshake took too long')
    }
  }
}

/**
 * Destroys a socket in the next event loop iteration. Node 20 crashes if a socket is destroyed from a callback of the
 * TLS socket that wraps it.
 */
export function destroySoon(socket: Socket | undefined): void {
  setImmediate(() => socket?.destroy())
}

export function addressOf({ remoteAddress, remotePort }: Socket): string {
  return `${remoteAddress}:${remotePort}`
}

/** Identifies a connection. The result is the same for a socket and the TLS socket that wraps it. */
function connectionKey(socket: Socket): string {
  return `${addressOf(socket)} ${socket.localAddress}`
}
