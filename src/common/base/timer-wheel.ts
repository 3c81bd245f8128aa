import { assert } from './assert.js'
import type { Clock } from './ports.js'
import { afterPendingInput } from './pending-input.js'

const SLOT_MS = 4
const SLOTS = 1_024

/** An object with one timer. It is a list node itself, so that starting and stopping the timer allocate nothing. */
export abstract class WheelTimer {
  /**
   * Used by the wheel: neighbours in the list of a slot (`before` of the first one is the list's head), and the
   * absolute slot; 0: not armed, -1: due in the present walk.
   */
  declare before: WheelTimer | null
  declare after: WheelTimer | null
  declare slot: number

  /** Assigned, as V8 defines the fields of a class with many subclasses on a slow path. */
  constructor() {
    this.before = null
    this.after = null
    this.slot = 0
  }

  abstract onDue(nowMs: number): void
}

class Head extends WheelTimer {
  override onDue(): void {
    assert(false, 'the head of a slot is never due')
  }
}

/**
 * A hashed timing wheel (Varghese and Lauck 1987, scheme 6): one timer of the clock serves all open calls. Timers fire
 * up to 4 ms late, never early.
 *
 * If the clock's timer fires later than that, the process was paused: then input that arrived meanwhile is handled
 * before any timeout.
 */
export class TimerWheel {
  readonly #clock: Clock
  readonly #heads: readonly Head[]
  #armedCount = 0
  /** Slots up to this one were walked. */
  #walked = 0
  #timerSlot = 0
  #cancelTimer: (() => void) | null = null
  #closed = false

  constructor(clock: Clock) {
    this.#clock = clock
    this.#heads = Array.from({ length: SLOTS }, () => new Head())
  }

  /** Starts the timer, or moves it to `dueMs` (monotonic time). */
  arm(timed: WheelTimer, dueMs: number): void {
    this.disarm(timed)
    if (this.#closed) return
    if (this.#armedCount === 0) this.#walked = Math.floor(this.#clock.monotonicMs() / SLOT_MS)
    const slot = Math.max(Math.ceil(dueMs / SLOT_MS), this.#walked + 1)
    const head = this.#head(slot)
    timed.slot = slot
    timed.before = head
    timed.after = head.after
    if (head.after !== null) head.after.before = timed
    head.after = timed
    this.#armedCount++
    if (this.#cancelTimer === null || slot < this.#timerSlot) this.#startTimer(slot)
  }

  disarm(timed: WheelTimer): void {
    if (timed.slot <= 0) {
      timed.slot = 0
      return
    }
    assert(timed.before !== null, 'an armed entry is linked')
    timed.before.after = timed.after
    if (timed.after !== null) timed.after.before = timed.before
    timed.before = null
    timed.after = null
    timed.slot = 0
    this.#armedCount--
  }

  /** No timer fires after this. */
  close(): void {
    this.#closed = true
    this.#cancelTimer?.()
    this.#cancelTimer = null
  }

  #head(slot: number): Head {
    return this.#heads[slot % SLOTS]!
  }

  #startTimer(slot: number): void {
    this.#cancelTimer?.()
    this.#timerSlot = slot
    const delayMs = Math.max(0, slot * SLOT_MS - this.#clock.monotonicMs())
    this.#cancelTimer = this.#clock.setTimer(delayMs, () => {
      const lateMs = this.#clock.monotonicMs() - slot * SLOT_MS
      if (lateMs <= SLOT_MS) return this.#walk()
      // 0 is earlier than any slot, so arming a timer meanwhile does not start another one.
      this.#timerSlot = 0
      this.#cancelTimer = afterPendingInput(this.#clock, () => this.#walk())
    })
  }

  #walk(): void {
    this.#cancelTimer = null
    const nowMs = this.#clock.monotonicMs()
    const due = this.#takeDue(Math.floor(nowMs / SLOT_MS))
    for (const timed of due) {
      // The mark is gone if an earlier callback of this walk disarmed this timer, or armed it again.
      if (timed.slot !== -1) continue
      timed.slot = 0
      timed.onDue(nowMs)
    }
    // A callback may have armed a timer and started the clock's timer for it, though an older one is due earlier.
    if (this.#armedCount === 0) return
    const next = this.#nextOccupied()
    if (this.#cancelTimer === null || next < this.#timerSlot) this.#startTimer(next)
  }

  /** Unlinks the due timers and marks them with slot -1, so that the callback of one can still disarm another. */
  #takeDue(nowSlot: number): WheelTimer[] {
    const due: WheelTimer[] = []
    const from = Math.max(this.#walked + 1, nowSlot - SLOTS + 1)
    for (let slot = from; slot <= nowSlot; slot++) {
      let timed = this.#head(slot).after
      while (timed !== null) {
        const after: WheelTimer | null = timed.after
        if (timed.slot <= nowSlot) {
          this.disarm(timed)
          timed.slot = -1
          due.push(timed)
        }
        timed = after
      }
    }
    this.#walked = Math.max(this.#walked, nowSlot)
    return due
  }

  #nextOccupied(): number {
    for (let slot = this.#walked + 1; slot <= this.#walked + SLOTS; slot++) {
      if (this.#head(slot).after !== null) return slot
    }
    return this.#walked + SLOTS
  }
}
