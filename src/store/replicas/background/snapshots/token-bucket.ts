/**
 * Limits the average number of bytes per second, with one token per byte. `take` always succeeds and may leave the
 * bucket in debt. Callers wait until `hasTokens` shows that the debt is paid off.
 */
export class TokenBucket {
  readonly #perSecond: () => number
  readonly #burstMs: number
  #tokens: number
  #atMs: number

  /** The bucket starts full, and holds `burstMs` worth of bytes. The rate may change at any time. */
  constructor({ perSecond, burstMs, nowMs }: { perSecond(): number; burstMs: number; nowMs: number }) {
    this.#perSecond = perSecond
    this.#burstMs = burstMs
    this.#tokens = (perSecond() * burstMs) / 1_000
    this.#atMs = nowMs
  }

  hasTokens(nowMs: number): boolean {
    const perMs = this.#perSecond() / 1_000
    this.#tokens = Math.min(perMs * this.#burstMs, this.#tokens + perMs * (nowMs - this.#atMs))
    this.#atMs = nowMs
    return this.#tokens > 0
  }

  /** Consumes tokens. The debt is capped so that the next caller waits for at most `waitMsMax`. */
  take(bytes: number, waitMsMax = Number.POSITIVE_INFINITY): void {
    this.#tokens = Math.max(this.#tokens - bytes, (-this.#perSecond() * waitMsMax) / 1_000)
  }
}
