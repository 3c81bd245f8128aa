import type { Holdfast } from '../../../client/types.js'
import { keys, type RowKey } from '../../model/entity/rows.js'
import type { RunSummary } from '../../model/workflow/api/run-types.js'
import { readShardRecords, type StoredEntityType, shardsOf } from '../storage/inspect/lists.js'
import { compareRuns, decodeIndexEntry } from '../storage/inspect/run-index.js'
import { OPEN_STATUSES } from '../storage/inspect/runs.js'

const SCAN_CONCURRENCY = 16

/**
 * Picks a sample of a workflow's unfinished runs: about the `count` oldest and the `count` newest, by the time at which they
 * got their current status. The ids alternate (oldest, newest, second oldest, …), so that any prefix covers both ends.
 * Some of the runs may have ended meanwhile.
 */
export async function sampleOpenRuns(db: Holdfast, workflow: StoredEntityType, count: number): Promise<string[]> {
  const records = await readShardRecords(db, workflow)
  const found = new Map<string, RunSummary>()
  const add = (run: RunSummary) => {
    if (OPEN_STATUSES.includes(run.status)) found.set(run.id, run)
  }
  // Each shard has an index of its runs by status and time. Its newest entries are still in the shard's record.
  for (const record of records)
    for (const entry of record?.bufferedEntries ?? []) if (entry[0] === 'status') add(decodeIndexEntry(entry))
  const prefixes = shardsOf(workflow)
    .flatMap((shard) =>
      OPEN_STATUSES.filter((status) => records[shard.number]?.counts?.[status]).map((status) =>
        keys.index(shard, 'status', status),
      ),
    )
    .values()
  // Ids are spread evenly over the shards, so each gives its share.
  const limit = Math.ceil(count / workflow.shards)
  // Read both ends of each index. The concurrent calls share one iterator, so each prefix is handled once.
  const scanRemaining = async () => {
    for (const prefix of prefixes) {
      for (const reverse of [false, true]) {
        for await (const { key } of db.scan({ prefix, reverse, limit, keysOnly: true }))
          add(decodeIndexEntry(key as RowKey))
      }
    }
  }
  await Promise.all(Array.from({ length: SCAN_CONCURRENCY }, scanRemaining))
  const oldestFirst = [...found.values()].sort(compareRuns)
  const ends = oldestFirst.slice(0, count).flatMap(({ id }, index) => [id, oldestFirst.at(-1 - index)!.id])
  return [...new Set(ends)]
}
