import type { Version } from '../../../common/base/ids.js'
import { NO_VERSION } from '../../../common/base/ids.js'

/**
 * Tracks the lowest version at which a range was read recently. The leader keeps the GC threshold at or below it, so
 * that long scans can finish. Only the minimums of the current and the previous time window are stored, so each read is
 * remembered for at least `windowMs` in constant memory.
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

  /** The lowest recently read version: null if there were no reads, and `NO_VERSION` if it is unknown. */
  get lowest(): Version | null {
    this.#maybeRotate()
    if (this.#previousLowest === null || this.#lowest === null) return this.#lowest ?? this.#previousLowest
    return this.#previousLowest < this.#lowest ? this.#previousLowest : this.#lowest
  }

  /**
   * Whether a recent read may be holding back the GC threshold. It is cheaper than `lowest` because it reads no clock,
   * but may still be true after the read has expired.
   */
  get mayPinHistory(): boolean {
    return this.#hasKnownRead
  }

  record(version: Version): void {
    this.#maybeRotate()
    this.#hasKnownRead ||= version > NO_VERSION
    if (this.#lowest === null || version < this.#lowest) this.#lowest = version
  }

  /**
   * Holds the GC threshold back for at least one window, as if the oldest possible version had been read. Call this on
   * a new leader, which does not know the reads that were reported to its predecessor.
   */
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
