import type { PendingWork } from '../../model/entity/pending/pending-work.js'
import type { Timer } from '../../model/entity/pending/timers.js'

interface Retry {
  /** The due time of the timer that failed. A timer that is set again starts without a backoff. */
  readonly dueMs: number
  readonly failures: number
  readonly atMs: number
}

/** Postpones the timers of one entity whose handlers have failed, so that they delay none of its other work. */
export class TimerRetries {
  readonly #retries = new Map<string, Retry>()
  #hasJustFailed = false

  /** Returns how many of the pending timers have failed. */
  countIn({ timers }: PendingWork): number {
    return [...this.#retries].filter(([name, { dueMs }]) => timers.dueMsOf(name) === dueMs).length
  }

  onFailure(name: string, dueMs: number, retryAtMs: (earlierFailures: number) => number): void {
    const failures = this.#retries.get(name)?.failures ?? 0
    this.#retries.set(name, { dueMs, failures: failures + 1, atMs: retryAtMs(failures) })
    this.#hasJustFailed = true
  }

  /**
   * Returns the pending timers, each with the time at which it may fire. None may fire right after a failure: each failure can cost a
   * reload, so a series of them would starve calls and messages.
   */
  schedule({ timers }: PendingWork, nowMs: number): Timer[] {
    for (const [name, { dueMs }] of this.#retries) if (timers.dueMsOf(name) !== dueMs) this.#retries.delete(name)
    const earliestMs = this.#hasJustFailed ? nowMs + 1 : 0
    this.#hasJustFailed = false
    return Array.from(timers, (timer) => {
      const atMs = this.#retries.get(timer.name)?.atMs ?? timer.dueMs
      return { ...timer, dueMs: Math.max(earliestMs, atMs) }
    })
  }
}
