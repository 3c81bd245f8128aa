/** Readers see a collection as an index whose first field is the entity's id. */
import type { BoundedSpan } from '../../../../common/base/index-keys.js'
import { encodeTuple } from '../../../../common/base/tuple.js'
import type { IndexSpec } from '../indexes/definition.js'
import { spanOfNextElement } from '../indexes/rows.js'
import type { EntityKey, RowKey } from '../rows.js'
import { rowsKey } from './rows.js'
import type { Collection } from './types.js'

/** The first field, as errors name it. */
const OWNER_FIELD = "the entity's id"
/** In place of the included fields, this selects whole rows. */
const ALL_FIELDS = '$all'

/** Without `include`, a reader gets whole rows. With it, the fields of the key and those. */
export function specOf({ name, key }: Pick<Collection, 'name' | 'key'>, include?: readonly string[]): IndexSpec {
  return { name, on: [OWNER_FIELD, ...key], include: include?.toSorted() ?? [ALL_FIELDS] }
}

/** Returns the stored keys of the rows of one generation whose keys begin with these values. */
export function rowSpan({ shard, id }: EntityKey, name: string, generation: number, values: RowKey): BoundedSpan {
  // The slice drops the byte that closes the nested tuple.
  return spanOfNextElement(encodeTuple(rowsKey(shard, name, id, generation, ...values)).slice(0, -1))
}

export function isCollectionSpec({ on }: Pick<IndexSpec, 'on'>): boolean {
  return on[0] === OWNER_FIELD
}

/** The inverse of `signatureOf`. Returns null unless the signature is that of a collection. */
export function collectionSpecOf(signature: string | null): IndexSpec | null {
  if (!signature?.includes(OWNER_FIELD)) return null
  const [name, on, include] = JSON.parse(signature) as [string, string[], string[]]
  return isCollectionSpec({ on }) ? { name, on, include } : null
}

/** Returns what a reader gets of a row. An entry of an index has no other fields. */
export function visibleFields({ on, include }: Omit<IndexSpec, 'name'>, row: object): object {
  if (!isCollectionSpec({ on }) || include.includes(ALL_FIELDS)) return row
  return Object.fromEntries(Object.entries(row).filter(([field]) => on.includes(field) || include.includes(field)))
}
