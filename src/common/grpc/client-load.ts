import { limits } from '../base/limits.js'

/** The load of all clients of a node together. Each client has its own limits, and these apply to their sum. */
export class ClientLoad {
  /** Number of unanswered requests, and their size. */
  requests = 0
  requestBytes = 0
  /** Size of the replies that clients have not read yet. */
  replyBytes = 0

  /** Why another request of this size is refused; null if it may be accepted. */
  refusalOf(bytes: number): string | null {
    if (this.requests >= limits.nodeRequestsInFlightMax) {
      return `${this.requests} requests of all clients are open, expected at most ${limits.nodeRequestsInFlightMax}`
    }
    if (this.requestBytes + bytes <= limits.nodeBytesInFlightMax) return null
    return `${this.requestBytes + bytes} bytes of all clients are open, expected at most ${limits.nodeBytesInFlightMax}`
  }

  opened(bytes: number): void {
    this.requests++
    this.requestBytes += bytes
  }

  closed(requests: number, bytes: number): void {
    this.requests -= requests
    this.requestBytes -= bytes
  }
}
