import { Buffer } from 'node:buffer'
import { encodeKey } from '../../src/client/data/keys.js'
import { decodeValue } from '../../src/client/data/values.js'
import type { Holdfast } from '../../src/client/index.js'
import type { TableDescriptor } from '../../src/client/tables/descriptor.js'
import { StoredTables } from '../../src/client/tables/stored-tables.js'
import { invalidArgument } from '../../src/common/base/arguments.js'
import { assertNever } from '../../src/common/base/assert.js'
import { LargeValueImport } from './import-large-values.js'
import { kindOf } from './row-kinds.js'
import { type StoredRow, ttlOptionOf } from './rows.js'
import { appRowError, expectWritable } from './write-guard.js'

export interface ImportWrite {
  /** Whether the next line must wait for this write. */
  readonly isOrdered: boolean
  run(): Promise<unknown>
}

/** Writes each imported row in the way that keeps the invariants of its kind. */
export class ImportWriter {
  readonly #db: Holdfast
  readonly #tables: StoredTables
  readonly #largeValues: LargeValueImport

  constructor(db: Holdfast) {
    this.#db = db
    this.#tables = new StoredTables(db)
    this.#largeValues = new LargeValueImport(db)
  }

  /** Returns null for a row that must not be copied. */
  writeOf(row: StoredRow): ImportWrite | null {
    const found = kindOf(row)
    switch (found.kind) {
      case 'plain':
        return concurrent(() => expectWritable(this.#db, row.key).then(() => this.#put(row)))
      case 'smallValue':
        return concurrent(() => this.#put(row))
      case 'largeValue':
        return ordered(async () => this.#largeValues.addHead(found.value, row))
      case 'upload':
        if (!this.#largeValues.hasHeadOf(found.upload)) return concurrent(() => this.#putWithoutHead(row))
        return ordered(() => this.#largeValues.addRow(found.upload, row.value))
      case 'tableDescriptor':
        return ordered(() => this.#tables.create(found.table, descriptorOf(row)))
      case 'tableRow':
        return concurrent(() =>
          this.#tables.put({ ...found, row: tableValueOf(row) }, { overwrite: true, dryRun: false }),
        )
      case 'tableDerived':
      case 'lock':
        return null
      case 'app':
        return ordered(() => Promise.reject(appRowError(encodeKey(row.key))))
      default:
        return assertNever(found)
    }
  }

  /** @throws HoldfastError `INVALID_ARGUMENT` if the input has ended without the parts of a large value. */
  finish(): void {
    this.#largeValues.expectComplete()
  }

  #put(row: StoredRow): Promise<unknown> {
    return this.#db.put(row.key, row.value, { codec: row.codec, raw: true, ...ttlOptionOf(row) })
  }

  /** The row is either garbage that a sweep will delete, or ordinary data. It must not change a value that is stored. */
  async #putWithoutHead(row: StoredRow): Promise<void> {
    const existing = await this.#db.getEntry<Uint8Array>(row.key, { raw: true })
    if (existing !== undefined) {
      const isSameValue = existing.codec === row.codec && Buffer.compare(existing.value, row.value) === 0
      const addsTtl = existing.expiresAt === undefined && row.expiresAt !== undefined
      if (!isSameValue || addsTtl) await expectWritable(this.#db, row.key)
    }
    await this.#put(row)
  }
}

const concurrent = (run: ImportWrite['run']): ImportWrite => ({ isOrdered: false, run })
const ordered = (run: ImportWrite['run']): ImportWrite => ({ isOrdered: true, run })

function tableValueOf({ value, codec, expiresAt }: StoredRow): unknown {
  if (expiresAt !== undefined) throw invalidArgument('"expiresAt"', expiresAt, 'none, because a table has no TTLs')
  return decodeValue(value, codec)
}

function descriptorOf(row: StoredRow): TableDescriptor {
  const descriptor = tableValueOf(row) as TableDescriptor | null
  if (descriptor !== null && Array.isArray(descriptor.indexes)) return descriptor
  throw invalidArgument('the definition of the table', descriptor, 'one that `holdfast export` has written')
}
