/** The reads of `table.in(db)`, each of which sees one moment. */
import { type AnyQuery, checkQuery, PAGE_ROWS } from '../../common/base/index-keys.js'
import { keySpan } from '../../common/base/span.js'
import { encodeKey } from '../data/keys.js'
import { HoldfastClient } from '../holdfast.js'
import { storedSpan } from '../scans/spans.js'
import { openSnapshot } from '../transactions/snapshot.js'
import type { Snapshot } from '../transactions/types.js'
import type { CallOptions, Holdfast } from '../types.js'
import type { TableDescriptor } from './descriptor.js'
import type { AnyRow, DefinedIndex, TableLayout } from './layout.js'
import { type AnyIndex, IndexReader, type TableState } from './reads.js'
import type { TableTransaction } from './table-transaction.js'

/** Runs a call in the caller's transaction, or in a new one. */
export type Transact = <T>(call: (table: TableTransaction) => Promise<T>) => Promise<T>

export interface ClientReadsDeps {
  readonly db: Holdfast
  readonly layout: TableLayout
  readonly transact: Transact
  readonly call: CallOptions
}

/** A get or a page is one read-only transaction. A scan may be too long for that. */
export function clientReads(deps: ClientReadsDeps, index: DefinedIndex | null): AnyIndex {
  const { layout, transact } = deps
  return {
    get: (values) => transact((state) => new IndexReader(layout, state, index).get(values)),
    scanPage: (query) => transact((state) => new IndexReader(layout, state, index).scanPage(query)),
    scan: (query = {}) => (index === null ? scanByKey(deps, query) : scanByIndex(deps, index, query)),
  }
}

async function* scanByKey({ db, layout, transact, call }: ClientReadsDeps, query: AnyQuery): AsyncIterable<AnyRow> {
  checkQuery(query)
  const rows = await transact(async (state) => {
    await state.open(null)
    return new IndexReader(layout, state, null).scanOf(null, query)
  })
  for await (const { value } of db.scan<AnyRow>({ ...rows, ...call })) yield value
}

/** One page is enough for most scans. A longer one starts again in a snapshot, since its entries may lead to any row. */
async function* scanByIndex(deps: ClientReadsDeps, index: DefinedIndex, query: AnyQuery): AsyncIterable<AnyRow> {
  checkQuery(query)
  const { db, layout, transact, call } = deps
  const { limit = Number.POSITIVE_INFINITY } = query
  const { first, entries } = await transact(async (state) => {
    const reader = new IndexReader(layout, state, index)
    const page = await reader.scanPage({ ...query, limit: Math.min(limit, PAGE_ROWS) })
    return { first: page, entries: reader.scanOf(await state.open(index), query) }
  })
  if (first.cursor === null || first.rows.length === limit) return yield* first.rows
  const pinned = [storedSpan({ prefix: layout.rowKey([]) })]
  const spans = [keySpan(encodeKey(layout.descriptorKey)), storedSpan(entries), ...pinned]
  await using snapshot = await openSnapshot(HoldfastClient.coreOf(db)!, { spans, pinned, call })
  yield* new IndexReader(layout, snapshotState(layout, snapshot), index).scan(query)
}

/** A snapshot contains the descriptor of its own version, so it needs no lease. */
export function snapshotState(layout: TableLayout, reader: Snapshot): TableState {
  let stored: TableDescriptor | undefined
  return {
    reader,
    async open(index) {
      stored ??= layout.expectStored(await reader.get<TableDescriptor>(layout.descriptorKey))
      return index && layout.readyIndex(stored, index)
    },
  }
}
