/** Reads and trims the stored rows of a run's output, which output-rows.ts describes. */
import type { Holdfast } from '../../../../client/types.js'
import type { EntityKey, RowKey } from '../../../model/entity/rows.js'
import {
  encodeRow,
  type OutputPosition,
  outputSpan,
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
/** This many deletes fit into one store batch. */
const TRIMMED_ROWS_MAX = 900

/** `startedAt` tells a run from a later one with the same id. */
interface RunIdentity {
  readonly key: EntityKey
  readonly startedAt: number
}

/** Reads the first few rows with events in (`after`, `upTo`]. `upTo` must be the end of a row, or between two rows. */
export async function readRows(
  db: Holdfast,
  run: EntityKey,
  { after, upTo }: { after: OutputPosition; upTo: OutputPosition },
) {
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

/**
 * Returns how many chunks are stored from a step's writer, the attempt that currently may write for it. `revision`
 * identifies the commit that made it the writer. Its chunks are numbered, so this scans backwards for its last segment.
 */
export async function countChunks(db: Holdfast, run: EntityKey, step: string, revision: number): Promise<number> {
  const { start, end: streamEnd } = outputSpan(run, [revision, 0])
  for (let end = streamEnd, count = PAGE_ROWS; count === PAGE_ROWS;) {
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

/**
 * The latest trim of each shard. Trims run one by one, or one could write its marker into a row that another deleted.
 */
const lastTrims = new WeakMap<Shard, Promise<unknown>>()

/**
 * Deletes a run's events before a revision, oldest first. A marker row remains in their place, by which a reader
 * notices that it has missed them. Returns the key of that row, or null if there were no events.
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
    // The last row of the page becomes the marker. The next page starts with that row, and deletes it in turn.
    const marker = encodeRow([{ type: 'trimmed', step: '', first: positionOfKey(last) }])
    shard.commits.add([...found.map((row) => ({ key: row, value: null })), { key: last, value: marker }])
    await shard.commits.flushed()
    if (found.length + 1 < TRIMMED_ROWS_MAX) return last
  }
}
