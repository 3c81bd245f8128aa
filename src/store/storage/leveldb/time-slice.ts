import { setImmediate } from 'node:timers/promises'

const SLICE_MS = 5

/**
 * Lets a long computation share the event loop. Tables and log files can be as large as a memtable, and processing one
 * in a single turn would stop Raft's heartbeats for seconds.
 */
export class TimeSlice {
  #endMs = performance.now() + SLICE_MS

  get isOver(): boolean {
    return performance.now() >= this.#endMs
  }

  /** Yields to the event loop, and starts the next slice. */
  async next(): Promise<void> {
    await setImmediate()
    this.#endMs = performance.now() + SLICE_MS
  }
}
