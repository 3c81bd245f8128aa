import { between } from '../runner/random.js'

const KEPT_MS = { from: 50, to: 400 }

/**
 * The current part of the maximum jitter for one direction of one connection, from 0 to 1. It changes only from time to
 * time: the data of a connection stays in order, so with a new value for each piece all connections would soon have the
 * maximum delay, and none would overtake another.
 */
export class Pace {
  readonly #random: () => number
  readonly #nowMs: () => number
  #share = 0
  #untilMs = Number.NEGATIVE_INFINITY

  /** `nowMs`: any clock that does not go back. */
  constructor(random: () => number, nowMs: () => number) {
    this.#random = random
    this.#nowMs = nowMs
  }

  get share(): number {
    const nowMs = this.#nowMs()
    if (nowMs >= this.#untilMs) {
      this.#share = this.#random()
      this.#untilMs = nowMs + between(this.#random, KEPT_MS)
    }
    return this.#share
  }
}
