import type { Clock } from '../../../common/base/ports.js'

/** How long work may go on without a pause. */
const SLICE_MS = 100
/** The delay of the timer that ends a slice. It is short, but cannot fire while work keeps the event loop busy. */
const RENEW_MS = 20

/**
 * Limits how long requests can block the event loop. A host that misses pings for a second loses its shards before it
 * has committed its work, and the same requests would then overload the next host.
 */
export class TimeSlice {
  readonly #clock: Clock
  #endMs: number | null = null

  constructor(clock: Clock) {
    this.#clock = clock
  }

  /**
   * Call this before each unit of work, and put the work off if it returns true. The first call starts a slice. It
   * returns true once that slice has lasted `SLICE_MS` without the event loop getting to run our timer.
   */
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
