import type { SessionId } from '../../../common/base/ids.js'
import type { Reply, Request } from '../../../common/protocol/requests.js'

/**
 * Counts what clients encounter: retries, error replies from nodes, failed calls and aborted calls. Tests use the
 * counts to verify that the workload reaches these cases.
 */
export class ClientCounters {
  readonly #counts = new Map<string, number>()
  /**
   * The highest sequence number that each session has sent. Numbers are assigned in order of first sending, so anything
   * up to it is a retry.
   */
  readonly #sent = new Map<SessionId, number>()

  get counts(): Readonly<Record<string, number>> {
    return Object.fromEntries([...this.#counts].sort(([a], [b]) => (a < b ? -1 : 1)))
  }

  count(event: string): void {
    this.#counts.set(event, (this.#counts.get(event) ?? 0) + 1)
  }

  countRequests(requests: readonly Request[]): void {
    for (const request of requests) {
      const origin = 'origin' in request ? request.origin : null
      if (origin === null) continue
      if (origin.sequence <= (this.#sent.get(origin.session) ?? 0)) this.count('retried')
      else this.#sent.set(origin.session, origin.sequence)
    }
  }

  countReplies(replies: readonly Reply[]): void {
    for (const reply of replies) if (reply.kind === 'error') this.count(`rejected ${reply.error.code}`)
  }
}
