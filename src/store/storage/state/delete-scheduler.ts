import type { Limits } from '../../../common/base/limits.js'
import type { Clock } from '../../../common/base/ports.js'
import type { StateDb } from '../types.js'
import type { DbWriter } from './db-writer.js'
import type { WriteQueue } from './write-queue.js'

const BUSY_RETRY_MS = 50
/**
 * After this many attempts the delete runs even if LevelDB is busy. The cause may be a full disk, which only a write
 * detects.
 */
const BUSY_ATTEMPTS_MAX = 60

interface Deletion {
  readonly keys: readonly Uint8Array[]
  readonly done: (deleted: boolean) => void
  readonly canDelete: () => boolean
  readonly requestedAtMs: number
}

/**
 * Schedules all deletes from LevelDB. A delete runs between two write batches, with the read barrier closed.
 *
 * While LevelDB is behind on compaction, a delete would stall and block all reads, so it waits. Write batches are held
 * in memory during that wait, which lets LevelDB catch up even under constant load. Waiting for a natural pause in the
 * writes instead could let garbage fill the disk. The wait ends early if the write buffer is half full or a read needs
 * a held batch; the delete then stalls no longer than the writes would have.
 *
 * After a delete has waited, later deletes skip waiting for an equally long period. Otherwise hundreds of ranges with a
 * few records to delete each would take minutes.
 *
 * The read barrier is a readers-writer lock on LevelDB: while it is closed, no read runs (see `ReadBarrier`).
 */
export class DeleteScheduler {
  readonly #db: StateDb
  readonly #queue: WriteQueue
  readonly #writer: DbWriter
  readonly #clock: Pick<Clock, 'setTimer' | 'monotonicMs'>
  readonly #heldBytesMax: number
  #noWaitUntilMs = 0
  #closed = false

  constructor(deps: {
    db: StateDb
    queue: WriteQueue
    writer: DbWriter
    clock: Pick<Clock, 'setTimer' | 'monotonicMs'>
    limits: Pick<Limits, 'writeBufferBytesMax'>
  }) {
    this.#db = deps.db
    this.#queue = deps.queue
    this.#writer = deps.writer
    this.#clock = deps.clock
    this.#heldBytesMax = deps.limits.writeBufferBytesMax / 2
  }

  /**
   * Deletes the keys. `canDelete` is checked at the last moment; if it returns false, nothing is deleted and `done`
   * receives false.
   */
  remove(keys: readonly Uint8Array[], done: (deleted: boolean) => void, canDelete: () => boolean = () => true): void {
    this.#queue.runBetweenFlushes((release) => {
      this.#removeWhenReady(
        { keys, done, canDelete, requestedAtMs: this.#clock.monotonicMs() },
        release,
        BUSY_ATTEMPTS_MAX,
      )
    })
  }

  #removeWhenReady(deletion: Deletion, release: () => void, attemptsLeft: number): void {
    const nowMs = this.#clock.monotonicMs()
    const isCoolingDown = nowMs < this.#noWaitUntilMs
    const mayWait =
      attemptsLeft > 0 && !isCoolingDown && !this.#queue.hasWaiters && this.#queue.bytes < this.#heldBytesMax
    if (!mayWait || !this.#db.isBusy) {
      if (!isCoolingDown) this.#noWaitUntilMs = nowMs + (nowMs - deletion.requestedAtMs)
      return this.#remove(deletion, release)
    }
    this.schedule(BUSY_RETRY_MS, () => this.#removeWhenReady(deletion, release, attemptsLeft - 1))
  }

  #remove({ keys, done, canDelete }: Deletion, release: () => void): void {
    if (!canDelete()) {
      release()
      return done(false)
    }
    this.#writer.submit({
      exclusive: true,
      write: (onWritten) => this.#db.remove(keys, onWritten),
      done: () => {
        release()
        done(true)
      },
    })
  }

  schedule(delayMs: number, action: () => void): void {
    this.#clock.setTimer(delayMs, () => {
      if (!this.#closed) action()
    })
  }

  close(): void {
    this.#closed = true
  }
}
