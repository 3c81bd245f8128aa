import { assert } from '../../common/base/assert.js'
import type { SessionId, Version } from '../../common/base/ids.js'
import { NO_VERSION } from '../../common/base/ids.js'
import type { Origin } from '../../common/protocol/origin.js'
import { isRecordable, type RecordedOutcome } from './outcomes.js'
import { Session } from './session.js'
import type { Outcome } from './types.js'

/** The contents of a session, for comparing and copying tables: outcomes in ascending order of sequence. */
export interface SessionDump {
  readonly session: SessionId
  readonly lowestPending: number
  readonly outcomes: readonly { readonly sequence: number; readonly outcome: Outcome }[]
}

/**
 * A range's memory of executed requests, so that each is applied at most once (after thesis 6.3).
 *
 * The table is a function of the outcomes added and the floor alone. Of every session it considers the outcomes at or
 * above the floor: `lowest` is the greatest value that any of them carried, and those with a sequence from `lowest` on
 * are kept. So a table rebuilt from journal records equals one that was never rebuilt. Refusals and retries are in no
 * journal, hence they must not change the table.
 *
 * Why nothing is executed twice: an outcome is discarded in two cases. If its session reports a higher `lowest`, the
 * sequence is refused from then on. If the floor passes it, the floor is above the outcome's version, hence above the
 * version that its client had seen when it first sent the request (`firstSent`), and such a request is refused, too.
 * The same holds for the values of `lowest`.
 */
export class SessionTable {
  readonly #sessions: Map<SessionId, Session>
  #threshold: Version
  #size = 0
  /** Marks the sessions that only this table uses; others are shared with a clone, and copied before a change. */
  #owner = {}

  constructor(threshold: Version = NO_VERSION) {
    this.#threshold = threshold
    this.#sessions = new Map()
  }

  /** Number of outcomes. */
  get size(): number {
    return this.#size
  }

  get threshold(): Version {
    return this.#threshold
  }

  /**
   * The lowest floor that leaves at most `count` outcomes; null if there are no more than that already. Visits every
   * outcome, so call it rarely.
   */
  thresholdToKeep(count: number): Version | null {
    assert(count >= 1, 'at least one outcome is kept', count)
    if (this.#size <= count) return null
    const versions = new Float64Array(this.#size)
    let at = 0
    for (const session of this.#sessions.values()) {
      for (const version of session.versions()) versions[at++] = version
    }
    assert(at === this.#size, 'as many outcomes as are counted', at, this.#size)
    versions.sort()
    // Outcomes at the floor itself stay, and an overtaken request has the same version as the one that overtook it.
    let firstKept = this.#size - count
    while (firstKept < this.#size - 1 && versions[firstKept] === versions[firstKept - 1]) firstKept++
    return versions[firstKept] as Version
  }

  /** The outcome of this request's first execution, or null. A known request need not be proposed. */
  lookup(origin: Origin): RecordedOutcome | null {
    return this.#sessions.get(origin.session)?.outcome(origin.sequence) ?? null
  }

  /**
   * Whether an unknown request must not be executed, because the outcome of an earlier execution may have been
   * discarded.
   */
  isExpired(origin: Origin): boolean {
    if (origin.firstSent < this.#threshold) return true
    const session = this.#sessions.get(origin.session)
    return session !== undefined && origin.sequence < session.lowestPending
  }

  /** Must be called in ascending order of the outcomes' versions. Ignores outcomes below the floor. */
  record(origin: Origin, outcome: Outcome): void {
    assert(isRecordable(outcome), 'a refusal is not remembered', outcome)
    if (outcome.version < this.#threshold) return
    const session = this.#getForWrite(origin.session)
    const before = session.size
    session.record(origin, outcome)
    this.#size += session.size - before
  }

  /** Discards everything older than `floor`. A floor below the present one changes nothing. */
  raiseThreshold(threshold: Version): void {
    if (threshold <= this.#threshold) return
    this.#threshold = threshold
    for (const [id, session] of this.#sessions) {
      if (session.oldest >= threshold) continue
      const owned = this.#getForWrite(id)
      const before = owned.size
      const anyLeft = owned.raiseThreshold(threshold)
      this.#size += owned.size - before
      if (!anyLeft) this.#sessions.delete(id)
    }
  }

  /**
   * An independent copy. Copies only the map of sessions at first; a session is copied when either table changes it.
   */
  clone(): SessionTable {
    const copy = new SessionTable(this.#threshold)
    for (const [id, session] of this.#sessions) copy.#sessions.set(id, session)
    copy.#size = this.#size
    this.#owner = {}
    return copy
  }

  /** All contents, sorted: equal tables have equal images. */
  dump(): readonly SessionDump[] {
    const ids = [...this.#sessions.keys()].sort()
    return ids.map((session) => ({ session, ...this.#sessions.get(session)!.dump() }))
  }

  #getForWrite(id: SessionId): Session {
    const found = this.#sessions.get(id)
    if (found?.owner === this.#owner) return found
    const own = found === undefined ? new Session(this.#owner) : found.copy(this.#owner)
    this.#sessions.set(id, own)
    return own
  }
}
