import type { RangeId } from '../../../common/base/ids.js'
import type { Logger } from '../../../common/base/ports.js'
import { hasSameBounds } from '../corruption.js'
import type { StateCorruption, StateDb } from '../types.js'

/**
 * Persists, logs and reports corruption found at runtime. It must be persisted because a compaction rewrites corrupt
 * blocks with valid checksums, which would hide it from the next start.
 *
 * Many reads can hit the same gap (an interval of destroyed records), so a gap whose bounds are already known is not
 * reported again. Duplicates are not detected by storage id (a range's key prefix in LevelDB), because both sides of a
 * split share that id. An unrepaired gap in one of the two ranges would then hide a new gap in the other.
 */
export class CorruptionReporter {
  readonly #db: StateDb
  readonly #onCorruption: (corruption: StateCorruption) => void
  readonly #logger: Logger
  /**
   * The ranges whose change log was read or written since startup. This includes every range with a local replica,
   * because its session table is rebuilt from the change log.
   */
  readonly changeLogs = new Set<RangeId>()

  constructor(deps: { db: StateDb; onCorruption: (corruption: StateCorruption) => void; logger: Logger }) {
    this.#db = deps.db
    this.#onCorruption = deps.onCorruption
    this.#logger = deps.logger
  }

  trackChangeLog(range: RangeId): void {
    this.changeLogs.add(range)
  }

  /** Pass `isPersisted` if the database found the corruption itself and has already recorded it. */
  report(corruption: StateCorruption, { isPersisted = false } = {}): void {
    const isNew =
      isPersisted || corruption.gaps.some((gap) => !this.#db.gaps.some((known) => hasSameBounds(gap, known)))
    if (!isNew) return
    if (!isPersisted) {
      this.#db.markCorrupt(corruption, (error) => {
        if (error !== null) this.#logger.log('error', `cannot persist the record of corruption: ${error.message}`)
      })
    }
    const { reason, storages, changeLogs } = corruption
    this.#logger.log('error', `the state database is corrupt: ${reason}`, { storages, changeLogs })
    this.#onCorruption(corruption)
  }
}
