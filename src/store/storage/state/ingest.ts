import type { StateBatch, StateDb } from '../types.js'
import type { DbWriter } from './db-writer.js'
import { encodeBatch } from './encode-batch.js'
import type { WriteQueue } from './write-queue.js'

/** The buffer is kept up to this size. A chunk with one large record needs more, which is freed afterwards. */
const KEPT_BYTES_MAX = 1024 * 1024

/**
 * Writes the chunks of snapshots, one at a time and all through the same buffer: a range has thousands of chunks, and
 * new buffers would stay in memory until the next garbage collection.
 */
export class Ingest {
  readonly #db: StateDb
  readonly #queue: WriteQueue
  readonly #writer: DbWriter
  #slab = Buffer.alloc(0)

  constructor(parts: { db: StateDb; queue: WriteQueue; writer: DbWriter }) {
    this.#db = parts.db
    this.#queue = parts.queue
    this.#writer = parts.writer
  }

  /**
   * The journal records may have existed here before and been collected. Then no read may be open between that delete
   * and this write, or LevelDB could restore the delete (see read-barrier.ts). Other records need no barrier: under a
   * new storage id, or above the applied version, no such key ever existed. `alone`: this holds for the records too.
   */
  write(batch: StateBatch, done: () => void, { alone = batch.changeLogs.length > 0 } = {}): void {
    const { records, changeLogs } = batch
    if (records.length + changeLogs.length === 0) return done()
    this.#queue.between((release) => {
      const { puts } = encodeBatch(batch, null, (bytes) => this.#allocate(bytes))
      this.#writer.attempt({
        alone,
        write: (written) => this.#db.batch(puts, written),
        done: () => {
          release()
          done()
        },
      })
    })
  }

  /** Only one chunk uses the buffer, until it is written: after a full disk the same buffer is written again. */
  #allocate(bytes: number): Buffer {
    if (bytes > KEPT_BYTES_MAX) return Buffer.allocUnsafeSlow(bytes)
    if (bytes > this.#slab.length) this.#slab = Buffer.allocUnsafeSlow(bytes)
    return this.#slab
  }
}
