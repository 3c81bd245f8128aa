import type { ErrorCode, HoldfastError } from '../../common/base/errors.js'
import type { ClientCore } from '../core.js'
import { encodeKey } from '../data/keys.js'
import { encodeScanCursor } from '../scans/cursor.js'
import type { TransactionAttempt } from '../transactions/attempt.js'
import type { Holdfast } from '../types.js'
import type { IndexDescriptor, TableDescriptor } from './descriptor.js'
import { bufferChanges, indexChanges } from './index-writes.js'
import { type AnyRow, CODEC, type TableLayout, type Tuple } from './layout.js'
import { inChunks } from './reads.js'
import type { MigrateOptions } from './types.js'

const BATCH_ROWS = 100
/** A batch that has had this many conflicts is halved. */
const BATCH_ATTEMPTS = 3
/** The errors that a smaller batch may avoid. A hundred rows can be 100 MiB. */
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
  { db, layout }: MigrationDeps,
  index: IndexDescriptor,
  { signal, onProgress }: MigrateOptions,
): Promise<number> {
  let checkpoint = (await db.get<Checkpoint>(checkpointKey(layout, index), { signal })) ?? { cursor: null, rows: 0 }
  const indexBatch = async (keys: readonly Tuple[]): Promise<void> => {
    const next = { cursor: encodeScanCursor(encodeKey(keys.at(-1)!), false), rows: checkpoint.rows + keys.length }
    try {
      await db.transaction(
        async (tx) => {
          await indexRows(tx as TransactionAttempt, layout, index, keys)
          tx.put(checkpointKey(layout, index), next, { codec: CODEC })
        },
        { signal, maxAttempts: keys.length > 1 ? BATCH_ATTEMPTS : undefined },
      )
    } catch (error) {
      if (keys.length === 1 || !SIZE_ERRORS.includes((error as HoldfastError).code)) throw error
      await indexBatch(keys.slice(0, keys.length >> 1))
      return indexBatch(keys.slice(keys.length >> 1))
    }
    checkpoint = next
    onProgress?.({ index: index.name, phase: 'building', rows: next.rows })
  }
  const span = { prefix: layout.rowKey([]) }
  await db.snapshot(
    span,
    async (snapshot) => {
      const entries = snapshot.scan({ ...span, keysOnly: true, cursor: checkpoint.cursor })
      for await (const chunk of inChunks(entries, BATCH_ROWS))
        if (chunk.length > 0) await indexBatch(chunk.map(({ key }) => key as Tuple))
    },
    { signal },
  )
  return checkpoint.rows
}

async function indexRows(
  tx: TransactionAttempt,
  layout: TableLayout,
  index: IndexDescriptor,
  keys: readonly Tuple[],
): Promise<void> {
  // Reading the descriptor keeps a migration that was paused from writing to an index that has been dropped since.
  const [stored, found] = await Promise.all([tx.get<TableDescriptor>(layout.descriptorKey), tx.getMany<AnyRow>(keys)])
  expectBuilding(layout, layout.expectStored(stored), index)
  const rows = found.filter((row) => row !== undefined)
  // Prefetch the entries that the loop checks one by one.
  if (index.unique) await tx.getMany(rows.map((row) => layout.entryKey(index, row)).filter(Array.isArray))
  for (const after of rows)
    bufferChanges(
      tx,
      await indexChanges(tx, layout, index, { key: layout.primaryKeyOf(after), before: undefined, after }),
    )
}

/** Another migration has finished or dropped the index that this one was building. */
export class BuildSuperseded extends Error {}

export function expectBuilding(layout: TableLayout, { indexes }: TableDescriptor, index: IndexDescriptor): void {
  if (indexes.some(({ id, state }) => id === index.id && state === 'building')) return
  throw new BuildSuperseded(`the index ${index.name} of table ${layout.name} is no longer being built`)
}
