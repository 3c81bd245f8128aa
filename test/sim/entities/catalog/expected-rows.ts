/** The model of an index: it filters and sorts all items. It shares no code with the real one. */
import { type Index, type Item, withBand } from './model.js'

type Value = string | number
export type Row = Readonly<Record<string, unknown>>

export interface Query {
  readonly prefix?: readonly Value[]
  readonly start?: readonly Value[]
  readonly end?: readonly Value[]
  readonly reverse?: boolean
}

/** Returns all rows of a query that follow the row `after`, or null if some item has a value that cannot be a key. */
export function expectedRows(items: ReadonlyMap<string, Item>, index: Index, query: Query, after?: Row): Row[] | null {
  const { prefix = [], start = [], end, reverse } = query
  const keyOf = (row: Row) => [...index.on, 'id'].map((field) => row[field] as Value)
  const order = (a: Row, b: Row) => compare(keyOf(a), keyOf(b)) * (reverse ? -1 : 1)
  const isInBounds = (key: Value[]) =>
    compare(key, prefix) === 0 && compare(key, start) >= 0 && (end === undefined || compare(key, end) < 0)
  const rows = [...items].flatMap(([id, item]) => rowsOf(id, item, index))
  if (rows.flatMap(keyOf).some((value) => typeof value === 'object')) return null
  return rows.filter((row) => isInBounds(keyOf(row)) && (after === undefined || order(row, after) > 0)).sort(order)
}

function rowsOf(id: string, item: Item, { on, include }: Index): Row[] {
  const users = on.includes('bids.user') ? new Set(item.bids.map(({ user }) => user)) : [null]
  const rows = Array.from(users, (user): Row => {
    const fields: Row = { ...withBand(item), id, 'bids.user': user }
    return Object.fromEntries(['id', ...on, ...include].map((field) => [field, fields[field]]))
  })
  return rows.filter((row) => on.every((field) => row[field] !== null))
}

/** Compares as many values as `bound` has. */
function compare(key: readonly Value[], bound: readonly Value[]): number {
  const at = bound.findIndex((value, position) => value !== key[position])
  if (at === -1) return 0
  return key[at]! < bound[at]! ? -1 : 1
}
