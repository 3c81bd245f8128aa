import type { RangeId } from '../../../common/base/ids.js'
import type { Logger } from '../../../common/base/ports.js'
import { hasSameBounds } from '../corruption.js'
import type { StateCorruption, StateDb } from '../types.js'

/**
 * Records damage permanently, because a compaction copies damaged blocks with new, correct checksums, so a later start
 * would not find it. Reports each damaged place once, however many reads find it. It is not enough to do so once per
 * storage id: ranges can share one, and some of them may go on with known damage, as they have no other copy, when
 * damage to others is found.
 */
export class DamageReports {
  readonly #db: StateDb
  readonly #onDamage: (damage: StateCorruption) => void
  readonly #logger: Logger
  /**
   * Ranges whose journal was read or written since the start. This includes every range with a replica here, as its
   * sessions are rebuilt from the journal.
   */
  readonly journals = new Set<RangeId>()

  constructor(parts: { db: StateDb; onDamage: (damage: StateCorruption) => void; logger: Logger }) {
    this.#db = parts.db
    this.#onDamage = parts.onDamage
    this.#logger = parts.logger
  }

  usesJournal(range: RangeId): void {
    this.journals.add(range)
  }

  /** `isOnRecord`: the database has found the damage itself and has recorded it already. */
  report(damage: StateCorruption, { isOnRecord = false } = {}): void {
    const isNews = isOnRecord || damage.gaps.some((gap) => !this.#db.gaps.some((known) => hasSameBounds(gap, known)))
    if (!isNews) return
    if (!isOnRecord) {
      this.#db.markCorrupt(damage, (error) => {
        if (error !== null) this.#logger.log('error', `damage could not be put on record: ${error.message}`)
      })
    }
    const { reason, storages, changeLogs } = damage
    this.#logger.log('error', `the state is damaged: ${reason}`, { storages, journals: changeLogs })
    this.#onDamage(damage)
  }
}
