/**
 * Finds the commits of a source shard that a consumer has yet to read, and those that it has missed.
 *
 * A gap shows only in a count: the shard's record counts all changes, and those that a scan does not find have been
 * deleted. A consumer must know that before it delivers anything, so it scans twice, first to count and then to deliver.
 * Cleanup goes on meanwhile, so each page of the second scan is compared with its count too.
 */
import { commitAt, isConsumed, type ShardPosition } from '../../../model/consumer/partition.js'
import { changesState, type StoredCommit } from '../../../model/entity/log/commit.js'
import { compareIds, type KeySpan, keys, type RowKey, type ShardKey } from '../../../model/entity/rows.js'
import { decode } from '../../../model/entity/values/values.js'
import type { AppPorts } from '../../base/ports.js'
import type { ShardChanges } from './change-tracker.js'
import type { EncodedCommit } from './items.js'

const PAGE_ROWS = 1_000

/** The commits of a shard that are unconsumed at `start`, up to and including the store version `upTo`. */
interface Bounds {
  readonly start: ShardPosition
  readonly upTo: number
}

/** A span of keys, and how many changes within the bounds it had when they were counted. */
interface CountedPage {
  readonly span: KeySpan
  readonly changes: number
}

/** A scan whose commits have been counted. Its pages are in the order of `compareCommits`. */
export interface CountedScan extends Bounds {
  readonly pages: readonly CountedPage[]
}

export interface Backlog {
  /** The rest of an interrupted scan, if there is one, and then the scan up to `end`. */
  readonly scans: readonly CountedScan[]
  readonly end: ShardPosition
  /** The number of changes up to `end` that are neither consumed nor stored. */
  readonly missed: number
}

/**
 * Counts a shard's commits between two positions, of all entities or only of the `changed` ones. Returns null if `start`
 * is past `end`. That happens because `changed.end` is as of a tracker's cursor, and the previous scan may have gone
 * further. The watch then delivers the rest.
 */
export async function countBacklog(
  ports: AppPorts,
  shard: ShardKey,
  { start, end, changed }: { start: ShardPosition; end: ShardPosition; changed: ShardChanges | undefined },
  signal: AbortSignal,
): Promise<Backlog | null> {
  const after = start.partial?.upTo ?? start.after
  if (after > end.after) return null
  const scans: CountedScan[] = []
  let missed = end.changes - start.changes
  const count = async (bounds: Bounds) => {
    const pages: CountedPage[] = []
    for (const whole of spansToScan(shard, bounds.start, changed)) {
      for await (const { span, commits } of readPages(ports, whole, bounds)) {
        signal.throwIfAborted()
        const changes = countChanges(commits)
        if (changes > 0) pages.push({ span, changes })
        missed -= changes
      }
    }
    scans.push({ ...bounds, pages })
  }
  if (start.partial !== undefined) await count({ start, upTo: after })
  if (missed > 0) await count({ start: { after, changes: start.changes }, upTo: end.after })
  return { scans, end, missed: Math.max(0, missed) }
}

/** Reads the commits of a page, and tells how many of its changes have been deleted since they were counted. */
export async function readCountedPage(ports: AppPorts, scan: CountedScan, { span, changes }: CountedPage) {
  // The span may have gained rows, but none within the bounds.
  const commits = (await Array.fromAsync(readPages(ports, span, scan), (page) => page.commits)).flat()
  return { commits, missed: changes - countChanges(commits) }
}

/** Each page is a separate scan, so a slow handler does not hold back MVCC garbage collection. */
async function* readPages({ db, limits }: AppPorts, span: KeySpan, { start, upTo }: Bounds) {
  for (let { end } = span, hasMore = true; hasMore;) {
    const commits: EncodedCommit[] = []
    const pageEnd = end
    let [rows, bytes] = [0, 0]
    hasMore = false
    const page = { ...span, end, limit: PAGE_ROWS, reverse: true, raw: true }
    for await (const { key, value, version } of db.scan<Uint8Array>(page)) {
      const commitId = commitAt(key as RowKey)
      if (commitId !== null && version <= upTo && !isConsumed(start, commitId, version))
        commits.push({ ...commitId, bytes: value })
      end = key as RowKey
      bytes += value.length
      rows++
      hasMore = rows === PAGE_ROWS || limits.exceeds('messageBytesTarget', bytes)
      if (hasMore) break
    }
    yield { span: { start: end, end: pageEnd }, commits }
  }
}

function countChanges(commits: readonly EncodedCommit[]): number {
  return commits.filter(({ bytes }) => changesState(decode<StoredCommit>(bytes))).length
}

/** Returns the spans that contain a shard's unconsumed commits, in the order of `compareCommits`. */
function spansToScan(shard: ShardKey, { partial }: ShardPosition, changed?: ShardChanges): KeySpan[] {
  if (changed !== undefined) {
    return [...changed.firstRevisions]
      .sort(([a], [b]) => compareIds(b, a))
      .map(([id, first]) => ({ start: keys.entity({ shard, id }), end: keys.commit({ shard, id }, first - 1) }))
  }
  // The spans are scanned in reverse, so a resumed scan ends before the last consumed commit. Otherwise it ends at
  // `[]`, which sorts after all entity ids and before the shard's indexes.
  const end = partial ? keys.commit({ shard, id: partial.id }, partial.revision) : [...keys.shardRecord(shard), []]
  return [{ start: keys.entity({ shard, id: '' }), end }]
}
