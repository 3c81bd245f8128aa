import type { Clock } from '../../../common/base/ports.js'

/** A start is refused if the runs that were admitted before it are expected to need this much more time. */
export const ADMITTED_MS_MAX = 500
/** The time constant of the averages. A surge is over once the host has not been crowded for this long. */
const AVERAGE_MS = 2_000
/** The crowd may be that of other work, such as messages. So eight starts in each second are admitted in any case. */
const COST_MS_MAX = 1_000 / 8

/**
 * In a surge, limits the starts of awaited runs to the rate at which the host can finish them (decision 0270).
 *
 * A start is cheap, and most of its run's work is queued only several commits later. Meanwhile the queue looks short, and
 * would let in everybody who has been waiting or retrying. So each start is charged in advance with the average cost of a
 * run, in a leaky bucket that drains in real time.
 */
export class StartPacer {
  readonly #clock: Clock
  /** These two sums decay exponentially. */
  #starts = 0
  #workMs = 0
  /** The level of the bucket. */
  #admittedMs = 0
  #updatedMs = 0
  #surgeUntilMs = Number.NEGATIVE_INFINITY

  constructor(clock: Clock) {
    this.#clock = clock
  }

  /** Records awaited work that has run. It takes no more than all of the time, so a steady rate of starts is always admitted. */
  recordWork(elapsedMs: number, { isCrowded }: { isCrowded: boolean }): void {
    this.#update()
    this.#workMs += elapsedMs
    if (isCrowded) this.#surgeUntilMs = this.#updatedMs + AVERAGE_MS
  }

  /** Counts a start, unless it has to be refused. */
  maybeAdmit(): boolean {
    this.#update()
    if (this.#admittedMs >= ADMITTED_MS_MAX) return false
    this.#starts++
    const isSurge = this.#updatedMs < this.#surgeUntilMs
    if (isSurge) this.#admittedMs += Math.min(this.#workMs / this.#starts, COST_MS_MAX)
    return true
  }

  #update(): void {
    const nowMs = this.#clock.monotonicMs()
    const elapsedMs = nowMs - this.#updatedMs
    const decay = Math.exp(-elapsedMs / AVERAGE_MS)
    this.#starts *= decay
    this.#workMs *= decay
    this.#admittedMs = Math.max(0, this.#admittedMs - elapsedMs)
    this.#updatedMs = nowMs
  }
}
