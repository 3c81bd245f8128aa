import { X509Certificate } from 'node:crypto'
import type { DetailedPeerCertificate, TLSSocket } from 'node:tls'

const SWEEP_MS = 1_000

type CaList = readonly X509Certificate[]

interface PeerChain {
  readonly chain: readonly Buffer[]
  /** The CAs from which `untilMs` was computed, or null before the first check. */
  cas: CaList | null
  untilMs: number
}

/** Closes inbound and outbound TLS connections once the peer's certificate expires or its CA is no longer trusted. */
export class PeerCertificateMonitor {
  readonly #cas: () => CaList
  readonly #open = new Map<TLSSocket, PeerChain>()
  #timer: NodeJS.Timeout | undefined

  constructor(cas: () => CaList) {
    this.#cas = cas
  }

  /** Starts monitoring a socket whose peer presented a certificate in the handshake. */
  add(socket: TLSSocket): void {
    if (this.#open.size === 0) this.#timer = setInterval(() => this.#sweep(), SWEEP_MS).unref()
    this.#open.set(socket, { chain: chainOf(socket), cas: null, untilMs: 0 })
    socket.once('close', () => {
      this.#open.delete(socket)
      if (this.#open.size === 0) clearInterval(this.#timer)
    })
  }

  #sweep(): void {
    const cas = this.#cas()
    for (const [socket, peer] of this.#open) {
      if (peer.cas !== cas) peer.untilMs = validUntilMs(peer.chain, cas)
      peer.cas = cas
      if (peer.untilMs < Date.now()) socket.destroy()
    }
  }
}

export function expiryOf({ validTo }: X509Certificate): number {
  return Date.parse(validTo)
}

/** Whether a certificate is self-signed. A handshake trusts a chain only if it ends in such a CA. */
export function isRoot(ca: X509Certificate): boolean {
  return ca.checkIssued(ca)
}

/** The peer's certificate, followed by its issuers. */
export function chainOf(socket: TLSSocket): Buffer[] {
  const chain = new Set<DetailedPeerCertificate>()
  for (let link = socket.getPeerCertificate(true); link?.raw && !chain.has(link); link = link.issuerCertificate)
    chain.add(link)
  return [...chain].map(({ raw }) => raw)
}

/**
 * Returns the wall time until which the chain is valid, or 0. Every signature is verified, because Node links a chain
 * by names alone and the peer can add arbitrary certificates to it.
 */
export function validUntilMs(chain: readonly Buffer[], cas: CaList): number {
  // Walk from the peer's certificate towards its issuers. A link signed by a trusted root completes a path, which is
  // valid until its first certificate expires. The result is the expiry of the longest-lived path.
  const roots = cas.filter(isRoot)
  let [untilMs, linksEndMs] = [0, Number.POSITIVE_INFINITY]
  let below: X509Certificate | null = null
  try {
    for (const raw of chain) {
      const link = new X509Certificate(raw)
      if (below !== null && !(link.ca && below.verify(link.publicKey))) break
      linksEndMs = Math.min(linksEndMs, expiryOf(link))
      const signers = roots.filter(({ publicKey }) => link.verify(publicKey))
      untilMs = Math.max(untilMs, ...signers.map((root) => Math.min(linksEndMs, expiryOf(root))))
      below = link
    }
  } catch {
    // A link with a key that can't be read ends the chain.
  }
  return untilMs
}
