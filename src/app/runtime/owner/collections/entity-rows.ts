import { RowOverlay } from '../../../model/entity/collections/overlay.js'

/**
 * What an owner keeps for an entity that uses rows. It outlasts reloads.
 *
 * Requests normally go on while another waits for its rows. They wait while somebody *holds* the entity: a due timer,
 * which must not be overtaken, or a call whose keys they would keep changing.
 */
export class EntityRows {
  readonly overlay = new RowOverlay()
  readonly #holders = new Set<object>()
  #waiting: (() => void)[] = []

  get isInUse(): boolean {
    return this.overlay.loads.size > 0 || this.#waiting.length > 0
  }

  hold(holder: object): void {
    this.#holders.add(holder)
  }

  /** Whoever has waited must check again, because there may be another holder by then. */
  release(holder: object): void {
    if (!this.#holders.delete(holder)) return
    const waiting = this.#waiting
    this.#waiting = []
    for (const resume of waiting) resume()
  }

  /** Returns whether somebody other than `self` holds the entity. If so, `resume` is called after the next release. */
  maybeWait(self: object | null, resume: () => void): boolean {
    const others = this.#holders.size - (self !== null && this.#holders.has(self) ? 1 : 0)
    if (others > 0) this.#waiting.push(resume)
    return others > 0
  }
}
