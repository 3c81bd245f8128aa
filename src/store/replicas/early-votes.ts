import type { NodeId, RangeId } from '../../common/base/ids.js'
import type { Message } from '../raft/types.js'

const BUFFER_MS = 200

/**
 * Requests for votes in ranges that are not here yet. The child of a split campaigns as soon as the parent's leader has
 * applied the split, which the other nodes do a moment later. To Raft a kept request is one that was delayed on its way.
 */
export class EarlyVotes {
  readonly #requests = new Map<RangeId, { readonly from: NodeId; readonly message: Message; readonly expiresAtMs: number }>()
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

  /** Those whose ranges have come. Old ones are dropped. */
  *take(replicas: ReadonlyMap<RangeId, unknown>): Generator<{ from: NodeId; message: Message }> {
    const nowMs = this.#monotonicMs()
    for (const [range, request] of this.#requests) {
      if (nowMs < request.expiresAtMs && !replicas.has(range)) continue
      this.#requests.delete(range)
      if (nowMs < request.expiresAtMs) yield request
    }
  }
}
