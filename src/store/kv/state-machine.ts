import { assert, assertNever } from '../../common/base/assert.js'
import type { Descriptor, Span } from '../../common/base/descriptor.js'
import type { Key, LogIndex, RangeId, Term, Version } from '../../common/base/ids.js'
import type { Limits } from '../../common/base/limits.js'
import { checkRangeVersion, MERGE_RANGE_VERSION } from '../../common/base/range-version.js'
import { maxVersion } from '../../common/base/version.js'
import type { HistoryDigest } from '../../common/protocol/changes.js'
import type { RequestOrigin } from '../../common/protocol/origin.js'
import type { WriteOrder } from '../../common/protocol/write.js'
import { keysRead } from './command-keys.js'
import { addToDigest } from './digest.js'
import { EntryBatch } from './entry-batch.js'
import { isObsoleteAncestor } from './lineage.js'
import {
  applyMergeCommand,
  describeMerging,
  isMerging,
  isRetired,
  mergeStateOfChild,
  withoutObsoleteDigests,
} from './merge.js'
import { isRecordable, withoutValues } from './outcomes.js'
import { applyAllocate, applyPublish, applyUnpublish } from './publish.js'
import { validateReplicaChange, withReplicas } from './replicas.js'
import { SessionTable } from './sessions.js'
import { splitDescriptor, validateSplit } from './split.js'
import { capAtOldest, TransactionTable } from './transactions/table.js'
import {
  type ApplyContext,
  applyPush,
  applyResolve,
  applyWriteWithLocks,
  openTransaction,
} from './transactions/two-phase.js'
import { clipExpiring, extendExpiring } from './ttl.js'
import type {
  ApplyReader,
  ChangeLogRecord,
  Command,
  ExpiryThresholdCommand,
  GcThresholdCommand,
  MergeCommand,
  Outcome,
  RangeMetadata,
  RangeVersionCommand,
  SplitCommand,
  StateRecord,
  TransactionPointer,
} from './types.js'

export interface StateMachinePorts {
  /** A checksum of a record's content, at most 2^32 - 1, equal on all nodes. */
  recordDigest(record: StateRecord): number
  /** The newest range version (revision of the rules for applying commands) that this binary supports. */
  readonly rangeVersion: number
  /** These must be the same on all nodes, or replicas would diverge. */
  readonly limits: Pick<Limits, 'valueBytesMax' | 'splitsRememberedMax' | 'exceeds'>
}

/** A committed log entry. `commands` is empty for no-ops. */
export interface CommittedEntry {
  readonly index: LogIndex
  readonly term: Term
  readonly timestamp: Version
  readonly commands: readonly Command[]
}

/** The range created by a split: its metadata, a copy of the parent's session table, and its transactions. */
export interface SplitEffect {
  readonly bookkeeping: RangeMetadata
  readonly childSessions: SessionTable
  readonly childTransactions: TransactionTable
}

/** The effects of applying one entry, which the caller must store and act on. */
export interface AppliedEntry {
  readonly records: readonly StateRecord[]
  readonly changeLog: ChangeLogRecord | null
  /** One per command, in order. */
  readonly outcomes: readonly Outcome[]
  readonly split: SplitEffect | null
  /** Whether the range has absorbed its right neighbour. It is empty then, and must start on a new storage id. */
  readonly hasAbsorbed: boolean
  /** The new descriptor, if a `replicas` command of this entry changed it. */
  readonly replicas: Descriptor | null
  /** The range's digest (a checksum of all its writes) after this entry, if a command requested it. */
  readonly digest: number | null
}

/**
 * The replicated state machine of one range. It does no I/O and is deterministic: the same range metadata, sessions,
 * entries and reads produce the same records, change log, outcomes and digest. Every decodable command gets an outcome,
 * even an invalid one. It throws only if the log's versions do not increase, or if the log needs a range version that
 * this binary does not support.
 *
 * Each command is first looked up in the session table, so a retry gets its original outcome even if a split has since
 * moved its keys. Then the generation, span, locks and conditions are checked, and the writes are applied.
 *
 * `bookkeeping` is a range's replicated metadata, such as its descriptor and GC threshold. A range's change log lists,
 * for each applied Raft entry, the keys that it wrote and the outcomes of its requests. A request's `origin` identifies
 * it across retries, by client session and sequence number.
 */
export class RangeStateMachine {
  #sessions: SessionTable
  #transactions: TransactionTable
  readonly #ports: StateMachinePorts
  #bookkeeping: RangeMetadata

  /**
   * Pass both tables for a range that a split has just created (see `SplitEffect`). Otherwise they must be restored
   * from the change log before the first entry is applied.
   */
  constructor(
    range: RangeId,
    bookkeeping: RangeMetadata,
    ports: StateMachinePorts,
    sessions?: SessionTable,
    transactions?: TransactionTable,
  ) {
    assert(
      bookkeeping.descriptor.range === range,
      'bookkeeping belongs to another range',
      bookkeeping.descriptor.range,
      range,
    )
    checkRangeVersion(bookkeeping.rangeVersion, { known: ports.rangeVersion, range })
    this.#bookkeeping = bookkeeping
    this.#ports = ports
    this.#transactions = transactions ?? new TransactionTable(bookkeeping.open)
    this.#sessions = sessions ?? new SessionTable(bookkeeping.expiryThreshold)
    assert(
      this.#sessions.threshold === bookkeeping.expiryThreshold,
      'session table has a different expiry threshold',
      this.#sessions.threshold,
    )
  }

  /** The state after the last applied entry. Immutable: references to it stay valid. */
  get bookkeeping(): RangeMetadata {
    return this.#bookkeeping
  }

  get sessions(): SessionTable {
    return this.#sessions
  }

  get transactions(): TransactionTable {
    return this.#transactions
  }

  /** The open transactions that are in the applied part of the change log, but have not been restored from it. */
  get lostTransactions(): readonly TransactionPointer[] {
    return this.#transactions.missing.filter(({ loggedAt }) => loggedAt <= this.#bookkeeping.clock)
  }

  /** The version up to which the span, by default the whole range, has every write that it will ever have. */
  resolvedVersion(span?: Span): Version {
    return this.#transactions.oldestWriteLock(span) ?? this.#bookkeeping.clock
  }

  /** The distinct keys whose latest record `apply` may read. The caller prefetches them. */
  keysToRead(commands: readonly Command[]): readonly Key[] {
    return keysRead(commands)
  }

  /**
   * Rebuilds the session table. Before applying any entry, call this in order for each change log record of the range
   * and its ancestors. Records below the expiry threshold may be omitted.
   */
  restore(changeLog: ChangeLogRecord): void {
    assert(
      changeLog.timestamp <= this.#bookkeeping.clock,
      "change log record is newer than the range's clock",
      changeLog.timestamp,
    )
    for (const { origin, outcome } of changeLog.outcomes) this.#sessions.record(origin, outcome)
  }

  /** Like `restore`, but copies an already rebuilt table, whose threshold must not exceed this range's. */
  restoreFrom(sessions: SessionTable): void {
    assert(
      sessions.threshold <= this.#bookkeeping.expiryThreshold,
      'session table has a higher expiry threshold',
      sessions.threshold,
    )
    this.#sessions = sessions.clone()
    this.#sessions.raiseThreshold(this.#bookkeeping.expiryThreshold)
  }

  /** Applies the next committed entry and returns its effects. */
  apply(entry: CommittedEntry, reader: ApplyReader): AppliedEntry {
    this.#checkVersions(entry)
    const batch = new EntryBatch(reader, this.#ports.limits)
    const outcomes: Outcome[] = []
    const recordedOutcomes = batch.outcomes
    const context = {
      descriptor: this.#bookkeeping.descriptor,
      rangeVersion: this.#bookkeeping.rangeVersion,
      sessions: this.#sessions,
      transactions: this.#transactions,
      batch,
      timestamp: entry.timestamp,
      limits: this.#ports.limits,
    }
    for (const [at, command] of entry.commands.entries()) {
      const origin = 'origin' in command ? command.origin : null
      const order = 'order' in command ? command.order : undefined
      const sessionOutcome = origin === null ? null : this.#checkSession(origin, order, command.version)
      const outcome = sessionOutcome ?? this.#execute(command, context, { at, commandCount: entry.commands.length })
      if (sessionOutcome === null && origin !== null && isRecordable(outcome)) {
        if (order !== undefined) recordedOutcomes.push(...this.#markOvertaken(origin, order, command.version))
        const recorded = withoutValues(outcome)
        this.#sessions.record(origin, recorded)
        recordedOutcomes.push({ origin, outcome: recorded })
      }
      outcomes.push(outcome)
    }
    const changeLog = this.#changeLogRecord(entry.timestamp, batch)
    this.#advance(entry.timestamp, batch.records, changeLog)
    const hasAbsorbed = this.#bookkeeping.descriptor !== context.descriptor
    const replicas = this.#maybeChangeReplicas(entry, outcomes)
    const split = this.#maybeSplit(entry, outcomes)
    const { records } = batch
    const digest = entry.commands.some(({ kind }) => kind === 'digest') ? this.#bookkeeping.digest : null
    return {
      records,
      changeLog,
      outcomes,
      split,
      hasAbsorbed,
      replicas,
      digest,
    }
  }

  #changeLogRecord(timestamp: Version, { outcomes, records, opened, hasUnlocked }: EntryBatch): ChangeLogRecord | null {
    if (outcomes.length === 0 && records.length === 0 && opened.length === 0 && !hasUnlocked) return null
    const changes = records.map(({ key, version }) => ({ key, version }))
    return {
      timestamp,
      previous: changeLogHead(this.#bookkeeping),
      outcomes,
      changes,
      opened: opened.length === 0 ? undefined : opened,
      oldestLock: this.#transactions.oldestWriteLock(),
    }
  }

  /**
   * Advances the clock and digest. This runs for every entry, so it lists the fields instead of using a slow spread.
   */
  #advance(clock: Version, records: readonly StateRecord[], changeLog: ChangeLogRecord | null): void {
    const { descriptor, gcThreshold, rangeVersion, lineage, splits, merge } = this.#bookkeeping
    const isWritten = records.length > 0 && rangeVersion >= MERGE_RANGE_VERSION
    const expiryThreshold = this.#sessions.threshold
    const digest = addToDigest(this.#bookkeeping.digest, records, this.#ports.recordDigest)
    const lastLogged = changeLog?.timestamp ?? this.#bookkeeping.lastLogged
    this.#bookkeeping = {
      descriptor,
      clock,
      lastLogged,
      lastWritten: isWritten ? clock : this.#bookkeeping.lastWritten,
      merge,
      expiring: extendExpiring(this.#bookkeeping.expiring, records),
      expiryThreshold,
      gcThreshold,
      open: this.#transactions.pointers,
      rangeVersion,
      lineage,
      splits,
      digest,
    }
  }

  #checkVersions({ timestamp, commands }: CommittedEntry): void {
    let last = this.#bookkeeping.clock
    assert(timestamp > last, 'entry timestamps must increase', timestamp, last)
    for (const { version } of commands) {
      assert(
        version > last && version <= timestamp,
        'command versions must increase and not exceed the entry timestamp',
        version,
        last,
        timestamp,
      )
      last = version
    }
  }

  /** Returns the original outcome of a retry, or a rejection, or null if the command should be executed. */
  #checkSession(origin: RequestOrigin, order: WriteOrder | undefined, version: Version): Outcome | null {
    const known = this.#sessions.lookup(origin)
    if (known !== null) return known
    if (this.#sessions.isExpired(origin)) return { kind: 'sessionExpired', version }
    if (!isWellFormed(origin, version)) {
      const reason =
        'invalid request: expected 1 <= lowestPending <= sequence, and firstSent below the assigned version'
      return { kind: 'invalid', reason }
    }
    return order === undefined || this.#arePredecessorsApplied(origin, order) ? null : { kind: 'outOfOrder' }
  }

  /**
   * Keeps one client's writes to a key in the order that it issued them, although retries can reorder them on the way.
   * Each write lists the client's earlier writes that may still be in flight:
   *
   * - `after`: those that the client is still waiting for. This write is rejected unless they have been executed. They
   *   passed the same check, so their own predecessors have been executed too.
   * - `abandoned`: those that the client has given up on. Unless already executed, they are recorded as 'overtaken', so
   *   that a delayed copy never runs.
   *
   * An overtaken write does not satisfy `after`, because its own predecessors were never checked. For example:
   *
   * 1. Write A sets x, and is delayed. B sets x and y after A, and C sets x after B.
   * 2. The client abandons B, and a later write to y records B as overtaken.
   * 3. C arrives and is rejected. If it were executed, A could still arrive and overwrite it.
   * 4. The client retries C, and now lists A in `after`.
   */
  #arePredecessorsApplied(origin: RequestOrigin, { after }: WriteOrder): boolean {
    return after.every((sequence) => {
      const known = this.#sessions.lookup({ ...origin, sequence })
      return known !== null && known.kind !== 'overtaken'
    })
  }

  /** Records the unexecuted writes that request `by` lists as abandoned as 'overtaken', and returns their outcomes. */
  #markOvertaken(by: RequestOrigin, { abandoned }: WriteOrder, version: Version): ChangeLogRecord['outcomes'] {
    // Sequence numbers below `lowestPending` are rejected anyway once `by` is recorded.
    const sequences = new Set(abandoned.filter((sequence) => sequence >= by.lowestPending && sequence !== by.sequence))
    const overtaken = [...sequences]
      .map((sequence) => ({ origin: { ...by, sequence }, outcome: { kind: 'overtaken', version } as const }))
      .filter(({ origin }) => this.#sessions.lookup(origin) === null && !this.#sessions.isExpired(origin))
    for (const { origin, outcome } of overtaken) this.#sessions.record(origin, outcome)
    return overtaken
  }

  #execute(
    command: Command,
    context: ApplyContext,
    { at, commandCount }: { at: number; commandCount: number },
  ): Outcome {
    const { descriptor, batch } = context
    switch (command.kind) {
      case 'write':
        return isMerging(this.#bookkeeping) ? this.#mergeInProgress : applyWriteWithLocks(command, context)
      case 'resolve':
        return applyResolve(command, context)
      case 'push':
        return isRetired(this.#bookkeeping) ? this.#mergeInProgress : applyPush(command, context)
      case 'forget':
        for (const version of command.versions) this.#transactions.delete(version)
        return { kind: 'done', version: command.version }
      case 'reopen':
        openTransaction(command.open, context)
        return { kind: 'done', version: command.version }
      case 'split': {
        const { version, child } = command
        if (isMerging(this.#bookkeeping)) return this.#mergeInProgress
        return validateSplit(command, descriptor, at === commandCount - 1) ?? { kind: 'split', version, child }
      }
      case 'expiryThreshold':
        return this.#raiseExpiryThreshold(command)
      case 'publish':
        return applyPublish(command, descriptor.range, batch)
      case 'unpublish':
        return applyUnpublish(command, descriptor.range, batch)
      case 'allocate':
        return applyAllocate(command, descriptor.range, batch)
      case 'replicas':
        return (
          validateReplicaChange(command, descriptor, commandCount === 1) ?? { kind: 'done', version: command.version }
        )
      case 'gcThreshold':
        return this.#raiseGcThreshold(command)
      case 'digest':
        return { kind: 'done', version: command.version }
      case 'rangeVersion':
        return this.#raiseRangeVersion(command)
      case 'seal':
      case 'retire':
      case 'absorb':
      case 'unseal':
        return this.#merge(command, batch, at === commandCount - 1)
      default:
        return assertNever(command)
    }
  }

  get #mergeInProgress(): Outcome {
    return { kind: 'retryLater', reason: describeMerging(this.#bookkeeping) }
  }

  #merge(command: MergeCommand, batch: EntryBatch, endsEntry: boolean): Outcome {
    if (command.kind === 'absorb' && !(endsEntry && command.right.clock < command.version))
      return { kind: 'invalid', reason: 'an absorb must end its entry, and follow all versions of the right range' }
    const isQuiet = batch.records.length === 0 && this.#transactions.pointers.length === 0
    const changed = applyMergeCommand(command, this.#bookkeeping, isQuiet)
    if (changed === null) return { kind: 'retryLater', reason: 'the range has changed since this step of a merge' }
    this.#bookkeeping = changed
    this.#sessions.raiseThreshold(changed.expiryThreshold)
    return { kind: 'done', version: command.version }
  }

  #raiseExpiryThreshold({ threshold, version }: ExpiryThresholdCommand): Outcome {
    if (!(threshold <= version)) return { kind: 'invalid', reason: 'the expiry threshold must not be in the future' }
    this.#dropOldLineage()
    this.#sessions.raiseThreshold(threshold)
    return { kind: 'done', version }
  }

  /**
   * Trims the lineage, the chain of ranges that this one was split from. An ancestor is dropped once its split is older
   * than both the GC and the session expiry threshold, because its change log is then no longer needed.
   *
   * This uses the thresholds from before the current command, so that every node has until the next raise to
   * garbage-collect those change logs. The direct parent is always kept, to record where this range came from.
   */
  #dropOldLineage(): void {
    const { lineage } = this.#bookkeeping
    if (lineage === null || lineage.before === null || !isObsoleteAncestor(lineage.before, this.#bookkeeping)) return
    this.#bookkeeping = { ...this.#bookkeeping, lineage: { ...lineage, before: null } }
  }

  /** A threshold below the current one has no effect. */
  #raiseGcThreshold({ threshold, version }: GcThresholdCommand): Outcome {
    if (!(threshold <= version)) return { kind: 'invalid', reason: 'the GC threshold must not be in the future' }
    this.#dropOldLineage()
    const gcThreshold = maxVersion(capAtOldest(threshold, this.#transactions.pointers), this.#bookkeeping.gcThreshold)
    this.#bookkeeping = withoutObsoleteDigests({ ...this.#bookkeeping, gcThreshold })
    return { kind: 'done', version }
  }

  #raiseRangeVersion({ to, version }: RangeVersionCommand): Outcome {
    checkRangeVersion(to, { known: this.#ports.rangeVersion, range: this.#bookkeeping.descriptor.range })
    const rangeVersion = Math.max(to, this.#bookkeeping.rangeVersion)
    const { rangeVersion: before, lastLogged } = this.#bookkeeping
    // Range version 1 does not record the last write, which cannot be newer than the last change log record.
    if (before < MERGE_RANGE_VERSION && rangeVersion >= MERGE_RANGE_VERSION)
      this.#bookkeeping = { ...this.#bookkeeping, lastWritten: lastLogged }
    this.#bookkeeping = { ...this.#bookkeeping, rangeVersion }
    return { kind: 'done', version }
  }

  #maybeChangeReplicas({ commands }: CommittedEntry, outcomes: readonly Outcome[]): Descriptor | null {
    const command = commands.at(0)
    if (command?.kind !== 'replicas' || outcomes.at(0)?.kind !== 'done') return null
    const descriptor = withReplicas(this.#bookkeeping.descriptor, command)
    this.#bookkeeping = { ...this.#bookkeeping, descriptor }
    return descriptor
  }

  /**
   * Performs the entry's split, if any. This runs last because the child inherits all other effects: the clock, the
   * digest and the sessions. Those include the split's own outcome, just as if the child had restored them from the
   * parent's change log.
   */
  #maybeSplit({ index, term, timestamp, commands }: CommittedEntry, outcomes: readonly Outcome[]): SplitEffect | null {
    const command = commands.at(-1)
    if (command?.kind !== 'split' || !isFirstExecution(command, outcomes.at(-1))) return null
    const { parent, child } = splitDescriptor(command, this.#bookkeeping.descriptor)
    const { lineage: parentLineage } = this.#bookkeeping
    const before = parentLineage === null || isObsoleteAncestor(parentLineage, this.#bookkeeping) ? null : parentLineage
    const lineage = { range: parent.range, to: timestamp, before }
    const childTransactions = this.#transactions.within(child.span)
    this.#transactions = this.#transactions.within(parent.span)
    const bookkeeping = clipExpiring({
      ...this.#bookkeeping,
      descriptor: child,
      lineage,
      merge: mergeStateOfChild(command, this.#bookkeeping),
      splits: [],
      open: childTransactions.pointers,
    })
    const splits = [...this.#bookkeeping.splits, { index, term }]
    if (this.#ports.limits.exceeds('splitsRememberedMax', splits.length)) splits.shift()
    this.#bookkeeping = clipExpiring({
      ...this.#bookkeeping,
      descriptor: parent,
      splits,
      open: this.#transactions.pointers,
    })
    return { bookkeeping, childSessions: this.#sessions.clone(), childTransactions }
  }
}

/**
 * A leader assigns versions above everything that the request's client has seen, so `firstSent` of a valid request is
 * below its version.
 */
function isWellFormed({ sequence, lowestPending, firstSent }: RequestOrigin, version: Version): boolean {
  const areIntegers = Number.isSafeInteger(sequence) && Number.isSafeInteger(lowestPending)
  return areIntegers && lowestPending >= 1 && lowestPending <= sequence && firstSent < version
}

/** Whether the split was executed just now. A retry's outcome has the version of the original execution. */
function isFirstExecution(command: SplitCommand, outcome: Outcome | undefined): boolean {
  return outcome?.kind === 'split' && outcome.version === command.version
}

/** The link to the range's newest change log record, which the next record will store as `previous`. */
export function changeLogHead({ lastLogged, digest }: RangeMetadata): HistoryDigest {
  return { version: lastLogged, digest }
}
