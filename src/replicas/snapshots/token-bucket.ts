/** Limits the average number of bytes per second. A single `take` may exceed what is available; the next one then has to wait. */
export class TokenBucket {
  readonly #perSecond: number
  readonly #full: number
  #tokens: number
  #atMs: number

  /** Starts full, with the bytes of `burstMs`. */
  constructor({ perSecond, burstMs, nowMs }: { perSecond: number; burstMs: number; nowMs: number }) {
    this.#perSecond = perSecond
    this.#full = (perSecond * burstMs) / 1_000
    this.#tokens = this.#full
    this.#atMs = nowMs
  }

  hasSome(nowMs: number): boolean {
    const earned = ((nowMs - this.#atMs) / 1_000) * this.#perSecond
    this.#tokens = Math.min(this.#full, this.#tokens + earned)
    this.#atMs = nowMs
    return this.#tokens > 0
  }

  take(bytes: number): void {
    this.#tokens -= bytes
  }
}
