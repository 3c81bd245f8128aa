import { assert } from '../../../common/base/assert.js'

interface Event {
  readonly atMs: number
  readonly order: number
  /** null: cancelled. */
  action: (() => void) | null
  /** Promises may be settled by the event: the code that waits for them runs before the next event. */
  readonly settles: boolean
}

/**
 * Virtual time: a queue of events, ordered by time, and for the same time by when they were scheduled. Time passes only
 * as fast as the events take to run, and the same calls always give the same order.
 */
export class Scheduler {
  #nowMs = 0
  #order = 0
  #stopped = false
  #mustSettle = false
  readonly #heap: Event[] = []

  get nowMs(): number {
    return this.#nowMs
  }

  /**
   * Runs `action` after `delayMs` of virtual time. `settles` (default false): promises wait for the action. Returns a
   * function that cancels it.
   */
  schedule(delayMs: number, action: () => void, settles = false): () => void {
    assert(delayMs >= 0, 'a delay is never negative', delayMs)
    const event: Event = { atMs: this.#nowMs + delayMs, order: this.#order++, action, settles }
    this.#push(event)
    return () => {
      event.action = null
    }
  }

  /**
   * Call this during an event that settles promises although it was not scheduled with `settles`: the code that waits
   * for them runs before the next event.
   */
  settle(): void {
    this.#mustSettle = true
  }

  /** Runs all events up to `untilMs` and advances the clock to that time. */
  async runUntil(untilMs: number): Promise<void> {
    await this.runWhile(() => true, untilMs)
    if (!this.#stopped) this.#nowMs = Math.max(this.#nowMs, untilMs)
  }

  /**
   * Runs events up to `untilMs` while `condition` is true; it is checked before each event. Returns whether it ended
   * because the condition became false.
   */
  async runWhile(condition: () => boolean, untilMs: number): Promise<boolean> {
    await this.#settled()
    while (!this.#stopped) {
      if (!condition()) return true
      const next = this.#heap[0]
      if (next === undefined || next.atMs > untilMs) return false
      this.#pop()
      if (next.action === null) continue
      this.#nowMs = next.atMs
      next.action()
      if (next.settles || this.#mustSettle) await this.#settled()
    }
    return false
  }

  /** Ends the loop after the current event, permanently. */
  stop(): void {
    this.#stopped = true
  }

  async #settled(): Promise<void> {
    await settled()
    this.#mustSettle = false
  }

  #push(event: Event): void {
    const heap = this.#heap
    let at = heap.length
    heap.push(event)
    while (at > 0) {
      const parent = (at - 1) >> 1
      if (!before(event, heap[parent]!)) break
      heap[at] = heap[parent]!
      at = parent
    }
    heap[at] = event
  }

  #pop(): void {
    const heap = this.#heap
    const last = heap.pop()!
    if (heap.length === 0) return
    let at = 0
    for (;;) {
      let child = 2 * at + 1
      if (child >= heap.length) break
      if (child + 1 < heap.length && before(heap[child + 1]!, heap[child]!)) child++
      if (!before(heap[child]!, last)) break
      heap[at] = heap[child]!
      at = child
    }
    heap[at] = last
  }
}

function before(a: Event, b: Event): boolean {
  return a.atMs < b.atMs || (a.atMs === b.atMs && a.order < b.order)
}

/** When an immediate runs, all microtasks are done. There is no other way to know that all promises have settled. */
function settled(): Promise<void> {
  return new Promise((resolve) => setImmediate(resolve))
}
