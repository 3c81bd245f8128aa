import { assert } from '../../common/base/assert.js'
import type { LogIndex } from '../../common/base/ids.js'
import type { Ready } from './types.js'

interface ReadRound {
  readonly round: number
  readonly index: LogIndex
  readonly contexts: readonly number[]
}

/**
 * ReadIndex (thesis 6.4) for the leader of one term. Every broadcast of heartbeats is a round, numbered from 1. A read
 * joins the next round, never one whose heartbeats were already sent: a reply to those may be older than the read.
 */
export class ReadRounds {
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
