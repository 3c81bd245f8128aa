import type { Limits } from '../../../common/base/limits.js'
import type { Clock } from '../../../common/base/ports.js'
import type { StateDb } from '../types.js'
import type { DbWriter } from './db-writer.js'
import type { WriteQueue } from './write-queue.js'

const BUSY_RETRY_MS = 50
/** After this many attempts the delete runs even if LevelDB is busy. One reason is that a full disk is noticed only by writes. */
const BUSY_TRIES_MAX = 60

interface Deletion {
  readonly keys: readonly Uint8Array[]
  readonly done: (deleted: boolean) => void
  readonly may: () => boolean
  readonly askedMs: number
}

/**
 * All deletes go through here. They run between two write batches, behind the read barrier, and not while LevelDB is
 * busy with compactions: the delete would stall, and with it the reads that wait for the barrier. Write batches wait in
 * memory meanwhile, so LevelDB catches up even under constant writes. If deletes waited for a pause in the writes
 * instead, deleted data could fill the disk. Half of the memory for waiting batches is reserved for this: when writes
 * need more, or a read waits for one of them, the delete runs, and stalls no longer than the writes would.
 *
 * After a delete has waited, the following ones don't for the same time. Otherwise hundreds of ranges, with a few records
 * to delete each, would take minutes (test: 'wait for a busy database only half of the time').
 */
export class Deletions {
  readonly #db: StateDb
  readonly #queue: WriteQueue
  readonly #writer: DbWriter
  readonly #clock: Pick<Clock, 'setTimer' | 'monotonicMs'>
  readonly #heldBytesMax: number
  #restsUntilMs = 0
  #closed = false

  constructor(parts: {
    db: StateDb
    queue: WriteQueue
    writer: DbWriter
    clock: Pick<Clock, 'setTimer' | 'monotonicMs'>
    limits: Pick<Limits, 'writeBufferBytesMax'>
  }) {
    this.#db = parts.db
    this.#queue = parts.queue
    this.#writer = parts.writer
    this.#clock = parts.clock
    this.#heldBytesMax = parts.limits.writeBufferBytesMax / 2
  }

  /** `may` is called directly before the delete; if it returns false, nothing is deleted and the result is `done(false)`. */
  remove(keys: readonly Uint8Array[], done: (deleted: boolean) => void, may: () => boolean = () => true): void {
    this.#queue.between((release) => {
      this.#try({ keys, done, may, askedMs: this.#clock.monotonicMs() }, release, BUSY_TRIES_MAX)
    })
  }

  #try(deletion: Deletion, release: () => void, tries: number): void {
    const nowMs = this.#clock.monotonicMs()
    const isResting = nowMs < this.#restsUntilMs
    const mayWait = tries > 0 && !isResting && !this.#queue.isAwaited && this.#queue.bytes < this.#heldBytesMax
    if (!mayWait || !this.#db.isBusy) {
      if (!isResting) this.#restsUntilMs = nowMs + (nowMs - deletion.askedMs)
      return this.#remove(deletion, release)
    }
    this.later(BUSY_RETRY_MS, () => this.#try(deletion, release, tries - 1))
  }

  #remove({ keys, done, may }: Deletion, release: () => void): void {
    if (!may()) {
      release()
      return done(false)
    }
    this.#writer.attempt({
      alone: true,
      write: (written) => this.#db.remove(keys, written),
      done: () => {
        release()
        done(true)
      },
    })
  }

  later(delayMs: number, action: () => void): void {
    this.#clock.setTimer(delayMs, () => {
      if (!this.#closed) action()
    })
  }

  close(): void {
    this.#closed = true
  }
}
