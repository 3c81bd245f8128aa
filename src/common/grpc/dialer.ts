import '../process/bundled-require.js'
import { X509Certificate } from 'node:crypto'
import { isIP } from 'node:net'
import type { PeerCertificate, TLSSocket } from 'node:tls'
import * as grpc from '@grpc/grpc-js'
import { BoundedSet } from '../base/bounded.js'
import { appMismatch, type CertificateSubject, type Certificates, hostMismatch } from '../security/certificates.js'
import { channelOptions } from './methods.js'
import { SOCKET_SIGNAL_OPTION, targetOf } from './name-resolver.js'

/** The metadata key with which a client asks a node to forward its stream. The value is the id of the target node. */
export const FORWARD_KEY = 'holdfast-forward-to'
/** The metadata key with which a node names the user of a stream that it forwards. It affects only load accounting. */
export const CHARGE_TO_KEY = 'holdfast-charge-to'
const PLAIN_ADDRESSES_MAX = 1_024
/** How long the connection of a closed client may take to send its last data. */
const LINGER_MS = 1_000

export interface DialerOptions {
  /** The certificates for TLS. Without them, connections are plaintext. */
  readonly certificates?: Certificates | null
  /** The kinds of certificate that the server may present. By default it must be a node's. */
  readonly expectedHolders?: readonly CertificateSubject['kind'][]
  /** The app whose hosts are dialed. A certificate that is restricted to other apps is rejected. */
  readonly app?: string
  /**
   * Alternates between TLS and plaintext when connecting to an address fails. This is needed while a cluster migrates
   * to TLS.
   */
  readonly allowPlaintext?: boolean
  /** Returns the `authorization` header for each call. It is sent only over TLS. */
  readonly authorization?: (() => Promise<string>) | null
  /**
   * Whether the address is this process's own listener, in which case the host name in the certificate is not checked.
   */
  isOwnAddress?(address: string): boolean
}

/**
 * Creates gRPC clients with the configured TLS settings and credentials. Each new connection uses the latest
 * certificates.
 */
export class Dialer {
  readonly #options: DialerOptions
  /** The addresses to dial without TLS next time (see `allowPlaintext`). */
  readonly #plain = new BoundedSet<string>(PLAIN_ADDRESSES_MAX)

  constructor(options: DialerOptions = {}) {
    this.#options = options
  }

  client(address: string): grpc.Client {
    const { certificates, allowPlaintext, authorization } = this.#options
    const interceptors = certificates && allowPlaintext ? [this.#fallback(address)] : []
    const options = { ...channelOptions, interceptors }
    if (!certificates || this.#plain.has(address))
      return new DialedClient(address, grpc.credentials.createInsecure(), options)
    const host = address.replace(/:\d+$/, '').replace(/^\[(.*)\]$/, '$1')
    const checkServerIdentity = (_: string, presented: PeerCertificate) => {
      const reason =
        certificates.rejectionReason(presented, this.#options.expectedHolders ?? ['node']) ??
        this.#nameMismatch(new X509Certificate(presented.raw), address, host)
      return reason === null ? undefined : new Error(reason)
    }
    const tls = new RotatingCredentials(certificates, { checkServerIdentity, rejectUnauthorized: true })
    // The TLS server name must not be an IP address (RFC 6066, section 3).
    const nameOverride = isIP(host) === 0 ? {} : { 'grpc.ssl_target_name_override': 'holdfast' }
    return new DialedClient(address, authorization ? tls.compose(headerFrom(authorization)) : tls, {
      ...options,
      ...nameOverride,
    })
  }

  metadata(): grpc.Metadata {
    const metadata = new grpc.Metadata()
    return metadata
  }

  /** Returns why the certificate is not for the server that was dialed, or null if it is. */
  #nameMismatch(certificate: X509Certificate, address: string, host: string): string | null {
    const { isOwnAddress, app } = this.#options
    const wrongHost = isOwnAddress?.(address) ? null : hostMismatch(certificate, host)
    const wrongApp = app === undefined ? null : appMismatch(certificate, app)
    const mismatch = wrongHost ?? wrongApp
    return mismatch && `its certificate ${mismatch}`
  }

  /**
   * Returns an interceptor that switches the address between TLS and plaintext when connecting fails. A refused
   * connection does not count: the server is down, which says nothing about its protocol.
   */
  #fallback(address: string): grpc.Interceptor {
    const wasPlain = this.#plain.has(address)
    const onReceiveStatus = (status: grpc.StatusObject, next: (status: grpc.StatusObject) => void): void => {
      if (/^No connection established(?!.*ECONNREFUSED)/s.test(status.details)) {
        this.#plain[wasPlain ? 'delete' : 'add'](address)
      }
      next(status)
    }
    return (options, nextCall) =>
      new grpc.InterceptingCall(nextCall(options), {
        start: (metadata, _, next) => next(metadata, { onReceiveStatus }),
      })
  }
}

export const plainDialer = new Dialer()

/**
 * A client whose sockets end when it is closed. grpc-js leaves a connection attempt, a handshake or unsent data to the
 * kernel, which waits minutes for a silent machine, and keeps the process alive meanwhile.
 */
class DialedClient extends grpc.Client {
  readonly #sockets: AbortController

  constructor(address: string, credentials: grpc.ChannelCredentials, options: grpc.ClientOptions) {
    const sockets = new AbortController()
    super(targetOf(address), credentials, { ...options, [SOCKET_SIGNAL_OPTION]: sockets.signal })
    this.#sockets = sockets
  }

  override close(): void {
    const isConnecting = this.getChannel().getConnectivityState(false) === grpc.connectivityState.CONNECTING
    super.close()
    // Even without a delay this needs a timer, for the reason that `destroySoon` gives.
    setTimeout(() => this.#sockets.abort(), isConnecting ? 0 : LINGER_MS).unref()
  }
}

/**
 * Channel credentials that support certificate rotation. Every connection, including one that grpc-js reopens by
 * itself, uses the latest certificates, and is registered so that it is closed when they no longer permit it.
 */
class RotatingCredentials extends grpc.ChannelCredentials {
  readonly #certificates: Certificates
  readonly #checks: grpc.VerifyOptions

  constructor(certificates: Certificates, checks: grpc.VerifyOptions) {
    super()
    this.#certificates = certificates
    this.#checks = checks
  }

  _isSecure(): boolean {
    return true
  }

  _equals(other: grpc.ChannelCredentials): boolean {
    return other === this
  }

  _createSecureConnector(
    ...args: Parameters<grpc.ChannelCredentials['_createSecureConnector']>
  ): grpc.experimental.SecureConnector {
    const certificates = this.#certificates
    const currentConnector = () =>
      grpc.credentials
        .createFromSecureContext(certificates.current.context, this.#checks)
        ._createSecureConnector(...args)
    return {
      async connect(socket) {
        const connected = await currentConnector().connect(socket)
        certificates.sockets.add(connected.socket as TLSSocket)
        return connected
      },
      waitForReady: async () => {},
      getCallCredentials: () => args[2] ?? grpc.credentials.createEmpty(),
      destroy() {},
    }
  }
}

function headerFrom(authorization: () => Promise<string>): grpc.CallCredentials {
  return grpc.credentials.createFromMetadataGenerator((_, done) => {
    authorization().then((value) => done(null, grpc.Metadata.fromHttp2Headers({ authorization: value })), done)
  })
}
