import type { LogIndex, RangeId, SessionId } from '../../../common/base/ids.js'
import type { ChangeLogRecord } from '../../../store/kv/types.js'
import type { Violations } from './violations.js'

/**
 * Marks an overtaken request: its client gave up on it, and a later write to the same key was executed first. It must
 * never be executed.
 */
const NEVER = 'no entry (it was rejected as overtaken)'

/**
 * Checks that every request is executed at most once, however often it is retried: a pair of session and sequence
 * number belongs to one entry of one range.
 */
export class SessionChecker {
  readonly #violations: Violations
  /** Where each request was executed, by session and sequence number. */
  readonly #executed = new Map<SessionId, Map<number, string>>()

  constructor(violations: Violations) {
    this.#violations = violations
  }

  /**
   * Checks an entry that was applied for the first time. Its change log record lists the requests that it executed,
   * without retries that were answered from the session table.
   */
  onApplied({ range, index }: { range: RangeId; index: LogIndex }, changeLogRecord: ChangeLogRecord | null): void {
    if (changeLogRecord === null) return
    for (const { origin, outcome } of changeLogRecord.outcomes) {
      let sequences = this.#executed.get(origin.session)
      if (sequences === undefined) {
        sequences = new Map()
        this.#executed.set(origin.session, sequences)
      }
      const known = sequences.get(origin.sequence)
      if (outcome.kind === 'overtaken') {
        // A request is also reported as overtaken if it was executed so long ago that its outcome has expired.
        if (known === undefined) sequences.set(origin.sequence, NEVER)
        continue
      }
      const entry = `entry ${index} of range ${range}`
      this.#violations.require(
        known === undefined,
        () => `request ${origin.sequence} of session ${origin.session} was executed by ${known} and by ${entry}`,
      )
      sequences.set(origin.sequence, entry)
    }
  }
}
