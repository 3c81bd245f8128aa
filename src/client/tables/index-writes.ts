import type { Write } from '../../common/protocol/writes.js'
import { encodeKey } from '../data/keys.js'
import { putWrite } from '../data/writes.js'
import type { Reader } from '../transactions/types.js'
import type { IndexDescriptor } from './descriptor.js'
import { UniqueViolationError } from './errors.js'
import { type AnyRow, CODEC, isSameTuple, type TableLayout, type Tuple } from './layout.js'

/** The change of one row. Undefined means that the row does not exist. */
export interface RowChange {
  readonly key: Tuple
  readonly before: AnyRow | undefined
  readonly after: AnyRow | undefined
}

/**
 * Returns the writes that keep an index in step with a row. An unchanged entry needs none, even if it is still missing,
 * because the backfill will then reach that row.
 *
 * @throws UniqueViolationError if another row has the new entry.
 */
export async function indexWrites(
  tx: Reader,
  layout: TableLayout,
  index: IndexDescriptor,
  { key, before, after }: RowChange,
): Promise<Write[]> {
  const added = layout.entryKey(index, after)
  if (added instanceof Error) throw added
  const removed = layout.entryKey(index, before)
  if (isSameTuple(added, removed)) return []
  const writes: Write[] = []
  if (added !== null) {
    const existingKey = index.unique ? await tx.get<Tuple>(added) : undefined
    if (existingKey !== undefined && !isSameTuple(existingKey, key))
      throw new UniqueViolationError({ table: layout.name, index: index.name, key, existingKey })
    writes.push(putWrite(added, index.unique ? key : null, {}, CODEC))
  }
  if (removed === null || removed instanceof Error) return writes
  // Until a unique index is complete, this row may be a duplicate of the one that owns the entry.
  const isOwner = !index.unique || index.state === 'ready' || isSameTuple(await tx.get(removed), key)
  return isOwner ? [...writes, { kind: 'delete', key: encodeKey(removed) }] : writes
}
