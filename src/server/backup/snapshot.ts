import { type Key, NO_VERSION, type Version } from '../../common/base/ids.js'
import type { Row } from '../../common/protocol/rows.js'
import type { StateRecord } from '../../store/kv/types.js'
import type { BackupWriter } from './backup-writer.js'
import type { BackupInfo } from './catalog.js'
import { addToSummary, emptySummary, summarizeRecord } from './chunks.js'
import { inParallel } from './parallel.js'
import type { PreviousKeys } from './previous-keys.js'
import type { RangeSummary } from './repository.js'
import type { BackupSource, KeySpan, PointInTime } from './source.js'

/** Neighbouring ranges are grouped into at most this many slices, so that small ranges share chunks. */
const SLICES_MAX = 16
const SLICE_CONCURRENCY = 4

/**
 * The cluster has a row that predates the previous snapshot but is not in it. This happens after a recovery from a lost
 * majority, or a rollback of the data directories.
 */
export class HistoryDivergedError extends Error {
  override readonly name = 'HistoryDivergedError'
}

/**
 * Scans all rows at a point in time, and writes those that differ from the previous snapshot (for a full backup, all of
 * them). Returns a summary of each range's complete contents.
 */
export async function writeSnapshot(
  { core, call, limits }: BackupSource,
  { version: at, ranges }: PointInTime,
  { writer, previousKeys }: { writer: BackupWriter; previousKeys(span: KeySpan): PreviousKeys },
): Promise<readonly RangeSummary[]> {
  const summaries = ranges.map(({ start }) => ({ start, ...emptySummary() }))
  const size = Math.ceil(ranges.length / SLICES_MAX)
  const sliceStarts = [...ranges.keys()].filter((index) => index % size === 0)
  await inParallel(sliceStarts, SLICE_CONCURRENCY, async (first, failed) => {
    const slice = ranges.slice(first, first + size)
    const keys = previousKeys({ start: slice[0]!.start, end: slice.at(-1)!.end })
    const stream = writer.stream()
    for (const [offset, { start, end }] of slice.entries()) {
      for (let from = start; from < end; ) {
        failed.throwIfAborted()
        const request = { start: from, end, at, reverse: false, keysOnly: false, limit: limits.scanRowsMax }
        const { rows, resume } = await core.scanPage(request, call)
        for (const row of rows) addToSummary(summaries[first + offset]!, summarizeRecord(row))
        // Compare the page with the previous snapshot piece by piece, because that snapshot's keys arrive in chunks
        // whose boundaries differ from those of the pages.
        for (const limit = resume ?? end; from < limit; ) {
          const previous = await keys.next(limit)
          const current = rows.filter(({ key }) => from <= key && key < previous.end)
          await stream.add(differences(writer.backup, previous.versions, current))
          from = previous.end
        }
      }
    }
    await stream.end()
  })
  return summaries
}

/** Returns the changed rows, and tombstones for the deleted ones, in key order. Modifies `before`. */
function differences({ from, to }: BackupInfo, before: Map<Key, Version>, rows: readonly Row[]): StateRecord[] {
  const records: StateRecord[] = []
  for (const row of rows) {
    const isSame = before.get(row.key) === row.version
    before.delete(row.key)
    if (isSame) continue
    // The row differs from the previous snapshot, but was written before it. An incremental backup cannot represent
    // this, because a restore loads only the incremental's records with versions above `from`.
    if (row.version <= from) throw new HistoryDivergedError('the cluster has lost writes that the last backup has')
    // Copy the value. It shares a buffer with the whole scan page, which a few changed rows would otherwise keep in
    // memory.
    records.push(from === NO_VERSION ? row : { ...row, value: new Uint8Array(row.value) })
  }
  if (before.size === 0) return records
  for (const key of before.keys()) records.push({ key, version: to, codec: 'bytes', value: null })
  return records.sort((a, b) => (a.key < b.key ? -1 : 1))
}
