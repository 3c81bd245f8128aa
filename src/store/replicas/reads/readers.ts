import type { Version } from '../../../common/base/ids.js'
import { NO_VERSION } from '../../../common/base/ids.js'

/**
 * The lowest version at which a range was read recently. The leader keeps the range's history from there on, so that a
 * long scan can finish. Reads are tracked in two intervals, the current one and the one before, so each is remembered
 * for at least `heldMs`, whatever the number of readers.
 */
export class Readers {
  readonly #heldMs: number
  readonly #monotonicMs: () => number
  #sinceMs: number
  #lowest: Version | null = null
  #before: Version | null = null
  #hasKnown = false

  constructor(heldMs: number, monotonicMs: () => number) {
    this.#heldMs = heldMs
    this.#monotonicMs = monotonicMs
    this.#sinceMs = monotonicMs()
  }

  /** Null: no reads. 0: unknown. */
  get lowest(): Version | null {
    this.#maybeTurn()
    if (this.#before === null || this.#lowest === null) return this.#lowest ?? this.#before
    return this.#before < this.#lowest ? this.#before : this.#lowest
  }

  /** False: `lowest` is null or unknown, until the next read. Does not look at the clock. */
  get mayHold(): boolean {
    return this.#hasKnown
  }

  read(at: Version): void {
    this.#maybeTurn()
    this.#hasKnown ||= at > NO_VERSION
    if (this.#lowest === null || at < this.#lowest) this.#lowest = at
  }

  /** This replica has just become the leader: reads reported to the former leader are unknown here. */
  forget(): void {
    this.read(NO_VERSION)
  }

  #maybeTurn(): void {
    const nowMs = this.#monotonicMs()
    const passedMs = nowMs - this.#sinceMs
    if (passedMs < this.#heldMs) return
    this.#before = passedMs < 2 * this.#heldMs ? this.#lowest : null
    this.#hasKnown &&= this.#before !== null
    this.#lowest = null
    this.#sinceMs = nowMs
  }
}
