import { assert } from '../../common/base/assert.js'
import type { LogIndex } from '../../common/base/ids.js'
import type { Ready } from './types.js'

interface ReadRound {
  readonly round: number
  /** The commit index when the round started. The reads may be served once it is applied. */
  readonly index: LogIndex
  /** The ids that the caller chose for the reads. */
  readonly contexts: readonly number[]
}

/**
 * Tracks the ReadIndex requests (Raft thesis 6.4) of the leader of one term. Before serving a read, the leader must
 * prove that it still led after the read arrived, by getting heartbeat replies from a quorum.
 *
 * Every broadcast of heartbeats is a round, numbered from 1. A read always waits for the next round, because replies to
 * a round that has already started may have been sent before the read arrived.
 */
export class ReadRounds {
  /** The reads that have not joined a round yet. */
  #waiting: number[] = []
  #unconfirmed: ReadRound[] = []
  #lastRound = 0

  get lastRound(): number {
    return this.#lastRound
  }

  get hasWaiting(): boolean {
    return this.#waiting.length > 0
  }

  get hasUnconfirmed(): boolean {
    return this.#unconfirmed.length > 0
  }

  add(context: number): void {
    this.#waiting.push(context)
  }

  /**
   * Starts a heartbeat round and returns its number. Waiting reads join it with the commit index `index`. Pass null if
   * nothing is committed in this term yet, and they keep waiting.
   */
  begin(index: LogIndex | null): number {
    this.#lastRound += 1
    if (index !== null && this.#waiting.length > 0) {
      const previous = this.#unconfirmed.at(-1)
      assert(previous === undefined || previous.index <= index, 'read index must not decrease', index)
      this.#unconfirmed.push({ round: this.#lastRound, index, contexts: this.#waiting })
      this.#waiting = []
    }
    return this.#lastRound
  }

  /** Removes and returns the reads of all rounds up to `round`, which a quorum has acknowledged. */
  confirm(round: number): Ready['reads'] {
    assert(round <= this.#lastRound, 'cannot confirm a round that has not started', round, this.#lastRound)
    const confirmed: { context: number; index: LogIndex }[] = []
    let count = 0
    for (const pending of this.#unconfirmed) {
      if (pending.round > round) break
      count += 1
      for (const context of pending.contexts) confirmed.push({ context, index: pending.index })
    }
    this.#unconfirmed.splice(0, count)
    return confirmed
  }

  /** Returns all unconfirmed reads, which fail because leadership was lost. */
  abandon(): readonly number[] {
    return [...this.#unconfirmed.flatMap(({ contexts }) => contexts), ...this.#waiting]
  }
}
