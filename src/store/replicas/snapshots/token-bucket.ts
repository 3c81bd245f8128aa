/** Limits the average number of bytes per second. A single `take` may exceed what is available; the next one then has to wait. */
export class TokenBucket {
  readonly #perSecond: number
  readonly #capacity: number
  #tokens: number
  #atMs: number

  /** Starts full, with the bytes of `burstMs`. */
  constructor({ perSecond, burstMs, nowMs }: { perSecond: number; burstMs: number; nowMs: number }) {
    this.#perSecond = perSecond
    this.#capacity = (perSecond * burstMs) / 1_000
    this.#tokens = this.#capacity
    this.#atMs = nowMs
  }

  hasTokens(nowMs: number): boolean {
    const earned = ((nowMs - this.#atMs) / 1_000) * this.#perSecond
    this.#tokens = Math.min(this.#capacity, this.#tokens + earned)
    this.#atMs = nowMs
    return this.#tokens > 0
  }

  /** The next one has to wait for at most `waitMsMax`: the rest of the debt is dropped. */
  take(bytes: number, waitMsMax = Number.POSITIVE_INFINITY): void {
    this.#tokens = Math.max(this.#tokens - bytes, (-this.#perSecond * waitMsMax) / 1_000)
  }
}
