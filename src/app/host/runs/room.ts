import type { Clock } from '../../../common/base/ports.js'
import type { Respond } from '../messages.js'

/** Room that its owner has neither used nor given back is free again after this many beats. */
const KEPT_BEATS = 5

/** The places that a worker has for one task. Owners take turns at them, so the one in its own process is not favoured. */
export class Room {
  used = 0
  readonly #clock: Clock
  readonly #places: () => number
  /** By owner, in the order in which they asked. */
  readonly #asked = new Map<object, { readonly count: number; readonly respond: Respond }>()
  readonly #kept = new Map<object, { count: number; beats: number }>()
  #isGranting = false

  constructor(clock: Clock, places: () => number) {
    this.#clock = clock
    this.#places = places
  }

  ask(owner: object, count: number, respond: Respond): void {
    this.forget(owner)
    if (count === 0) respond({ type: 'slots', count })
    else this.#asked.set(owner, { count, respond })
    this.#grant()
  }

  /** Takes a place that is kept for the owner, or one that nobody waits for. */
  maybeTake(owner: object): boolean {
    const kept = this.#kept.get(owner)
    if (kept === undefined && (this.#asked.size > 0 || this.#free() <= 0)) return false
    if (kept !== undefined && --kept.count === 0) this.#kept.delete(owner)
    this.used++
    return true
  }

  release(): void {
    this.used--
    this.grantSoon()
  }

  forget(owner: object): void {
    this.#asked.delete(owner)
    this.#kept.delete(owner)
  }

  beat(): void {
    for (const [owner, kept] of this.#kept) if (++kept.beats > KEPT_BEATS) this.#kept.delete(owner)
    this.grantSoon()
  }

  /** With all that becomes free in this tick. */
  grantSoon(): void {
    if (this.#isGranting || this.#asked.size === 0) return
    this.#isGranting = true
    this.#clock.defer(() => {
      this.#isGranting = false
      this.#grant()
    })
  }

  #grant(): void {
    for (const [owner, asked] of this.#asked) {
      const count = Math.min(asked.count, Math.ceil(this.#free() / this.#asked.size))
      if (!(count > 0)) return
      this.#asked.delete(owner)
      this.#kept.set(owner, { count, beats: 0 })
      asked.respond({ type: 'slots', count })
    }
  }

  #free(): number {
    let free = this.#places() - this.used
    for (const { count } of this.#kept.values()) free -= count
    return free
  }
}
