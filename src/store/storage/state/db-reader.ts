import { CorruptionError } from '../../../common/protocol/log/errors.js'
import type { StateDb } from '../types.js'
import { type KeyBounds, singleKeyBounds } from './bounds.js'
import type { DbWriter } from './db-writer.js'
import type { ReadBarrier } from './read-barrier.js'

/** Receives the result of a read, or its error. */
export type ReadCallback<T> = (error: Error | null, found: T) => void

/** Each attempt repairs one corrupt table, and a failing disk may corrupt several. */
const ATTEMPTS_MAX = 4

/**
 * Runs LevelDB reads through the read barrier. If a read hits a corrupt table, the table is repaired and the read is
 * retried.
 *
 * The read barrier is a readers-writer lock on LevelDB: while it is closed, no read runs (see `ReadBarrier`).
 */
export class DbReader {
  readonly #db: Pick<StateDb, 'findCorruptTable'>
  readonly #barrier: ReadBarrier
  readonly #writer: Pick<DbWriter, 'repair'>
  #closed = false

  constructor(deps: { db: Pick<StateDb, 'findCorruptTable'>; barrier: ReadBarrier; writer: Pick<DbWriter, 'repair'> }) {
    this.#db = deps.db
    this.#barrier = deps.barrier
    this.#writer = deps.writer
  }

  /**
   * Runs `start`, which must stay within `bounds` and call back only after closing its last iterator. `done` is never
   * called after `close`.
   */
  read<T>(bounds: KeyBounds, start: (respond: ReadCallback<T>) => void, done: ReadCallback<T>): void {
    const attempt = (retriesLeft: number): void =>
      this.#barrier.read((end) =>
        start((error, found) => {
          end()
          if (this.#closed) return
          if (!(error instanceof CorruptionError) || retriesLeft === 0) return done(error, found)
          const retry = (): void => attempt(retriesLeft - 1)
          this.#db.findCorruptTable(error.key === null ? bounds : singleKeyBounds(error.key), (isFound) => {
            if (this.#closed) return
            if (isFound) this.#writer.repair(retry)
            else retry()
          })
        }),
      )
    attempt(ATTEMPTS_MAX - 1)
  }

  close(): void {
    this.#closed = true
  }
}
