import { type Backoff, noBackoff } from '../../../common/base/overload.js'
import type { Clock } from '../../../common/base/ports.js'

/** Below this write rate GC is not throttled, because few requests would be delayed by it. */
const WRITES_PER_SECOND_MIN = 50
const WINDOW_MS = 1_000
const ROWS_PER_SECOND = 4_000
/** GC may read this many extra rows for each record written, so that it keeps up with any load. */
const ROWS_PER_WRITE = 8
/**
 * GC may read this many extra rows for each record received in a snapshot. A snapshot makes the replica's old records
 * garbage, and they must be deleted faster than new ones arrive.
 */
const ROWS_PER_INGESTED = 2
/**
 * Each read is charged as at least this many rows. GC may need a separate read for every record written, so it could
 * not keep up unless this were below ROWS_PER_WRITE.
 */
const ROWS_PER_READ_MIN = 4
/** Shorter pauses accumulate until they reach this length. */
const PAUSE_MS_MIN = 20

/**
 * Throttles MVCC garbage collection while the node is serving writes. The GC thresholds of all ranges advance together,
 * and collecting them at full speed would starve client requests of event loop time (decision 0056).
 *
 * GC pauses between reads to stay within a budget that grows with the write rate. At 1,000 writes per second, it may
 * read 4,000 + 8 * 1,000 rows per second. `backoff` can lengthen the pauses in favour of foreground work.
 */
export class GcThrottle {
  readonly #clock: Pick<Clock, 'setTimer' | 'monotonicMs'>
  readonly #backoff: Backoff
  #pendingPauseMs = 0
  /**
   * How many rows GC may read without the backoff's longer pauses. Snapshot records that arrive during a backoff add to
   * this allowance, so that GC keeps up with the garbage that they create.
   */
  #backoffExemptRows = 0
  #window = 0
  /** Records written in the current window, and in the previous one. */
  #writes = 0
  #previousWrites = 0

  constructor(clock: Pick<Clock, 'setTimer' | 'monotonicMs'>, backoff = noBackoff) {
    this.#backoff = backoff
    this.#clock = clock
  }

  onWrite(records: number): void {
    this.#advance()
    this.#writes += records
  }

  onIngest(records: number): void {
    this.onWrite((records * ROWS_PER_INGESTED) / ROWS_PER_WRITE)
    this.#backoffExemptRows = this.#backoff.pauseMs > 0 ? this.#backoffExemptRows + records * ROWS_PER_INGESTED : 0
  }

  /**
   * Adds the cost of a read to the next pause. Empty reads are free: at startup the node repeats the deletion of all
   * data that it ever abandoned, and most of those reads find nothing.
   */
  onRead(rows: number): void {
    this.#advance()
    const writes = Math.max(this.#writes, this.#previousWrites)
    if (rows === 0 || writes < WRITES_PER_SECOND_MIN) return
    this.#pendingPauseMs +=
      (WINDOW_MS * Math.max(rows, ROWS_PER_READ_MIN)) / (ROWS_PER_SECOND + ROWS_PER_WRITE * writes)
    if (this.#backoffExemptRows > 0) this.#backoffExemptRows -= rows
    else this.#pendingPauseMs = Math.max(this.#pendingPauseMs, this.#backoff.pauseMs)
  }

  /** Calls `action` when the next read may begin, which may be immediately. */
  whenReady(action: () => void): void {
    if (this.#pendingPauseMs < PAUSE_MS_MIN) return action()
    this.#clock.setTimer(Math.round(this.#pendingPauseMs), action)
    this.#pendingPauseMs = 0
  }

  #advance(): void {
    const window = Math.floor(this.#clock.monotonicMs() / WINDOW_MS)
    if (window === this.#window) return
    this.#previousWrites = window === this.#window + 1 ? this.#writes : 0
    this.#writes = 0
    this.#window = window
  }
}
