import { assert } from '../../../../common/base/assert.js'

/** An item that a `TimerWheel` can schedule. Its timeout is counted in ticks. */
export interface Schedulable {
  /**
   * The tick at which the item's timeout expires. Call `TimerWheel.schedule` after any change that moves it earlier. It
   * must not depend on other items.
   */
  readonly dueAt: number
  /** Owned by `TimerWheel`: the tick whose bucket holds the item, or 0 if it is not scheduled. */
  scheduledTick: number
}

/**
 * The number of buckets, one per tick. An item that is due further ahead goes into the furthest bucket, and is
 * rescheduled when that tick comes.
 */
const TICKS_AHEAD = 64

/**
 * A timer wheel for Raft timeouts. The cost of a tick depends on the number of items that are due, not on the total: a
 * follower that keeps receiving heartbeats is visited at most once per election timeout.
 *
 * An item is in the bucket of the tick at which it is due, or in an earlier one. If its timeout is extended, the item
 * stays in its bucket and is rescheduled when that tick comes. If its timeout is shortened, the item is added to a
 * second bucket, and the first entry is ignored.
 */
export class TimerWheel<T extends Schedulable> {
  readonly #buckets: T[][] = Array.from({ length: TICKS_AHEAD }, () => [])

  /** Call this after anything that may have made `item` due earlier. `now` is the current tick. */
  schedule(item: T, now: number): void {
    const { dueAt } = item
    if (dueAt === Number.POSITIVE_INFINITY) return
    const tick = Math.min(dueAt, now + TICKS_AHEAD - 1)
    assert(tick > now, 'due in the past', dueAt, now)
    if (item.scheduledTick > now && item.scheduledTick <= tick) return
    item.scheduledTick = tick
    this.#bucket(tick).push(item)
  }

  /**
   * Whether any item is due at `tick`, which must be one of the next few ticks. To find out, it moves the items whose
   * timeout was extended to later buckets, so query ticks in ascending order.
   */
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

  /**
   * Removes and returns the items that may be due at `tick`. Call it for every tick, unless `hasDue` returned false.
   */
  take(tick: number): readonly T[] {
    const found = this.#bucket(tick)
    if (found.length > 0) this.#buckets[tick % TICKS_AHEAD] = []
    return found
  }

  #bucket(tick: number): T[] {
    return this.#buckets[tick % TICKS_AHEAD]!
  }
}
