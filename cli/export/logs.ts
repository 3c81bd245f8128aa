import type { LogTail } from '../../src/app/model/entity/log/log-tail.js'
import { type EntityKey, keys, parseLogKey, type ShardKey } from '../../src/app/model/entity/rows.js'
import { type LogRow, tailOfRows } from '../../src/app/runtime/base/log.js'
import type { Snapshot } from '../../src/client/transactions/types.js'

type LogItem =
  | { readonly kind: 'commit'; readonly key: EntityKey; readonly row: LogRow }
  | { readonly kind: 'end'; readonly key: EntityKey; readonly tail: LogTail }

/**
 * Reads all logs of a shard with one scan. It yields the commits of each, oldest first, and then its *tail*: the last
 * snapshot and the commits after it. Only that tail is held in memory, however long the log is.
 */
export async function* readLogs(snapshot: Snapshot, shard: ShardKey): AsyncGenerator<LogItem> {
  // Ids are strings, which sort between null and the nested tuples that name the shard's indexes.
  const span = { start: [...keys.shardRecord(shard), null], end: [...keys.shardRecord(shard), []] }
  let log: { key: EntityKey; rows: LogRow[] } | undefined
  for await (const { key, value, version } of snapshot.scan<Uint8Array>({ ...span, reverse: true, raw: true })) {
    const { id, rowType, revision } = parseLogKey(key)
    if (rowType === 'suspension') continue
    if (log?.key.id !== id) {
      if (log !== undefined) yield await endOf(log.key, log.rows)
      log = { key: { shard, id }, rows: [] }
    }
    const row = { rowType, revision, bytes: value, version }
    if (rowType === 'snapshot') log.rows = []
    log.rows.push(row)
    if (rowType === 'commit') yield { kind: 'commit', key: log.key, row }
  }
  if (log !== undefined) yield await endOf(log.key, log.rows)
}

async function endOf(key: EntityKey, oldestFirst: readonly LogRow[]): Promise<LogItem> {
  const { tail } = await tailOfRows(key, oldestFirst.toReversed())
  return { kind: 'end', key, tail: tail! }
}
