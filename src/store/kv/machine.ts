import { assert, assertNever } from '../../common/base/assert.js'
import type { Descriptor } from '../../common/base/descriptor.js'
import type { Key, LogIndex, RangeId, Term, Version } from '../../common/base/ids.js'
import type { Limits } from '../../common/base/limits.js'
import { checkRangeVersion } from '../../common/base/range-version.js'
import { maxVersion } from '../../common/base/version.js'
import type { Origin } from '../../common/protocol/origin.js'
import type { WriteOrder } from '../../common/protocol/write.js'
import { digestWith } from './digest.js'
import { Draft } from './draft.js'
import { isPassed } from './lineage.js'
import { keysNeeded } from './needs.js'
import { isRemembered, withoutValues } from './outcomes.js'
import { applyAllocate, applyPublish } from './publish.js'
import { replicasRefusal, withReplicas } from './replicas.js'
import { SessionTable } from './sessions.js'
import { cut, splitRefusal } from './split.js'
import type {
  AppliedEntry,
  Bookkeeping,
  CollectionFloorCommand,
  Command,
  JournalRecord,
  Outcome,
  RangeVersionCommand,
  Reader,
  SessionFloorCommand,
  SplitCommand,
  SplitEffect,
  StateRecord,
} from './types.js'
import { applyWrite } from './writes.js'

export interface MachinePorts {
  /** A checksum of a record's content, at most 2^32 - 1, equal on all nodes. */
  recordDigest(record: StateRecord): number
  /** The newest range version that this program supports. */
  readonly rangeVersion: number
  /** Equal on all nodes. */
  readonly limits: Pick<Limits, 'valueBytesMax' | 'splitsRememberedMax' | 'exceeds'>
}

/** A committed log entry. `commands` is empty for no-ops. */
export interface AppliableEntry {
  readonly index: LogIndex
  readonly term: Term
  readonly timestamp: Version
  readonly commands: readonly Command[]
}

/**
 * The state machine of one range. Pure, deterministic and total: from the same bookkeeping, sessions, entries and reads
 * it computes the same records, journal, outcomes and digest, and every command that can be decoded gets an outcome,
 * even an inconsistent one. It throws only if the log itself is inconsistent (versions that do not ascend), or needs a
 * range version that this program does not support.
 *
 * Each command is checked first against the session table: a retry gets the outcome of its first execution, even if its
 * keys have left the range since. Then follow generation and span, the conditions, and the writes.
 */
export class RangeMachine {
  #sessions: SessionTable
  readonly #ports: MachinePorts
  #bookkeeping: Bookkeeping

  /**
   * `sessions`: the table created by the split that created this range (SplitEffect.childSessions). Without it the
   * table starts empty, and must be restored from the journal before the first entry.
   */
  constructor(range: RangeId, bookkeeping: Bookkeeping, ports: MachinePorts, sessions?: SessionTable) {
    assert(bookkeeping.descriptor.range === range, 'bookkeeping of another range', bookkeeping.descriptor.range, range)
    checkRangeVersion(bookkeeping.rangeVersion, { known: ports.rangeVersion, range })
    this.#bookkeeping = bookkeeping
    this.#ports = ports
    this.#sessions = sessions ?? new SessionTable(bookkeeping.sessionFloor)
    assert(this.#sessions.floor === bookkeeping.sessionFloor, 'sessions of another floor', this.#sessions.floor)
  }

  /** The state after the last applied entry. Immutable: references to it stay valid. */
  get bookkeeping(): Bookkeeping {
    return this.#bookkeeping
  }

  get sessions(): SessionTable {
    return this.#sessions
  }

  /** Keys whose latest record `apply` may read, without duplicates. All of them lie in the range. */
  needs(commands: readonly Command[]): readonly Key[] {
    return keysNeeded(commands)
  }

  /**
   * Rebuilds the session table up to the bookkeeping: pass the journal records of the range and its lineage, in order,
   * before the first entry. Records with a timestamp below the session floor may be omitted.
   */
  restore(journal: JournalRecord): void {
    assert(journal.timestamp <= this.#bookkeeping.clock, 'a journal record from the future', journal.timestamp)
    for (const { origin, outcome } of journal.outcomes) this.#sessions.remember(origin, outcome)
  }

  /** The same from a table that was given these records, whose floor is not above this one's. It is copied. */
  restoreFrom(sessions: SessionTable): void {
    assert(sessions.floor <= this.#bookkeeping.sessionFloor, 'sessions of a higher floor', sessions.floor)
    this.#sessions = sessions.clone()
    this.#sessions.raiseFloor(this.#bookkeeping.sessionFloor)
  }

  apply(entry: AppliableEntry, reader: Reader): AppliedEntry {
    this.#checkVersions(entry)
    const draft = new Draft(reader, this.#ports.limits)
    const outcomes: Outcome[] = []
    const remembered: { origin: Origin; outcome: Outcome }[] = []
    for (const [at, command] of entry.commands.entries()) {
      const origin = 'origin' in command ? command.origin : null
      const order = 'order' in command ? command.order : undefined
      const answered = origin === null ? null : this.#answer(origin, order, command.version)
      const outcome = answered ?? this.#execute(command, { draft, at, of: entry.commands.length })
      if (answered === null && origin !== null && isRemembered(outcome)) {
        if (order !== undefined) remembered.push(...this.#overtake(origin, order, command.version))
        const kept = withoutValues(outcome)
        this.#sessions.remember(origin, kept)
        remembered.push({ origin, outcome: kept })
      }
      outcomes.push(outcome)
    }
    this.#advance(entry.timestamp, draft.records)
    const replicas = this.#maybeReplace(entry, outcomes)
    const split = this.#maybeSplit(entry, outcomes)
    const { records } = draft
    const digest = entry.commands.some(({ kind }) => kind === 'digest') ? this.#bookkeeping.digest : null
    return { records, journal: journalOf(entry.timestamp, remembered, records), outcomes, split, replicas, digest }
  }

  /** By name (docs/reference/performance.md, "Code that runs per entry"). */
  #advance(clock: Version, records: readonly StateRecord[]): void {
    const { descriptor, collectionFloor, rangeVersion, lineage, splits } = this.#bookkeeping
    const sessionFloor = this.#sessions.floor
    const digest = digestWith(this.#bookkeeping.digest, records, this.#ports.recordDigest)
    this.#bookkeeping = { descriptor, clock, sessionFloor, collectionFloor, rangeVersion, lineage, splits, digest }
  }

  #checkVersions({ timestamp, commands }: AppliableEntry): void {
    let last = this.#bookkeeping.clock
    assert(timestamp > last, 'entry timestamps ascend', timestamp, last)
    for (const { version } of commands) {
      assert(version > last && version <= timestamp, 'versions ascend up to the timestamp', version, last, timestamp)
      last = version
    }
  }

  /** The outcome that the session table determines by itself (a retry or a refusal); null: execute the command. */
  #answer(origin: Origin, order: WriteOrder | undefined, version: Version): Outcome | null {
    const known = this.#sessions.known(origin)
    if (known !== null) return known
    if (this.#sessions.refuses(origin)) return { kind: 'sessionExpired', version }
    if (!isWellFormed(origin, version)) {
      const reason = 'a request needs 1 <= lowest <= sequence, and a first-sent version below its own'
      return { kind: 'invalid', reason }
    }
    return order === undefined || this.#isInTurn(origin, order) ? null : { kind: 'outOfOrder' }
  }

  /**
   * Keeps the writes of one client to one key in the order in which the client issued them, whatever route they took. A
   * write lists the earlier ones that may still be in flight. Those that the client still waits for (`after`) must have
   * been executed, and so, by induction, all that they listed. Those that the client gave up (`abandoned`), if not
   * executed yet, are recorded as overtaken, so that no late copy of them is executed.
   *
   * An overtaken write does not satisfy `after`. It may be a batch, overtaken by a later write to one of its keys; that
   * says nothing about the earlier writes to its other keys. The client knows by then that the batch was given up, and
   * lists those writes in its retry.
   */
  #isInTurn(origin: Origin, { after }: WriteOrder): boolean {
    return after.every((sequence) => {
      const known = this.#sessions.known({ ...origin, sequence })
      return known !== null && known.kind !== 'overtaken'
    })
  }

  #overtake(by: Origin, { abandoned }: WriteOrder, version: Version): JournalRecord['outcomes'] {
    // Sequences below `lowest` are refused anyway, once `by` is remembered.
    const sequences = new Set(abandoned.filter((sequence) => sequence >= by.lowestPending && sequence !== by.sequence))
    const overtaken = [...sequences]
      .map((sequence) => ({ origin: { ...by, sequence }, outcome: { kind: 'overtaken', version } as const }))
      .filter(({ origin }) => this.#sessions.known(origin) === null && !this.#sessions.refuses(origin))
    for (const { origin, outcome } of overtaken) this.#sessions.remember(origin, outcome)
    return overtaken
  }

  #execute(command: Command, { draft, at, of }: { draft: Draft; at: number; of: number }): Outcome {
    const { descriptor } = this.#bookkeeping
    switch (command.kind) {
      case 'write':
        return applyWrite(command, descriptor, draft)
      case 'split': {
        const { version, child } = command
        return splitRefusal(command, descriptor, at === of - 1) ?? { kind: 'split', version, child }
      }
      case 'sessionFloor':
        return this.#raiseFloor(command)
      case 'publish':
        return applyPublish(command, descriptor.range, draft)
      case 'allocate':
        return applyAllocate(command, descriptor.range, draft)
      case 'replicas':
        return replicasRefusal(command, descriptor, of === 1) ?? { kind: 'done', version: command.version }
      case 'collectionFloor':
        return this.#raiseCollectionFloor(command)
      case 'digest':
        return { kind: 'done', version: command.version }
      case 'rangeVersion':
        return this.#raiseRangeVersion(command)
      default:
        return assertNever(command)
    }
  }

  #raiseFloor({ floor, version }: SessionFloorCommand): Outcome {
    if (!(floor <= version)) return { kind: 'invalid', reason: 'a session floor must not lie in the future' }
    this.#dropOldLineage()
    this.#sessions.raiseFloor(floor)
    return { kind: 'done', version }
  }

  /**
   * Drops pieces of the lineage that lie below both floors: their journals are no longer needed. Uses the floors from
   * before the present raise, because until the next one every node still collects the journals that the list names.
   * The last piece is kept: it records which range this one was split off from.
   */
  #dropOldLineage(): void {
    const { lineage } = this.#bookkeeping
    if (lineage === null || lineage.before === null || !isPassed(lineage.before, this.#bookkeeping)) return
    this.#bookkeeping = { ...this.#bookkeeping, lineage: { ...lineage, before: null } }
  }

  /** A floor below the present one changes nothing. */
  #raiseCollectionFloor({ floor, version }: CollectionFloorCommand): Outcome {
    if (!(floor <= version)) return { kind: 'invalid', reason: 'a collection floor must not lie in the future' }
    this.#dropOldLineage()
    const collectionFloor = maxVersion(floor, this.#bookkeeping.collectionFloor)
    this.#bookkeeping = { ...this.#bookkeeping, collectionFloor }
    return { kind: 'done', version }
  }

  #raiseRangeVersion({ to, version }: RangeVersionCommand): Outcome {
    checkRangeVersion(to, { known: this.#ports.rangeVersion, range: this.#bookkeeping.descriptor.range })
    const rangeVersion = Math.max(to, this.#bookkeeping.rangeVersion)
    this.#bookkeeping = { ...this.#bookkeeping, rangeVersion }
    return { kind: 'done', version }
  }

  #maybeReplace({ commands }: AppliableEntry, outcomes: readonly Outcome[]): Descriptor | null {
    const command = commands.at(0)
    if (command?.kind !== 'replicas' || outcomes.at(0)?.kind !== 'done') return null
    const descriptor = withReplicas(this.#bookkeeping.descriptor, command)
    this.#bookkeeping = { ...this.#bookkeeping, descriptor }
    return descriptor
  }

  /**
   * Runs after all other effects of the entry, because the child inherits them: clock, digest, and the sessions
   * including the outcome of the split itself (which is in the parent's journal, from which the child's table would be
   * restored).
   */
  #maybeSplit({ index, term, timestamp, commands }: AppliableEntry, outcomes: readonly Outcome[]): SplitEffect | null {
    const command = commands.at(-1)
    if (command?.kind !== 'split' || !isDone(command, outcomes.at(-1))) return null
    const { parent, child } = cut(command, this.#bookkeeping.descriptor)
    const { lineage: past } = this.#bookkeeping
    const before = past === null || isPassed(past, this.#bookkeeping) ? null : past
    const lineage = { range: parent.range, to: timestamp, before }
    const bookkeeping = { ...this.#bookkeeping, descriptor: child, lineage, splits: [] }
    const splits = [...this.#bookkeeping.splits, { index, term }]
    if (this.#ports.limits.exceeds('splitsRememberedMax', splits.length)) splits.shift()
    this.#bookkeeping = { ...this.#bookkeeping, descriptor: parent, splits }
    return { bookkeeping, childSessions: this.#sessions.clone() }
  }
}

/**
 * A leader assigns versions above everything that the request's client has seen, so `firstSent` of a valid request is
 * below its version.
 */
function isWellFormed({ sequence, lowestPending, firstSent }: Origin, version: Version): boolean {
  const whole = Number.isSafeInteger(sequence) && Number.isSafeInteger(lowestPending)
  return whole && lowestPending >= 1 && lowestPending <= sequence && firstSent < version
}

/** Whether this very command was executed: a retry's outcome carries the version of the first execution. */
function isDone(command: SplitCommand, outcome: Outcome | undefined): boolean {
  return outcome?.kind === 'split' && outcome.version === command.version
}

function journalOf(
  timestamp: Version,
  outcomes: JournalRecord['outcomes'],
  records: readonly StateRecord[],
): JournalRecord | null {
  if (outcomes.length === 0 && records.length === 0) return null
  return { timestamp, outcomes, changes: records.map(({ key, version }) => ({ key, version })) }
}
