import { constants } from 'node:crypto'
import type { Socket } from 'node:net'
import { createServer, type PeerCertificate, type Server, type TLSSocket } from 'node:tls'
import type { Audit } from '../access/audit.js'
import { type Certificates, HOLDER_KINDS, type Loaded } from './certificates.js'

const HANDSHAKE_MS_MAX = 10_000
/** Above it the oldest is cut: a real one takes milliseconds. */
const HANDSHAKES_MAX = 512
const SWEEP_MS = 1_000
const HANDSHAKE_RECORD = 0x16

export interface ListenerTls {
  readonly certificates: Certificates
  /** Takes connections without TLS, too. */
  readonly takesPlain: boolean
  /** Takes only the certificates of nodes. Default: any of the cluster, or none. */
  readonly isForNodes?: boolean
  readonly audit: Pick<Audit, 'refused'>
}

interface Handshake {
  readonly socket: Socket
  readonly from: string
  readonly sinceMs: number
}

/** Does the TLS handshakes of a listener. Nothing that a refused connection has sent reaches HTTP or gRPC. */
export class TlsAcceptor {
  readonly #tls: ListenerTls
  readonly #protocol: string
  readonly #accept: (socket: Socket) => void
  readonly #handshakes = new Map<string, Handshake>()
  readonly #servers = new WeakMap<Loaded, Server>()
  readonly #timer = setInterval(() => this.#sweep(), SWEEP_MS).unref()

  constructor(tls: ListenerTls, protocol: 'h2' | 'http/1.1', accept: (socket: Socket) => void) {
    this.#tls = tls
    this.#protocol = protocol
    this.#accept = accept
  }

  take(socket: Socket): void {
    const name = nameOf(socket)
    const handshake = { socket, from: addressOf(socket), sinceMs: performance.now() }
    if (this.#handshakes.size >= HANDSHAKES_MAX)
      this.#refuse(this.#handshakes.keys().next().value!, 'too many handshakes are open')
    this.#handshakes.set(name, handshake)
    socket.on('error', () => socket.destroy())
    socket.once('close', () => {
      if (this.#handshakes.get(name) === handshake) this.#refuse(name, 'the TLS handshake was not completed')
    })
    socket.once('readable', () => this.#begin(name, socket))
  }

  close(): void {
    clearInterval(this.#timer)
    for (const { socket } of this.#handshakes.values()) cut(socket)
    this.#handshakes.clear()
  }

  #begin(name: string, socket: Socket): void {
    const first = socket.read() as Buffer | null
    if (first === null) {
      // A probe of the port.
      this.#handshakes.delete(name)
      return void socket.destroy()
    }
    socket.unshift(first)
    if (first[0] === HANDSHAKE_RECORD) {
      socket.allowHalfOpen = false
      return void this.#server().emit('connection', socket)
    }
    if (!this.#tls.takesPlain) return this.#refuse(name, 'it does not speak TLS')
    this.#handshakes.delete(name)
    this.#accept(socket)
  }

  #server(): Server {
    const loaded = this.#tls.certificates.current
    const known = this.#servers.get(loaded)
    if (known !== undefined) return known
    // A resumed session would skip the check of the certificate. `#secured` rejects what is not authorized.
    const checks = { requestCert: true, rejectUnauthorized: false, secureOptions: constants.SSL_OP_NO_TICKET }
    const server = createServer({ ...loaded.options, ...checks, ALPNProtocols: [this.#protocol] })
    server.on('secureConnection', (socket) => this.#secured(socket))
    server.on('tlsClientError', (error: NodeJS.ErrnoException, socket) => {
      this.#refuse(nameOf(socket), `the TLS handshake failed: ${error.code}`)
      socket.destroy()
    })
    this.#servers.set(loaded, server)
    return server
  }

  #secured(socket: TLSSocket): void {
    socket.on('error', () => socket.destroy())
    const certificate: Partial<PeerCertificate> = socket.getPeerCertificate() ?? {}
    const shown = certificate.raw === undefined ? null : (certificate as PeerCertificate)
    const objection = this.#objection(socket, shown)
    if (objection !== null) this.#refuse(nameOf(socket), objection)
    if (!this.#handshakes.delete(nameOf(socket))) return cut(socket)
    if (shown !== null) this.#tls.certificates.sockets.add(socket)
    this.#accept(socket)
  }

  #objection(socket: TLSSocket, certificate: PeerCertificate | null): string | null {
    const { certificates, isForNodes } = this.#tls
    if (this.#protocol === 'h2' && socket.alpnProtocol !== 'h2') return 'it does not speak HTTP/2'
    if (certificate === null) return isForNodes ? 'it has no certificate' : null
    if (!socket.authorized) return `its certificate is not valid here: ${socket.authorizationError}`
    return certificates.objection(certificate, isForNodes ? ['node'] : HOLDER_KINDS)
  }

  #refuse(name: string, why: string): void {
    const handshake = this.#handshakes.get(name)
    if (handshake === undefined) return
    this.#handshakes.delete(name)
    this.#tls.audit.refused(handshake.from, why)
    cut(handshake.socket)
  }

  #sweep(): void {
    for (const [name, { sinceMs }] of this.#handshakes) {
      if (performance.now() - sinceMs > HANDSHAKE_MS_MAX) this.#refuse(name, 'the TLS handshake took too long')
    }
  }
}

/** Not at once: Node 20 crashes if a socket is destroyed from a callback of the TLS socket around it. */
export function cut(socket: Socket | undefined): void {
  setImmediate(() => socket?.destroy())
}

export function addressOf({ remoteAddress, remotePort }: Socket): string {
  return `${remoteAddress}:${remotePort}`
}

/** The same for a socket and the TLS socket around it. */
function nameOf(socket: Socket): string {
  return `${addressOf(socket)} ${socket.localAddress}`
}
