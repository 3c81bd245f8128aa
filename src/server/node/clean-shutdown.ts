import type { Logger } from '../../common/base/ports.js'
import type { Files } from '../../store/storage/files.js'
import type { NodeIdentity } from '../../store/storage/identity.js'
import { consumeShutdownMarker, writeShutdownMarker } from '../../store/storage/shutdown-marker.js'

/**
 * Maintains a marker file that records a clean shutdown. If the marker is missing, the next start verifies all data. A
 * process leaves no marker if it is killed, or dies of SIGBUS (which a truncated, memory-mapped LevelDB table causes).
 */
export class CleanShutdown {
  /** True if the previous process did not shut down cleanly, so the data on disk must be verified. */
  readonly wasUnclean: boolean
  readonly #files: Files
  readonly #logger: Logger
  #isClean: boolean

  private constructor(files: Files, logger: Logger, isClean: boolean) {
    this.#files = files
    this.#logger = logger
    this.wasUnclean = !isClean
    this.#isClean = isClean
  }

  /** Reads and removes the marker. Call this before opening the WAL or the state database. */
  static async begin(files: Files, { cluster, incarnations }: NodeIdentity, logger: Logger): Promise<CleanShutdown> {
    const hasMarker = await consumeShutdownMarker(files)
    // A node that belongs to no cluster has no data that could be corrupt.
    const isClean = hasMarker || cluster === null
    if (!isClean) {
      logger.log('warn', UNCLEAN_SHUTDOWN_WARNING, {
        incarnation: incarnations.at(-1)?.counter,
        incarnations: incarnations.length,
      })
    }
    return new CleanShutdown(files, logger, isClean)
  }

  /**
   * Runs `open`, which verifies and replays the data. If it fails, no marker is written, so the next start verifies
   * again.
   */
  async trackOpen<T>(open: () => Promise<T>): Promise<T> {
    this.#isClean = false
    const opened = await open()
    this.#isClean = true
    return opened
  }

  /** Runs `close`. If it fails, no marker is written. */
  async trackClose(close: () => Promise<void>): Promise<void> {
    this.#isClean = false
    await close()
    this.#isClean = true
  }

  /**
   * Writes the marker, unless opening or closing failed. Call this after closing the data. A failure to write only
   * slows the next start.
   */
  async writeMarker(): Promise<void> {
    if (!this.#isClean) return
    await writeShutdownMarker(this.#files).catch((error: unknown) => {
      this.#logger.log('warn', `could not write the clean-shutdown marker: ${String(error)}`)
    })
  }
}

const UNCLEAN_SHUTDOWN_WARNING =
  'the previous process did not shut down cleanly: it was killed, ran out of memory, lost power, or died of SIGBUS because of a ' +
  'corrupt LevelDB table. Replaying the WAL and verifying all tables'
