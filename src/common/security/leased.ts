import { HoldfastError } from '../base/errors.js'
import type { Clock } from '../base/ports.js'

/** A change of users or roles is in force everywhere after this time. */
export const LEASE_MS = 1_000
const RENEW_MS = 200

/**
 * A copy of rights that may be used only for a while. That time counts from before the read, so whoever can't reach the
 * meta range stops serving users before a change that it has missed is a second old (decision 0041).
 */
export class Leased<Value> {
  /** However old. */
  last: Value | null = null
  readonly #clock: Pick<Clock, 'monotonicMs'>
  readonly #read: () => Promise<{ value: Value; validMs: number }>
  #untilMs = Number.NEGATIVE_INFINITY
  #askedMs = Number.NEGATIVE_INFINITY
  #reading: Promise<void> | null = null
  #problem = ''

  /** `read` must be linearizable, and end within a few seconds. */
  constructor(clock: Pick<Clock, 'monotonicMs'>, read: () => Promise<{ value: Value; validMs: number }>) {
    this.#clock = clock
    this.#read = read
  }

  get leftMs(): number {
    return this.#untilMs - this.#clock.monotonicMs()
  }

  /**
   * Using it renews it.
   * @throws HoldfastError UNAVAILABLE
   */
  current(): Value {
    const nowMs = this.#clock.monotonicMs()
    if (nowMs - this.#askedMs >= RENEW_MS) void this.#renew()
    if (nowMs < this.#untilMs) return this.last!
    throw new HoldfastError(
      'UNAVAILABLE',
      `the rights of users could not be read within the last second${this.#problem}`,
    )
  }

  /** Like `current`, but waits for a read unless this much time is left. */
  async fresh(leftMs = RENEW_MS): Promise<Value> {
    // A read that has waited for an election may be too old when it ends.
    for (let reads = 0; reads < 3 && this.leftMs < leftMs; reads++) await this.#renew()
    return this.current()
  }

  #renew(): Promise<void> {
    if (this.#reading !== null) return this.#reading
    this.#askedMs = this.#clock.monotonicMs()
    this.#reading = this.#read().then(
      ({ value, validMs }) => {
        this.last = value
        this.#untilMs = this.#askedMs + validMs
        this.#problem = ''
        this.#reading = null
      },
      (error: Error) => {
        this.#problem = `: ${error.message}`
        this.#reading = null
      },
    )
    return this.#reading
  }
}
