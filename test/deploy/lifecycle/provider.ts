import { once } from 'node:events'
import { createServer } from 'node:http'
import type { AddressInfo } from 'node:net'
import { json } from 'node:stream/consumers'
import type { ProviderCall } from './payments.js'

type ProviderRequest = ProviderCall & Readonly<Record<'secret' | 'cluster' | 'edition', string>>

/** Charges cards and books labels, once for each idempotency key. */
export class Provider {
  readonly secret: string
  readonly requests: ProviderRequest[] = []
  /** The orders whose charge takes effect but is answered with 503, so that the shop keeps repeating it. */
  readonly unanswered = new Set<string>()
  readonly #effects = new Map<string, ProviderCall>()
  readonly #server = createServer((request, response) => {
    json(request).then(
      (body) => response.writeHead(this.#handle(body as ProviderRequest)).end(),
      () => response.destroy(),
    )
  })

  constructor(secret: string) {
    this.secret = secret
  }

  /** Returns the provider's URL. */
  async listen(): Promise<string> {
    await once(this.#server.listen(0, '127.0.0.1'), 'listening')
    return `http://127.0.0.1:${(this.#server.address() as AddressInfo).port}`
  }

  close(): void {
    this.#server.close().closeAllConnections()
  }

  /** Returns the order of each charge or label that took effect, sorted. */
  ledger(kind: ProviderCall['kind']): string[] {
    const effects = [...this.#effects.values()].filter((effect) => effect.kind === kind)
    return effects.map(({ address }) => address).sort()
  }

  #handle(request: ProviderRequest): number {
    this.requests.push(request)
    if (request.secret !== this.secret) return 401
    if (!this.#effects.has(request.idempotencyKey)) this.#effects.set(request.idempotencyKey, request)
    return request.kind === 'charge' && this.unanswered.has(request.address) ? 503 : 204
  }
}
