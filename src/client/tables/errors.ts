import { brandClass } from '../../common/base/brand.js'
import { HoldfastError } from '../../common/base/errors.js'
import type { TupleElement } from '../../common/base/tuple.js'
import { keyToJson } from '../data/key-json.js'

/** Two rows would have the same primary key, or the same values in a unique index. The `code` is `CONDITION_FAILED`. */
export class UniqueViolationError extends HoldfastError {
  /** The name of the error class. */
  override readonly name = 'UniqueViolationError'
  /** The name of the table. */
  readonly table: string
  /** The name of the index, or null for the primary key. */
  readonly index: string | null
  /** The primary key of the row that was refused. */
  readonly key: readonly TupleElement[]
  /** The primary key of the row that already has these values. */
  readonly existingKey: readonly TupleElement[]

  constructor({
    table,
    index,
    key,
    existingKey,
  }: Pick<UniqueViolationError, 'table' | 'index' | 'key' | 'existingKey'>) {
    super(
      'CONDITION_FAILED',
      index === null
        ? `table ${table} already has a row ${formatRowKey(key)}`
        : `the rows ${formatRowKey(existingKey)} and ${formatRowKey(key)} of table ${table} have the same values in the unique index ${index}`,
    )
    this.table = table
    this.index = index
    this.key = key
    this.existingKey = existingKey
  }
}
brandClass(UniqueViolationError, 'UniqueViolationError')

export function formatRowKey(key: readonly TupleElement[]): string {
  return JSON.stringify(keyToJson(key))
}
