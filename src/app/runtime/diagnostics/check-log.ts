import { messageOf } from '../../model/entity/calls/outcome.js'
import { NO_POSITIONS, type Positions, positionsAfter } from '../../model/entity/collections/rows.js'
import type { EntityDefinition } from '../../model/entity/definition.js'
import { appLimits } from '../../model/entity/limits.js'
import type { Commit } from '../../model/entity/log/commit.js'
import { fromStoredCommit, type LoggedCall, needsReducers, type StoredCommit } from '../../model/entity/log/commit.js'
import { emptySnapshotBefore } from '../../model/entity/log/log-policy.js'
import { EntityMachine } from '../../model/entity/machine.js'
import { inSendOrder } from '../../model/entity/messages/outbox-rows.js'
import { PendingWork } from '../../model/entity/pending/pending-work.js'
import { toStoredTimer } from '../../model/entity/pending/timers.js'
import type { EntityKey, PendingMessage, Snapshot } from '../../model/entity/rows.js'
import { storedStateOf } from '../../model/entity/state/stored-state.js'
import { findDifference, isEqualValue } from '../../model/entity/values/equality.js'
import { hasRecord } from '../owner/calls/idempotency.js'

/** An entity's state, with its version and its number of backfills. */
export interface CheckedState {
  readonly state: unknown
  readonly schemaVersion: number
  readonly backfills: number
  /** Whether the check's own migrations have produced it. */
  readonly isMigrated: boolean
}

/**
 * Verifies the log of one entity, whose rows must be added oldest first.
 *
 * A log has one commit per revision, and some commits also have a snapshot. The check replays the commits, and compares
 * the result with each snapshot: both the state and the pending work. Messages that do not fit into a snapshot are
 * stored in overflow rows, and the snapshot only counts them.
 *
 * It keeps only the call ids and the commits since the last snapshot in memory.
 */
export class LogCheck {
  readonly key: EntityKey
  /** The revision of the last commit added. */
  revision = 0
  /** The pending work according to the rows added so far. Null before the first snapshot. */
  pending: PendingWork | null = null
  /** By call id, when the call's idempotency key expires. After that, a call with the same id is not a duplicate. */
  readonly #keyExpiries = new Map<string, number>()
  /** Maps each call id seen so far to the revision of its commit. */
  readonly calls = new Map<string, number>()
  /** The ids of the calls that were rejected or failed. */
  readonly rejected = new Set<string>()
  readonly #definition: EntityDefinition | undefined
  readonly #report: (problem: string) => void
  #timeMs = 0
  /** The number of pending messages in overflow rows whose commits precede the first snapshot. */
  #olderOverflowCount = 0
  #snapshot: Snapshot | null = null
  #nextSnapshot: { readonly revision: number; readonly snapshot: Snapshot } | null = null
  #commits: Commit[] = []

  constructor(key: EntityKey, definition: EntityDefinition | undefined, report: (problem: string) => void) {
    this.key = key
    this.#definition = definition
    this.#report = report
  }

  /** Whether the entity exists according to the rows added so far. */
  get exists(): boolean {
    return this.#snapshot?.createdRevision !== null
  }

  /** Where its collections stand according to the rows added so far. */
  get positions(): Positions {
    return this.#snapshot === null ? NO_POSITIONS : positionsAfter({ snapshot: this.#snapshot, commits: this.#commits })
  }

  /** Adds a snapshot. It must be added just before the commit with the same revision. */
  addSnapshot(revision: number, snapshot: Snapshot): void {
    this.#expectNoSnapshot()
    this.#nextSnapshot = { revision, snapshot }
  }

  addCommit(revision: number, stored: StoredCommit): void {
    const commit = fromStoredCommit(stored)
    const { timeMs, cause } = commit
    const report = (problem: string) => this.#report(`commit ${revision} ${problem}`)
    if (this.revision > 0 && revision !== this.revision + 1) report(`follows commit ${this.revision}`)
    if (timeMs < this.#timeMs) report('has an earlier time than the one before it')
    if (cause.kind === 'call') this.#addCall(revision, cause.call, commit)
    if (cause.kind === 'erasure') {
      // Earlier rows are about to be deleted, and cannot be replayed across this commit.
      this.pending = null
      this.#snapshot = null
    }
    // Some logs begin without a snapshot, from an empty state. Treat that state as the first snapshot.
    const origin = emptySnapshotBefore(commit)
    if (origin !== null) this.#compare(origin, commit)
    if (this.pending !== null) {
      this.#checkCause(commit, this.pending, report)
      this.pending.apply(commit)
      this.#commits.push(commit)
    }
    this.revision = revision
    this.#timeMs = timeMs
    if (this.#nextSnapshot?.revision !== revision) return
    this.#compare(this.#nextSnapshot.snapshot, commit)
    this.#nextSnapshot = null
  }

  #addCall(revision: number, call: LoggedCall, { timeMs, outcome = {} }: Commit): void {
    if (hasRecord(call)) {
      if (timeMs >= (this.#keyExpiries.get(call.id) ?? 0)) this.calls.delete(call.id)
      this.#keyExpiries.set(call.id, timeMs + appLimits.idempotencyRecordMs)
    }
    if (this.calls.has(call.id))
      this.#report(`commit ${revision} repeats the call of commit ${this.calls.get(call.id)}`)
    this.calls.set(call.id, revision)
    if ('rejected' in outcome || 'failed' in outcome) this.rejected.add(call.id)
  }

  /** Checks that the work which was pending before a commit allows for its cause. */
  #checkCause({ cause, timeMs }: Commit, pending: PendingWork, report: (problem: string) => void): void {
    if (cause.kind === 'timer' && timeMs < pending.timers.dueMsOf(cause.name))
      report(`fires the timer ${cause.name}, which was not due`)
    if (cause.kind === 'settlement' && !pending.messages.has(cause.messageId)) {
      // An unknown message may be one of the overflow messages from before the first snapshot, of which we know only
      // the number.
      if (this.#olderOverflowCount > 0) this.#olderOverflowCount--
      else report(`settles the message ${cause.messageId}, which was not pending`)
    }
    if (cause.kind === 'connect' && pending.present.has(cause.caller))
      report(`connects ${cause.caller}, who was already present`)
    if (cause.kind === 'disconnect' && !pending.present.has(cause.caller))
      report(`disconnects ${cause.caller}, who was not present`)
  }

  /** Compares the messages in the entity's overflow rows with the log, and completes `pending`. Call it last. */
  addOverflow(stored: readonly PendingMessage[]): void {
    if (this.pending === null) return
    const { messages, timers, present, wakeAt } = this.pending
    const sorted = inSendOrder(stored)
    const older = sorted.splice(0, this.#olderOverflowCount)
    if (older.length < this.#olderOverflowCount || !isEqualValue(sorted, this.#loggedOverflow()))
      this.#report('the overflow rows of its outbox differ from the messages found by replaying the log')
    this.pending = new PendingWork({
      timers: Array.from(timers, toStoredTimer),
      messages: inSendOrder([...older, ...messages.values()]),
      present: [...present],
      wakeAt,
    })
  }

  #loggedOverflow(): PendingMessage[] {
    return [...(this.pending?.messages.values() ?? [])].filter(({ overflowRow }) => overflowRow !== undefined)
  }

  /**
   * Runs the final checks. Returns the entity at its last revision, if there is a definition that can replay the log.
   */
  finish(): EntityMachine | undefined {
    this.#expectNoSnapshot()
    if (this.#snapshot === null && this.revision > 0) this.#report('its log has no snapshot')
    return this.#replay()
  }

  /**
   * Returns the final state, given the result of `finish`, or null if it is unknown. Without a definition it is the stored
   * state, which needs no user code. Call it only once, because it applies the deltas in place.
   */
  finalState(machine: EntityMachine | undefined): CheckedState | null {
    if (this.#snapshot === null) return null
    const { schemaVersion, backfilled: backfills = 0 } = this.#snapshot
    if (machine !== undefined) {
      const { state, definition, isMigratedInMemory: isMigrated } = machine
      return { state, schemaVersion: definition.schemaVersion, backfills, isMigrated }
    }
    if (this.#definition !== undefined || this.#commits.some(needsReducers)) return null
    try {
      const state = storedStateOf({ snapshot: this.#snapshot, commits: this.#commits })
      return { state, schemaVersion, backfills, isMigrated: false }
    } catch (error) {
      this.#report(`its commits do not apply to its snapshot: ${messageOf(error)}`)
      return null
    }
  }

  #expectNoSnapshot(): void {
    if (this.#nextSnapshot !== null) this.#report(`snapshot ${this.#nextSnapshot.revision} has no commit`)
  }

  /** Compares a snapshot with the replay of the commits before it, and then makes it the base of the further replay. */
  #compare(snapshot: Snapshot, { deltas, cause }: Commit): void {
    const { overflowCount = 0 } = snapshot
    const overflow = this.#loggedOverflow()
    if (this.pending === null) this.#olderOverflowCount = overflowCount
    else if (overflowCount !== this.#olderOverflowCount + overflow.length)
      this.#report(`snapshot ${this.revision}: the number of messages in overflow rows differs from that in the log`)
    const pending = new PendingWork({ ...snapshot, messages: inSendOrder([...snapshot.messages, ...overflow]) })
    const comparable = ({ timers, messages, present, wakeAt }: PendingWork) => [
      Object.fromEntries(Array.from(timers, (timer) => [timer.name, timer])),
      [...messages.values()],
      [...present],
      wakeAt,
    ]
    if (this.pending !== null && !isEqualValue(comparable(this.pending), comparable(pending))) {
      this.#report(`snapshot ${this.revision}: pending timers or messages differ from those found by replaying the log`)
    }
    // Only its snapshot records the result of a creation, a deletion, a migration, a rebuild or a very large change.
    const isReplayable = this.exists && snapshot.createdRevision !== null && deltas !== null && cause.kind !== 'rebuild'
    const isCurrent = [this.#snapshot, snapshot].every(
      (each) => each?.schemaVersion === this.#definition?.schemaVersion,
    )
    const isBackfilled = snapshot.backfilled !== this.#snapshot?.backfilled
    const state = isReplayable && isCurrent && !isBackfilled ? this.#replay()?.state : undefined
    const difference = state === undefined ? null : findDifference(state, snapshot.state)
    if (difference !== null) {
      const reason = 'the state was changed outside a reducer'
      this.#report(`snapshot ${this.revision} differs from the replayed state at ${difference}: ${reason}`)
    }
    this.pending = pending
    this.#snapshot = snapshot
    this.#commits = []
  }

  #replay(): EntityMachine | undefined {
    if (this.#definition === undefined || this.#snapshot === null) return undefined
    const sizes = { snapshotBytes: 0, commitBytes: 0 }
    const tail = {
      snapshot: this.#snapshot,
      commits: this.#commits,
      revision: this.revision,
      timeMs: this.#timeMs,
      ...sizes,
    }
    try {
      return new EntityMachine(this.#definition, this.key, tail, appLimits)
    } catch (error) {
      this.#report(messageOf(error))
      return undefined
    }
  }
}
