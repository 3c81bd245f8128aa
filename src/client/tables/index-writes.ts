import type { Key } from '../../common/base/ids.js'
import type { ValueWrite } from '../../common/protocol/writes.js'
import { encodeKey } from '../data/keys.js'
import type { TransactionAttempt } from '../transactions/attempt.js'
import type { IndexDescriptor } from './descriptor.js'
import { type Duplicate, duplicatesOf } from './duplicates.js'
import { type AnyRow, isSameTuple, type TableLayout, type Tuple, tablePut } from './layout.js'

/** The change of one row. Undefined means that the row does not exist. */
export interface RowChange {
  readonly key: Tuple
  readonly before: AnyRow | undefined
  readonly after: AnyRow | undefined
}

/** What adding or removing one index entry does to a transaction. */
export interface EntryChange {
  readonly write?: ValueWrite
  /** The entry's key, and the rows that share it from now on. */
  readonly duplicate?: readonly [Key, Duplicate]
}

/** One row's entry in an index. */
interface RowEntry {
  readonly index: IndexDescriptor
  readonly entry: Tuple
  readonly key: Tuple
}

/**
 * Returns the changes that keep an index in step with a row. An unchanged entry needs none, even if it is still missing,
 * because the backfill will then reach that row.
 */
export async function indexChanges(
  tx: TransactionAttempt,
  layout: TableLayout,
  index: IndexDescriptor,
  { key, before, after }: RowChange,
): Promise<EntryChange[]> {
  const added = layout.entryKey(index, after)
  if (added instanceof Error) throw added
  const removed = layout.entryKey(index, before)
  if (isSameTuple(added, removed)) return []
  const changes: EntryChange[] = []
  if (added !== null) changes.push(await addition(tx, layout, { index, entry: added, key }))
  if (Array.isArray(removed)) changes.push(await removal(tx, { index, entry: removed, key }))
  return changes
}

/** Adds the changes to the transaction: all of them, or none if it throws. */
export function bufferChanges(tx: TransactionAttempt, changes: readonly EntryChange[]): void {
  tx.hooks.buffer(changes.flatMap(({ write }) => write ?? []))
  for (const { duplicate } of changes) if (duplicate !== undefined) duplicatesOf(tx).set(...duplicate)
}

async function addition(
  tx: TransactionAttempt,
  layout: TableLayout,
  { index, entry, key }: RowEntry,
): Promise<EntryChange> {
  const owner = index.unique ? await tx.get<Tuple>(entry) : undefined
  if (owner === undefined || isSameTuple(owner, key)) return { write: tablePut(entry, index.unique ? key : null) }
  const stored = encodeKey(entry)
  const others = [...(duplicatesOf(tx).get(stored)?.others ?? []), key]
  return { duplicate: [stored, { table: layout.name, index: index.name, owner, others }] }
}

async function removal(tx: TransactionAttempt, { index, entry, key }: RowEntry): Promise<EntryChange> {
  const stored = encodeKey(entry)
  const duplicate = duplicatesOf(tx).get(stored)
  if (duplicate !== undefined && duplicate.others.length > 0) {
    const others = duplicate.others.filter((other) => !isSameTuple(other, key))
    if (!isSameTuple(duplicate.owner, key)) return { duplicate: [stored, { ...duplicate, others }] }
    const owner = others.shift()!
    return { write: tablePut(entry, owner), duplicate: [stored, { ...duplicate, owner, others }] }
  }
  // Until a unique index is complete, this row may be a duplicate of the one that owns the entry.
  const isOwner = !index.unique || index.state === 'ready' || isSameTuple(await tx.get(entry), key)
  return isOwner ? { write: { kind: 'delete', key: stored } } : {}
}
