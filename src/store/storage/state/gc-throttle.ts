import { type Backoff, noBackoff } from '../../../common/base/overload.js'
import type { Clock } from '../../../common/base/ports.js'

/** With fewer writes a second, few callers would notice. */
const WRITES_PER_SECOND_MIN = 50
const WINDOW_MS = 1_000
const ROWS_PER_SECOND = 4_000
/** Collection reads this many rows more for each record written, so it keeps up with any load. */
const ROWS_PER_WRITE = 8
/** Likewise for each record of a snapshot: states that were replaced must go faster than new ones come. */
const ROWS_PER_INGESTED = 2
/** What a seek for one key counts. Below ROWS_PER_WRITE, as each write may need one. */
const ROWS_PER_READ_MIN = 4
/** Shorter pauses are saved up. */
const PAUSE_MS_MIN = 20

/**
 * Spreads the reads and deletes of collection over time while records are being written. The floors of all ranges and
 * replicas rise together, and at full speed their collection takes the event loop from callers (decision 0039).
 */
export class CollectionPace {
  readonly #clock: Pick<Clock, 'setTimer' | 'monotonicMs'>
  readonly #backoff: Backoff
  #owedMs = 0
  /** Rows to be read in spite of the backoff, for snapshots that did not give way. */
  #rowsDue = 0
  #window = 0
  /** Records written in that window, and in the one before. */
  #writes = 0
  #writesBefore = 0

  constructor(clock: Pick<Clock, 'setTimer' | 'monotonicMs'>, backoff = noBackoff) {
    this.#backoff = backoff
    this.#clock = clock
  }

  wrote(records: number): void {
    this.#advance()
    this.#writes += records
  }

  ingested(records: number): void {
    this.wrote((records * ROWS_PER_INGESTED) / ROWS_PER_WRITE)
    this.#rowsDue = this.#backoff.pauseMs > 0 ? this.#rowsDue + records * ROWS_PER_INGESTED : 0
  }

  /** Empty reads are free: a start drops every storage id that was ever given up. */
  read(rows: number): void {
    this.#advance()
    const writes = Math.max(this.#writes, this.#writesBefore)
    if (rows === 0 || writes < WRITES_PER_SECOND_MIN) return
    this.#owedMs += (WINDOW_MS * Math.max(rows, ROWS_PER_READ_MIN)) / (ROWS_PER_SECOND + ROWS_PER_WRITE * writes)
    if (this.#rowsDue > 0) this.#rowsDue -= rows
    else this.#owedMs = Math.max(this.#owedMs, this.#backoff.pauseMs)
  }

  /** Calls `action` when the next read may begin, which may be at once. */
  next(action: () => void): void {
    if (this.#owedMs < PAUSE_MS_MIN) return action()
    this.#clock.setTimer(Math.round(this.#owedMs), action)
    this.#owedMs = 0
  }

  #advance(): void {
    const window = Math.floor(this.#clock.monotonicMs() / WINDOW_MS)
    if (window === this.#window) return
    this.#writesBefore = window === this.#window + 1 ? this.#writes : 0
    this.#writes = 0
    this.#window = window
  }
}
