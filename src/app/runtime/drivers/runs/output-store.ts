/** Reads and trims the stored rows of output streams. */
import type { Holdfast } from '../../../../client/types.js'
import type { EntityKey, RowKey } from '../../../model/entity/rows.js'
import {
  encodeRow,
  outputSpan,
  type Position,
  positionOfKey,
  STREAM_START,
  segmentsOf,
} from '../../../model/workflow/rows/output-rows.js'
import type { RunEntityState } from '../../../model/workflow/state/run.js'
import type { Shard } from '../../owner/shard.js'
import type { OutputRow } from './output-tail.js'
import { readKeys } from './read-keys.js'

const PAGE_ROWS = 8
const PAGE_BYTES_TARGET = 256 * 1024
const TRIMMED_ROWS_MAX = 900

/** `startedAt` tells a run from a later one with the same id. */
interface RunIdentity {
  readonly key: EntityKey
  readonly startedAt: number
}

/** Reads the first few rows with events in (`after`, `upTo`]. `upTo` must be the end of a row, or between two rows. */
export async function readRows(db: Holdfast, run: EntityKey, { after, upTo }: { after: Position; upTo: Position }) {
  const span = { start: outputSpan(run, after).start, end: outputSpan(run, upTo).start }
  const rows: OutputRow[] = []
  let bytes = 0
  for await (const { key, value } of db.scan<Uint8Array>({ ...span, limit: PAGE_ROWS, raw: true })) {
    rows.push({ last: positionOfKey(key as RowKey), bytes: value })
    bytes += value.length
    if (bytes >= PAGE_BYTES_TARGET || rows.length === PAGE_ROWS) return { rows, upTo: rows.at(-1)!.last }
  }
  return { rows, upTo }
}

/** Returns how many chunks of a step's writer are stored. `revision` is that of the commit that made it the writer. */
export async function countChunks(db: Holdfast, run: EntityKey, step: string, revision: number): Promise<number> {
  const { start, end: streamEnd } = outputSpan(run, [revision, 0])
  for (let end = streamEnd, count = PAGE_ROWS; count === PAGE_ROWS; ) {
    count = 0
    for await (const { key, value } of db.scan({ start, end, limit: PAGE_ROWS, reverse: true })) {
      const last = segmentsOf(value).findLast((segment) => segment.step === step && segment.first[0] >= revision)
      if (last !== undefined) return last.type === 'chunks' ? last.index + last.count : 0
      end = key as RowKey
      count++
    }
  }
  return 0
}

/** The last trim of each shard. Trims take turns, because one could otherwise write a row that another has deleted. */
const lastTrims = new WeakMap<Shard, Promise<unknown>>()

/**
 * Deletes a run's events before a revision, oldest first. One row remains in their place, by which a reader notices that
 * it has missed them. Returns the key of that row, or null if there were no events.
 */
export function trimOutput(shard: Shard, run: RunIdentity, beforeRevision: number): Promise<RowKey | null> {
  const trim = () => trimPages(shard, run, beforeRevision)
  const trimmed = (lastTrims.get(shard) ?? Promise.resolve()).then(trim, trim)
  lastTrims.set(shard, trimmed)
  return trimmed
}

async function trimPages(shard: Shard, { key, startedAt }: RunIdentity, beforeRevision: number) {
  const span = { ...outputSpan(key, STREAM_START, beforeRevision), limit: TRIMMED_ROWS_MAX }
  await shard.commits.flushed()
  for (;;) {
    const found = await readKeys(shard, span)
    const { machine } = await shard.load(key.id)
    const { run } = (machine?.state ?? {}) as RunEntityState
    const last = found.pop()
    if (last === undefined || run?.startedAt !== startedAt) return null
    const marker = encodeRow([{ type: 'trimmed', step: '', first: positionOfKey(last) }])
    shard.commits.add([...found.map((row) => ({ key: row, value: null })), { key: last, value: marker }])
    await shard.commits.flushed()
    if (found.length + 1 < TRIMMED_ROWS_MAX) return last
  }
}
