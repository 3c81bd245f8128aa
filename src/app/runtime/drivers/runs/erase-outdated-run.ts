/** Deletes a run of an earlier format. Its state cannot be read, so its rows are found by their keys alone. */
import type { Listing } from '../../../model/entity/listing.js'
import type { LogTail } from '../../../model/entity/machine.js'
import { PendingWork } from '../../../model/entity/pending-work.js'
import { type EntityKey, keys, type RowKey } from '../../../model/entity/rows.js'
import { ABSENT } from '../../../model/workflow/views/listing.js'
import { rowTypeOf } from '../../base/log.js'
import { eraseSpan, pages, sharedDelete, spanUnder, write } from '../../owner/erasure/rows.js'
import type { Shard } from '../../owner/shard.js'
import { RUN_STATUSES } from '../../storage/inspect/runs.js'
import { ERASED_ROWS_MAX, readKeys } from './read-keys.js'

/** Returns false if it has to be called again, as for a log that is too long for one batch. */
export async function maybeEraseOutdatedRun(shard: Shard, key: EntityKey, tail: LogTail): Promise<boolean> {
  for (const index of ['journal', 'output', 'intents', 'outbox'] as const)
    await eraseSpan(shard, spanUnder(keys.index(shard.key, index, key.id)))
  const { revision, timeMs } = tail
  const pending = PendingWork.after(tail)
  const listing = await findListing(shard, key.id, tail)
  const span = { start: keys.commit(key, revision), end: keys.commit(key, 0) }
  const rows = await readKeys(shard, { ...span, limit: ERASED_ROWS_MAX + 1 })
  const activation = await shard.load(key.id)
  if (!activation.isIdle || shard.phase !== 'owned') return false
  if (rows.length <= ERASED_ROWS_MAX) {
    activation.erase(rows, 'tombstone', { revision, timeMs, pending, listing })
    return true
  }
  const firstSnapshot = rows.slice(0, -1).find((row) => rowTypeOf(row) === 'snapshot')
  if (firstSnapshot !== undefined) {
    await eraseSpan(shard, { ...span, start: [...firstSnapshot, null] })
    return false
  }
  // No snapshot can be written for this format, so the newest commits go first, with the index entries that they imply.
  const deletes = rows.slice(0, -2).map(sharedDelete)
  if (pending.wakeAt !== null) write(shard, [sharedDelete(keys.index(shard.key, 'timers', pending.wakeAt, key.id))])
  shard.commits.add(deletes, listing && { id: key.id, before: listing, after: null })
  return false
}

/** Reconstructs a run's listing from its index entries. Its tags are unknown; see `ShardSummary.applyBatch`. */
async function findListing(shard: Shard, id: string, { snapshot, timeMs }: LogTail): Promise<Listing | null> {
  // Entries move only from the record into rows.
  const { bufferedEntries } = shard.fence.summary.stored
  const entries: RowKey[] = (bufferedEntries ?? []).filter((entry) => entry.at(-1) === id)
  await shard.commits.flushed()
  const statusSpans = [...RUN_STATUSES, ABSENT].map((status) => ({
    start: keys.index(shard.key, 'status', status, snapshot.createdAt),
    end: keys.index(shard.key, 'status', status, timeMs + 1),
  }))
  for (const span of [...statusSpans, spanUnder(keys.index(shard.key, 'busy'))]) {
    for await (const page of pages(shard, span))
      entries.push(...page.map(({ key }) => key.slice(1).flat()).filter((entry) => entry.at(-1) === id))
  }
  const [, status, updatedAt] = entries.find(([index]) => index === 'status') ?? []
  const [, busyKey = null] = entries.find(([index]) => index === 'busy') ?? []
  return status === undefined ? null : ({ status, updatedAt, busyKey, tags: () => [] } as Listing)
}
