import type { Clock } from '../../../common/base/ports.js'
import { PRIORITY_DEFAULT } from '../../model/limit/priority.js'
import type { Priority } from '../../model/limit/types.js'
import type { Respond } from '../base/messages.js'

/** A reservation that its owner has neither used nor returned expires after this many ticks. */
const RESERVATION_TICKS = 5
/** For this many ticks, less urgent owners wait for one that is expected to ask again. */
const EXPECTATION_TICKS = 1

interface SlotRequest {
  readonly count: number
  /** The priority of the owner's most urgent task, if it has one that any worker may get. */
  readonly priority?: Priority | undefined
}

/**
 * Enforces a task's `concurrencyPerHost` on one worker: each running job takes one slot.
 *
 * Jobs come from the owners of the runs. An owner first requests slots, and then sends jobs into those that were
 * reserved for it. Free slots are divided evenly among the owners with the most urgent tasks, so the owner in the worker's
 * own process is not favoured. An `owner` argument is any object that identifies the connection.
 */
export class TaskSlots {
  used = 0
  readonly #clock: Clock
  readonly #capacity: () => number
  /** Unanswered requests by owner, oldest first. */
  readonly #requests = new Map<object, { readonly count: number; priority: Priority; readonly respond: Respond }>()
  readonly #reservations = new Map<object, { count: number; ticks: number }>()
  /** The owners that have more tasks, and are between two requests. A slot that frees up meanwhile is still theirs. */
  readonly #expected = new Map<object, { readonly priority: Priority; ticks: number }>()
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
  request(owner: object, { count, priority }: SlotRequest, respond: Respond): void {
    this.forget(owner)
    if (count > 0) this.#requests.set(owner, { count, priority: priority ?? PRIORITY_DEFAULT, respond })
    else {
      if (priority !== undefined) this.#expected.set(owner, { priority, ticks: 0 })
      respond({ type: 'slots', count })
    }
    this.#grant()
  }

  /** Does nothing if the owner's request has been answered meanwhile. */
  reprioritize(owner: object, priority: Priority): void {
    const request = this.#requests.get(owner)
    if (request === undefined) return
    request.priority = priority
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
    this.#expected.delete(owner)
  }

  tick(): void {
    for (const [owner, reservation] of this.#reservations) {
      reservation.ticks++
      if (reservation.ticks > RESERVATION_TICKS) this.#reservations.delete(owner)
    }
    for (const [owner, expectation] of this.#expected) {
      expectation.ticks++
      if (expectation.ticks > EXPECTATION_TICKS) this.#expected.delete(owner)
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
    for (let next = this.#nextRequest(); next !== null; next = this.#nextRequest()) {
      const { owner, rivals } = next
      const { count: wanted, priority, respond } = this.#requests.get(owner)!
      const count = Math.min(wanted, Math.ceil(this.#free() / rivals))
      // The count is negative if the capacity has fallen below the slots in use.
      if (!(count > 0)) return
      this.#requests.delete(owner)
      this.#reservations.set(owner, { count, ticks: 0 })
      if (count < wanted) this.#expected.set(owner, { priority, ticks: 0 })
      respond({ type: 'slots', count })
    }
  }

  /**
   * Returns the owner of the oldest among the most urgent requests, and how many those are. Returns null if there is no
   * request, or a more urgent one is expected.
   */
  #nextRequest(): { owner: object; rivals: number } | null {
    let next: { owner: object; priority: Priority; rivals: number } | null = null
    for (const [owner, { priority }] of this.#requests) {
      if (next === null || priority < next.priority) next = { owner, priority, rivals: 1 }
      else if (priority === next.priority) next.rivals++
    }
    if (next === null) return null
    for (const { priority } of this.#expected.values()) if (priority < next.priority) return null
    return next
  }

  #free(): number {
    let free = this.#capacity() - this.used
    for (const { count } of this.#reservations.values()) free -= count
    return free
  }
}
