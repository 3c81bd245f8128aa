import type { Clock } from '../../../common/base/ports.js'

/** How long a pending delete may block new reads while it waits for open ones to finish. */
const YIELD_AFTER_MS = 100

/**
 * A readers-writer lock that keeps LevelDB reads and deletes from overlapping, to work around google/leveldb#320.
 *
 * If an open iterator, get or getMany needs an older version of a physical key, a compaction keeps both versions. It
 * may split them across two tables and later move only the newer one down a level. The older version then reappears, or
 * a neighbour of a deleted key vanishes. Records are written once, so only a delete creates a second version, and if no
 * read overlaps the delete, no read needs the older one. test/store/storage/state-churn.full.test.ts fails without this
 * class.
 *
 * A single read can take seconds, because an iterator steps over deleted rows beyond its bounds until it finds a live
 * one. So that other reads do not queue behind such a straggler, a waiting delete yields to them and retries when the
 * straggler has finished. It yields only once, because meanwhile it blocks write batches and the scans that wait for
 * them.
 */
export class ReadBarrier {
  readonly #clock: Pick<Clock, 'setTimer'>
  #openReads = 0
  #closed = false
  readonly #queuedReads: (() => void)[] = []
  /** The actions passed to `close` that are waiting for exclusive access. */
  readonly #closers: (() => void)[] = []
  /**
   * The number of reads that were open when a delete last yielded, and still are. Until they finish, new reads may
   * start ahead of the waiting delete.
   */
  #stragglers = 0
  /** Counts all yields. A read is a straggler if this number changed while the read was open. */
  #yieldCount = 0
  /** Whether the first waiting action has used its one yield. */
  #hasYielded = false
  #cancelTimer: (() => void) | null = null

  constructor(clock: Pick<Clock, 'setTimer'>) {
    this.#clock = clock
  }

  /** Starts a read now, or when the barrier is opened. `start` calls `end` when its last iterator is closed. */
  read(start: (end: () => void) => void): void {
    const begin = (): void => {
      const yieldsAtStart = this.#yieldCount
      this.#openReads++
      start(() => {
        this.#openReads--
        if (yieldsAtStart < this.#yieldCount) this.#stragglers--
        this.#maybeClose()
      })
    }
    if (this.#closed || (this.#closers.length > 0 && this.#stragglers === 0)) this.#queuedReads.push(begin)
    else begin()
  }

  /** Calls `action` once no read is open, and blocks new reads until `action` calls `release`. */
  close(action: (release: () => void) => void): void {
    this.#closers.push(() =>
      action(() => {
        this.#closed = false
        this.#maybeClose()
        this.#startQueuedReads()
      }),
    )
    this.#maybeClose()
  }

  /**
   * Starts the queued reads. One of them may close the barrier again synchronously, in which case the rest keep
   * waiting.
   */
  #startQueuedReads(): void {
    for (const begin of this.#queuedReads.splice(0)) {
      if (this.#closed) this.#queuedReads.push(begin)
      else begin()
    }
  }

  #maybeClose(): void {
    if (this.#closed || this.#stragglers > 0 || this.#closers.length === 0) return
    if (this.#openReads > 0) {
      if (!this.#hasYielded) this.#cancelTimer ??= this.#clock.setTimer(YIELD_AFTER_MS, () => this.#yieldToReads())
      return
    }
    this.#cancelTimer?.()
    this.#cancelTimer = null
    this.#hasYielded = false
    this.#closed = true
    this.#closers.shift()!()
  }

  #yieldToReads(): void {
    this.#cancelTimer = null
    this.#hasYielded = true
    this.#stragglers = this.#openReads
    this.#yieldCount++
    this.#startQueuedReads()
  }
}
