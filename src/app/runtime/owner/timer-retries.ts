import type { PendingWork } from '../../model/entity/pending-work.js'

/** The backoff before retrying a failed timer handler, tick or driver step. */
export const HANDLER_BACKOFF = { initialMs: 1_000, maxMs: 30_000 }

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
    return [...this.#retries].filter(([name, { dueMs }]) => timers.get(name) === dueMs).length
  }

  onFailure(name: string, dueMs: number, retryAtMs: (earlierFailures: number) => number): void {
    const failures = this.#retries.get(name)?.failures ?? 0
    this.#retries.set(name, { dueMs, failures: failures + 1, atMs: retryAtMs(failures) })
    this.#hasJustFailed = true
  }

  /**
   * Returns the time at which each pending timer may fire. None may fire right after a failure: each failure can cost a
   * reload, so a series of them would starve calls and messages.
   */
  schedule({ timers }: PendingWork, nowMs: number): [name: string, atMs: number][] {
    for (const [name, { dueMs }] of this.#retries) if (timers.get(name) !== dueMs) this.#retries.delete(name)
    const earliestMs = this.#hasJustFailed ? nowMs + 1 : 0
    this.#hasJustFailed = false
    return Array.from(timers, ([name, dueMs]) => [name, Math.max(earliestMs, this.#retries.get(name)?.atMs ?? dueMs)])
  }
}
