import { assert } from '../../common/base/assert.js'
import type { SessionId, Version } from '../../common/base/ids.js'
import { NO_VERSION } from '../../common/base/ids.js'
import type { RequestOrigin } from '../../common/protocol/origin.js'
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
 * Records the outcomes of a range's executed requests, so that each is applied at most once (Raft thesis 6.3). A
 * request's `origin` identifies it across retries, by client session and sequence number.
 *
 * Outcomes cannot be kept forever, but a retry whose outcome is gone must not run again. So an outcome is discarded in
 * only two cases, and in both the retry is rejected:
 *
 * 1. The client reports a higher `lowestPending`, the lowest sequence number that it still waits for. Lower numbers are
 *   rejected from then on.
 * 2. The range's expiry threshold passes the outcome's version. Every attempt carries `firstSent`, a version from
 *   before the first attempt, and is rejected if that is below the threshold. For example, a request first sent at 90
 *   runs at 100. A threshold of 101 discards its outcome, and also rejects its retries because 90 < 101. For the same
 *   reason, `lowestPending` values may expire too.
 *
 * After a restart the table is rebuilt from the outcomes in the range's change log, and must equal the tables of the
 * other replicas. So its contents depend only on the recorded outcomes at or above the threshold. A session's
 * `lowestPending` is the highest value that any of their requests carried, and outcomes from that number on are kept.
 * Rejections and retries are not in the change log, so they must not change the table.
 */
export class SessionTable {
  readonly #sessions: Map<SessionId, Session>
  #threshold: Version
  #size = 0
  /** A copy-on-write token. Sessions with a different owner are shared with a clone, and are copied before a change. */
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
   * The expiry threshold that would keep only the newest `count` outcomes, or null if there are no more than that. It
   * sorts all outcomes, so call it rarely.
   */
  thresholdToKeep(count: number): Version | null {
    assert(count >= 1, 'count must be at least 1', count)
    if (this.#size <= count) return null
    const versions = new Float64Array(this.#size)
    let index = 0
    for (const session of this.#sessions.values()) {
      for (const version of session.versions()) versions[index++] = version
    }
    assert(index === this.#size, 'session table size is inconsistent', index, this.#size)
    versions.sort()
    // Several outcomes can share a version, because a write and the abandoned writes that it overtakes are recorded
    // together. A threshold keeps all or none of them, so move on to the next version.
    let firstKept = this.#size - count
    while (firstKept < this.#size - 1 && versions[firstKept] === versions[firstKept - 1]) firstKept++
    return versions[firstKept] as Version
  }

  /** The outcome of this request's first execution, or null. A known request need not be proposed. */
  lookup(origin: RequestOrigin): RecordedOutcome | null {
    return this.#sessions.get(origin.session)?.outcome(origin.sequence) ?? null
  }

  /**
   * Whether an unknown request must not be executed, because the outcome of an earlier execution may have been
   * discarded.
   */
  isExpired(origin: RequestOrigin): boolean {
    if (origin.firstSent < this.#threshold) return true
    const session = this.#sessions.get(origin.session)
    return session !== undefined && origin.sequence < session.lowestPending
  }

  /** Records an outcome, unless it is below the threshold. Must be called in version order. */
  record(origin: RequestOrigin, outcome: Outcome): void {
    assert(isRecordable(outcome), 'cannot record a rejection', outcome)
    if (outcome.version < this.#threshold) return
    const session = this.#getForWrite(origin.session)
    const before = session.size
    session.record(origin, outcome)
    this.#size += session.size - before
  }

  /** Discards everything older than `threshold`. A threshold below the current one has no effect. */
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
    // Give up ownership of the shared sessions, so that this table also copies them before a change.
    this.#owner = {}
    return copy
  }

  /** Returns the contents in sorted order, so that equal tables have equal dumps. */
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
