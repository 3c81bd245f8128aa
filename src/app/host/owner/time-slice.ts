import type { Clock } from '../../../common/base/ports.js'

const SLICE_MS = 100
const RENEW_MS = 20

/**
 * Bounds how long requests hold up the event loop. A host that answers no ping for a second loses its groups before it
 * has committed its work, and the next host, which gets the same requests, would fare no better.
 */
export class TimeSlice {
  readonly #clock: Clock
  #endMs: number | null = null

  constructor(clock: Clock) {
    this.#clock = clock
  }

  /** Asked before each piece of work. The first one begins a slice. */
  isUsedUp(): boolean {
    const nowMs = this.#clock.monotonicMs()
    if (this.#endMs !== null) return nowMs > this.#endMs
    this.#endMs = nowMs + SLICE_MS
    this.#clock.setTimer(RENEW_MS, () => {
      this.#endMs = null
    })
    return false
  }
}
