import type { Key } from '../../common/base/ids.js'
import type { ValueWrite } from '../../common/protocol/writes.js'
import { valueOfRow } from '../data/entries.js'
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

/** A row's change as one index sees it. Null means that there is no such entry. */
interface EntryMove {
  readonly index: IndexDescriptor
  readonly key: Tuple
  readonly added: Key | null
  readonly removed: Key | null
}

/** What adding or removing one index entry does to a transaction. */
interface EntryChange {
  readonly write?: ValueWrite | undefined
  /** The entry's key, and the rows that share it from now on. */
  readonly duplicate?: readonly [Key, Duplicate]
}

/**
 * Buffers the entries that keep the indexes in step with changed rows, together with each row's own `write`. However
 * many rows there are, it reads once. If it throws, each row is buffered either completely or not at all.
 */
export async function bufferRowChanges(
  tx: TransactionAttempt,
  { layout, indexes }: { readonly layout: TableLayout; readonly indexes: readonly IndexDescriptor[] },
  rows: readonly (RowChange & { readonly write?: ValueWrite })[],
): Promise<void> {
  const { hooks } = tx
  const movesByRow = rows.map((row) => indexes.map((index) => moveOf(layout, index, row)))
  const checked = indexes.some(({ unique }) => unique) ? movesByRow.flat().flatMap(entriesToCheck) : []
  if (checked.length > 0) await hooks.getRows(checked)
  for (const [at, { write }] of rows.entries()) {
    const changes: EntryChange[] = [{ write }]
    for (const move of movesByRow[at]!) {
      if (move.added !== null) changes.push(addition(tx, layout, move, move.added))
      if (move.removed !== null) changes.push(removal(tx, move, move.removed))
    }
    hooks.buffer(changes.map((change) => change.write).filter((each) => each !== undefined))
    for (const { duplicate } of changes) if (duplicate !== undefined) duplicatesOf(tx).set(...duplicate)
  }
}

/** An unchanged entry needs no write, even if it is still missing, because the backfill will then reach that row. */
function moveOf(layout: TableLayout, index: IndexDescriptor, { key, before, after }: RowChange): EntryMove {
  const added = layout.entryKey(index, after)
  if (added instanceof Error) throw added
  const removed = layout.entryKey(index, before)
  if (added === removed) return { index, key, added: null, removed: null }
  return { index, key, added, removed: removed instanceof Error ? null : removed }
}

/** The entries whose owners `addition` and `removal` ask for. */
function entriesToCheck({ index, added, removed }: EntryMove): Key[] {
  if (!index.unique) return []
  return [added, index.state === 'ready' ? null : removed].filter((entry) => entry !== null)
}

function ownerOf(tx: TransactionAttempt, entry: Key): Tuple | undefined {
  return valueOfRow(tx.hooks.knownRow(entry), {}) as Tuple | undefined
}

function addition(tx: TransactionAttempt, layout: TableLayout, { index, key }: EntryMove, entry: Key): EntryChange {
  const owner = index.unique ? ownerOf(tx, entry) : undefined
  if (owner === undefined || isSameTuple(owner, key)) return { write: tablePut(entry, index.unique ? key : null) }
  const others = [...(duplicatesOf(tx).get(entry)?.others ?? []), key]
  return { duplicate: [entry, { table: layout.name, index: index.name, owner, others }] }
}

function removal(tx: TransactionAttempt, { index, key }: EntryMove, entry: Key): EntryChange {
  const duplicate = duplicatesOf(tx).get(entry)
  if (duplicate !== undefined && duplicate.others.length > 0) {
    const others = duplicate.others.filter((other) => !isSameTuple(other, key))
    if (!isSameTuple(duplicate.owner, key)) return { duplicate: [entry, { ...duplicate, others }] }
    const owner = others.shift()!
    return { write: tablePut(entry, owner), duplicate: [entry, { ...duplicate, owner, others }] }
  }
  // Until a unique index is complete, this row may be a duplicate of the one that owns the entry.
  const isOwner = !index.unique || index.state === 'ready' || isSameTuple(ownerOf(tx, entry), key)
  return isOwner ? { write: { kind: 'delete', key: entry } } : {}
}
