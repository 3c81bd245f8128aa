import type { SpanHistory } from '../../client/changes/history.js'
import type { Key } from '../../common/base/ids.js'
import { bytesOfChanges } from '../../common/protocol/changes.js'
import type { StateRecord } from '../../store/kv/types.js'
import type { BackupInfo } from './catalog.js'
import { readChanges } from './changes.js'
import { addToSummary, subtractFromSummary, summarizeRecord } from './chunks.js'
import { inParallel } from './parallel.js'
import type { RangeSummary } from './repository.js'
import { type BackupSource, isHistoryCompacted } from './source.js'

/** A change costs two point reads. A range with more than one change per this many rows is cheaper to scan. */
const ROWS_PER_CHANGE = 8
/** This many changes are cheap to read, however small the range. */
const FEW_CHANGES = 64
/** Bounds the memory for sorting a range's changes by key. */
const DELTA_BYTES_MAX = 32 * 1024 * 1024
const LOOKUP_CONCURRENCY = 16

/** A range as the previous snapshot recorded it. */
export interface BaseRange {
  readonly summary: RangeSummary
  readonly histories: readonly SpanHistory[]
}

interface RangeDelta {
  /** The changed rows, and tombstones for the deleted ones, in key order. */
  readonly records: readonly StateRecord[]
  readonly summary: RangeSummary
}

/**
 * Computes from the change log how a range differs from the previous snapshot, without reading its unchanged rows
 * (decision 0042). Returns null if the log no longer reaches back to that snapshot, or a scan is cheaper.
 */
export async function readRangeDelta(
  source: BackupSource,
  base: BaseRange,
  backup: BackupInfo,
): Promise<RangeDelta | null> {
  try {
    const latest = await latestChanges(source, base, backup)
    if (latest === null) return null
    const summary = { ...base.summary }
    await inParallel([...latest.values()], LOOKUP_CONCURRENCY, async (record) => {
      const span = { start: record.key, end: `${record.key}\0` as Key }
      const lookup = { ...span, at: backup.from, reverse: false, keysOnly: false, limit: 1 }
      const [replaced] = (await source.core.scanPage(lookup, source.call)).rows
      if (replaced !== undefined) subtractFromSummary(summary, summarizeRecord(replaced))
      if (record.value !== null) addToSummary(summary, summarizeRecord(record))
      else if (replaced === undefined) latest.delete(record.key)
    })
    return { records: [...latest.values()].sort((a, b) => (a.key < b.key ? -1 : 1)), summary }
  } catch (error) {
    if (isHistoryCompacted(error)) return null
    throw error
  }
}

/** Returns the last change of each key, or null if there are too many changes. */
async function latestChanges(source: BackupSource, { summary, histories }: BaseRange, backup: BackupInfo) {
  const latest = new Map<Key, StateRecord>()
  let [count, bytes] = [0, 0]
  for await (const changes of readChanges(source, histories, backup)) {
    count += changes.length
    bytes += bytesOfChanges(changes)
    if (count > Math.max(FEW_CHANGES, summary.rows / ROWS_PER_CHANGE) || bytes > DELTA_BYTES_MAX) return null
    // Copy the value, which would otherwise keep its whole page in memory.
    for (const change of changes)
      latest.set(change.key, { ...change, value: change.value && new Uint8Array(change.value) })
  }
  return latest
}
