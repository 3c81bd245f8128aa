import type { Key } from '../../common/base/ids.js'
import { processWide } from '../../common/base/process-wide.js'
import type { TransactionAttempt } from '../transactions/attempt.js'
import { UniqueViolationError } from './errors.js'
import type { Tuple } from './layout.js'

/** The rows that have the same values in a unique index, by their primary keys. */
export interface Duplicate {
  readonly table: string
  readonly index: string
  /** The row that the index entry refers to. */
  readonly owner: Tuple
  /** The other rows, in the order in which they got the values. The first one inherits the entry from the owner. */
  readonly others: readonly Tuple[]
}

const duplicatesByAttempt = processWide('tableDuplicates', new WeakMap<TransactionAttempt, Map<Key, Duplicate>>())

/**
 * The duplicates that an attempt's writes have created so far, by the key of their index entry. Later writes may resolve
 * them, as when two rows swap their values. The commit fails if any is left.
 */
export function duplicatesOf(tx: TransactionAttempt): Map<Key, Duplicate> {
  return duplicatesByAttempt.getOrInsertComputed(tx, () => {
    const duplicates = new Map<Key, Duplicate>()
    tx.hooks.beforeCommit(() => expectNoDuplicates(duplicates))
    return duplicates
  })
}

export function expectNoDuplicates(duplicates: ReadonlyMap<Key, Duplicate>): void {
  for (const { table, index, owner, others } of duplicates.values())
    if (others.length > 0) throw new UniqueViolationError({ table, index, key: others[0]!, existingKey: owner })
}
