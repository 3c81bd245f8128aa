import type { Limits } from './limits.js'
import type { Clock, Metrics } from './ports.js'
import { TokenBucket } from './token-bucket.js'

/** The lag is a moving average over about this many timers. */
const TIMERS = 8
/** Caps each lag sample, so that a single stall does not count as overload. */
const LATE_MS_MAX = 100
const PERIOD_MS = 3_000
/** A token is a millisecond of backoff. In the long run, backoff takes at most a quarter of the time. */
const BUDGET = { capacity: 120_000, tokensPerMs: 1 / 3 }
/** During a backoff period, background work waits this long between two steps. */
const PAUSE_MS = 1_000

/** Tells background work when to slow down. Implemented by {@link OverloadDetector}. */
export interface Backoff {
  /** How long to wait between two steps now; usually 0. */
  readonly pauseMs: number
}

export const noBackoff: Backoff = { pauseMs: 0 }

/**
 * Makes background work yield to client requests while the event loop lags, as CockroachDB does based on scheduler
 * latency (decision 0059).
 *
 * When timers fire late, a backoff period of three seconds begins. Background work must still finish under constant
 * overload, so the periods are paid from a token bucket, the budget, which refills only between them.
 */
export class OverloadDetector implements Backoff {
  readonly #clock: Pick<Clock, 'monotonicMs'>
  readonly #limits: Limits
  readonly #metrics: Pick<Metrics, 'count'>
  #lagMs = 0
  #untilMs: number
  readonly #budget = new TokenBucket(BUDGET)

  constructor(clock: Pick<Clock, 'monotonicMs'>, limits: Limits, metrics: Pick<Metrics, 'count'>) {
    this.#clock = clock
    this.#limits = limits
    this.#metrics = metrics
    this.#untilMs = clock.monotonicMs()
  }

  get pauseMs(): number {
    return this.#clock.monotonicMs() < this.#untilMs ? PAUSE_MS : 0
  }

  /** Records how late a timer fired. Starts a backoff period if the average lag is too high. */
  timerFired(lateMs: number): void {
    this.#lagMs += (Math.min(lateMs, LATE_MS_MAX) - this.#lagMs) / TIMERS
    if (this.#limits.exceeds('overloadLagMs', this.#lagMs)) this.backOff()
  }

  /** Starts a backoff period, unless one is running or the budget is used up. */
  backOff(): void {
    const nowMs = this.#clock.monotonicMs()
    if (nowMs < this.#untilMs) return
    this.#budget.refill(nowMs)
    if (this.#budget.tokens < PERIOD_MS) return
    // The period also costs the tokens that accrue during it.
    this.#budget.take(PERIOD_MS + PERIOD_MS * BUDGET.tokensPerMs)
    this.#untilMs = nowMs + PERIOD_MS
    this.#metrics.count('overload_seconds_total', PERIOD_MS / 1_000)
  }
}
