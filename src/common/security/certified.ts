import { X509Certificate } from 'node:crypto'
import type { DetailedPeerCertificate, TLSSocket } from 'node:tls'

const SWEEP_MS = 1_000

type Authorities = readonly X509Certificate[]

interface Shown {
  readonly chain: readonly Buffer[]
  /** By which `untilMs` was found; null: not yet. */
  authorities: Authorities | null
  untilMs: number
}

/** Cuts connections, dialled or accepted, once the certificate of their other end would no longer be accepted. */
export class CertifiedSockets {
  readonly #authorities: () => Authorities
  readonly #open = new Map<TLSSocket, Shown>()
  #timer: NodeJS.Timeout | undefined

  constructor(authorities: () => Authorities) {
    this.#authorities = authorities
  }

  /** After a handshake in which the other end has shown a certificate. */
  add(socket: TLSSocket): void {
    if (this.#open.size === 0) this.#timer = setInterval(() => this.#sweep(), SWEEP_MS).unref()
    this.#open.set(socket, { chain: chainOf(socket), authorities: null, untilMs: 0 })
    socket.once('close', () => {
      this.#open.delete(socket)
      if (this.#open.size === 0) clearInterval(this.#timer)
    })
  }

  #sweep(): void {
    const authorities = this.#authorities()
    for (const [socket, shown] of this.#open) {
      if (shown.authorities !== authorities) shown.untilMs = validUntilMs(shown.chain, authorities)
      shown.authorities = authorities
      if (shown.untilMs < Date.now()) socket.destroy()
    }
  }
}

export function endOf({ validTo }: X509Certificate): number {
  return Date.parse(validTo)
}

function chainOf(socket: TLSSocket): Buffer[] {
  const chain = new Set<DetailedPeerCertificate>()
  for (let link = socket.getPeerCertificate(true); link?.raw && !chain.has(link); link = link.issuerCertificate)
    chain.add(link)
  return [...chain].map(({ raw }) => raw)
}

/** By signatures: Node links a chain by names alone, and the other end can add to it what it likes. */
function validUntilMs(chain: readonly Buffer[], authorities: Authorities): number {
  const roots = authorities.filter((authority) => authority.checkIssued(authority))
  let [untilMs, linksEndMs] = [0, Number.POSITIVE_INFINITY]
  let below: X509Certificate | null = null
  try {
    for (const raw of chain) {
      const link = new X509Certificate(raw)
      if (below !== null && !(link.ca && below.verify(link.publicKey))) break
      linksEndMs = Math.min(linksEndMs, endOf(link))
      const signers = roots.filter(({ publicKey }) => link.verify(publicKey))
      untilMs = Math.max(untilMs, ...signers.map((root) => Math.min(linksEndMs, endOf(root))))
      below = link
    }
  } catch {
    // A link with a key that can't be read ends the chain.
  }
  return untilMs
}
