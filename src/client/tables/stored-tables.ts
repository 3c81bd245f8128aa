import { isDeepStrictEqual } from 'node:util'
import { HoldfastError } from '../../common/base/errors.js'
import { TABLE_KEY_TAG } from '../data/table-keys.js'
import { HoldfastClient } from '../holdfast.js'
import type { TransactionAttempt } from '../transactions/attempt.js'
import type { Holdfast } from '../types.js'
import { BATCH_ATTEMPTS } from './backfill.js'
import type { TableDescriptor } from './descriptor.js'
import { DescriptorCache } from './descriptor-cache.js'
import { duplicatesOf, expectNoDuplicates } from './duplicates.js'
import { formatRowKey } from './errors.js'
import { isSameTuple, TableLayout, type Tuple } from './layout.js'
import { Migration } from './migration.js'
import { type KeyedRow, TableTransaction } from './table-transaction.js'

interface OpenTable {
  readonly layout: TableLayout
  readonly descriptors: DescriptorCache
}

/** How the stored row compares with the one to be written. */
export type ExistingRow = 'missing' | 'equal' | 'different'

/** Rolls back the transaction of a dry run. */
class DryRunEnded extends Error {}

/** Lets tools write to tables without the program's definitions. The stored descriptors supply the keys and indexes. */
export class StoredTables {
  readonly #db: Holdfast
  readonly #tables = new Map<string, Promise<OpenTable>>()

  constructor(db: Holdfast) {
    this.#db = db
  }

  /** Creates a table with the ready indexes of another cluster's descriptor. An existing table keeps its own indexes. */
  async create(name: string, { key, indexes }: TableDescriptor): Promise<void> {
    const db = this.#db
    const ready = indexes.filter(({ state }) => state === 'ready')
    const definitions = Object.fromEntries(ready.map(({ name, on, unique }) => [name, { on, unique }]))
    const layout = new TableLayout(name, { key, indexes: definitions })
    const stored = await db.get<TableDescriptor>(layout.descriptorKey)
    if (stored === undefined) await new Migration({ db, core: HoldfastClient.coreOf(db)!, layout }, {}).run()
    else layout.expectStored(stored)
  }

  /**
   * Writes a row and its index entries in one transaction, if the row is missing, or different and `overwrite` is set.
   *
   * @throws UniqueViolationError if another row has one of its unique values, also in a dry run.
   * @throws HoldfastError `FAILED_PRECONDITION` if the table does not exist, or `INVALID_ARGUMENT` if the row does not fit.
   */
  async put(
    { table, key, row }: { readonly table: string; readonly key: Tuple; readonly row: unknown },
    { overwrite, dryRun }: { readonly overwrite: boolean; readonly dryRun: boolean },
  ): Promise<ExistingRow> {
    const { layout, descriptors } = await this.#tables.getOrInsertComputed(table, () => this.#open(table))
    expectKey(layout, { key, row })
    let existing: ExistingRow = 'missing'
    const write = async (tx: TransactionAttempt): Promise<void> => {
      existing = compareRows(await tx.get(layout.rowKey(key)), row)
      if (existing === 'equal' || (existing === 'different' && !overwrite)) return
      await new TableTransaction(tx, layout, descriptors).put(row, { mustBeNew: false })
      if (!dryRun) return
      expectNoDuplicates(duplicatesOf(tx))
      throw new DryRunEnded()
    }
    try {
      await this.#db.transaction((tx) => write(tx as TransactionAttempt))
    } catch (error) {
      if (!(error instanceof DryRunEnded)) throw error
    }
    return existing
  }

  /** Writes rows with different keys, and their index entries, in one transaction. Throws like `put`. */
  async putAll(table: string, rows: readonly { readonly key: Tuple; readonly row: unknown }[]): Promise<void> {
    const { layout, descriptors } = await this.#tables.getOrInsertComputed(table, () => this.#open(table))
    const checked = rows.map((each) => expectKey(layout, each))
    await this.#db.transaction(
      (tx) => new TableTransaction(tx as TransactionAttempt, layout, descriptors).putAll(checked),
      { maxAttempts: rows.length > 1 ? BATCH_ATTEMPTS : undefined },
    )
  }

  async #open(name: string): Promise<OpenTable> {
    const stored = await this.#db.get<TableDescriptor>([TABLE_KEY_TAG, name, 'schema'])
    if (stored === undefined)
      throw new HoldfastError('FAILED_PRECONDITION', `table ${name} does not exist; call its migrate() first`)
    const layout = new TableLayout(name, { key: stored.key })
    return { layout, descriptors: new DescriptorCache(HoldfastClient.coreOf(this.#db)!, layout) }
  }
}

function expectKey(layout: TableLayout, { key, row }: { readonly key: Tuple; readonly row: unknown }): KeyedRow {
  const parsed = layout.parse(row)
  const actualKey = layout.primaryKeyOf(parsed)
  if (isSameTuple(actualKey, key)) return { key: actualKey, row: parsed }
  const problem = `the row ${formatRowKey(key)} of table ${layout.name} has the key fields ${formatRowKey(actualKey)}`
  throw new HoldfastError('INVALID_ARGUMENT', `${problem}; expected the same values in both`)
}

function compareRows(stored: unknown, row: unknown): ExistingRow {
  if (stored === undefined) return 'missing'
  return isDeepStrictEqual(stored, row) ? 'equal' : 'different'
}
