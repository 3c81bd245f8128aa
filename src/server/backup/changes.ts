import type { SpanHistory } from '../../client/changes/history.js'
import type { StoredChange } from '../../common/protocol/changes.js'
import type { BackupWriter } from './backup-writer.js'
import type { BackupInfo } from './catalog.js'
import { inParallel } from './parallel.js'
import type { BackupSource, PointInTime } from './source.js'

const RANGE_CONCURRENCY = 16

/** Writes a 'changes' backup: every write with `from` < version <= `to`. */
export async function writeChanges(source: BackupSource, point: PointInTime, writer: BackupWriter): Promise<void> {
  const stream = writer.stream()
  await inParallel(point.ranges, RANGE_CONCURRENCY, async (range, failed) => {
    for await (const changes of readChanges(source, [range], writer.backup)) {
      failed.throwIfAborted()
      await stream.add(changes)
    }
  })
  await stream.end()
}

/**
 * Yields the writes to some spans with `from` < version <= `to`, those of each key in version order. They are fetched
 * with the same requests that a watch uses, and so fail if a span's history is lost.
 */
export async function* readChanges(
  { core, call, limits }: BackupSource,
  spans: readonly SpanHistory[],
  { from, to }: Pick<BackupInfo, 'from' | 'to'>,
): AsyncGenerator<readonly StoredChange[]> {
  // The spans left to read, each with the version reached so far (`after`). `rotation` selects a replica: passing back
  // the value from a reply sends the next request to the same replica.
  const pending = spans.map((span) => ({ ...span, after: from, rotation: 0, waitMs: 0 }))
  for (let cursor = pending.pop(); cursor !== undefined; cursor = pending.pop()) {
    const request = { kind: 'changes', ...cursor, bytesMax: limits.changesBytesMax, keysOnly: false } as const
    const { changes, end, version, history, rotation } = await core.changesPage(request, call)
    yield changes.filter((change) => change.version <= to)
    // The range has split, so the rest of the span must be read separately.
    if (end < cursor.end) pending.push({ ...cursor, start: end })
    // If the replica is lagging and made no progress, long-poll instead of spinning.
    const waitMs = version > cursor.after ? 0 : limits.changesWaitMs
    if (version < to) pending.push({ start: cursor.start, end, after: version, history, rotation, waitMs })
  }
}
