import { type Key, NO_VERSION, type Version } from '../../common/base/ids.js'
import type { Row } from '../../common/protocol/rows.js'
import type { StateRecord } from '../../store/kv/types.js'
import type { BackupWriter, ChunkStream } from './backup-writer.js'
import type { BackupInfo } from './catalog.js'
import { addToSummary, emptySummary, summarizeRecord } from './chunks.js'
import { inParallel } from './parallel.js'
import type { PreviousKeys } from './previous-keys.js'
import { type BaseRange, readRangeDelta } from './range-delta.js'
import type { Manifest, RangeSummary } from './repository.js'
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

interface SnapshotTarget {
  readonly writer: BackupWriter
  /** The manifest of the previous snapshot, or undefined for a full backup. */
  readonly base: Manifest | undefined
  previousKeys(span: KeySpan): PreviousKeys
}

/** A range of the previous snapshot, if there is one, and the current ranges that cover the same keys. */
interface Part {
  readonly base: BaseRange | null
  readonly ranges: readonly KeySpan[]
}

/**
 * Writes the rows at a point in time that differ from the previous snapshot (for a full backup, all of them). Each range
 * is read from its change log if possible, and otherwise scanned. Returns a summary of each range's complete contents.
 */
export async function writeSnapshot(
  source: BackupSource,
  point: PointInTime,
  { writer, base, previousKeys }: SnapshotTarget,
): Promise<readonly RangeSummary[]> {
  const { backup } = writer
  const parts = partsOf(point, base)
  const summaries: RangeSummary[] = []
  const size = Math.ceil(parts.length / SLICES_MAX)
  const sliceStarts = [...parts.keys()].filter((index) => index % size === 0)
  await inParallel(sliceStarts, SLICE_CONCURRENCY, async (first, failed) => {
    const slice = parts.slice(first, first + size)
    const stream = writer.stream()
    // Consecutive scans share one iterator over the previous keys, which cannot skip a part.
    let keys: PreviousKeys | null = null
    for (const part of slice) {
      failed.throwIfAborted()
      const delta = part.base && (await readRangeDelta(source, part.base, backup))
      if (delta === null) {
        keys ??= previousKeys({ start: part.ranges[0]!.start, end: slice.at(-1)!.ranges.at(-1)!.end })
        for (const range of part.ranges)
          summaries.push(await scanRange(source, range, { backup, keys, stream, failed }))
      } else {
        keys = null
        summaries.push(delta.summary)
        await stream.add(delta.records)
      }
    }
    await stream.end()
  })
  return summaries.sort((a, b) => (a.start < b.start ? -1 : 1))
}

function partsOf({ ranges }: PointInTime, base: Manifest | undefined): Part[] {
  if (base === undefined) return ranges.map((range) => ({ base: null, ranges: [range] }))
  const starts = base.ranges.map(({ start }) => start)
  const [histories, current] = [groupSpans(base.histories, starts), groupSpans(ranges, starts)]
  return base.ranges.map((summary, at) => ({ base: { summary, histories: histories[at]! }, ranges: current[at]! }))
}

/** Divides adjacent spans into one group per key of `starts`, and cuts those that cross such a key. */
function groupSpans<T extends KeySpan>(spans: readonly T[], starts: readonly Key[]): T[][] {
  const groups: T[][] = []
  for (const span of spans) {
    for (let { start } = span; start < span.end;) {
      if (start === starts[groups.length]) groups.push([])
      const next = starts[groups.length] ?? span.end
      const end = next < span.end ? next : span.end
      groups.at(-1)!.push({ ...span, start, end })
      start = end
    }
  }
  return groups
}

/** Scans a range, and writes the rows that differ from the previous snapshot's `keys`. */
async function scanRange(
  { core, call, limits }: BackupSource,
  { start, end }: KeySpan,
  {
    backup,
    keys,
    stream,
    failed,
  }: { backup: BackupInfo; keys: PreviousKeys; stream: ChunkStream; failed: AbortSignal },
): Promise<RangeSummary> {
  const summary = { start, ...emptySummary() }
  for (let from = start; from < end;) {
    failed.throwIfAborted()
    const request = { start: from, end, at: backup.to, reverse: false, keysOnly: false, limit: limits.scanRowsMax }
    const { rows, resume } = await core.scanPage(request, call)
    for (const row of rows) addToSummary(summary, summarizeRecord(row))
    // Compare the page with the previous snapshot piece by piece, because that snapshot's keys arrive in chunks whose
    // boundaries differ from those of the pages.
    for (const limit = resume ?? end; from < limit;) {
      const previous = await keys.next(limit)
      const current = rows.filter(({ key }) => from <= key && key < previous.end)
      await stream.add(differences(backup, previous.versions, current))
      from = previous.end
    }
  }
  return summary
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
