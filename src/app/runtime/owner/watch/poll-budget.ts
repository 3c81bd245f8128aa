import type { AppLimits } from '../../../model/entity/limits.js'
import { isBelowDynamicThreshold } from '../../base/dynamic-threshold.js'
import { type HostRequest, unpackViewCursor } from '../../base/messages.js'

const NOTHING_TO_RELEASE = () => {}

/**
 * Shares `visitorPollsMax` among the networks of the visitors who watch views and lists. Their servers cannot do that:
 * a visitor may come through several, and a poll stays here for a while after its watch has ended.
 */
export class PollBudget {
  readonly #limits: AppLimits
  readonly #pollsByClient = new Map<string, number>()
  #polls = 0

  constructor(limits: AppLimits) {
    this.#limits = limits
  }

  /** Counts a request until the returned function is called. Returns null if none of its watchers has room. */
  admit(request: HostRequest): (() => void) | null {
    if (request.op !== 'watch' || request.cursors.length === 0) return NOTHING_TO_RELEASE
    const free = this.#limits.visitorPollsMax - this.#polls
    for (const cursor of request.cursors) {
      const { caller, visitor } = unpackViewCursor(cursor)
      if (visitor === null) return NOTHING_TO_RELEASE
      const [network] = visitor
      const client = network === '' ? `caller ${caller ?? ''}` : `network ${network}`
      if (!isBelowDynamicThreshold({ held: this.#pollsByClient.get(client) ?? 0, free })) continue
      this.#count(client, 1)
      return () => this.#count(client, -1)
    }
    this.#limits.onHit('visitorPollsMax')
    return null
  }

  #count(client: string, change: 1 | -1): void {
    const polls = (this.#pollsByClient.get(client) ?? 0) + change
    if (polls === 0) this.#pollsByClient.delete(client)
    else this.#pollsByClient.set(client, polls)
    this.#polls += change
  }
}
