import type { Logger } from '../common/base/ports.js'
import { consumeShutdownMarker, writeShutdownMarker } from '../store/storage/shutdown-marker.js'
import type { Files } from '../store/storage/files.js'
import type { NodeIdentity } from '../store/storage/identity.js'

/**
 * Marks in the data directory whether the process shut down cleanly, so that the next start knows whether it has to
 * check the data thoroughly. A process that is killed, or dies of SIGBUS (because a state table is shorter than its
 * index says), leaves no mark.
 */
export class CleanShutdown {
  /** Whether the previous process did not shut down cleanly, so that data on disk must be checked. */
  readonly isSuspect: boolean
  readonly #files: Files
  readonly #logger: Logger
  #isInOrder: boolean

  private constructor(files: Files, logger: Logger, isInOrder: boolean) {
    this.#files = files
    this.#logger = logger
    this.isSuspect = !isInOrder
    this.#isInOrder = isInOrder
  }

  /** Removes the mark of the last clean shutdown. Call it before opening anything in the directory. */
  static async begin(files: Files, { cluster, incarnations }: NodeIdentity, logger: Logger): Promise<CleanShutdown> {
    const isMarked = await consumeShutdownMarker(files)
    // A node that belongs to no cluster has no data that could be damaged.
    const isInOrder = isMarked || cluster === null
    if (!isInOrder) {
      logger.log('warn', NOT_IN_ORDER, { boot: incarnations.at(-1)?.counter, boots: incarnations.length })
    }
    return new CleanShutdown(files, logger, isInOrder)
  }

  /** Opening checks and replays the data. If that fails, the next start has to check it again. */
  async opening<Opened>(open: () => Promise<Opened>): Promise<Opened> {
    this.#isInOrder = false
    const opened = await open()
    this.#isInOrder = true
    return opened
  }

  async closing(close: () => Promise<void>): Promise<void> {
    this.#isInOrder = false
    await close()
    this.#isInOrder = true
  }

  /** Writes the mark. Must be the last step. If it fails, the next start only takes longer. */
  async mark(): Promise<void> {
    if (!this.#isInOrder) return
    await writeShutdownMarker(this.#files).catch((error: unknown) => {
      this.#logger.log('warn', `could not write the mark of a clean shutdown: ${String(error)}`)
    })
  }
}

const NOT_IN_ORDER =
  'the previous process did not shut down cleanly: it was killed, ran out of memory, lost power, or died of SIGBUS because of a ' +
  'damaged state table. Its log is replayed, and all tables of its state are checked'
