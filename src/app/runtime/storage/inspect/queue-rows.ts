/** Reads a shard's index of queues. The run that has a queue's turn may be in the shard's record instead of a row. */
import type { Holdfast } from '../../../../client/types.js'
import {
  elementsInIndex,
  keys,
  type RowKey,
  type ShardKey,
  type StoredShardSummary,
} from '../../../model/entity/rows.js'
import { parseQueueEntry, type QueueEntry, type QueueIndexEntry } from '../../../model/entity/shard/queue-index.js'

const PAGE_ROWS = 256
/** The sections of a queue are 0 for its holder, and 1 for its waiters. */
const WAITERS = 1
const AFTER_WAITERS = 2
/** Keys are strings, and in a tuple every number sorts after every string. */
const AFTER_ALL_KEYS = 0

export function bufferedHolders({ bufferedEntries = [] }: StoredShardSummary): QueueEntry[] {
  return bufferedEntries.flatMap((entry) => (entry[0] === 'queue' ? [parseQueueEntry(entry)] : []))
}

/** Returns the first rows of a queue. With `fromArrival`, those are the waiters from that one on. */
export function readQueueRows(
  db: Holdfast,
  shard: ShardKey,
  { key, fromArrival = 0, limit }: { key: string; fromArrival?: number; limit: number },
): Promise<QueueEntry[]> {
  const start = keys.index(shard, 'queue', key, ...(fromArrival === 0 ? [] : [WAITERS, fromArrival]))
  return readRows(db, { start, end: keys.index(shard, 'queue', key, AFTER_WAITERS), limit })
}

export function countWaiters(db: Holdfast, shard: ShardKey, key: string): Promise<number> {
  return db.count({ prefix: keys.index(shard, 'queue', key, WAITERS) })
}

/**
 * Yields the first rows of each queue that has any. A queue that fills a page is not read to its end, and has `hasMore`.
 * `perform` runs each read.
 */
export async function* readQueueFronts(
  db: Holdfast,
  shard: ShardKey,
  perform = (read: () => Promise<QueueEntry[]>): Promise<QueueEntry[]> => read(),
): AsyncGenerator<{ key: string; rows: QueueEntry[]; hasMore: boolean }> {
  const end = keys.index(shard, 'queue', AFTER_ALL_KEYS)
  let start = keys.index(shard, 'queue')
  for (;;) {
    const page = await perform(() => readRows(db, { start, end, limit: PAGE_ROWS }))
    const queues = [...Map.groupBy(page, ({ key }) => key)]
    const isFull = page.length === PAGE_ROWS
    // The page may have cut its last queue short. The next one begins with that queue, unless it has filled this one.
    const cut = isFull && queues.length > 1 ? queues.pop() : undefined
    for (const [key, rows] of queues) yield { key, rows, hasMore: rows.length === PAGE_ROWS }
    if (!isFull) return
    start = keys.index(shard, 'queue', page.at(-1)!.key, ...(cut === undefined ? [AFTER_WAITERS] : []))
  }
}

function readRows(db: Holdfast, range: { start: RowKey; end: RowKey; limit: number }): Promise<QueueEntry[]> {
  return Array.fromAsync(db.scan({ ...range, keysOnly: true }), ({ key }) =>
    parseQueueEntry(['queue', ...elementsInIndex(key)] as unknown as QueueIndexEntry),
  )
}
