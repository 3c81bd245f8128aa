import { assert } from '../../common/base/assert.js'

/**
 * Numbers the writes of a client session. Ranges remember the outcome of each write under its sequence number, to
 * deduplicate retries. The allocator also tracks the lowest number still in use, which tells ranges which outcomes they
 * may discard.
 */
export class SequenceAllocator {
  #next = 1
  #lowest = 1
  /** The numbers above `#lowest` whose calls have already ended. */
  readonly #settled = new Set<number>()

  open(): number {
    return this.#next++
  }

  /**
   * Marks a call as ended, whatever its outcome, so that `lowest` can advance past it. A range that has recorded the
   * higher `lowest` rejects any delayed attempt of the call.
   */
  settle(sequence: number): void {
    assert(sequence >= this.#lowest && sequence < this.#next, 'a sequence is settled once', sequence)
    if (sequence !== this.#lowest) {
      this.#settled.add(sequence)
      return
    }
    this.#lowest++
    while (this.#settled.delete(this.#lowest)) this.#lowest++
  }

  /** The lowest sequence in use, or the next one to be allocated if there is none. */
  get lowest(): number {
    return this.#lowest
  }
}
