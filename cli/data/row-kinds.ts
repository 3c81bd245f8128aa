import { parseHead } from '../../src/client/buckets/layout.js'
import { type LargeValue, parseHeadKey, parseUploadKey, type UploadKey } from '../../src/client/buckets/stored-rows.js'
import { decodeOrBytes } from '../../src/client/data/entries.js'
import { encodeKey } from '../../src/client/data/keys.js'
import { TABLE_KEY_TAG } from '../../src/client/data/table-keys.js'
import type { Tuple } from '../../src/client/tables/layout.js'
import { APP_ROWS_SPAN } from '../../src/common/base/app-keys.js'
import { contains } from '../../src/common/base/span.js'
import { isWaiterKey } from '../../src/common/base/waiter-keys.js'
import type { StoredRow } from './rows.js'

/**
 * What a row is a part of, which decides how a tool may copy it (decision 0042).
 *
 * Exports get filtered and edited, so an import lets a table or bucket write its derived rows anew. It refuses the rows
 * of apps, which only a backup copies consistently.
 */
export type RowKind =
  | { readonly kind: 'plain' }
  | { readonly kind: 'app' }
  /** A lock or one of its waiters. It belongs to a process, so a copy would block others or evict the real holder. */
  | { readonly kind: 'lock' }
  | { readonly kind: 'tableRow'; readonly table: string; readonly key: Tuple }
  | { readonly kind: 'tableDescriptor'; readonly table: string }
  /** An index entry, or the progress of a migration. */
  | { readonly kind: 'tableDerived'; readonly table: string }
  | { readonly kind: 'smallValue' }
  | { readonly kind: 'largeValue'; readonly value: LargeValue }
  | { readonly kind: 'upload'; readonly upload: UploadKey }

const LOCK_HOLDER = /^[0-9a-z]{24}$/

export function kindOf(row: StoredRow, stored = encodeKey(row.key)): RowKind {
  if (contains(APP_ROWS_SPAN, stored)) return { kind: 'app' }
  if (isWaiterKey(stored) || isLock(row)) return { kind: 'lock' }
  return tableKindOf(row) ?? bucketKindOf(row) ?? { kind: 'plain' }
}

function isLock(row: StoredRow): boolean {
  if (row.expiresAt === undefined || row.codec !== 'msgpack') return false
  const record = Object(decodeOrBytes(row).value) as { holder?: unknown }
  if (typeof record.holder !== 'string' || !LOCK_HOLDER.test(record.holder)) return false
  return Object.keys(record).every((field) => field === 'holder' || field === 'value')
}

function tableKindOf(row: StoredRow): RowKind | null {
  const [tag, table, section, ...key]: Tuple = Array.isArray(row.key) ? row.key : []
  if (tag !== TABLE_KEY_TAG || typeof table !== 'string') return null
  if (section === 'row') return { kind: 'tableRow', table, key }
  if (section === 'schema' && key.length === 0) return { kind: 'tableDescriptor', table }
  return section === 'schema' || section === 'index' ? { kind: 'tableDerived', table } : null
}

function bucketKindOf(row: StoredRow): RowKind | null {
  const headKey = parseHeadKey(row.key)
  const head = headKey && parseHead(row)
  if (headKey && head)
    return 'id' in head ? { kind: 'largeValue', value: { ...headKey, head } } : { kind: 'smallValue' }
  const upload = parseUploadKey(row.key)
  return upload && { kind: 'upload', upload }
}
