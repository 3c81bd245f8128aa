import type { Version } from '../../../common/base/ids.js'
import { NO_VERSION } from '../../../common/base/ids.js'

/**
 * The lowest version at which a range was read recently. The leader keeps the range's history from there on, so that a
 * long scan can finish. Reads are tracked in two intervals, the current one and the one before, so each is remembered
 * for at least `heldMs`, whatever the number of readers.
 */
export class OldestReadTracker {
  readonly #windowMs: number
  readonly #monotonicMs: () => number
  #sinceMs: number
  #lowest: Version | null = null
  #previousLowest: Version | null = null
  #hasKnownRead = false

  constructor(windowMs: number, monotonicMs: () => number) {
    this.#windowMs = windowMs
    this.#monotonicMs = monotonicMs
    this.#sinceMs = monotonicMs()
  }

  /** Null: no reads. 0: unknown. */
  get lowest(): Version | null {
    this.#maybeRotate()
    if (this.#previousLowest === null || this.#lowest === null) return this.#lowest ?? this.#previousLowest
    return this.#previousLowest < this.#lowest ? this.#previousLowest : this.#lowest
  }

  /** False: `lowest` is null or unknown, until the next read. Does not look at the clock. */
  get mayPinHistory(): boolean {
    return this.#hasKnownRead
  }

  record(at: Version): void {
    this.#maybeRotate()
    this.#hasKnownRead ||= at > NO_VERSION
    if (this.#lowest === null || at < this.#lowest) this.#lowest = at
  }

  /** This replica has just become the leader: reads reported to the former leader are unknown here. */
  markUnknown(): void {
    this.record(NO_VERSION)
  }

  #maybeRotate(): void {
    const nowMs = this.#monotonicMs()
    const passedMs = nowMs - this.#sinceMs
    if (passedMs < this.#windowMs) return
    this.#previousLowest = passedMs < 2 * this.#windowMs ? this.#lowest : null
    this.#hasKnownRead &&= this.#previousLowest !== null
    this.#lowest = null
    this.#sinceMs = nowMs
  }
}
