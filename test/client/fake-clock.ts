import type { Clock, Random } from '../../src/common/base/ports.js'

interface Timer {
  readonly dueMs: number
  readonly order: number
  readonly action: () => void
}

/** A clock that is advanced by the test. */
export class FakeClock implements Clock {
  nowMs = 1_000
  timersSet = 0
  #timers: Timer[] = []
  #deferred: (() => void)[] = []

  wallMs(): number {
    return 1_700_000_000_000 + this.nowMs
  }

  monotonicMs(): number {
    return this.nowMs
  }

  get timers(): number {
    return this.#timers.length
  }

  setTimer(delayMs: number, action: () => void): () => void {
    const timer = { dueMs: this.nowMs + delayMs, order: this.timersSet++, action }
    this.#timers.push(timer)
    return () => {
      this.#timers = this.#timers.filter((other) => other !== timer)
    }
  }

  defer(action: () => void): void {
    this.#deferred.push(action)
  }

  /** Runs all deferred actions, including new ones. */
  runDeferred(): void {
    while (this.#deferred.length > 0) for (const action of this.#deferred.splice(0)) action()
  }

  /** Advances the time and runs timers in order. */
  advance(ms: number): void {
    const until = this.nowMs + ms
    this.runDeferred()
    for (;;) {
      const [next] = this.#timers.filter((timer) => timer.dueMs <= until).sort(byTime)
      if (next === undefined) break
      this.#timers = this.#timers.filter((other) => other !== next)
      this.nowMs = Math.max(this.nowMs, next.dueMs)
      next.action()
      this.runDeferred()
    }
    this.nowMs = until
  }

  /** A stall: time passes while nothing runs. Afterwards things happen as in an event loop: timers, input, deferred actions. */
  jump(ms: number, deliverInput: () => void = () => {}): void {
    this.nowMs += ms
    const due = this.#timers.filter((timer) => timer.dueMs <= this.nowMs).sort(byTime)
    this.#timers = this.#timers.filter((timer) => !due.includes(timer))
    for (const timer of due) timer.action()
    deliverInput()
    this.runDeferred()
  }
}

/** Always returns the same number. */
export const constantRandom: Random = { next: () => 0.5 }

function byTime(a: Timer, b: Timer): number {
  return a.dueMs - b.dueMs || a.order - b.order
}
