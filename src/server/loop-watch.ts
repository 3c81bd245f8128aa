import type { Clock, Metrics } from '../common/base/ports.js'

/**
 * If the last turn of the main loop is older than this, it is asked for another one, and has as much time again to take
 * it.
 */
const TURN_AGE_MS_MAX = 2_000
const LOOK_EVERY_MS = 20
const DELAY_EVERY_MS = 100

/** Measures the turns of the store's main loop, and detects whether it still runs. */
export class LoopWatch {
  readonly #metrics: Metrics
  readonly #clock: Clock
  #lastTurnMs: number
  #lastDelayMs = Number.NEGATIVE_INFINITY

  /** `clock`: the clock that the store is to use. */
  constructor(metrics: Metrics, clock: Clock) {
    this.#metrics = metrics
    this.#clock = clock
    this.#lastTurnMs = clock.monotonicMs()
  }

  /** The same clock, but its timers are measured, and the actions that the store defers, its turns. */
  get clock(): Clock {
    const clock = this.#clock
    return {
      wallMs: () => clock.wallMs(),
      monotonicMs: () => clock.monotonicMs(),
      setTimer: (delayMs, action) => {
        const dueMs = clock.monotonicMs() + delayMs
        return clock.setTimer(delayMs, () => {
          this.#sampleDelay(dueMs)
          action()
        })
      },
      defer: (action) => clock.defer(() => this.#measure(action)),
    }
  }

  /** Whether the loop runs. `ask` must make an idle loop take a turn. */
  async runs(ask: () => void): Promise<boolean> {
    const from = this.#clock.monotonicMs()
    if (from - this.#lastTurnMs <= TURN_AGE_MS_MAX) return true
    ask()
    while (this.#lastTurnMs < from && this.#clock.monotonicMs() - from < TURN_AGE_MS_MAX) {
      await new Promise<void>((resolve) => this.#clock.setTimer(LOOK_EVERY_MS, resolve))
    }
    return this.#lastTurnMs >= from
  }

  /** The store always has a timer set. One of our own would wake an idle node ten more times a second. */
  #sampleDelay(dueMs: number): void {
    const nowMs = this.#clock.monotonicMs()
    if (nowMs - this.#lastDelayMs < DELAY_EVERY_MS) return
    this.#lastDelayMs = nowMs
    this.#metrics.observe('event_loop_delay_seconds', Math.max(0, nowMs - dueMs) / 1_000)
  }

  #measure(turn: () => void): void {
    const began = this.#clock.monotonicMs()
    turn()
    this.#lastTurnMs = this.#clock.monotonicMs()
    this.#metrics.observe('turn_seconds', (this.#lastTurnMs - began) / 1_000)
  }
}
