import { type ClientId, FairPool } from '../../common/base/fair-pool.js'
import { limits } from '../../common/base/limits.js'
import type { Request } from '../../common/protocol/requests.js'
import { isCommit } from '../../common/protocol/write.js'

/** A request without a reply yet. */
export interface OpenRequest {
  readonly kind: Request['kind']
  readonly bytes: number
  /** Whether the request counts towards the reserve for ending transactions, instead of the node's other limits. */
  readonly usesReserve: boolean
}

/** Reads wait while their client has this many bytes of replies to read. */
const REPLY_WINDOW_BYTES = 8 * 1024 * 1024
/** The size of the reserve, and what a request counts for there besides its own size. */
const RESERVE_BYTES = 16 * 1024 * 1024
const RESERVE_OVERHEAD_BYTES = 1_024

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
  readonly #reserve = new FairPool(RESERVE_BYTES)
  #requestsInReserve = 0
  /** Size of the replies that clients have not read yet. */
  replyBytes = 0

  get requests(): number {
    return this.#requests.used + this.#polls.used + this.#requestsInReserve
  }

  get requestBytes(): number {
    return this.#bytes.used + this.#readBytes.used + this.#reserve.used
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

  /**
   * Whether a request that exceeds a limit may still be admitted. Requests that wait for locks can fill any limit, and
   * must not keep out the commit or push that would release those locks.
   */
  fitsReserve(client: ClientId, request: Request, bytes: number): boolean {
    const endsTransaction = request.kind === 'write' ? isCommit(request) : request.kind === 'push'
    return endsTransaction && this.#reserve.fits(client, bytes + RESERVE_OVERHEAD_BYTES)
  }

  add(client: ClientId, request: OpenRequest): void {
    this.#charge(client, request, 1)
  }

  remove(client: ClientId, request: OpenRequest): void {
    this.#charge(client, request, -1)
  }

  #charge(client: ClientId, request: OpenRequest, count: 1 | -1): void {
    if (request.usesReserve) {
      this.#requestsInReserve += count
      this.#reserve.add(client, count * (request.bytes + RESERVE_OVERHEAD_BYTES))
    } else {
      this.#countPool(request).add(client, count)
      this.#bytePool(request).add(client, count * request.bytes)
    }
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
