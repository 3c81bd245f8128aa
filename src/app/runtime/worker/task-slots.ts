import type { Clock } from '../../../common/base/ports.js'
import type { Respond } from '../base/messages.js'

/** A reservation that its owner has neither used nor returned expires after this many ticks. */
const RESERVATION_TICKS = 5

/**
 * Enforces a task's `concurrencyPerHost` on one worker: each running job takes one slot.
 *
 * Jobs come from the owners of the runs. An owner first requests slots, and then sends jobs into those that were
 * reserved for it. Free slots are divided evenly among the waiting owners, so the owner in the worker's own process is
 * not favoured. An `owner` argument is any object that identifies the connection.
 */
export class TaskSlots {
  used = 0
  readonly #clock: Clock
  readonly #capacity: () => number
  /** Unanswered requests by owner, oldest first. */
  readonly #requests = new Map<object, { readonly count: number; readonly respond: Respond }>()
  readonly #reservations = new Map<object, { count: number; ticks: number }>()
  #isGranting = false

  constructor(clock: Clock, capacity: () => number) {
    this.#clock = clock
    this.#capacity = capacity
  }

  /** Whether an owner is waiting for a slot. */
  get isContended(): boolean {
    return this.#requests.size > 0
  }

  /** Cancels the owner's reservation and asks for up to `count` slots. Responds once at least one is reserved. */
  request(owner: object, count: number, respond: Respond): void {
    this.forget(owner)
    if (count === 0) respond({ type: 'slots', count })
    else this.#requests.set(owner, { count, respond })
    this.#grant()
  }

  /** Takes a slot that is reserved for `owner`, or a free slot if no other owner is waiting. */
  maybeTake(owner: object): boolean {
    const reservation = this.#reservations.get(owner)
    if (reservation === undefined && (this.#requests.size > 0 || this.#free() <= 0)) return false
    if (reservation !== undefined) {
      reservation.count--
      if (reservation.count === 0) this.#reservations.delete(owner)
    }
    this.used++
    return true
  }

  release(): void {
    this.used--
    this.grantSoon()
  }

  forget(owner: object): void {
    this.#requests.delete(owner)
    this.#reservations.delete(owner)
  }

  tick(): void {
    for (const [owner, reservation] of this.#reservations) {
      reservation.ticks++
      if (reservation.ticks > RESERVATION_TICKS) this.#reservations.delete(owner)
    }
    this.grantSoon()
  }

  /** Defers granting, so that all slots freed in this event loop iteration are granted together. */
  grantSoon(): void {
    if (this.#isGranting || this.#requests.size === 0) return
    this.#isGranting = true
    this.#clock.defer(() => {
      this.#isGranting = false
      this.#grant()
    })
  }

  #grant(): void {
    for (const [owner, request] of this.#requests) {
      const count = Math.min(request.count, Math.ceil(this.#free() / this.#requests.size))
      // The count is negative if the capacity has fallen below the slots in use.
      if (!(count > 0)) return
      this.#requests.delete(owner)
      this.#reservations.set(owner, { count, ticks: 0 })
      request.respond({ type: 'slots', count })
    }
  }

  #free(): number {
    let free = this.#capacity() - this.used
    for (const { count } of this.#reservations.values()) free -= count
    return free
  }
}
