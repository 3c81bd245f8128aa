/**
 * A partition stores its watch cursor periodically even if its source is idle. With an expired cursor, its next owner
 * would have to scan the source for what it has missed. Such a cursor overwrites one row in place of being a commit,
 * which would keep the log cleaner of an idle host at work for ever.
 */
import { FORMAT_OF_0_9 } from '../../../../common/base/library.js'
import { type ConsumerOffset, partitionId } from '../../../model/consumer/partition.js'
import { keys, type RowKey } from '../../../model/entity/rows.js'
import { encode } from '../../../model/entity/values/values.js'
import type { Shard } from '../../owner/shard.js'
import type { SourceItem } from '../../storage/consumers/items.js'

/** Says that the source has no commit between two cursors. So it need not be deleted when the offset moves on. */
interface IdleCursorRow {
  readonly replaces: string
  readonly watchCursor: string
}

/** Stores a batch that only moves the cursor of the committed `offset`. Returns false if the batch needs a commit. */
export async function maybeStoreIdleCursor(
  shard: Shard,
  { watchCursor: replaces }: ConsumerOffset,
  items: readonly SourceItem[],
): Promise<boolean> {
  // A host of 0.8.0 would overlook the row.
  if (replaces === null || shard.host.router.directory.format < FORMAT_OF_0_9) return false
  if (!items.every(isOnlyCursor)) return false
  const row: IdleCursorRow = { replaces, watchCursor: items.at(-1)!.watchCursor! }
  shard.commits.add([{ key: idleCursorKey(shard), value: encode(row) }])
  await shard.commits.flushed()
  return true
}

/** Returns the committed `offset` with the latest cursor that has been stored for it. */
export async function withIdleCursor(shard: Shard, offset: ConsumerOffset): Promise<ConsumerOffset> {
  const row = await shard.fetch(() => shard.host.ports.db.get<IdleCursorRow>(idleCursorKey(shard)))
  return row?.replaces === offset.watchCursor ? { ...offset, watchCursor: row.watchCursor } : offset
}

function isOnlyCursor({ watchCursor, ...rest }: SourceItem): boolean {
  return typeof watchCursor === 'string' && Object.keys(rest).length === 0
}

function idleCursorKey({ key, definition }: Shard): RowKey {
  return keys.index(key, 'idleCursor', partitionId(key.number, definition.shards))
}
