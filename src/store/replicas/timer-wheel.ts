import { assert } from '../../common/base/assert.js'

/** Something with a timeout, counted in ticks. */
export interface Schedulable {
  /**
   * The tick at which its timeout ends. Whatever makes that earlier must be followed by a `watch`. Must not depend on
   * other items.
   */
  readonly dueAt: number
  /** Used by `TimerWheel` only: the tick in whose bucket the item is; 0 if it is in none. */
  scheduledTick: number
}

/** Number of buckets. An item that is due later is put into the last one and moved on from there. */
const TICKS_AHEAD = 64

/**
 * A timer wheel: a tick costs as much as is due at it, however many items there are. Of ten thousand ranges that hear
 * from their leaders, none is visited more than once per election timeout.
 *
 * An item is in the bucket of the tick at which it is due, or in an earlier one. If it becomes due later, as when a
 * follower hears from its leader, it stays where it is and is moved when that tick comes. If it becomes due earlier it
 * is added to a second bucket, and the first entry is ignored.
 */
export class TimerWheel<T extends Schedulable> {
  readonly #buckets: T[][] = Array.from({ length: TICKS_AHEAD }, () => [])

  /** Call this after anything that may have made `item` due earlier. `now` is the current tick. */
  schedule(item: T, now: number): void {
    const { dueAt } = item
    if (dueAt === Number.POSITIVE_INFINITY) return
    const at = Math.min(dueAt, now + TICKS_AHEAD - 1)
    assert(at > now, 'due in the past', dueAt, now)
    if (item.scheduledTick > now && item.scheduledTick <= at) return
    item.scheduledTick = at
    this.#bucket(at).push(item)
  }

  /** Whether anything is due at `tick`, one of the next few after `now`. Ask for them in order. */
  hasDue(tick: number, now: number): boolean {
    const found = this.#bucket(tick)
    if (found.length === 0) return false
    for (const item of this.take(tick)) {
      if (item.scheduledTick !== tick) continue
      item.scheduledTick = 0
      this.schedule(item, now)
    }
    return this.#bucket(tick).length > 0
  }

  /** Removes and returns the items that may be due at `tick`. Every tick's must be taken, unless `has` was false. */
  take(tick: number): readonly T[] {
    const found = this.#bucket(tick)
    if (found.length > 0) this.#buckets[tick % TICKS_AHEAD] = []
    return found
  }

  #bucket(tick: number): T[] {
    return this.#buckets[tick % TICKS_AHEAD]!
  }
}
