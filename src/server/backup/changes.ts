import type { BackupWriter } from './backup-writer.js'
import { inParallel } from './parallel.js'
import type { BackupSource, PointInTime } from './source.js'

const RANGE_CONCURRENCY = 16

/**
 * Writes a 'changes' backup: every write with `from` < version <= `to`. The writes are fetched from each range with the
 * same requests that a watch uses.
 */
export async function writeChanges(
  { core, call, limits }: BackupSource,
  point: PointInTime,
  writer: BackupWriter,
): Promise<void> {
  const { from, to } = writer.backup
  const stream = writer.stream()
  await inParallel(point.ranges, RANGE_CONCURRENCY, async (range, failed) => {
    // The spans left to read, each with the version reached so far (`after`). `rotation` selects a replica: passing
    // back the value from a reply sends the next request to the same replica.
    const pending = [{ ...range, after: from, rotation: 0, waitMs: 0 }]
    for (let cursor = pending.pop(); cursor !== undefined; cursor = pending.pop()) {
      failed.throwIfAborted()
      const request = { kind: 'changes', ...cursor, bytesMax: limits.changesBytesMax, keysOnly: false } as const
      const { changes, end, version, rotation } = await core.changesPage(request, call)
      await stream.add(changes.filter((change) => change.version <= to))
      // The range has split, so the rest of the span must be read separately.
      if (end < cursor.end) pending.push({ ...cursor, start: end })
      // If the replica is lagging and made no progress, long-poll instead of spinning.
      const waitMs = version > cursor.after ? 0 : limits.changesWaitMs
      if (version < to) pending.push({ start: cursor.start, end, after: version, rotation, waitMs })
    }
  })
  await stream.end()
}
