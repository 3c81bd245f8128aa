import type { NodeId, RangeId } from '../../../common/base/ids.js'
import type { Message } from '../../raft/types.js'

const BUFFER_MS = 200

/**
 * Briefly buffers vote requests for ranges that have no replica on this node yet.
 *
 * After a split, the new range campaigns as soon as the parent's leader has applied the split. The other nodes create
 * their replicas a moment later, and dropping the request would delay the election. Buffering is safe, because to Raft
 * it looks like network delay.
 */
export class EarlyVotes {
  readonly #requests = new Map<
    RangeId,
    { readonly from: NodeId; readonly message: Message; readonly expiresAtMs: number }
  >()
  readonly #monotonicMs: () => number

  constructor(monotonicMs: () => number) {
    this.#monotonicMs = monotonicMs
  }

  get isEmpty(): boolean {
    return this.#requests.size === 0
  }

  add(from: NodeId, message: Message): void {
    this.#requests.set(message.range, { from, message, expiresAtMs: this.#monotonicMs() + BUFFER_MS })
  }

  /** Removes and yields the requests whose replica now exists. Expired requests are dropped. */
  *take(replicas: ReadonlyMap<RangeId, unknown>): Generator<{ from: NodeId; message: Message }> {
    const nowMs = this.#monotonicMs()
    for (const [range, request] of this.#requests) {
      if (nowMs < request.expiresAtMs && !replicas.has(range)) continue
      this.#requests.delete(range)
      if (nowMs < request.expiresAtMs) yield request
    }
  }
}
