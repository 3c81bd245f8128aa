import { Webhook } from 'standardwebhooks'

/** What each event carries, so that its receiver can check the order and the delay. */
export interface EventData {
  /** Counts the events of an account, from 1. */
  readonly sequence: number
  readonly publishedAtMs: number
}

export interface Delivery {
  readonly account: string
  readonly headers: Record<string, string>
  readonly body: string
}

interface Endpoint {
  readonly verifier: Webhook
  published: number
  received: number
}

const VIOLATIONS_MAX = 10

/** Checks that each endpoint gets all its events, signed and in order. An event may come again until the next one has. */
export class DeliveryChecker {
  readonly violations: string[] = []
  repeats = 0
  readonly #endpoints = new Map<string, Endpoint>()

  /** The number of events that have been published, and are later than the last one that their endpoint has received. */
  get outstanding(): number {
    return [...this.#endpoints.values()].reduce((sum, { published, received }) => sum + published - received, 0)
  }

  addEndpoint(account: string, secret: string): void {
    this.#endpoints.set(account, { verifier: new Webhook(secret), published: 0, received: 0 })
  }

  /** Returns the sequence number for an account's next event. */
  onPublish(account: string): number {
    const endpoint = this.#endpoints.get(account)!
    endpoint.published++
    return endpoint.published
  }

  /** Returns the event, or null if it has come before or is invalid. */
  onDelivery({ account, headers, body }: Delivery): EventData | null {
    const endpoint = this.#endpoints.get(account)!
    let event: EventData
    try {
      event = (endpoint.verifier.verify(body, headers) as { data: EventData }).data
    } catch {
      this.#report(`${account} got an event with a wrong signature`)
      return null
    }
    if (event.sequence === endpoint.received) {
      this.repeats++
      return null
    }
    if (event.sequence !== endpoint.received + 1)
      this.#report(`${account} got event ${event.sequence} after event ${endpoint.received}`)
    endpoint.received = Math.max(endpoint.received, event.sequence)
    return event
  }

  #report(violation: string): void {
    if (this.violations.length < VIOLATIONS_MAX) this.violations.push(violation)
  }
}
