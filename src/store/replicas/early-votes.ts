import type { NodeId, RangeId } from '../../common/base/ids.js'
import type { Message } from '../raft/types.js'

const KEPT_MS = 200

/**
 * Requests for votes in ranges that are not here yet. The child of a split campaigns as soon as the parent's leader has
 * applied the split, which the other nodes do a moment later. To Raft a kept request is one that was delayed on its way.
 */
export class EarlyVotes {
  readonly #kept = new Map<RangeId, { readonly from: NodeId; readonly message: Message; readonly untilMs: number }>()
  readonly #monotonicMs: () => number

  constructor(monotonicMs: () => number) {
    this.#monotonicMs = monotonicMs
  }

  get isEmpty(): boolean {
    return this.#kept.size === 0
  }

  keep(from: NodeId, message: Message): void {
    this.#kept.set(message.range, { from, message, untilMs: this.#monotonicMs() + KEPT_MS })
  }

  /** Those whose ranges have come. Old ones are dropped. */
  *take(here: ReadonlyMap<RangeId, unknown>): Generator<{ from: NodeId; message: Message }> {
    const nowMs = this.#monotonicMs()
    for (const [range, kept] of this.#kept) {
      if (nowMs < kept.untilMs && !here.has(range)) continue
      this.#kept.delete(range)
      if (nowMs < kept.untilMs) yield kept
    }
  }
}
