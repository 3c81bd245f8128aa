/**
 * Virtual time for tests: scheduled actions run when the test requests it, ordered by time and then by when they were
 * scheduled.
 */
export class StepScheduler {
  #nowMs = 0
  #incarnation = 0
  #waiting: { readonly atMs: number; readonly action: () => void }[] = []

  readonly schedule = (latencyMs: number, action: () => void): void => {
    this.#waiting.push({ atMs: this.#nowMs + latencyMs, action })
    this.#waiting.sort((a, b) => a.atMs - b.atMs)
  }

  /** The timers and the monotonic time of a Clock. */
  readonly clock = {
    monotonicMs: (): number => this.#nowMs,
    setTimer: (delayMs: number, action: () => void): (() => void) => {
      let cancelled = false
      const incarnation = this.#incarnation
      this.schedule(delayMs, () => {
        if (!cancelled && incarnation === this.#incarnation) action()
      })
      return () => {
        cancelled = true
      }
    },
  }

  /** Cancels all timers of `clock`, which would otherwise let a crashed store keep writing. */
  crash(): void {
    this.#incarnation++
  }

  /** Runs the next action. Returns false if there is none. */
  step(): boolean {
    const next = this.#waiting.shift()
    if (next === undefined) return false
    this.#nowMs = next.atMs
    next.action()
    return true
  }

  runAll(): void {
    while (this.step()) {}
  }
}

/** A small generator, so that the effects of a crash depend only on the test's seed (mulberry32, T. Ettinger). */
export function seededRandom(seed: number): { next(): number } {
  let state = seed
  return {
    next(): number {
      state = (state + 0x6d2b79f5) | 0
      let mixed = Math.imul(state ^ (state >>> 15), 1 | state)
      mixed = (mixed + Math.imul(mixed ^ (mixed >>> 7), 61 | mixed)) ^ mixed
      return ((mixed ^ (mixed >>> 14)) >>> 0) / 0x1_0000_0000
    },
  }
}
