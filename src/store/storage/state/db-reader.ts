import { CorruptionError } from '../../../common/protocol/log/errors.js'
import type { StateDb } from '../types.js'
import { type KeyBounds, onlyKey } from './bounds.js'
import type { DbWriter } from './db-writer.js'
import type { ReadBarrier } from './read-barrier.js'

/** Passes the result of a read, or the error. */
export type Answer<T> = (error: Error | null, found: T) => void

/** Each attempt repairs one damaged table, and a failing disk may damage several. */
const TRIES_MAX = 4

/**
 * Reads LevelDB and registers each read with the barrier. If a read meets a damaged table, that is repaired and the
 * read is repeated.
 */
export class DbReader {
  readonly #db: Pick<StateDb, 'findCorruptTable'>
  readonly #barrier: ReadBarrier
  readonly #writer: Pick<DbWriter, 'mend'>
  #closed = false

  constructor(parts: { db: Pick<StateDb, 'findCorruptTable'>; barrier: ReadBarrier; writer: Pick<DbWriter, 'mend'> }) {
    this.#db = parts.db
    this.#barrier = parts.barrier
    this.#writer = parts.writer
  }

  /**
   * `start` answers when its last iterator is closed. `bounds` covers everything that it reads. After `close` there are
   * no answers.
   */
  read<T>(bounds: KeyBounds, start: (answer: Answer<T>) => void, done: Answer<T>): void {
    const attempt = (triesLeft: number): void =>
      this.#barrier.read((end) =>
        start((error, found) => {
          end()
          if (this.#closed) return
          if (!(error instanceof CorruptionError) || triesLeft === 0) return done(error, found)
          const again = (): void => attempt(triesLeft - 1)
          this.#db.findCorruptTable(error.key === null ? bounds : onlyKey(error.key), (isFound) => {
            if (this.#closed) return
            if (isFound) this.#writer.mend(again)
            else again()
          })
        }),
      )
    attempt(TRIES_MAX - 1)
  }

  close(): void {
    this.#closed = true
  }
}
