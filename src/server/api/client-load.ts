import { type ClientId, FairPool } from '../../common/base/fair-pool.js'
import { limits } from '../../common/base/limits.js'
import type { Request } from '../../common/protocol/requests.js'

/** A request without a reply yet. */
export interface OpenRequest {
  readonly kind: Request['kind']
  readonly bytes: number
}

/** Reads wait while their client has this many bytes of replies to read. */
const REPLY_WINDOW_BYTES = 8 * 1024 * 1024

/**
 * Shares the node-wide limits on open requests among client streams. Each stream also has limits of its own.
 *
 * Watch polls and reads have pools of the size of the store's queues for them. A client therefore reaches its share
 * here before it can fill such a queue.
 */
export class ClientLoad {
  readonly #requests = new FairPool(limits.nodeRequestsInFlightMax)
  readonly #polls = new FairPool(limits.changesWaitingMax)
  readonly #bytes = new FairPool(limits.nodeBytesInFlightMax)
  readonly #readBytes = new FairPool(limits.rangeReadBytesMax)
  /** Size of the replies that clients have not read yet. */
  replyBytes = 0

  get requests(): number {
    return this.#requests.used + this.#polls.used
  }

  get requestBytes(): number {
    return this.#bytes.used + this.#readBytes.used
  }

  /** How many bytes of unread replies a stream may have before its reads wait. It shrinks as the node's memory fills. */
  get replyWindowBytes(): number {
    return Math.max(1, Math.min(REPLY_WINDOW_BYTES, (limits.nodeReplyBytesMax / 2 - this.replyBytes) / 4))
  }

  /** Returns why the request must be rejected, or null if there is capacity for it. */
  rejectionReason(client: ClientId, request: OpenRequest): string | null {
    const requests = this.#countPool(request)
    if (!requests.fits(client, 1)) return shareExceeded(requests, 'requests')
    const bytes = this.#bytePool(request)
    return bytes.fits(client, request.bytes) ? null : shareExceeded(bytes, 'bytes')
  }

  add(client: ClientId, request: OpenRequest): void {
    this.#countPool(request).add(client, 1)
    this.#bytePool(request).add(client, request.bytes)
  }

  remove(client: ClientId, request: OpenRequest): void {
    this.#countPool(request).remove(client, 1)
    this.#bytePool(request).remove(client, request.bytes)
  }

  #countPool({ kind }: OpenRequest): FairPool {
    return kind === 'changes' ? this.#polls : this.#requests
  }

  #bytePool({ kind }: OpenRequest): FairPool {
    return kind === 'get' || kind === 'scan' ? this.#readBytes : this.#bytes
  }
}

/** Explains why a client got no more of a pool. */
export function shareExceeded({ used, capacity }: FairPool, unit: string): string {
  return `${used} ${unit} of all clients are open, of at most ${capacity}, and this client has used its share`
}
