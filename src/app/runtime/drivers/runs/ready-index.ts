/** Reads a shard's index of the runs that have tasks to execute. */

import { compareIds, keys, parseReadyKey, type ReadyEntry } from '../../../model/entity/rows.js'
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

function bufferedEntriesOf(shard: Shard, lane: Lane): ReadyPosition[] {
  const positions: ReadyPosition[] = []
  for (const entry of shard.fence.summary.stored.bufferedEntries ?? []) {
    if (entry[0] !== 'ready') continue
    const [, task, priority, fairnessKey, readyAt, id] = entry
    if (task === lane.task && priority === lane.priority) positions.push({ fairnessKey, readyAt, id })
  }
  return positions
}

async function readRows(shard: Shard, lane: Lane, { from, isOneKey, limit }: ReadyRange): Promise<ReadyPosition[]> {
  const { task, priority } = lane
  const start = keys.index(shard.key, 'ready', task, priority, from.fairnessKey, from.readyAt, from.id)
  const end = isOneKey
    ? keys.index(shard.key, 'ready', task, priority, textAfter(from.fairnessKey))
    : keys.index(shard.key, 'ready', task, priority + 1)
  const rows: ReadyPosition[] = []
  for await (const { key } of shard.host.ports.db.scan({ start, end, limit, keysOnly: true }))
    rows.push(parseReadyKey(key))
  return rows
}
