import { assert } from '../../../common/base/assert.js'
import { withPortableStackTraces } from './stack-traces.js'

interface Event {
  readonly atMs: number
  readonly order: number
  /** Null if the event was cancelled. */
  action: (() => void) | null
  /** Whether the event may resolve promises, whose continuations must run before the next event. */
  readonly flushMicrotasks: boolean
}

/**
 * The discrete-event scheduler that implements virtual time. Events run in order of time, and in scheduling order at
 * equal times, so the same calls always give the same run. The clock jumps from one event to the next without waiting.
 */
export class Scheduler {
  /** How far all wall clocks have been moved together, by a start date or a skip. Monotonic clocks and scheduled events are not affected. */
  skippedMs = 0
  #nowMs = 0
  #order = 0
  #stopped = false
  #mustFlush = false
  readonly #heap: Event[] = []

  get nowMs(): number {
    return this.#nowMs
  }

  /**
   * Runs `action` after `delayMs` of virtual time, and returns a function that cancels it. Set `flushMicrotasks` if the
   * action may resolve promises. It is off by default because flushing is slow.
   */
  schedule(delayMs: number, action: () => void, flushMicrotasks = false): () => void {
    assert(delayMs >= 0, 'the delay must not be negative', delayMs)
    const event: Event = { atMs: this.#nowMs + delayMs, order: this.#order++, action, flushMicrotasks }
    this.#push(event)
    return () => {
      event.action = null
    }
  }

  /**
   * Flushes microtasks after the current event. Call it if the event resolves promises but was scheduled without
   * `flushMicrotasks`.
   */
  requestMicrotaskFlush(): void {
    this.#mustFlush = true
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
  runWhile(condition: () => boolean, untilMs: number): Promise<boolean> {
    return withPortableStackTraces(() => this.#runEvents(condition, untilMs))
  }

  /** Ends the loop after the current event, permanently. */
  stop(): void {
    this.#stopped = true
  }

  async #runEvents(condition: () => boolean, untilMs: number): Promise<boolean> {
    await this.#flush()
    while (!this.#stopped) {
      if (!condition()) return true
      const next = this.#heap[0]
      if (next === undefined || next.atMs > untilMs) return false
      this.#pop()
      if (next.action === null) continue
      this.#nowMs = next.atMs
      next.action()
      if (next.flushMicrotasks || this.#mustFlush) await this.#flush()
    }
    return false
  }

  async #flush(): Promise<void> {
    await microtasksDrained()
    this.#mustFlush = false
  }

  #push(event: Event): void {
    const heap = this.#heap
    let index = heap.length
    heap.push(event)
    while (index > 0) {
      const parent = (index - 1) >> 1
      if (!before(event, heap[parent]!)) break
      heap[index] = heap[parent]!
      index = parent
    }
    heap[index] = event
  }

  #pop(): void {
    const heap = this.#heap
    const last = heap.pop()!
    if (heap.length === 0) return
    let index = 0
    for (;;) {
      let child = 2 * index + 1
      if (child >= heap.length) break
      if (child + 1 < heap.length && before(heap[child + 1]!, heap[child]!)) child++
      if (!before(heap[child]!, last)) break
      heap[index] = heap[child]!
      index = child
    }
    heap[index] = last
  }
}

function before(a: Event, b: Event): boolean {
  return a.atMs < b.atMs || (a.atMs === b.atMs && a.order < b.order)
}

/** Resolves once the microtask queue is empty. Waiting for an immediate is the only way to know that. */
function microtasksDrained(): Promise<void> {
  return new Promise((resolve) => setImmediate(resolve))
}
