import type { LogIndex, RangeId, SessionId } from '../../../common/base/ids.js'
import type { JournalRecord } from '../../../store/kv/types.js'
import type { Violations } from './violations.js'

/** For a request that was overtaken by a later one: it was not executed, and must never be. */
const NEVER = 'no entry, since it was overtaken'

/**
 * A request is executed at most once: (session, sequence) belongs to one entry of one log, whatever copies of the
 * request arrive.
 */
export class SessionChecker {
  readonly #violations: Violations
  /** For each session and sequence, the range and index. */
  readonly #executed = new Map<SessionId, Map<number, string>>()

  constructor(violations: Violations) {
    this.#violations = violations
  }

  /**
   * The entry was applied for the first time. The requests in its journal record were executed by it, not answered from
   * the session table.
   */
  applied({ range, index }: { range: RangeId; index: LogIndex }, journal: JournalRecord | null): void {
    if (journal === null) return
    for (const { origin, outcome } of journal.outcomes) {
      let sequences = this.#executed.get(origin.session)
      if (sequences === undefined) {
        sequences = new Map()
        this.#executed.set(origin.session, sequences)
      }
      const known = sequences.get(origin.sequence)
      if (outcome.kind === 'overtaken') {
        // Or it was executed so long ago that its range no longer remembers the outcome.
        if (known === undefined) sequences.set(origin.sequence, NEVER)
        continue
      }
      const place = `entry ${index} of range ${range}`
      this.#violations.require(
        known === undefined,
        () => `request ${origin.sequence} of session ${origin.session} was executed by ${known} and by ${place}`,
      )
      sequences.set(origin.sequence, place)
    }
  }
}
