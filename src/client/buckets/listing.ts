/** Lists the entries of a bucket as of one moment, together with the parts that their large values had then. */
import type { Entry } from '../data/entries.js'
import { storedSpan } from '../scans/spans.js'
import { openSnapshot } from '../transactions/snapshot.js'
import type { Snapshot } from '../transactions/types.js'
import type { CallOptions } from '../types.js'
import type { BucketContext } from './context.js'
import { type Head, type RowSpan, spanOfRow } from './layout.js'

/** Heads can hold values, so a page takes up to 25 MiB. */
const PAGE_HEADS = 100

export interface HeadQuery extends RowSpan {
  readonly reverse: boolean
  readonly limit: number
}

/** A head, and a snapshot that has its parts, if it has any. The snapshot ends with the listing. */
export interface ListedHead {
  readonly head: Entry<Head>
  readonly snapshot: Snapshot | null
}

/**
 * A short listing asks only the ranges of its own heads and parts, and needs no snapshot if all its values are small. A
 * long one cannot know which parts it will need, and so covers those of all values.
 */
export async function* listHeads(
  context: BucketContext,
  query: HeadQuery,
  call: CallOptions,
): AsyncGenerator<ListedHead> {
  const { db, core, layout } = context
  const open = (heads: RowSpan, parts: readonly RowSpan[]) => {
    const pinned = parts.map(storedSpan)
    return openSnapshot(core, { spans: [storedSpan(heads), ...pinned], pinned, call })
  }
  const limit = Math.min(query.limit, PAGE_HEADS)
  const first = await db.scanPage<Head>({ ...query, ...call, limit })
  if (first.cursor === null || limit === query.limit) {
    const ids = partIdsOf(first.entries)
    if (ids.size === 0) return yield* first.entries.map((head) => ({ head, snapshot: null }))
    const heads = first.cursor === null ? query : upTo(query, first.entries.at(-1)!)
    await using snapshot = await open(
      heads,
      [...ids].map((id) => layout.parts(id)),
    )
    const { entries } = await snapshot.scanPage<Head>({ ...heads, limit })
    const isWhole = entries.length === query.limit || (first.cursor === null && entries.length < limit)
    if (isWhole && partIdsOf(entries).isSubsetOf(ids)) return yield* entries.map((head) => ({ head, snapshot }))
  }
  await using snapshot = await open(query, [layout.parts()])
  for await (const head of snapshot.scan<Head>(query)) yield { head, snapshot }
}

function partIdsOf(heads: readonly Entry<Head>[]): Set<string> {
  return new Set(heads.flatMap(({ value }) => ('id' in value ? [value.id] : [])))
}

/** Ends a query at one of its heads. */
function upTo(query: HeadQuery, last: Entry<Head>): HeadQuery {
  const { start, end } = spanOfRow(last.key as Parameters<typeof spanOfRow>[0])
  return query.reverse ? { ...query, start } : { ...query, end }
}
