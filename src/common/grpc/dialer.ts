import { X509Certificate } from 'node:crypto'
import { isIP } from 'node:net'
import type { PeerCertificate, TLSSocket } from 'node:tls'
import grpc from '@grpc/grpc-js'
import { type Certificates, type CertificateSubject, hostMismatch } from '../security/certificates.js'
import { channelOptions } from './methods.js'
import { targetOf } from './names.js'

export const BY_HAND_KEY = 'holdfast-by-hand'
const PLAIN_ADDRESSES_MAX = 1_024

export interface DialerOptions {
  /** The certificates for TLS. Without them, connections are plaintext. */
  readonly certificates?: Certificates | null
  /** The kinds of certificate that the server may present. By default it must be a node's. */
  readonly expects?: readonly CertificateSubject['kind'][]
  /**
   * Alternates between TLS and plaintext when connecting to an address fails. This is needed while a cluster migrates
   * to TLS.
   */
  readonly mayBePlain?: boolean
  /** Returns the `authorization` header for each call. It is sent only over TLS. */
  readonly authorization?: (() => Promise<string>) | null
  readonly wantsAudit?: boolean
  /**
   * Whether the address is this process's own listener, in which case the host name in the certificate is not checked.
   */
  isOwn?(address: string): boolean
}

/**
 * Creates gRPC clients with the configured TLS settings and credentials. Each new connection uses the latest
 * certificates.
 */
export class Dialer {
  readonly #options: DialerOptions
  readonly #plain = new Set<string>()

  constructor(options: DialerOptions = {}) {
    this.#options = options
  }

  client(address: string): grpc.Client {
    const { certificates, mayBePlain, authorization } = this.#options
    const interceptors = certificates && mayBePlain ? [this.#fallback(address)] : []
    const options = { ...channelOptions, interceptors }
    if (!certificates || this.#plain.has(address))
      return new grpc.Client(targetOf(address), grpc.credentials.createInsecure(), options)
    const host = address.replace(/:\d+$/, '').replace(/^\[(.*)\]$/, '$1')
    const checkServerIdentity = (_: string, shown: PeerCertificate) => {
      const wrong = this.#options.isOwn?.(address) ? null : hostMismatch(new X509Certificate(shown.raw), host)
      const why =
        certificates.rejectionReason(shown, this.#options.expects ?? ['node']) ?? (wrong && `its certificate ${wrong}`)
      return why === null ? undefined : new Error(why)
    }
    const tls = new RenewedCredentials(certificates, { checkServerIdentity, rejectUnauthorized: true })
    // The TLS server name must not be an IP address (RFC 6066, section 3).
    const named = isIP(host) === 0 ? {} : { 'grpc.ssl_target_name_override': 'holdfast' }
    return new grpc.Client(targetOf(address), authorization ? tls.compose(headerFrom(authorization)) : tls, {
      ...options,
      ...named,
    })
  }

  metadata(): grpc.Metadata {
    const metadata = new grpc.Metadata()
    if (this.#options.wantsAudit) metadata.set(BY_HAND_KEY, 'true')
    return metadata
  }

  #fallback(address: string): grpc.Interceptor {
    const wasPlain = this.#plain.has(address)
    const onReceiveStatus = (status: grpc.StatusObject, next: (status: grpc.StatusObject) => void): void => {
      if (/^No connection established(?!.*ECONNREFUSED)/s.test(status.details)) {
        if (this.#plain.size >= PLAIN_ADDRESSES_MAX) this.#plain.clear()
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
 * Channel credentials that support certificate rotation. Every connection, including one that grpc-js reopens by
 * itself, uses the latest certificates, and is registered so that it is closed when they no longer permit it.
 */
class RenewedCredentials extends grpc.ChannelCredentials {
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
    ...given: Parameters<grpc.ChannelCredentials['_createSecureConnector']>
  ): grpc.experimental.SecureConnector {
    const certificates = this.#certificates
    const present = () =>
      grpc.credentials
        .createFromSecureContext(certificates.current.context, this.#checks)
        ._createSecureConnector(...given)
    return {
      async connect(socket) {
        const connected = await present().connect(socket)
        certificates.sockets.add(connected.socket as TLSSocket)
        return connected
      },
      waitForReady: async () => {},
      getCallCredentials: () => given[2] ?? grpc.credentials.createEmpty(),
      destroy() {},
    }
  }
}

function headerFrom(authorization: () => Promise<string>): grpc.CallCredentials {
  return grpc.credentials.createFromMetadataGenerator((_, done) => {
    authorization().then((value) => done(null, grpc.Metadata.fromHttp2Headers({ authorization: value })), done)
  })
}
