import { Buffer } from 'node:buffer'
import { parseHeadKey } from '../../src/client/buckets/stored-rows.js'
import { decodeValue } from '../../src/client/data/values.js'
import { HoldfastClient } from '../../src/client/holdfast.js'
import type { Holdfast } from '../../src/client/index.js'
import type { TableDescriptor } from '../../src/client/tables/descriptor.js'
import type { Tuple } from '../../src/client/tables/layout.js'
import { StoredTables } from '../../src/client/tables/stored-tables.js'
import { invalidArgument } from '../../src/common/base/arguments.js'
import { assertNever } from '../../src/common/base/assert.js'
import type { Key } from '../../src/common/base/ids.js'
import { LargeValueImport } from './import-large-values.js'
import { kindOf } from './row-kinds.js'
import { type StoredRow, ttlOptionOf } from './rows.js'
import { appRowError, expectWritable } from './write-guard.js'

/** Writes the rows that can share a batch. */
export interface RowWriter {
  /** Set if the next line must wait for this write. */
  readonly isOrdered?: boolean
  /** Writes rows with different keys: all of them, or none. */
  write(rows: readonly StoredRow[]): Promise<unknown>
}

/** Writes each imported row in the way that keeps the invariants of its kind. */
export class ImportWriter {
  readonly #db: Holdfast
  readonly #tables: StoredTables
  readonly #largeValues: LargeValueImport
  /** By the start key of the range, if that is known. A batch across ranges would need a two-phase commit. */
  readonly #rangeWriters = new Map<Key | undefined, RowWriter>()
  readonly #tableWriters = new Map<string, RowWriter>()

  constructor(db: Holdfast) {
    this.#db = db
    this.#tables = new StoredTables(db)
    this.#largeValues = new LargeValueImport(db)
  }

  /** `key` is the row's stored key. Returns null for a row that must not be copied. */
  writerOf(row: StoredRow, key: Key): RowWriter | null {
    const found = kindOf(row, key)
    switch (found.kind) {
      case 'plain':
        // A plain row can damage a bucket only by replacing a head.
        if (parseHeadKey(row.key) === null) return this.#rangeWriterOf(key)
        return { write: () => expectWritable(this.#db, row.key).then(() => this.#put([row])) }
      case 'smallValue':
        return this.#rangeWriterOf(key)
      case 'largeValue':
        return ordered(async () => this.#largeValues.addHead(found.value, row))
      case 'upload':
        if (!this.#largeValues.hasHeadOf(found.upload)) return { write: () => this.#putWithoutHead(row) }
        return ordered(() => this.#largeValues.addRow(found.upload, row.value))
      case 'tableDescriptor':
        return ordered(() => this.#tables.create(found.table, descriptorOf(row)))
      case 'tableRow':
        return this.#tableWriters.getOrInsertComputed(found.table, (table) => ({
          write: (rows) => this.#tables.putAll(table, rows.map(tableRowOf)),
        }))
      case 'tableDerived':
      case 'lock':
        return null
      case 'app':
        return ordered(() => Promise.reject(appRowError(key)))
      default:
        return assertNever(found)
    }
  }

  /** @throws HoldfastError `INVALID_ARGUMENT` if the input has ended without the parts of a large value. */
  finish(): void {
    this.#largeValues.expectComplete()
  }

  #rangeWriterOf(key: Key): RowWriter {
    const range = HoldfastClient.coreOf(this.#db)?.rangeAt(key)
    return this.#rangeWriters.getOrInsertComputed(range?.start, () => ({ write: (rows) => this.#put(rows) }))
  }

  #put(rows: readonly StoredRow[]): Promise<unknown> {
    return this.#db.batch(
      rows.map((row) => ({ put: row.key, value: row.value, codec: row.codec, raw: true, ...ttlOptionOf(row) })),
    )
  }

  /** The row is either garbage that a sweep will delete, or ordinary data. It must not change a value that is stored. */
  async #putWithoutHead(row: StoredRow): Promise<void> {
    const existing = await this.#db.getEntry<Uint8Array>(row.key, { raw: true })
    if (existing !== undefined) {
      const isSameValue = existing.codec === row.codec && Buffer.compare(existing.value, row.value) === 0
      const addsTtl = existing.expiresAt === undefined && row.expiresAt !== undefined
      if (!isSameValue || addsTtl) await expectWritable(this.#db, row.key)
    }
    await this.#put([row])
  }
}

const ordered = (write: RowWriter['write']): RowWriter => ({ isOrdered: true, write })

function tableRowOf(row: StoredRow): { readonly key: Tuple; readonly row: unknown } {
  const [_tag, _table, _section, ...key] = row.key as Tuple
  return { key, row: tableValueOf(row) }
}

function tableValueOf({ value, codec, expiresAt }: StoredRow): unknown {
  if (expiresAt !== undefined) throw invalidArgument('"expiresAt"', expiresAt, 'none, because a table has no TTLs')
  return decodeValue(value, codec)
}

function descriptorOf(row: StoredRow): TableDescriptor {
  const descriptor = tableValueOf(row) as TableDescriptor | null
  if (descriptor !== null && Array.isArray(descriptor.indexes)) return descriptor
  throw invalidArgument('the definition of the table', descriptor, 'one that `holdfast export` has written')
}
