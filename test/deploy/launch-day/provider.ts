import { randomInt } from 'node:crypto'
import { createServer } from 'node:http'
import { setTimeout as sleep } from 'node:timers/promises'

/** This is longer than any hold, so the app has to refund such a charge. */
const STALL_MS = 36_000

export interface Ledger {
  /** By order. A refund that finds no charge makes the order void, so that a late request charges nothing. */
  readonly charges: Record<string, 'charged' | 'declined' | 'refunded' | 'void'>
  /** The keys of all other requests, by operation. */
  readonly requests: Record<'mail' | 'screen' | 'archive', string[]>
}

/** Provides payments and mail at `/OPERATION/KEY`. Its ledger does not depend on anything that Holdfast stores. */
export class Provider {
  readonly ledger: Ledger = { charges: {}, requests: { mail: [], screen: [], archive: [] } }
  isSlow = false
  #chargeRequests = 0

  constructor(url: URL) {
    const server = createServer((request, response) => {
      const [, operation, key] = request.url!.split('/')
      void this.#handle(operation!, key!).then((status) => response.writeHead(status).end())
    })
    server.listen(Number(url.port), url.hostname)
  }

  async #handle(operation: string, key: string): Promise<number> {
    if (operation === 'charge') return this.#charge(key)
    if (operation === 'refund') this.#refund(key)
    else this.ledger.requests[operation as keyof Ledger['requests']].push(key)
    return 200
  }

  /** The money moves before the answer, so a crash or an error leaves the app in doubt. */
  async #charge(order: string): Promise<number> {
    const { charges } = this.ledger
    const number = this.#chargeRequests++
    const isEvery = (nth: number) => number % nth === 0
    charges[order] ??= isEvery(29) ? 'declined' : 'charged'
    if (this.isSlow) {
      await sleep(isEvery(10) ? STALL_MS : randomInt(4_000, 10_000))
      if (isEvery(7)) return 503
    } else {
      await sleep(randomInt(100, 300))
    }
    return ['declined', 'void'].includes(charges[order]) ? 402 : 200
  }

  #refund(order: string): void {
    const { charges } = this.ledger
    charges[order] ??= 'void'
    if (charges[order] === 'charged') charges[order] = 'refunded'
  }
}
