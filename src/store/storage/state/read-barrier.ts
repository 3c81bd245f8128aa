import type { Clock } from '../../../common/base/ports.js'

/** How long new reads wait for the open ones before they pass a delete. */
const PATIENCE_MS = 100

/**
 * Keeps deletes and reads of LevelDB apart. Without the fix for google/leveldb#320, a compaction that must keep two
 * versions of a physical key, because an open iterator, get or getMany needs the older one, may split them over two
 * tables and later move only the newer one down a level. Then the older one reappears, or a neighbour of a deleted key
 * vanishes. Records are written once, so only a delete creates a second version. If no read is open when the delete
 * starts and none begins before it is done, no read ever needs the older one. test/store/storage/state-churn.test.ts fails
 * without this.
 *
 * One read may take seconds: it ends only at a record that exists, and steps over all that was deleted behind its bounds.
 * Other reads don't wait for such a straggler. The delete lets them pass, and tries again when it has ended.
 * It yields only once, as it holds up the write batches meanwhile, and with them the scans that must include one.
 */
export class ReadBarrier {
  readonly #clock: Pick<Clock, 'setTimer'>
  #open = 0
  #closed = false
  readonly #reads: (() => void)[] = []
  readonly #closers: (() => void)[] = []
  /** The open reads that began before the last attempt to close was given up. */
  #stragglers = 0
  #givenUp = 0
  #hasYielded = false
  #cancelTimer: (() => void) | null = null

  constructor(clock: Pick<Clock, 'setTimer'>) {
    this.#clock = clock
  }

  /** Starts a read now, or when the barrier is opened. `start` calls `end` when its last iterator is closed. */
  read(start: (end: () => void) => void): void {
    const begin = (): void => {
      const givenUp = this.#givenUp
      this.#open++
      start(() => {
        this.#open--
        if (givenUp < this.#givenUp) this.#stragglers--
        this.#maybeClose()
      })
    }
    if (this.#closed || (this.#closers.length > 0 && this.#stragglers === 0)) this.#reads.push(begin)
    else begin()
  }

  /** Calls `action` when no read is open. No read begins before `action` calls `lift`. */
  close(action: (lift: () => void) => void): void {
    this.#closers.push(() =>
      action(() => {
        this.#closed = false
        this.#maybeClose()
        this.#admit()
      }),
    )
    this.#maybeClose()
  }

  /** One of the waiting reads may cause the barrier to be closed again at once: then the others continue to wait. */
  #admit(): void {
    for (const begin of this.#reads.splice(0)) {
      if (this.#closed) this.#reads.push(begin)
      else begin()
    }
  }

  #maybeClose(): void {
    if (this.#closed || this.#stragglers > 0 || this.#closers.length === 0) return
    if (this.#open > 0) {
      if (!this.#hasYielded) this.#cancelTimer ??= this.#clock.setTimer(PATIENCE_MS, () => this.#giveUp())
      return
    }
    this.#cancelTimer?.()
    this.#cancelTimer = null
    this.#hasYielded = false
    this.#closed = true
    this.#closers.shift()!()
  }

  #giveUp(): void {
    this.#cancelTimer = null
    this.#hasYielded = true
    this.#stragglers = this.#open
    this.#givenUp++
    this.#admit()
  }
}
