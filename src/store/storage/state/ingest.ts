import type { StateBatch, StateDb } from '../types.js'
import type { DbWriter } from './db-writer.js'
import type { EmptySpans } from './empty-spans.js'
import { encodeBatch } from './encode-batch.js'
import type { WriteQueue } from './write-queue.js'

/** The size limit of the reused buffer. A larger chunk gets a temporary one. */
const REUSED_BYTES_MAX = 1024 * 1024

/**
 * Writes snapshot chunks to LevelDB one at a time, reusing one buffer. A range has thousands of chunks, and separate
 * buffers would pile up until V8's next garbage collection.
 */
export class SnapshotIngester {
  readonly #db: StateDb
  readonly #queue: WriteQueue
  readonly #writer: DbWriter
  readonly #emptySpans: EmptySpans
  #slab = Buffer.alloc(0)

  constructor(deps: { db: StateDb; queue: WriteQueue; writer: DbWriter; emptySpans: EmptySpans }) {
    this.#db = deps.db
    this.#queue = deps.queue
    this.#writer = deps.writer
    this.#emptySpans = deps.emptySpans
  }

  /**
   * Writes one chunk. With `alone`, no read runs during the write.
   *
   * Rewriting a deleted key during a read can trigger a LevelDB bug that makes the key vanish again (see
   * read-barrier.ts). So `alone` is required if the chunk's keys may have been deleted on this node before:
   *
   * - Change log records have the same keys in every copy of a range, so `alone` is the default for chunks with them.
   * - A snapshot's MVCC records are new here. They have a new key prefix, or versions that the replica has not applied.
   */
  write(batch: StateBatch, done: () => void, { alone: exclusive = batch.changeLogs.length > 0 } = {}): void {
    const { records, changeLogs } = batch
    if (records.length + changeLogs.length === 0) return done()
    this.#queue.runBetweenFlushes((release) => {
      const { puts } = encodeBatch(batch, null, (bytes) => this.#allocate(bytes))
      this.#writer.submit({
        exclusive,
        write: (onWritten) => this.#db.batch(puts, onWritten),
        done: () => {
          for (const { storage, record } of records)
            if (record.value !== null) this.#emptySpans.onWrite(storage, record.key)
          release()
          done()
        },
      })
    })
  }

  /** The buffer belongs to one chunk until its write has succeeded, including any retries after a full disk. */
  #allocate(bytes: number): Buffer {
    if (bytes > REUSED_BYTES_MAX) return Buffer.allocUnsafeSlow(bytes)
    if (bytes > this.#slab.length) this.#slab = Buffer.allocUnsafeSlow(bytes)
    return this.#slab
  }
}
