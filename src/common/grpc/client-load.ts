import { limits } from '../base/limits.js'

/**
 * Tracks the combined load of all client streams of a node, for the node-wide limits. Each stream also has limits of
 * its own.
 */
export class ClientLoad {
  /** The number and total size of the requests in flight. */
  requests = 0
  requestBytes = 0
  /** Size of the replies that clients have not read yet. */
  replyBytes = 0

  /** Returns why another request of this size must be rejected, or null if there is capacity for it. */
  rejectionReason(bytes: number): string | null {
    if (this.requests >= limits.nodeRequestsInFlightMax) {
      return `${this.requests} requests of all clients are open, expected at most ${limits.nodeRequestsInFlightMax}`
    }
    if (this.requestBytes + bytes <= limits.nodeBytesInFlightMax) return null
    return `${this.requestBytes + bytes} bytes of all clients are open, expected at most ${limits.nodeBytesInFlightMax}`
  }

  addRequest(bytes: number): void {
    this.requests++
    this.requestBytes += bytes
  }

  removeRequests(requests: number, bytes: number): void {
    this.requests -= requests
    this.requestBytes -= bytes
  }
}
