import type { Clock, Metrics } from '../../common/base/ports.js'

/** If the main loop has not run for this long, the liveness probe wakes it, and waits for the same time again. */
const IDLE_MS_MAX = 2_000
const POLL_INTERVAL_MS = 20
const DELAY_SAMPLE_INTERVAL_MS = 100

/** Measures the iterations of the store's main loop and the delay of its timers, and detects a stuck loop. */
export class LoopMonitor {
  readonly #metrics: Metrics
  readonly #clock: Clock
  #lastIterationMs: number
  #lastSampleMs = Number.NEGATIVE_INFINITY

  constructor(metrics: Metrics, clock: Clock) {
    this.#metrics = metrics
    this.#clock = clock
    this.#lastIterationMs = clock.monotonicMs()
  }

  /** An instrumented clock to pass to the store. Every action that the store defers counts as one loop iteration. */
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

  /** Checks that the loop is not stuck. `wake` must make an idle loop run an iteration. */
  async isRunning(wake: () => void): Promise<boolean> {
    const startMs = this.#clock.monotonicMs()
    if (startMs - this.#lastIterationMs <= IDLE_MS_MAX) return true
    wake()
    while (this.#lastIterationMs < startMs && this.#clock.monotonicMs() - startMs < IDLE_MS_MAX) {
      await new Promise<void>((resolve) => this.#clock.setTimer(POLL_INTERVAL_MS, resolve))
    }
    return this.#lastIterationMs >= startMs
  }

  /**
   * Measures event loop delay by how late one of the store's timers fired. The store always has a timer pending, so no
   * separate timer is needed, which would wake an idle node more often.
   */
  #sampleDelay(dueMs: number): void {
    const nowMs = this.#clock.monotonicMs()
    if (nowMs - this.#lastSampleMs < DELAY_SAMPLE_INTERVAL_MS) return
    this.#lastSampleMs = nowMs
    this.#metrics.observe('event_loop_delay_seconds', Math.max(0, nowMs - dueMs) / 1_000)
  }

  #measure(iteration: () => void): void {
    const startMs = this.#clock.monotonicMs()
    iteration()
    this.#lastIterationMs = this.#clock.monotonicMs()
    this.#metrics.observe('loop_iteration_seconds', (this.#lastIterationMs - startMs) / 1_000)
  }
}
