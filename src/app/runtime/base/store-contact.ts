import type { ErrorCode, HoldfastError } from '../../../common/base/errors.js'
import type { Clock } from '../../../common/base/ports.js'

/** A process is not ready once it has waited for the store for this long, which is more than an election takes. */
const SILENCE_MS = 3_000
const NO_ANSWER: readonly ErrorCode[] = ['UNAVAILABLE', 'DEADLINE_EXCEEDED', 'OUTCOME_UNKNOWN']
/** The client has no connection at all, because it has rejected the nodes, or they have rejected it. */
const NO_CONNECTION: readonly ErrorCode[] = ['WRONG_CLUSTER', 'UNAUTHENTICATED']

/**
 * Tells from the heartbeats of a runner or host whether it has the store, which decides its readiness. An error counts
 * as an answer unless it is listed above. A store with a full disk, for example, rejects heartbeats but serves reads.
 */
export class StoreContact {
  readonly #clock: Clock
  /** The monotonic time since which the store has left every heartbeat unanswered. */
  #unansweredSinceMs: number | null = null
  /** Why the last heartbeat got no answer. */
  #lastError: ErrorCode | null = null

  constructor(clock: Clock) {
    this.#clock = clock
  }

  /** How long this process has been waiting for the store. */
  get unansweredMs(): number {
    return this.#unansweredSinceMs === null ? 0 : this.#clock.monotonicMs() - this.#unansweredSinceMs
  }

  /** Returns why only a restart can help this process, or null. A client never changes to another cluster. */
  whyNotLive(): string | null {
    return this.#lastError === 'WRONG_CLUSTER' ? 'the cluster was replaced, so restart this process' : null
  }

  /** Returns why this process should get no requests, or null. */
  whyNotReady(): string | null {
    if (this.#lastError === 'UNAUTHENTICATED') return 'the store rejects the credentials of this process'
    return this.whyNotLive() ?? (this.unansweredMs >= SILENCE_MS ? 'the store does not answer' : null)
  }

  /** Sends a heartbeat, and records whether the store has answered it. Heartbeats must not overlap. */
  async track(heartbeat: () => Promise<void>): Promise<void> {
    this.#unansweredSinceMs ??= this.#clock.monotonicMs()
    try {
      await heartbeat()
      this.#onAnswered()
    } catch (error) {
      const { code } = error as HoldfastError
      if (NO_ANSWER.includes(code) || NO_CONNECTION.includes(code)) this.#lastError = code
      else this.#onAnswered()
      throw error
    }
  }

  #onAnswered(): void {
    this.#unansweredSinceMs = null
    this.#lastError = null
  }
}
