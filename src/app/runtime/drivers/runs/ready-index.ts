/** Reads a shard's index of the runs that have tasks to execute. */

import { compareIds, keys, parseReadyKey, type ReadyEntry, type RowKey } from '../../../model/entity/rows.js'
import type { Lane } from '../../../model/entity/shard/listing.js'
import type { Shard } from '../../owner/shard.js'

/** A place in the index of one lane. The entries sort by these fields, in this order. */
export type ReadyPosition = Pick<ReadyEntry, 'fairnessKey' | 'readyAt' | 'id'>

export interface ReadyRange {
  readonly from: ReadyPosition
  /** If true, the range ends with the fairness key of `from`. Otherwise it ends with the lane. */
  readonly isOneKey: boolean
  readonly limit: number
}

export interface ReadyPage {
  readonly entries: readonly ReadyPosition[]
  /** Where the next page begins. Null if the range has no more entries. */
  readonly next: ReadyPosition | null
}

export function comparePositions(a: ReadyPosition, b: ReadyPosition): number {
  return compareIds(a.fairnessKey, b.fairnessKey) || a.readyAt - b.readyAt || compareIds(a.id, b.id)
}

export function startOfKey(fairnessKey: string): ReadyPosition {
  return { fairnessKey, readyAt: 0, id: '' }
}

/** No text sorts between a text and that text with a zero appended. */
export function textAfter(text: string): string {
  return `${text}\0`
}

/** Returns the first entries of a range. It has every entry that was committed before the call, and has not changed since. */
export async function readReadyIndex(shard: Shard, lane: Lane, range: ReadyRange): Promise<ReadyPage> {
  // An entry moves from the shard's record to a row. So take the record's entries first, and then let the rows commit.
  const buffered = bufferedEntriesOf(shard, lane)
  await shard.commits.flushed()
  const rows = await shard.fetch(() => readRows(shard, lane, range))

  const last = rows[range.limit - 1]
  const next = last === undefined ? null : { ...last, id: textAfter(last.id) }
  const isOnPage = (entry: ReadyPosition) =>
    comparePositions(entry, range.from) >= 0 &&
    (!range.isOneKey || entry.fairnessKey === range.from.fairnessKey) &&
    (next === null || comparePositions(entry, next) < 0)
  return { entries: [...rows, ...buffered.filter(isOnPage)].sort(comparePositions), next }
}

/**
 * Returns the entries that precede `before`, from the last one on, or those at the end of the lane if it is null. Pass
 * `next` as the next `before`. The first page also has all entries that are still in the shard's record.
 */
export async function readReadyIndexBackward(
  shard: Shard,
  lane: Lane,
  { before, limit }: { before: ReadyPosition | null; limit: number },
): Promise<ReadyPage> {
  const { task, priority } = lane
  const buffered = before === null ? bufferedEntriesOf(shard, lane) : []
  await shard.commits.flushed()
  const start = keys.index(shard.key, 'ready', task, priority)
  const end = before === null ? endOfLane(shard, lane) : keyOfPosition(shard, lane, before)
  const rows = await shard.fetch(() => scanRows(shard, { start, end, limit, reverse: true }))
  return { entries: [...buffered, ...rows], next: rows[limit - 1] ?? null }
}

function bufferedEntriesOf(shard: Shard, lane: Lane): ReadyPosition[] {
  const positions: ReadyPosition[] = []
  for (const entry of shard.fence.summary.stored.bufferedEntries ?? []) {
    if (entry[0] !== 'ready') continue
    const [, task, priority, fairnessKey, readyAt, id] = entry
    if (task === lane.task && priority === lane.priority) positions.push({ fairnessKey, readyAt, id })
  }
  return positions
}

function readRows(shard: Shard, lane: Lane, { from, isOneKey, limit }: ReadyRange): Promise<ReadyPosition[]> {
  const start = keyOfPosition(shard, lane, from)
  const end = isOneKey
    ? keys.index(shard.key, 'ready', lane.task, lane.priority, textAfter(from.fairnessKey))
    : endOfLane(shard, lane)
  return scanRows(shard, { start, end, limit })
}

function keyOfPosition(shard: Shard, { task, priority }: Lane, { fairnessKey, readyAt, id }: ReadyPosition): RowKey {
  return keys.index(shard.key, 'ready', task, priority, fairnessKey, readyAt, id)
}

function endOfLane(shard: Shard, { task, priority }: Lane): RowKey {
  return keys.index(shard.key, 'ready', task, priority + 1)
}

async function scanRows(
  shard: Shard,
  range: { start: RowKey; end: RowKey; limit: number; reverse?: boolean },
): Promise<ReadyPosition[]> {
  return Array.fromAsync(shard.host.ports.db.scan({ ...range, keysOnly: true }), ({ key }) => parseReadyKey(key))
}
