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
   * A round of heartbeats is being sent. Waiting reads join it with `index`, the current commit index. With null, as
   * long as nothing is committed in this term, they go on waiting. Returns the round's number.
   */
  begin(index: LogIndex | null): number {
    this.#lastRound += 1
    if (index !== null && this.#waiting.length > 0) {
      const previous = this.#unconfirmed.at(-1)
      assert(previous === undefined || previous.index <= index, 'read indexes go back', index)
      this.#unconfirmed.push({ round: this.#lastRound, index, contexts: this.#waiting })
      this.#waiting = []
    }
    return this.#lastRound
  }

  /** A majority has answered `round` or a later one: returns the reads of all rounds up to it. */
  confirm(round: number): Ready['reads'] {
    assert(round <= this.#lastRound, 'a round is confirmed before it began', round, this.#lastRound)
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

  /** Leadership is lost: returns all reads that were not confirmed. */
  abandon(): readonly number[] {
    return [...this.#unconfirmed.flatMap(({ contexts }) => contexts), ...this.#waiting]
  }
}
