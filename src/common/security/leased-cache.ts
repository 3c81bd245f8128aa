import { HoldfastError } from '../base/errors.js'
import type { Clock } from '../base/ports.js'

/** A change to users or roles takes effect on all nodes and hosts within this time. */
export const LEASE_MS = 1_000
const RENEW_MS = 200

/**
 * Caches permissions for a limited time, the lease, and renews them in the background (decision 0041).
 *
 * A revoked permission must stop working within a second, even in a process that is partitioned from the cluster. So
 * the cache throws once its lease has expired. The lease is counted from when the read was sent, not from the reply,
 * because the value may have changed while the reply was in flight.
 */
export class LeasedCache<Value> {
  /** The last value read, even if its lease has expired. */
  last: Value | null = null
  readonly #clock: Pick<Clock, 'monotonicMs'>
  readonly #read: () => Promise<{ value: Value; expiresInMs: number }>
  #untilMs = Number.NEGATIVE_INFINITY
  #requestedAtMs = Number.NEGATIVE_INFINITY
  #reading: Promise<void> | null = null
  #problem = ''

  /** `read` must be linearizable, and end within a few seconds. */
  constructor(clock: Pick<Clock, 'monotonicMs'>, read: () => Promise<{ value: Value; expiresInMs: number }>) {
    this.#clock = clock
    this.#read = read
  }

  get remainingMs(): number {
    return this.#untilMs - this.#clock.monotonicMs()
  }

  /**
   * Returns the cached value, and starts a background renewal if one is due.
   *
   * @throws HoldfastError `UNAVAILABLE` if the lease has expired.
   */
  current(): Value {
    const nowMs = this.#clock.monotonicMs()
    if (nowMs - this.#requestedAtMs >= RENEW_MS) void this.#renew()
    if (nowMs < this.#untilMs) return this.last!
    throw new HoldfastError('UNAVAILABLE', `user permissions could not be read within the last second${this.#problem}`)
  }

  /** Like `current`, but first waits for a renewal if less than `remainingMs` of the lease remains. */
  async fresh(remainingMs = RENEW_MS): Promise<Value> {
    // The lease starts when a read is sent. A slow read, such as one that waits for an election, may therefore return
    // an expired lease, so try up to three times.
    for (let reads = 0; reads < 3 && this.remainingMs < remainingMs; reads++) await this.#renew()
    return this.current()
  }

  #renew(): Promise<void> {
    if (this.#reading !== null) return this.#reading
    this.#requestedAtMs = this.#clock.monotonicMs()
    this.#reading = this.#read().then(
      ({ value, expiresInMs }) => {
        this.last = value
        this.#untilMs = this.#requestedAtMs + expiresInMs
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
