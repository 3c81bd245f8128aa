import { assert } from './assert.js'
import { afterPendingInput } from './pending-input.js'
import type { Clock } from './ports.js'

const SLOT_MS = 4
const SLOTS = 1_024

/**
 * Base class for objects that have one timer on a {@link HashedTimerWheel}. The object is its own list node, so arming
 * and disarming allocate nothing.
 */
export abstract class WheelTimer {
  /**
   * Managed by the wheel. The links form the doubly linked list of a slot, which starts with a sentinel. `slot` is the
   * absolute slot number, 0 if the timer is not armed, or -1 if it is about to fire.
   */
  declare previousTimer: WheelTimer | null
  declare nextTimer: WheelTimer | null
  declare slot: number

  /** Assigns the fields here because V8 initializes class fields on a slow path when a class has many subclasses. */
  constructor() {
    this.previousTimer = null
    this.nextTimer = null
    this.slot = 0
  }

  abstract onDue(nowMs: number): void
}

class SlotSentinel extends WheelTimer {
  override onDue(): void {
    assert(false, 'the head of a slot is never due')
  }
}

/**
 * A hashed timing wheel (Varghese and Lauck 1987, scheme 6), which runs the timeouts of thousands of calls on a single
 * timer of the clock. Time is divided into slots of 4 ms, each with a linked list of timers. A timer fires up to 4 ms
 * late, never early.
 *
 * If the clock's timer fires later than that, the process was paused. Input that arrived meanwhile is then handled
 * first, so that a call whose reply is already waiting does not time out.
 */
export class HashedTimerWheel {
  readonly #clock: Clock
  readonly #heads: readonly SlotSentinel[]
  #armedCount = 0
  /** Slots up to this one have been processed. */
  #processedSlot = 0
  /** The slot for which the clock's single timer is set. */
  #timerSlot = 0
  #cancelTimer: (() => void) | null = null
  #closed = false

  constructor(clock: Clock) {
    this.#clock = clock
    this.#heads = Array.from({ length: SLOTS }, () => new SlotSentinel())
  }

  /** Starts the timer, or moves it to `dueMs` (monotonic time). */
  arm(timer: WheelTimer, dueMs: number): void {
    this.disarm(timer)
    if (this.#closed) return
    if (this.#armedCount === 0) this.#processedSlot = Math.floor(this.#clock.monotonicMs() / SLOT_MS)
    const slot = Math.max(Math.ceil(dueMs / SLOT_MS), this.#processedSlot + 1)
    const head = this.#head(slot)
    timer.slot = slot
    timer.previousTimer = head
    timer.nextTimer = head.nextTimer
    if (head.nextTimer !== null) head.nextTimer.previousTimer = timer
    head.nextTimer = timer
    this.#armedCount++
    if (this.#cancelTimer === null || slot < this.#timerSlot) this.#startTimer(slot)
  }

  isArmed(timer: WheelTimer): boolean {
    return timer.slot !== 0
  }

  disarm(timer: WheelTimer): void {
    if (timer.slot <= 0) {
      timer.slot = 0
      return
    }
    assert(timer.previousTimer !== null, 'an armed entry is linked')
    timer.previousTimer.nextTimer = timer.nextTimer
    if (timer.nextTimer !== null) timer.nextTimer.previousTimer = timer.previousTimer
    timer.previousTimer = null
    timer.nextTimer = null
    timer.slot = 0
    this.#armedCount--
  }

  /** No timer fires after this. */
  close(): void {
    this.#closed = true
    this.#cancelTimer?.()
    this.#cancelTimer = null
  }

  #head(slot: number): SlotSentinel {
    return this.#heads[slot % SLOTS]!
  }

  #startTimer(slot: number): void {
    this.#cancelTimer?.()
    this.#timerSlot = slot
    const delayMs = Math.max(0, slot * SLOT_MS - this.#clock.monotonicMs())
    this.#cancelTimer = this.#clock.setTimer(delayMs, () => {
      const lateMs = this.#clock.monotonicMs() - slot * SLOT_MS
      if (lateMs <= SLOT_MS) return this.#fireDue()
      // 0 is earlier than any slot, so arming a timer meanwhile does not start another one.
      this.#timerSlot = 0
      this.#cancelTimer = afterPendingInput(this.#clock, () => this.#fireDue())
    })
  }

  #fireDue(): void {
    this.#cancelTimer = null
    const nowMs = this.#clock.monotonicMs()
    const due = this.#takeDue(Math.floor(nowMs / SLOT_MS))
    for (const timer of due) {
      // The slot is no longer -1 if an earlier callback in this loop disarmed or re-armed the timer.
      if (timer.slot !== -1) continue
      timer.slot = 0
      timer.onDue(nowMs)
    }
    // Set the clock's timer for the earliest occupied slot. A callback may have set it already, but for a later slot.
    if (this.#armedCount === 0) return
    const next = this.#nextOccupied()
    if (this.#cancelTimer === null || next < this.#timerSlot) this.#startTimer(next)
  }

  /** Unlinks the due timers and marks them with slot -1, so that the callback of one can still disarm another. */
  #takeDue(nowSlot: number): WheelTimer[] {
    const due: WheelTimer[] = []
    const from = Math.max(this.#processedSlot + 1, nowSlot - SLOTS + 1)
    for (let slot = from; slot <= nowSlot; slot++) {
      let timer = this.#head(slot).nextTimer
      while (timer !== null) {
        const after: WheelTimer | null = timer.nextTimer
        // The wheel wraps around, so this list may also hold timers that are due in a later revolution.
        if (timer.slot <= nowSlot) {
          this.disarm(timer)
          timer.slot = -1
          due.push(timer)
        }
        timer = after
      }
    }
    this.#processedSlot = Math.max(this.#processedSlot, nowSlot)
    return due
  }

  #nextOccupied(): number {
    for (let slot = this.#processedSlot + 1; slot <= this.#processedSlot + SLOTS; slot++) {
      if (this.#head(slot).nextTimer !== null) return slot
    }
    return this.#processedSlot + SLOTS
  }
}
