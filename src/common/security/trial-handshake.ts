import { once } from 'node:events'
import { duplexPair } from 'node:stream'
import { connect, createServer, type SecureContextOptions, type TLSSocket } from 'node:tls'
import { chainOf } from './certificate-monitor.js'

interface TrialResult {
  /** OpenSSL's reasons to reject the certificate in each role, such as CERT_HAS_EXPIRED, or null if it is accepted. */
  readonly asClient: string | null
  readonly asServer: string | null
  /** The certificate and its issuers, as a peer sees them. */
  readonly chain: readonly Buffer[]
}

/**
 * Performs a TLS handshake in memory, with the same certificates on both sides. This applies every rule that a peer's
 * OpenSSL will, including the validity of intermediate CAs, path lengths, name constraints and key usages.
 */
export async function trialHandshake(certificates: SecureContextOptions): Promise<TrialResult> {
  const options = { ...certificates, rejectUnauthorized: false }
  const [socket, serverSocket] = duplexPair()
  const server = createServer({ ...options, requestCert: true })
  const client = connect({ ...options, socket, checkServerIdentity: () => undefined })
  server.on('tlsClientError', (error) => client.destroy(error))
  const accepted = new Promise<TLSSocket>((resolve, reject) => {
    server.on('secureConnection', (peer) => resolve(peer.on('error', reject)))
    client.on('error', reject)
  })
  server.emit('connection', serverSocket)
  try {
    const [peer] = await Promise.all([accepted, once(client, 'secureConnect')])
    return { asClient: rejectionBy(peer), asServer: rejectionBy(client), chain: chainOf(peer) }
  } finally {
    client.destroy()
  }
}

function rejectionBy({ authorized, authorizationError }: TLSSocket): string | null {
  return authorized ? null : String(authorizationError)
}
