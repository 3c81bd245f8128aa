/**
 * Delays also reorder messages. TCP preserves order within a connection, but nodes use separate connections for
 * heartbeats and votes, appends, and snapshots. Each connection and direction has its own delay, which changes several
 * times a second. Only the simulator reorders or duplicates messages within a connection.
 */
import { between } from '../runner/random.js'

const CHANGE_INTERVAL_MS = { from: 50, to: 400 }

/**
 * The jitter of one direction of a connection, as a fraction of the maximum. It changes only every 50 to 400 ms. Data
 * stays in order within a connection, so with a new value for each chunk, every connection would soon have the maximum
 * delay and none would overtake another.
 */
export class Jitter {
  readonly #random: () => number
  readonly #nowMs: () => number
  #fraction = 0
  #untilMs = Number.NEGATIVE_INFINITY

  /** `nowMs` is any monotonic clock. */
  constructor(random: () => number, nowMs: () => number) {
    this.#random = random
    this.#nowMs = nowMs
  }

  get fraction(): number {
    const nowMs = this.#nowMs()
    if (nowMs >= this.#untilMs) {
      this.#fraction = this.#random()
      this.#untilMs = nowMs + between(this.#random, CHANGE_INTERVAL_MS)
    }
    return this.#fraction
  }
}
