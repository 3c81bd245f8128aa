import type { ErrorCode } from '../../common/base/errors.js'
import type { Key, Version } from '../../common/base/ids.js'
import type { ClientCore } from '../core.js'
import { valueOfRow } from '../data/entries.js'
import { writeInHalves } from '../in-halves.js'
import { encodeScanCursor } from '../scans/cursor.js'
import { rowScanOf, scanRows } from '../scans/scan.js'
import type { TransactionAttempt } from '../transactions/attempt.js'
import type { Holdfast } from '../types.js'
import type { IndexDescriptor, TableDescriptor } from './descriptor.js'
import { bufferRowChanges } from './index-writes.js'
import { type AnyRow, CODEC, type TableLayout, type Tuple } from './layout.js'
import type { MigrateOptions } from './types.js'

export const BATCH_ROWS = 500
/** A batch that has had this many conflicts is halved. */
export const BATCH_ATTEMPTS = 3
/** The errors that a smaller batch may avoid. */
const SIZE_ERRORS: readonly ErrorCode[] = ['CONFLICT', 'DEADLINE_EXCEEDED', 'TOO_LARGE']

export interface MigrationDeps {
  readonly db: Holdfast
  readonly core: ClientCore
  readonly layout: TableLayout
}

/** All rows up to the cursor are indexed. This is not part of the descriptor, which every client reads. */
interface Checkpoint {
  readonly cursor: string | null
  readonly rows: number
}

export function checkpointKey(layout: TableLayout, { id }: IndexDescriptor): Tuple {
  return [...layout.descriptorKey, 'backfill', id]
}

/**
 * Adds the existing rows to an index, and returns their number. The client must have seen the version from which writers
 * maintain the index, so that the snapshot lists every row that they may have left out.
 *
 * The snapshot supplies only keys. Each row is read again in the transaction that indexes it, because it may have changed.
 */
export async function backfill(
  { db, core, layout }: MigrationDeps,
  index: IndexDescriptor,
  { signal, onProgress }: MigrateOptions,
): Promise<number> {
  let checkpoint = (await db.get<Checkpoint>(checkpointKey(layout, index), { signal })) ?? { cursor: null, rows: 0 }
  const progress = { entries: 0 }
  const indexBatch = async (keys: readonly Key[]): Promise<void> => {
    const next = { cursor: encodeScanCursor(keys.at(-1)!, false), rows: checkpoint.rows + keys.length }
    await db.transaction(
      async (tx) => {
        await indexRows(tx as TransactionAttempt, layout, index, keys)
        tx.put(checkpointKey(layout, index), next, { codec: CODEC })
      },
      { signal, maxAttempts: keys.length > 1 ? BATCH_ATTEMPTS : undefined },
    )
    checkpoint = next
    progress.entries = next.rows
    onProgress?.({ index: index.name, phase: 'building', rows: next.rows })
  }
  const span = { prefix: layout.rowKey([]) }
  await using snapshot = await db.openSnapshot(span, { signal })
  // The scan includes the values, so that a page of large rows is short, and so is the transaction that rereads it.
  const scan = { ...rowScanOf({ ...span, cursor: checkpoint.cursor }), at: snapshot.version as Version }
  for await (const rows of scanRows(core, { ...scan, progress }, { signal })) {
    const keys = rows.map(({ key }) => key)
    for (let from = 0; from < keys.length; from += BATCH_ROWS)
      await writeInHalves(keys.slice(from, from + BATCH_ROWS), SIZE_ERRORS, indexBatch)
  }
  return checkpoint.rows
}

async function indexRows(
  tx: TransactionAttempt,
  layout: TableLayout,
  index: IndexDescriptor,
  keys: readonly Key[],
): Promise<void> {
  // Reading the descriptor keeps a migration that was paused from writing to an index that has been dropped since.
  const [stored, found] = await Promise.all([tx.get<TableDescriptor>(layout.descriptorKey), tx.hooks.getRows(keys)])
  expectBuilding(layout, layout.expectStored(stored), index)
  const rows = found.filter((row) => row !== null).map((row) => valueOfRow(row, {}) as AnyRow)
  const changes = rows.map((after) => ({ key: layout.primaryKeyOf(after), before: undefined, after }))
  await bufferRowChanges(tx, { layout, indexes: [index] }, changes)
}

/** Another migration has finished or dropped the index that this one was building. */
export class BuildSuperseded extends Error {}

export function expectBuilding(layout: TableLayout, { indexes }: TableDescriptor, index: IndexDescriptor): void {
  if (indexes.some(({ id, state }) => id === index.id && state === 'building')) return
  throw new BuildSuperseded(`the index ${index.name} of table ${layout.name} is no longer being built`)
}
