import type { Clock } from '../../../common/base/ports.js'
import type { Respond } from '../messages.js'

/** A reservation that its owner has neither used nor returned expires after this many ticks. */
const KEPT_BEATS = 5

/**
 * Enforces a task's `concurrency` on one worker. Shard owners request slots before they send jobs. Free slots are
 * divided evenly among the waiting owners, so the owner in the worker's own process is not favoured.
 */
export class Room {
  used = 0
  readonly #clock: Clock
  readonly #places: () => number
  /** Unanswered requests by owner, oldest first. */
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

  /** Takes a slot that is reserved for `owner`, or a free slot if no other owner is waiting. */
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

  /** Defers granting, so that all slots freed in this event loop iteration are granted together. */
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
