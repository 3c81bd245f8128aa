import type { Clock } from '../../../common/base/ports.js'

const SLICE_MS = 100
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
   * Call this before each unit of work. The first call starts a slice, which is reset once the event loop runs timers.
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
