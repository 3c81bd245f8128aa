import type { Descriptor } from '../../../common/base/descriptor.js'
import type { Version } from '../../../common/base/ids.js'
import type { Limits } from '../../../common/base/limits.js'
import { PREPARE_BOUND_RANGE_VERSION } from '../../../common/base/range-version.js'
import { keySpan, mergeSpans } from '../../../common/base/span.js'
import { spanOfCondition } from '../../../common/protocol/conditions.js'
import { firstOverdueVersion } from '../../../common/protocol/rows.js'
import { anchorOf } from '../../../common/protocol/write.js'
import { keysRead } from '../command-keys.js'
import type { EntryBatch } from '../entry-batch.js'
import type { SessionTable } from '../sessions.js'
import type { OpenTransaction, Outcome, PushCommand, ResolveCommand, StateRecord, WriteCommand } from '../types.js'
import { applyWrite, isRoutedTo } from '../writes.js'
import { footprintOf } from './footprint.js'
import { bytesOfTransaction, type TransactionTable, transactionName } from './table.js'

export const ONE_PART_PER_RANGE = 'a transaction needs an id, and can have only one part in each range'

// The state machine's part of two-phase commit (docs/internals/transactions.md).
//
// When the home range applies a commit, it has just validated its own part, and all other parts are validated and still
// locked. The transaction takes effect at that instant. Only home's log decides, so no clock can break atomicity.

/** The state that the commands of one entry are applied to. */
export interface ApplyContext {
  readonly descriptor: Descriptor
  readonly rangeVersion: number
  readonly sessions: SessionTable
  readonly transactions: TransactionTable
  readonly batch: EntryBatch
  readonly timestamp: Version
  readonly limits: Pick<Limits, 'exceeds'>
}

/**
 * Applies a plain write, a prepare or a commit.
 *
 * Locks are checked before anything is read. After a crash or a snapshot, LevelDB may already hold the record that a
 * lock will resolve to, at a version below the range's clock. Only the lock hides it.
 */
export function applyWriteWithLocks(command: WriteCommand, context: ApplyContext): Outcome {
  const { descriptor, transactions, batch } = context
  const { transaction, version } = command
  if (!isRoutedTo(command, descriptor)) return { kind: 'rangeMoved' }
  if (transactions.locks.size > 0 && transactions.findConflict(footprintOf(command))) return { kind: 'locked' }
  if (transaction === undefined) return applyWrite(command, descriptor, batch)
  const { before, prepare, participants } = transaction
  if (before !== null && version >= before) return { kind: 'tooLate', version }
  const start = batch.records.length
  const outcome = applyWrite(command, descriptor, batch)
  if (outcome.kind !== 'written' || (prepare === null && participants.length === 0)) return outcome
  const records = batch.takeRecordsFrom(start)
  const open = openTransactionOf(command, records)
  const others = prepare === null ? transactions.commits : transactions.locks
  // Parts that were meant for different ranges meet if those have merged. The client must divide the transaction anew.
  if (open !== null && others.has(transactionName(open.id)) && descriptor.lastMerge !== undefined)
    return { kind: 'partsMerged', version }
  if (open === null || others.has(transactionName(open.id))) return { kind: 'invalid', reason: ONE_PART_PER_RANGE }
  if (!transactions.hasRoom(open.kind, { count: 1, bytes: bytesOfTransaction(open) }, context.limits))
    return { kind: 'tooManyTransactions' }
  if (open.kind === 'committed') batch.records.push(...records)
  openTransaction(open, context)
  const bound = open.kind === 'prepared' ? commitBoundOf(command, context) : null
  return bound === null ? outcome : { ...outcome, before: bound }
}

/**
 * A lock keeps a key from being deleted, but snapshots and scans still hide it from its deadline on. So a transaction that
 * has found the key must commit before that.
 */
function commitBoundOf(prepare: WriteCommand, { rangeVersion, batch }: ApplyContext): Version | null {
  if (rangeVersion < PREPARE_BOUND_RANGE_VERSION) return null
  return firstOverdueVersion(keysRead([prepare]).map((key) => batch.get(key)))
}

function openTransactionOf(command: WriteCommand, records: readonly StateRecord[]): OpenTransaction | null {
  const { origin, version, transaction, conditions, writes } = command
  if (origin === null || transaction === undefined) return null
  const { prepare, priority, participants } = transaction
  if (prepare === null) {
    const id = { session: origin.session, sequence: origin.sequence, firstSent: origin.firstSent }
    return { kind: 'committed', id, version, anchor: anchorOf(command), participants }
  }
  const written = new Set(records.map(({ key }) => key))
  const reads = mergeSpans([
    ...conditions.filter(({ kind, key }) => kind === 'span' || !written.has(key)).map(spanOfCondition),
    // The delete of an absent key has no record, but relies on the key staying absent.
    ...writes.filter(({ key }) => !written.has(key)).map(({ key }) => keySpan(key)),
  ])
  return { kind: 'prepared', ...prepare, version, priority, reads, records: records.map(withOwnValue) }
}

/** A value may be a view of a whole Raft entry, which a lock must not keep in memory. A lock is stored, so it has no hints. */
function withOwnValue({ isBlind: _, ...record }: StateRecord): StateRecord {
  return { ...record, value: record.value && new Uint8Array(record.value) }
}

export function openTransaction(open: OpenTransaction, { transactions, batch, timestamp }: ApplyContext): void {
  transactions.add(open, timestamp)
  batch.opened.push(open)
}

/** Unlocks a prepared transaction, and writes its records at the version of the commit, if there was one. */
export function applyResolve({ id, commit, version }: ResolveCommand, { transactions, batch }: ApplyContext): Outcome {
  if (commit !== null && commit >= version) return { kind: 'invalid', reason: 'a resolve must follow its commit' }
  const lock = transactions.locks.get(transactionName(id))
  if (lock === undefined) return { kind: 'done', version }
  transactions.delete(lock.version)
  batch.hasUnlocked = true
  // Only a faulty client commits below its prepare. That would change versions that have already been read.
  if (commit !== null && commit > lock.version)
    for (const record of lock.records) batch.records.push({ ...record, version: commit })
  return { kind: 'done', version }
}

/**
 * Returns the version of a transaction's commit, or makes sure that there will be none.
 *
 * An abort needs no record of its own: the commit's sequence number is marked as overtaken in the session table. That
 * mark is newer than the commit's `firstSent`, so the threshold that discards it also rejects the commit.
 */
export function applyPush({ id, generation, version }: PushCommand, context: ApplyContext): Outcome {
  const { descriptor, transactions, sessions, batch } = context
  // A split may have taken the anchor away, together with the commit record.
  if (generation !== descriptor.generation) return { kind: 'rangeMoved' }
  if (id.firstSent >= version) return { kind: 'invalid', reason: 'a push must follow the start of its transaction' }
  const record = transactions.commits.get(transactionName(id))
  if (record !== undefined) return { kind: 'pushed', version, commit: record.version }
  const origin = { ...id, lowestPending: 1 }
  if (sessions.lookup(origin) === null && !sessions.isExpired(origin)) {
    const outcome = { kind: 'overtaken', version } as const
    sessions.record(origin, outcome)
    batch.outcomes.push({ origin, outcome })
  }
  return { kind: 'pushed', version, commit: null }
}
