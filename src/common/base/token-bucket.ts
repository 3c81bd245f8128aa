/** The size and speed of a {@link TokenBucket}. Both are read at each use, so getters can change them at any time. */
export interface TokenRate {
  /** The most tokens that the bucket holds, which is the largest burst. */
  readonly capacity: number
  readonly tokensPerMs: number
}

/**
 * Limits the average rate of some work, and allows bursts. The bucket starts full.
 *
 * `take` always succeeds and may leave the bucket in debt, because the cost of work is often known only afterwards.
 * The caller decides from `tokens` whether to admit, delay or refuse the next piece of work.
 *
 * The bucket has no clock: time passes only in `refill`, and all other members act as of the latest refill.
 */
export class TokenBucket {
  readonly #rate: TokenRate
  #tokens: number
  #refilledMs: number

  /** `nowMs` is needed only if tokens may be taken before the first refill. */
  constructor(rate: TokenRate, nowMs = Number.NEGATIVE_INFINITY) {
    this.#rate = rate
    this.#tokens = rate.capacity
    this.#refilledMs = nowMs
  }

  /** Negative while the bucket is in debt. */
  get tokens(): number {
    return this.#tokens
  }

  get isFull(): boolean {
    return this.#tokens >= this.#rate.capacity
  }

  /** Adds the tokens that have accrued until `nowMs`. A time before the latest refill adds none. */
  refill(nowMs: number): void {
    const { capacity, tokensPerMs } = this.#rate
    const elapsedMs = Math.max(0, nowMs - this.#refilledMs)
    this.#tokens = Math.min(capacity, this.#tokens + tokensPerMs * elapsedMs)
    this.#refilledMs = Math.max(this.#refilledMs, nowMs)
  }

  /** Removes tokens. Debt that would take longer than `debtMsMax` to pay off is forgiven. */
  take(tokens: number, { debtMsMax = Number.POSITIVE_INFINITY } = {}): void {
    this.#tokens = Math.max(this.#tokens - tokens, -this.#rate.tokensPerMs * debtMsMax)
  }

  /** Returns tokens that were taken for work that was not done. */
  refund(tokens: number): void {
    this.#tokens = Math.min(this.#rate.capacity, this.#tokens + tokens)
  }
}
