import type { Limits } from '../../../common/base/limits.js'
import type { Clock } from '../../../common/base/ports.js'
import type { StateDb } from '../types.js'
import type { DbWriter } from './db-writer.js'
import type { WriteQueue } from './write-queue.js'

const BUSY_RETRY_MS = 50
/**
 * After this many attempts the delete runs even if LevelDB is busy. Compaction may be stuck on a full disk, and only
 * attempting a write reveals that.
 */
const BUSY_ATTEMPTS_MAX = 60

interface Deletion {
  readonly keys: readonly Uint8Array[]
  readonly done: (deleted: boolean) => void
  readonly canDelete: () => boolean
  readonly requestedAtMs: number
}

/**
 * Schedules all deletes from LevelDB. A delete runs between two write batches, and blocks all reads while it runs (see
 * `ReadBarrier`).
 *
 * When LevelDB is behind on compaction ("busy"), it stalls writes. A delete would then block reads for a long time, so
 * these rules apply:
 *
 * 1. The delete waits until LevelDB has caught up. Meanwhile new write batches are held in memory. Otherwise constant
 *   load could keep LevelDB busy until garbage fills the disk.
 * 2. The wait ends early if the write buffer is half full, or if a read needs one of the held batches.
 * 3. After a delete has waited for, say, two seconds, deletes do not wait during the next two seconds. Otherwise
 *   hundreds of small deletes, one per range, would take minutes.
 */
export class DeleteScheduler {
  readonly #db: StateDb
  readonly #queue: WriteQueue
  readonly #writer: DbWriter
  readonly #clock: Pick<Clock, 'setTimer' | 'monotonicMs'>
  readonly #heldBytesMax: number
  readonly #onDeleted: () => void
  /** Until this time, deletes run even if LevelDB is busy (rule 3). */
  #noWaitUntilMs = 0
  #closed = false

  constructor(deps: {
    db: StateDb
    queue: WriteQueue
    writer: DbWriter
    clock: Pick<Clock, 'setTimer' | 'monotonicMs'>
    limits: Pick<Limits, 'writeBufferBytesMax'>
    onDeleted(): void
  }) {
    this.#onDeleted = deps.onDeleted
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
        this.#onDeleted()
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
